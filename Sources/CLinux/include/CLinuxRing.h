// A minimal io_uring binding on raw system calls. A ring has one group of provided buffers and is used by one thread.
#ifndef CLINUX_RING_H
#define CLINUX_RING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// A completion queue entry, with the layout of struct io_uring_cqe.
typedef struct clinux_completion {
    uint64_t data;
    int32_t result;
    uint32_t flags;
} clinux_completion;

typedef struct clinux_ring {
    int descriptor;
    bool enabled;
    uint32_t entry_mask, completion_mask;
    uint32_t entry_count;
    /// The submission queue entries from `submitted` up to `tail` are prepared but not yet submitted to the kernel.
    uint32_t tail, submitted;
    uint32_t *kernel_tail, *kernel_flags, *completion_head, *completion_tail;
    void *entries;
    clinux_completion *completions;
    void *memory;
    size_t memory_size, entries_size;
    void *buffer_ring;
    uint8_t *buffers;
    /// For each provided buffer, the number of bytes consumed since the buffer was last handed to the kernel.
    uint32_t *buffer_offsets;
    uint32_t buffer_count, buffer_size;
    uint16_t buffer_tail;
} clinux_ring;

/// The size of a group of provided buffers: `count` buffers (a power of two) of `size` bytes each.
typedef struct clinux_buffers {
    uint32_t count, size;
} clinux_buffers;

/// Creates a ring with the given submission and completion queue sizes (powers of two) and registers its provided
/// buffers. The first thread that enters the ring becomes its owner.
///
/// The ring uses the `incremental` buffers if the kernel supports them (Linux 6.12): a receive consumes only the bytes
/// that it fills. Otherwise, or if `incremental.count` is 0, it uses the `whole` buffers: a receive consumes an entire
/// buffer.
///
/// Returns 0 or an errno value: EINVAL or ENOSYS before Linux 6.1, EPERM if io_uring is blocked.
int clinux_ring_open(clinux_ring *ring, uint32_t entries, uint32_t completions, clinux_buffers incremental,
                     clinux_buffers whole);
void clinux_ring_close(clinux_ring *ring);

/// Returns true if the submission queue can take `count` more entries before the next `clinux_ring_enter`.
static inline bool clinux_ring_has_capacity(const clinux_ring *ring, uint32_t count) {
    return ring->tail - ring->submitted + count <= ring->entry_count;
}
/// Returns true if all prepared entries have been submitted to the kernel.
static inline bool clinux_ring_is_submitted(const clinux_ring *ring) { return ring->tail == ring->submitted; }

// Each of the following functions prepares one submission queue entry. The queue must not be full.

/// Prepares a multishot receive into provided buffers, which posts one completion per receive.
void clinux_ring_receive(clinux_ring *ring, int descriptor, uint64_t data);
/// Prepares a non-blocking send that posts a completion only if it fails or is short. With `fin_follows`, the last
/// segment is held back for the FIN (MSG_MORE). With `close_follows`, the next entry must close the descriptor, and is
/// cancelled if the send fails or is short.
void clinux_ring_send_now(clinux_ring *ring, int descriptor, const void *bytes, uint32_t count, bool fin_follows,
                          bool close_follows, uint64_t data);
/// Prepares a send that waits until the socket accepts at least some of the bytes.
void clinux_ring_send(clinux_ring *ring, int descriptor, const void *bytes, uint32_t count, uint64_t data);
/// Prepares a one-shot poll that completes when one of the poll(2) `events` occurs.
void clinux_ring_poll(clinux_ring *ring, int descriptor, uint32_t events, uint64_t data);
/// Prepares the cancellation of the operation whose user data is `target`.
void clinux_ring_cancel(clinux_ring *ring, uint64_t target, uint64_t data);
/// Prepares the cancellation of all operations in flight.
void clinux_ring_cancel_all(clinux_ring *ring, uint64_t data);
void clinux_ring_close_descriptor(clinux_ring *ring, int descriptor, uint64_t data);

/// Submits the prepared entries and waits for `min_complete` completions, for at most `timeout` nanoseconds (-1 waits
/// indefinitely). Returns 0 or an errno value. A timeout is not an error.
int clinux_ring_enter(clinux_ring *ring, uint32_t min_complete, int64_t timeout);

/// The pending completions occupy the positions from the head up to, but not including, the tail.
static inline uint32_t clinux_ring_head(const clinux_ring *ring) { return *ring->completion_head; }
static inline uint32_t clinux_ring_tail(const clinux_ring *ring) {
    return __atomic_load_n(ring->completion_tail, __ATOMIC_ACQUIRE);
}
/// Returns true if the kernel is holding back completions because the completion queue was full.
static inline bool clinux_ring_has_overflowed(const clinux_ring *ring) {
    return __atomic_load_n(ring->kernel_flags, __ATOMIC_RELAXED) & 2;
}
static inline clinux_completion *clinux_ring_completion(const clinux_ring *ring, uint32_t position) {
    return &ring->completions[position & ring->completion_mask];
}
/// Marks the completions before `head` as consumed, so that the kernel can reuse their slots.
static inline void clinux_ring_advance(clinux_ring *ring, uint32_t head) {
    __atomic_store_n(ring->completion_head, head, __ATOMIC_RELEASE);
}

/// Returns true if the operation will post more completions (IORING_CQE_F_MORE).
static inline bool clinux_completion_has_more(const clinux_completion *completion) {
    return completion->flags & 2;
}
/// Returns true if the completion's data is in a provided buffer (IORING_CQE_F_BUFFER).
static inline bool clinux_completion_has_buffer(const clinux_completion *completion) { return completion->flags & 1; }
/// Returns the data of a receive completion, which stays valid until `clinux_ring_release`.
static inline const uint8_t *clinux_ring_received(const clinux_ring *ring, const clinux_completion *completion) {
    uint32_t buffer = completion->flags >> 16;
    return ring->buffers + (size_t)buffer * ring->buffer_size + ring->buffer_offsets[buffer];
}
/// Releases the data of a receive completion. Call this exactly once for each completion that has a buffer, in
/// completion order.
void clinux_ring_release(clinux_ring *ring, const clinux_completion *completion);

#endif
