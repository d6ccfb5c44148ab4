#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "http/report.h"

static void write_one(struct buf *b, const char *name, const char *type, const char *help, double v)
{
	put(b, "# HELP %s %s\n# TYPE %s %s\n%s %.15g\n", name, help, name, type, name, v);
}

/* The number behind @name at the beginning of a line of @path; 0: none. */
static uint64_t read_line(const char *path, const char *name)
{
	char line[512];
	uint64_t n = 0;
	FILE *f = fopen(path, "re");
	while (f != NULL && fgets(line, sizeof line, f) != NULL)
		if (strncmp(line, name, strlen(name)) == 0)
			n = strtoull(line + strlen(name), NULL, 10);
	if (f != NULL)
		(void)fclose(f);
	return n;
}

/* Field 22 of /proc/self/stat, in clock ticks since the boot; the second one may have blanks. */
static double start_time(void)
{
	char text[1024] = "";
	FILE *f = fopen("/proc/self/stat", "re");
	if (f == NULL || fgets(text, sizeof text, f) == NULL)
		text[0] = '\0';
	if (f != NULL)
		(void)fclose(f);
	const char *at = strrchr(text, ')');
	for (unsigned field = 2; at != NULL && field < 22; field++)
		at = strchr(at + 1, ' ');
	double ticks = at == NULL ? 0 : (double)strtoull(at + 1, NULL, 10);
	return (double)read_line("/proc/stat", "btime ") + ticks / (double)sysconf(_SC_CLK_TCK);
}

static unsigned open_files(void)
{
	unsigned n = 0;
	DIR *dir = opendir("/proc/self/fd");
	while (dir != NULL && readdir(dir) != NULL)
		n++;
	if (dir != NULL)
		(void)closedir(dir);
	return n > 3 ? n - 3 : 0; /* . and .. and the one that reads them */
}

void process_write(struct buf *b)
{
	struct rusage u = {};
	struct rlimit files = {};
	(void)getrusage(RUSAGE_SELF, &u);
	(void)getrlimit(RLIMIT_NOFILE, &files);
	write_one(b, "process_cpu_seconds_total", "counter", "CPU time of all threads.",
		(double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
			(double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6);
	write_one(b, "process_resident_memory_bytes", "gauge", "Memory that the process has.",
		(double)read_line("/proc/self/status", "VmRSS:") * 1024);
	write_one(b, "process_start_time_seconds", "gauge", "When it was started, since 1970.",
		start_time());
	write_one(b, "process_open_fds", "gauge", "Open files and sockets.", open_files());
	write_one(b, "process_max_fds", "gauge", "How many there may be.", (double)files.rlim_cur);
}
