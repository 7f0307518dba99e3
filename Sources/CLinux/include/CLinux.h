// Linux interfaces that Swift's Glibc module does not expose. The functions are thin wrappers that make macros and
// GNU-only calls importable into Swift.
#ifndef CLINUX_H
#define CLINUX_H

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <linux/inet_diag.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/sockios.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "CLinuxAssertions.h"
#include "CLinuxCrashes.h"
#include "CLinuxLocks.h"
#include "CLinuxRing.h"
#include "CLinuxSends.h"

/// Calls accept4(2) with SOCK_NONBLOCK and SOCK_CLOEXEC. Returns -1 and sets errno on failure.
int clinux_accept(int listener, struct sockaddr *address, socklen_t *length);
/// Like send(2) with MSG_NOSIGNAL, but not a thread cancellation point. `close_follows` sets MSG_MORE, which holds back
/// the last segment for the shutdown or close that the caller issues next.
ssize_t clinux_send(int socket, const void *bytes, size_t count, bool close_follows);
/// Like recv(2), but not a thread cancellation point.
ssize_t clinux_receive(int socket, void *bytes, size_t count);
/// Calls pipe2(2) with O_CLOEXEC and O_NONBLOCK.
int clinux_pipe(int descriptors[2]);
/// Calls splice(2) with SPLICE_F_MOVE and SPLICE_F_NONBLOCK, and without offsets.
ssize_t clinux_splice(int from, int to, size_t length);
/// Calls tee(2) with SPLICE_F_NONBLOCK.
ssize_t clinux_tee(int from, int to, size_t length);
/// Calls openat2(2) with RESOLVE_BENEATH and RESOLVE_NO_MAGICLINKS.
int clinux_open_beneath(int directory, const char *path, int flags);

/* Gives the calling thread its own table of descriptors, and closes a range of them there. */
int clinux_unshare_and_close(unsigned first, unsigned last);
/// O_PATH, which glibc declares only with _GNU_SOURCE.
extern const int clinux_o_path;
/// Returns the number of payload bytes that the TCP peer has acknowledged (tcpi_bytes_acked minus the SYN). Returns
/// UINT64_MAX if the number is unknown; the caller must then assume that all bytes were delivered.
uint64_t clinux_acknowledged_bytes(int socket);
/// Returns the number of payload bytes that have been read from a TCP socket, or UINT64_MAX if it is unknown. If data
/// arrives during the call, the result may be too low, but never too high.
uint64_t clinux_consumed_bytes(int socket);
/// Returns how many milliseconds ago a TCP socket received its last data, or 0 if that is unknown.
uint32_t clinux_input_age(int socket, bool *is_peer_gone);
/// Calls memfd_create(2) with MFD_CLOEXEC.
int clinux_memfd(const char *name);
/// Sends one datagram with up to CLINUX_MAX_DESCRIPTORS descriptors (SCM_RIGHTS). Never blocks.
ssize_t clinux_send_descriptors(int socket, const void *bytes, size_t count, const int *descriptors,
                                size_t descriptor_count);
/// Receives one datagram and the descriptors passed with it, which are set close-on-exec. `descriptors` must have space
/// for CLINUX_MAX_DESCRIPTORS entries. Never blocks.
ssize_t clinux_receive_descriptors(int socket, void *bytes, size_t capacity, int *descriptors,
                                   size_t *descriptor_count);
enum { CLINUX_MAX_DESCRIPTORS = 64 };
/// Receives one packet and returns its full length. `destination` needs IP_PKTINFO or IPV6_RECVPKTINFO.
ssize_t clinux_receive_packet(int socket, void *bytes, size_t capacity, struct sockaddr_storage *sender,
                              struct sockaddr_storage *destination);
