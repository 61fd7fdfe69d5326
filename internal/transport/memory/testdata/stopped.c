/* Preloaded into redis-server, this library stops its wall clock. The file "clock" in its folder has the time, in microseconds. */
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>

static const int64_t before_main;
static const volatile int64_t *now = &before_main;

__attribute__((constructor)) static void map_clock(void)
{
	now = mmap(NULL, sizeof *now, PROT_READ, MAP_SHARED, open("clock", O_RDONLY), 0);
}

int gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
	int64_t shown = *now;
	*tv = (struct timeval){shown / 1000000, shown % 1000000};
	if (tz != NULL)
		*(struct timezone *)tz = (struct timezone){0};
	return 0;
}

time_t time(time_t *result)
{
	time_t seconds = *now / 1000000;
	if (result != NULL)
		*result = seconds;
	return seconds;
}

/* Lua compares texts with this function. The reverse order stands for any locale, because the script must not depend on one. */
int strcoll(const char *a, const char *b)
{
	return strcmp(b, a);
}
