/* Addresses, and what is said when io_uring is not to be had. */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "io_world.h"

/* ---- addresses ---- */

/* Danger: a waiter that is slow to read is closed as if its machine were gone. */
static void test_io_closed_window_is_no_silence(void **state)
{
	static const char bytes[1 << 16];
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof in;
	int port = socket(AF_INET, SOCK_STREAM, 0), fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(bind(port, (struct sockaddr *)&in, len), 0);
	assert_int_equal(listen(port, 1), 0);
	assert_int_equal(getsockname(port, (struct sockaddr *)&in, &len), 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&in, len), 0);
	(void)usleep(30000);
	assert_int_not_equal(io_silent_ns(fd), 0);
	struct tcp_info info = {};
	len = sizeof info;
	for (unsigned i = 0; i < 1000 && (info.tcpi_backoff == 0 || info.tcpi_unacked > 0); i++) {
		while (send(fd, bytes, sizeof bytes, MSG_DONTWAIT) > 0)
			continue;
		assert_int_equal(getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len), 0);
		(void)usleep(30000);
	}
	assert_int_equal(io_silent_ns(fd), 0);
	(void)close(fd);
	(void)close(port);
}

static void test_io_listen_names_a_port_in_use(void **state)
{
	(void)state;
	/* Somebody else, who would share. */
	int other = socket(AF_INET, SOCK_STREAM, 0);
	int one = 1;
	struct sockaddr_in in = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	assert_int_equal(setsockopt(other, SOL_SOCKET, SO_REUSEPORT, &one, sizeof one), 0);
	assert_int_equal(bind(other, (struct sockaddr *)&in, sizeof in), 0);
	assert_int_equal(listen(other, 1), 0);
	char addr[64], why[256];
	io_local_address(other, addr, sizeof addr);
	for (int reuse = 0; reuse < 2; reuse++) {
		int fd = -1;
		why[0] = '\0';
		assert_int_equal(io_listen(addr, reuse == 1, &fd, why, sizeof why), -EADDRINUSE);
		assert_int_equal(fd, -1);
		assert_non_null(strstr(why, addr));
		assert_non_null(strstr(why, "in use"));
	}
	(void)close(other);
}

static void test_io_listen_lets_threads_share_a_port(void **state)
{
	(void)state;
	char addr[64], why[256];
	int a, b, c;
	/* A program may start one node after another, each at a new port. */
	for (int i = 0; i < 40; i++) {
		assert_int_equal(io_listen("127.0.0.1:0", true, &a, why, sizeof why), 0);
		io_local_address(a, addr, sizeof addr);
		assert_int_equal(io_listen_beside(addr, &b, why, sizeof why), 0);
		assert_int_equal(io_listen(addr, false, &c, why, sizeof why), -EADDRINUSE);
		assert_int_equal(io_listen(addr, true, &c, why, sizeof why), -EADDRINUSE);
		(void)close(a);
		(void)close(b);
	}
}

static void test_io_listen_refuses_bad_addresses(void **state)
{
	static const struct {
		const char *address;
		int err;
	} bad[] = {
		{"", -EINVAL},
		{"nonsense", -EINVAL},
		{"127.0.0.1", -EINVAL},
		{"127.0.0.1:", -EINVAL},
		{"127.0.0.1:65536", -EINVAL},
		{"127.0.0.1:99999999999", -EINVAL},
		{"127.0.0.1:-1", -EINVAL},
		{"127.0.0.1:7x", -EINVAL},
		{"::1:80", -EINVAL},
		{"[::1:80", -EINVAL},
		{"[]:80", -EINVAL},
		{"no such host:80", -ENOENT},
		{"192.0.2.1:80", -EADDRNOTAVAIL}, /* RFC 5737: nobody's */
	};
	(void)state;
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		int fd = -1;
		char why[256] = "";
		int err = io_listen(bad[i].address, true, &fd, why, sizeof why);
		if (err != bad[i].err)
			fail_msg("%s: %d (%s)", bad[i].address, err, why);
		assert_int_equal(fd, -1);
		assert_non_null(strstr(why, bad[i].address));
	}
	char host[400];
	memset(host, 'h', sizeof host);
	(void)snprintf(host + 300, sizeof host - 300, ":1");
	int fd;
	char why[256];
	assert_int_equal(io_connect(host, 0, &fd, why, sizeof why), -EINVAL);
}

