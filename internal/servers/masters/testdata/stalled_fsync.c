// Preloaded into redis-server, this library imitates a busy disk: a background fsync never returns.
// The main thread's fsyncs return at once, because the server needs them to start.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int fd) {
	(void)fd;
	while (syscall(SYS_gettid) != getpid()) {
		pause();
	}
	return 0;
}
