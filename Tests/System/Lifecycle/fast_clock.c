// Puts a process's wall clock 20 minutes ahead. libfaketime would also shift its timers, so that real-time threads spin.
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    long result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += 20 * 60;
    return (int)result;
}
