#define _GNU_SOURCE
#include "include/CLinux.h"

#include <pthread.h>
#include <stdalign.h>
#include <sys/syscall.h>

static alignas(64) char stack[64 << 10];

// This shares the caller's memory, including errno, so it makes only system calls that cannot fail.
static int hold_until_closed(void *read_end) {
    char byte;
    syscall(SYS_prctl, PR_SET_NAME, "memory-holder");
    syscall(SYS_dup3, (intptr_t)read_end, STDIN_FILENO, 0);
    syscall(SYS_close_range, STDIN_FILENO + 1, ~0U, 0);
    syscall(SYS_read, STDIN_FILENO, &byte, 1);
    return 0;
}

int clinux_start_memory_holder(void) {
    int ends[2];
    // Without close_range(2), the holder would keep this process's sockets open.
    if (syscall(SYS_close_range, ~0U, ~0U, 0) < 0 || pipe2(ends, O_CLOEXEC) < 0) return -1;
    // The holder inherits the mask, so that only SIGKILL can end it before this process.
    sigset_t all, previous;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int pid = clone(hold_until_closed, stack + sizeof stack, CLONE_VM, (void *)(intptr_t)ends[0]);
    int error = errno;
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    close(ends[0]);
    if (pid < 0) close(ends[1]);
    errno = error;
    return pid < 0 ? -1 : 0;
}
