// A preloaded library that delays or fails syncs while the symbolic link $BAD_DISK exists. The link's target is
// "MILLISECONDS ERRNO". Each affected sync creates the directory $BAD_DISK_HIT, as proof of the effect.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { STEP_MILLISECONDS = 20 };

static int read_trouble(int *milliseconds, int *error) {
    char text[32] = {0};
    return readlink(getenv("BAD_DISK"), text, sizeof text - 1) > 0 && sscanf(text, "%d %d", milliseconds, error) == 2;
}

static int sync_badly(long call, int file) {
    int milliseconds, error;
    for (int waited = 0; read_trouble(&milliseconds, &error); waited += STEP_MILLISECONDS) {
        mkdir(getenv("BAD_DISK_HIT"), 0700);
        if (error) {
            errno = error;
            return -1;
        }
        if (waited >= milliseconds) break;
        usleep(STEP_MILLISECONDS * 1000);
    }
    return (int)syscall(call, file);
}

int fsync(int file) { return sync_badly(SYS_fsync, file); }

int fdatasync(int file) { return sync_badly(SYS_fdatasync, file); }
