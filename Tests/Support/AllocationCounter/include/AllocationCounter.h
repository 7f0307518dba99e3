// Counts the heap allocations of one thread by interposing malloc in the test executable.
#ifndef ALLOCATION_COUNTER_H
#define ALLOCATION_COUNTER_H

#include <stdint.h>

/// Returns 0 if this build cannot count allocations because a sanitizer provides its own malloc.
int allocation_counter_works(void);
/// Resets the count and starts counting the allocations of thread `tid`. A `tid` of 0 stops counting.
void allocation_counter_watch(int32_t tid);
/// Resets the count and starts counting the allocations of the calling thread.
void allocation_counter_watch_self(void);
/// Returns the number of allocations since counting started.
uint64_t allocation_counter_value(void);

#endif
