// Backtraces as offsets into the program and its libraries, which packaging/symbols/resolve turns into lines.
#ifndef CLINUX_BACKTRACE_H
#define CLINUX_BACKTRACE_H

#include <stddef.h>
#include <stdint.h>

enum { BACKTRACE_FRAMES = 32 };

struct backtrace {
    size_t count;
    struct frame {
        // This is empty for the program itself.
        const char *library;
        uintptr_t offset;
    } frames[BACKTRACE_FRAMES];
};

// Does everything that allocates or locks, and returns the program's build ID.
const char *clinux_prepare_backtraces(void);

// Records the frames that the current signal has interrupted. A corrupt stack can make this fault.
void clinux_capture_backtrace(struct backtrace *trace);

#endif
