/*
 * A preload library that shifts the wall clock of a single redis-server.
 *
 * It overrides gettimeofday, clock_gettime and time to return the kernel's wall clock plus an
 * offset. The harness writes the offset to a file, named by QUORUMLOCK_CLOCK_FILE, that both sides
 * map into memory. If the variable is unset, no offset is applied. Forked children inherit the
 * mapping.
 *
 * The allocator reads the clock before main, and even before this library's constructors run. Until
 * they do, no offset is applied, and no function here may allocate or look up a symbol.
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
 * libc's clock_gettime, or NULL. Using it avoids a system call. redis-server reads the clock for
 * every command, so a system call per reading would make scripts several times slower.
 */
typedef int clock_function(clockid_t, struct timespec *);
static clock_function *libc_clock;

#pragma weak dlsym /* absent if the server is not linked against it */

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
