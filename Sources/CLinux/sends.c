#define _GNU_SOURCE
#include "include/CLinuxSends.h"

#include <errno.h>
#include <linux/aio_abi.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "include/CLinux.h"

struct clinux_send_batch {
    aio_context_t context;
    uint32_t count;
    struct iocb *iocb_pointers[CLINUX_MAX_SENDS];
    struct iocb sends[CLINUX_MAX_SENDS];
    struct io_event events[CLINUX_MAX_SENDS];
    int32_t results[CLINUX_MAX_SENDS];
};

clinux_send_batch *clinux_send_batch_open(void) {
    clinux_send_batch *sends = calloc(1, sizeof *sends);
    if (!sends) return NULL;
    if (syscall(SYS_io_setup, CLINUX_MAX_SENDS, &sends->context) < 0) {
        int error = errno;
        free(sends);
        errno = error;
        return NULL;
    }
    for (uint32_t index = 0; index < CLINUX_MAX_SENDS; index++) {
        sends->iocb_pointers[index] = &sends->sends[index];
        sends->sends[index].aio_data = index;
        sends->sends[index].aio_lio_opcode = IOCB_CMD_PWRITE;
    }
    return sends;
}

void clinux_send_batch_close(clinux_send_batch *sends) {
    syscall(SYS_io_destroy, sends->context);
    free(sends);
}

void clinux_send_batch_add(clinux_send_batch *sends, int socket, const void *bytes, size_t count) {
    struct iocb *send = &sends->sends[sends->count++];
    send->aio_fildes = (uint32_t)socket;
    send->aio_buf = (uintptr_t)bytes;
    send->aio_nbytes = count;
}

// Falls back to a plain send for an entry that io_submit rejected or a signal interrupted, so that every entry has a
// result.
static void send_directly(clinux_send_batch *sends, uint32_t index) {
    const struct iocb *send = &sends->sends[index];
    ssize_t sent = clinux_send((int)send->aio_fildes, (const void *)(uintptr_t)send->aio_buf, send->aio_nbytes, false);
    sends->results[index] = sent < 0 ? -errno : (int32_t)sent;
}

const int32_t *clinux_send_batch_submit(clinux_send_batch *sends) {
    uint32_t submitted = 0, pending = 0;
    while (submitted < sends->count) {
        long accepted = syscall(SYS_io_submit, sends->context, (long)(sends->count - submitted),
                                sends->iocb_pointers + submitted);
        if (accepted <= 0) {
            send_directly(sends, submitted++);
            continue;
        }
        submitted += (uint32_t)accepted;
        pending += (uint32_t)accepted;
    }
    // Sends on non-blocking sockets complete during io_submit, so this loop never waits.
    while (pending > 0) {
        long count = syscall(SYS_io_getevents, sends->context, (long)pending, (long)pending, sends->events, NULL);
        if (count < 0) continue;
        for (const struct io_event *event = sends->events; event < sends->events + count; event++) {
            sends->results[event->data] = (int32_t)event->res;
            if (event->res == -EINTR) send_directly(sends, (uint32_t)event->data);
        }
        pending -= (uint32_t)count;
    }
    sends->count = 0;
    return sends->results;
}