/// Returns true if the disposition of the signal is SIG_IGN.
bool clinux_is_signal_ignored(int signal);
/// Forks and exits the parent, so that the caller continues as a child of init. Returns 0, or -1 and sets errno. The
/// process must be single-threaded.
int clinux_detach(void);
/// Starts a child that shares this process's memory but none of its descriptors, and exits after this process. The kernel
/// then closes this process's sockets without first freeing its memory. Call it at most once, on the main thread.
/// Returns 0, or -1 and sets errno.
int clinux_start_memory_holder(void);
/// Calls pidfd_send_signal(2).
int clinux_pidfd_signal(int pidfd, int number);
/// The state of an idle TCP connection: the total payload bytes that the peer has acknowledged (`sent`) and that were
/// received from it, and the negotiated options (tcpi_options) and window scales.
struct clinux_tcp_idle_info {
    uint64_t sent, received;
    uint8_t options, send_scale, receive_scale;
};
/// Returns true and fills in `idle_info` if the socket is an established TCP connection with no unread, unsent or
/// unacknowledged data.
bool clinux_tcp_is_idle(int socket, struct clinux_tcp_idle_info *idle_info);
/// Like `clinux_tcp_is_idle`, for a connection that may have data in its queues.
bool clinux_tcp_is_established(int socket, struct clinux_tcp_idle_info *summary);
/// Returns the milliseconds since the last accepted ACK, from a tcp_info of `count` bytes.
uint32_t clinux_ack_age(const void *bytes, size_t count);
/// Resizes a pipe with F_SETPIPE_SZ. Returns the new capacity, or -1 and sets errno.
int clinux_set_pipe_capacity(int pipe, int bytes);
/// Sets M_MMAP_THRESHOLD with mallopt(3), so that allocations of at least `bytes` are returned to the kernel when they
/// are freed.
void clinux_set_mmap_threshold(int bytes);
/// Sets M_ARENA_MAX with mallopt(3).
void clinux_set_max_arenas(int count);
/// Returns free heap pages to the kernel with malloc_trim(3).
void clinux_trim_heap(void);
/// Makes `number` a close-on-exec duplicate of `source` with dup3(2).
int clinux_replace_descriptor(int number, int source);
/// Starts loading the cache line at `address`, which need not be valid.
static inline void clinux_prefetch(const void *address) { __builtin_prefetch(address, 1); }
/// Calls fallocate(2) with mode 0.
int clinux_fallocate(int descriptor, off_t offset, off_t length);
/// Sets the name of the calling thread, truncated to 15 bytes.
int clinux_name_thread(const char *name);
/// Pins the calling thread to one processor.
int clinux_pin_thread(int processor);
/// Lets the calling thread run wherever the main thread may. Returns 0 or an errno value.
int clinux_unpin_thread(void);
/// Switches the calling thread to SCHED_FIFO at `priority`. Returns 0 or an errno value.
int clinux_set_fifo(int priority);
/// Sets the nice value of the calling thread. Returns 0 or an errno value.
int clinux_set_thread_nice(int nice);
/// Returns the PID of a Unix socket's peer (SO_PEERCRED), 0 if the peer is not visible in this PID namespace, or -1 on
/// failure.
pid_t clinux_peer_pid(int socket);
/// Returns the user ID of a Unix socket's peer (SO_PEERCRED), or (uid_t)-1 on failure.
uid_t clinux_peer_uid(int socket);
/// Returns the CRC32C (Castagnoli) of `length` bytes. `seed` is the checksum of the preceding bytes, or 0 at the start.
uint32_t clinux_crc32c(uint32_t seed, const void *bytes, size_t length);
/// Returns a descriptor that becomes readable when the process exits, or -1 and sets errno. Requires Linux 5.3.
int clinux_pidfd_open(pid_t pid);
/// Sets the child's working directory with posix_spawn_file_actions_addchdir_np(3). Returns 0 or an errno value.
int clinux_spawn_chdir(posix_spawn_file_actions_t *actions, const char *directory);
/// Returns the NULL-terminated argv of the process.
char *const *clinux_arguments(void);
/// These functions wrap the macros WIFEXITED, WEXITSTATUS and WTERMSIG.
bool clinux_exited(int status);
int clinux_exit_status(int status);
int clinux_term_signal(int status);

#endif