static int option_of(int fd, int level, int name)
{
	int value = 0;
	socklen_t len = sizeof value;
	assert_int_equal(getsockopt(fd, level, name, &value, &len), 0);
	return value;
}

/* The kernel ends an idle connection at the first probe after the user timeout. */
static void test_io_listen_stands_lost_keepalives(void **state)
{
	(void)state;
	int fd = -1;
	char why[256] = "";
	assert_int_equal(io_listen("127.0.0.1:0", false, &fd, why, sizeof why), 0);
	int probes_s =
		option_of(fd, IPPROTO_TCP, TCP_KEEPCNT) * option_of(fd, IPPROTO_TCP, TCP_KEEPINTVL);
	assert_in_range(probes_s, 3, 60);
	assert_true(option_of(fd, IPPROTO_TCP, TCP_USER_TIMEOUT) >=
		    1000 * (option_of(fd, IPPROTO_TCP, TCP_KEEPIDLE) + probes_s));
	(void)close(fd);
}

static void test_io_listen_knows_names_and_ipv6(void **state)
{
	static const char *const good[] = {"localhost:0", ":0", "[::1]:0"};
	(void)state;
	int probe = socket(AF_INET6, SOCK_STREAM, 0);
	struct sockaddr_in6 in6 = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_LOOPBACK_INIT};
	bool ipv6 = probe >= 0 && bind(probe, (struct sockaddr *)&in6, sizeof in6) == 0;
	if (probe >= 0)
		(void)close(probe);
	for (size_t i = 0; i < sizeof good / sizeof good[0] - (ipv6 ? 0 : 1); i++) {
		int fd;
		char why[256] = "", addr[64];
		if (io_listen(good[i], true, &fd, why, sizeof why) != 0)
			fail_msg("%s", why);
		io_local_address(fd, addr, sizeof addr);
		const char *colon = strrchr(addr, ':');
		assert_non_null(colon);
		assert_true(atoi(colon + 1) > 0);
		(void)close(fd);
	}
}

/* Its socket at 0.0.0.0 is in the way of one at [::], which wants both families. */
static void test_io_listen_needs_one_socket_for_all_addresses(void **state)
{
	(void)state;
	char others[2][IO_ADDRESS_BYTES];
	assert_int_equal(io_other_addresses("*:7401", "0.0.0.0:7401", others, 2), 0);
	assert_int_equal(io_other_addresses(":7401", "0.0.0.0:7401", others, 2), 0);
}

/* ---- what is said when io_uring is not to be had; in a child that gives it up ---- */

static int deny_call(unsigned call, unsigned answer)
{
	struct sock_filter filter[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | answer),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = {
		.len = sizeof filter / sizeof filter[0], .filter = filter};
	if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
		return -1;
	return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
}

static int deny_io_uring(unsigned answer)
{
	return deny_call(SYS_io_uring_setup, answer);
}

static int deny_with_eperm(unsigned call)
{
	return deny_call(call, EPERM);
}

static int give_up_locked_memory(unsigned unused)
{
	(void)unused;
	const struct rlimit none = {};
	const uid_t nobody = 65534;
	if (setrlimit(RLIMIT_MEMLOCK, &none) != 0)
		return -1;
	/* Root's memory is not counted. */
	return geteuid() == 0 ? setresuid(nobody, nobody, nobody) : 0;
}

/* 0: as expected, EXIT_SKIP: not possible here, else wrong. */
static int probe_in_child(int (*give_up)(unsigned), unsigned arg, int want, const char *text)
{
	pid_t pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		char why[256] = "";
		if (give_up(arg) != 0)
			_exit(EXIT_SKIP);
		int err = io_probe(why, sizeof why);
		if (err == 0)
			_exit(EXIT_SKIP);
		_exit(err == want && strstr(why, text) != NULL ? 0 : 1);
	}
	int status = 0;
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	return WEXITSTATUS(status);
}

