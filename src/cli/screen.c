#include "screen.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* xterm and what behaves like it: another screen, no cursor, long lines are cut. */
#define ENTER       "\033[?1049h\033[?25l\033[?7l"
#define LEAVE       "\033[?7h\033[?25h\033[?1049l"
#define HOME        "\033[H"
#define CLEAR_LINE  "\033[K"
#define CLEAR_BELOW "\033[J"

enum { ROWS_DEFAULT = 24 };

static const int watched[] = {
	SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP, SIGCONT, SIGWINCH, SIGPIPE};

bool screen_possible(void)
{
	const char *term = getenv("TERM");

	return isatty(STDOUT_FILENO) && term && *term && strcmp(term, "dumb") != 0;
}

/* In the background tcdrain() stops the program, as each change of the terminal would. There is
 * nothing to give back yet, so a signal may end it meanwhile. */
static void await_foreground(void)
{
	sigset_t none, before;

	sigemptyset(&none);
	(void)pthread_sigmask(SIG_SETMASK, &none, &before);
	(void)tcdrain(STDIN_FILENO);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void enter(struct screen *s)
{
	struct termios raw;

	await_foreground();
	s->keys = tcgetattr(STDIN_FILENO, &s->before) == 0;
	if (s->keys) {
		raw = s->before;
		raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
		(void)tcsetattr(STDIN_FILENO, TCSANOW, &raw);
	}
	fputs(ENTER, stdout);
	(void)fflush(stdout);
}

static void leave(const struct screen *s)
{
	fputs(LEAVE, stdout);
	(void)fflush(stdout);
	if (s->keys)
		(void)tcsetattr(STDIN_FILENO, TCSANOW, &s->before);
}

int screen_open(struct screen *s)
{
	sigset_t mask;

	sigemptyset(&mask);
	for (size_t i = 0; i < sizeof watched / sizeof *watched; i++)
		sigaddset(&mask, watched[i]);
	(void)sigprocmask(SIG_BLOCK, &mask, NULL);
	s->signal_fd = signalfd(-1, &mask, SFD_CLOEXEC | SFD_NONBLOCK);
	if (s->signal_fd < 0)
		return -errno;
	enter(s);
	return 0;
}

void screen_close(struct screen *s)
{
	leave(s);
	close(s->signal_fd);
}

unsigned screen_rows(void)
{
	struct winsize size;

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 ? size.ws_row
									       : ROWS_DEFAULT;
}

/* CLEAR_LINE behind a full line takes its last character. */
unsigned screen_room(void)
{
	struct winsize size;

	return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col - 1U
									       : 0;
}

bool screen_draw(const char *text, size_t bytes)
{
	const char *end = text + bytes;

	fputs(HOME, stdout);
	for (unsigned left = screen_rows(); left > 0 && text < end; left--) {
		const char *line_end = memchr(text, '\n', (size_t)(end - text));

		line_end = line_end ? line_end : end;
		fwrite(text, 1, (size_t)(line_end - text), stdout);
		fputs(left > 1 ? CLEAR_LINE "\r\n" : CLEAR_LINE, stdout);
		text = line_end + 1;
	}
	fputs(CLEAR_BELOW, stdout);
	return fflush(stdout) == 0 && !ferror(stdout);
}

[[noreturn]] static void die_of(struct screen *s, int number)
{
	sigset_t mask;

	leave(s);
	sigemptyset(&mask);
	sigaddset(&mask, number);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
	(void)sigprocmask(SIG_UNBLOCK, &mask, NULL);
	_exit(128 + number);
}

static enum screen_event take_signals(struct screen *s)
{
	enum screen_event event = SCREEN_NOTHING;
	struct signalfd_siginfo info;

	while (read(s->signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
		switch (info.ssi_signo) {
		case SIGINT:
			return SCREEN_END;
		case SIGTSTP:
			leave(s);
			(void)raise(SIGSTOP);
			enter(s);
			event = SCREEN_DRAW;
			break;
		case SIGCONT:
		case SIGWINCH:
			event = SCREEN_DRAW;
			break;
		case SIGPIPE:
			break;
		default:
			die_of(s, (int)info.ssi_signo);
		}
	}
	return event;
}

static bool wants_end(struct screen *s)
{
	char keys[64];
	ssize_t n = read(STDIN_FILENO, keys, sizeof keys);

	if (n <= 0)
		s->keys = false;
	return n > 0 && (memchr(keys, 'q', (size_t)n) || memchr(keys, 'Q', (size_t)n));
}

enum screen_event screen_wait(struct screen *s, int other_fd, int at_most_ms)
{
	struct pollfd p[] = {{.fd = s->signal_fd, .events = POLLIN},
		{.fd = other_fd, .events = POLLIN},
		{.fd = s->keys ? STDIN_FILENO : -1, .events = POLLIN}};

	if (poll(p, sizeof p / sizeof *p, at_most_ms) <= 0)
		return SCREEN_NOTHING;
	enum screen_event event = take_signals(s);
	return event != SCREEN_END && p[2].revents && wants_end(s) ? SCREEN_END : event;
}
