/*
 * The wall clock of one redis-server, with an offset.
 *
 * Preloaded into redis-server, this library replaces gettimeofday, clock_gettime and time. The wall clock is the kernel's
 * clock plus an offset. The harness writes the offset to a file that both sides map into memory. QUORUMLOCK_CLOCK_FILE has
 * its path; without it the clock is the kernel's.
 *
 * The allocator reads the clock before main, and before the constructor of this library has run. So until then, the clock is
 * the kernel's, and no function here allocates or looks up a symbol. A forked child inherits the mapping.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

_Static_assert(sizeof(time_t) == 8 && sizeof(long) == 8, "the clock library needs a 64-bit system");

static const int64_t second = 1000000000;

/* The offset in nanoseconds. */
static const int64_t none;
static const int64_t *offset = &none;

/*
 * clock_gettime of the C library, or NULL. It needs no system call. redis-server reads the clock for every command, so with a
 * system call each time, a script would take several times as long.
 */
typedef int clock_function(clockid_t, struct timespec *);
static clock_function *libc_clock;

#pragma weak dlsym /* missing where the server is not linked to it */

__attribute__((constructor)) static void find_clock(void)
{
	if (dlsym != NULL)
		__atomic_store_n(&libc_clock, (clock_function *)dlsym(RTLD_NEXT, "clock_gettime"), __ATOMIC_RELEASE);
}

__attribute__((constructor)) static void map_offset(void)
{
	const char *path = getenv("QUORUMLOCK_CLOCK_FILE");
	if (path == NULL)
		return;
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	void *at = mmap(NULL, sizeof *offset, PROT_READ, MAP_SHARED, fd, 0);
	close(fd);
	if (at != MAP_FAILED)
		__atomic_store_n(&offset, (const int64_t *)at, __ATOMIC_RELEASE);
}

static int read_clock(clockid_t id, struct timespec *ts)
{
	clock_function *libc = __atomic_load_n(&libc_clock, __ATOMIC_ACQUIRE);
	long result = libc != NULL ? libc(id, ts) : syscall(SYS_clock_gettime, id, ts);
	if (result != 0 || (id != CLOCK_REALTIME && id != CLOCK_REALTIME_COARSE))
		return (int)result;

	int64_t by = __atomic_load_n(__atomic_load_n(&offset, __ATOMIC_ACQUIRE), __ATOMIC_RELAXED);
	int64_t nsec = ts->tv_nsec + by % second;
	int64_t sec = ts->tv_sec + by / second;
	if (nsec >= second) {
		nsec -= second;
		sec++;
	} else if (nsec < 0) {
		nsec += second;
		sec--;
	}
	ts->tv_sec = sec;
	ts->tv_nsec = nsec;
	return 0;
}

int clock_gettime(clockid_t id, struct timespec *ts)
{
	return read_clock(id, ts);
}

int gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
	struct timespec ts;
	if (read_clock(CLOCK_REALTIME, &ts) != 0)
		return -1;
	tv->tv_sec = ts.tv_sec;
	tv->tv_usec = ts.tv_nsec / 1000;
	if (tz != NULL)
		*(struct timezone *)tz = (struct timezone){0};
	return 0;
}

time_t time(time_t *result)
{
	struct timespec ts;
	if (read_clock(CLOCK_REALTIME, &ts) != 0)
		return (time_t)-1;
	if (result != NULL)
		*result = ts.tv_sec;
	return ts.tv_sec;
}