static void check_child(int (*give_up)(unsigned), unsigned arg, int want, const char *text)
{
	int code = probe_in_child(give_up, arg, want, text);
	if (code == EXIT_SKIP) {
		print_message("skipped: this system does not let us give it up\n");
		skip();
	}
	assert_int_equal(code, 0);
}

static void test_io_probe_names_seccomp_on_eperm(void **state)
{
	(void)state;
	check_child(deny_io_uring, EPERM, -EPERM, "425");
}

static void test_io_probe_names_seccomp_on_half_a_permission(void **state)
{
	(void)state;
	check_child(deny_with_eperm, SYS_io_uring_enter, -EPERM, "425 to 427 in the seccomp");
	check_child(deny_with_eperm, SYS_io_uring_register, -EPERM, "425 to 427 in the seccomp");
}

static void test_io_probe_names_the_kernel_on_enosys(void **state)
{
	(void)state;
	check_child(deny_io_uring, ENOSYS, -ENOSYS, "Linux 6.1");
}

static void test_io_probe_steps_down_and_gives_up_on_einval(void **state)
{
	(void)state;
	check_child(deny_io_uring, EINVAL, -EINVAL, "too old");
}

static void test_io_probe_names_the_limit_on_emfile(void **state)
{
	(void)state;
	check_child(deny_io_uring, EMFILE, -EMFILE, "RLIMIT_NOFILE");
}

static void test_io_probe_names_the_limit_on_enomem(void **state)
{
	(void)state;
	check_child(give_up_locked_memory, 0, -ENOMEM, "RLIMIT_MEMLOCK is 0 KiB");
}

/* Also the way of a thread that gets no ring although the node could have one. */
static void test_io_new_has_epoll_where_it_may_choose(void **state)
{
	(void)state;
	pid_t pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		if (deny_io_uring(EPERM) != 0)
			_exit(EXIT_SKIP);
		char why[256] = "";
		int wake_fd = eventfd(0, EFD_NONBLOCK);
		struct io_config cfg = {.max_links = 1, .listen_fd = -1, .wake_fds = &wake_fd};
		struct io *io = NULL;
		bool good = io_new(&cfg, &io, why, sizeof why) == 0 &&
			    strcmp(io_env(io)->backend, "epoll") == 0 && strstr(why, "425") != NULL;
		io_free(io);
		cfg.kind = IO_URING;
		_exit(good && io_new(&cfg, &io, why, sizeof why) == -EPERM ? 0 : 1);
	}
	int status = 0;
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	if (WEXITSTATUS(status) == EXIT_SKIP)
		skip();
	assert_int_equal(WEXITSTATUS(status), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_io_closed_window_is_no_silence),
		cmocka_unit_test(test_io_listen_names_a_port_in_use),
		cmocka_unit_test(test_io_listen_lets_threads_share_a_port),
		cmocka_unit_test(test_io_listen_refuses_bad_addresses),
		cmocka_unit_test(test_io_listen_stands_lost_keepalives),
		cmocka_unit_test(test_io_listen_knows_names_and_ipv6),
		cmocka_unit_test(test_io_listen_needs_one_socket_for_all_addresses),
		cmocka_unit_test(test_io_new_has_epoll_where_it_may_choose),
	};
	const struct CMUnitTest of_a_ring[] = {
		cmocka_unit_test(test_io_probe_names_seccomp_on_eperm),
		cmocka_unit_test(test_io_probe_names_seccomp_on_half_a_permission),
		cmocka_unit_test(test_io_probe_names_the_kernel_on_enosys),
		cmocka_unit_test(test_io_probe_steps_down_and_gives_up_on_einval),
		cmocka_unit_test(test_io_probe_names_the_limit_on_emfile),
		cmocka_unit_test(test_io_probe_names_the_limit_on_enomem),
	};
	int failed = cmocka_run_group_tests_name("io_setup", tests, NULL, NULL);
	if (has_io_uring())
		failed += cmocka_run_group_tests_name("io_probe", of_a_ring, NULL, NULL);
	return failed;
}
