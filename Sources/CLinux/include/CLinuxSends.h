// Batches many sends into one system call with Linux AIO (io_submit(2)), which is usually still allowed where io_uring
// is blocked.
#ifndef CLINUX_SENDS_H
#define CLINUX_SENDS_H

#include <stddef.h>
#include <stdint.h>

enum { CLINUX_MAX_SENDS = 128 };

typedef struct clinux_send_batch clinux_send_batch;

/// Creates a batch for up to CLINUX_MAX_SENDS sends on non-blocking sockets. Returns NULL and sets errno if AIO is blocked
/// or the system-wide limit (fs.aio-max-nr) is reached.
clinux_send_batch *clinux_send_batch_open(void);
void clinux_send_batch_close(clinux_send_batch *sends);
/// Appends a send to the batch, which must not be full. The bytes must stay valid until `clinux_send_batch_submit`
/// returns.
void clinux_send_batch_add(clinux_send_batch *sends, int socket, const void *bytes, size_t count);
/// Performs the sends in order and empties the batch. Returns one result per send: the number of bytes that the kernel
/// accepted, or a negated errno value. A broken pipe also raises SIGPIPE in the calling thread.
const int32_t *clinux_send_batch_submit(clinux_send_batch *sends);

#endif
