/* A terminal that is drawn on as a whole, and given back as it was. */
#pragma once

#include <stddef.h>
#include <termios.h>

struct screen {
	int signal_fd;
	bool keys; /* stdin is a terminal, and still there */
	struct termios before;
};

enum screen_event {
	SCREEN_NOTHING,
	SCREEN_DRAW, /* its size is another one, or somebody else had it */
	SCREEN_END,  /* q or Ctrl-C */
};

/* Is stdout one that can be drawn on? */
bool screen_possible(void);
/* Before any thread is started: they must not take its signals. 0 or -errno. */
int screen_open(struct screen *s);
void screen_close(struct screen *s);
unsigned screen_rows(void);
/* How many characters of a line screen_draw() surely shows; 0: not known. */
unsigned screen_room(void);
/* False: it is gone. */
bool screen_draw(const char *text, size_t bytes);
/* Wait for a key or a signal, for @other_fd to be readable, or for @at_most_ms. Signals that ask
 * for the end, but Ctrl-C, end the program here, the terminal given back before. */
enum screen_event screen_wait(struct screen *s, int other_fd, int at_most_ms);
