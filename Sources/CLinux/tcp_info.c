// This file is separate from shims.c because only the kernel's <linux/tcp.h> declares the newer fields of tcp_info, and
// that header conflicts with <netinet/tcp.h>.
#include <linux/tcp.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

uint64_t clinux_acknowledged_bytes(int socket) {
    struct tcp_info info = {0};
    socklen_t length = sizeof info;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return UINT64_MAX;
    return info.tcpi_bytes_acked > 0 ? info.tcpi_bytes_acked - 1 : 0;
}

uint64_t clinux_consumed_bytes(int socket) {
    struct tcp_info info = {0};
    socklen_t length = sizeof info;
    int unread = 0;
    // TCP_INFO must come before FIONREAD, so that bytes arriving between the two calls count as unread.
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return UINT64_MAX;
    if (ioctl(socket, FIONREAD, &unread) != 0) return UINT64_MAX;
    return info.tcpi_bytes_received - (uint64_t)unread;
}

struct clinux_tcp_idle_info {
    uint64_t sent, received;
    uint8_t options, send_scale, receive_scale;
};

static const uint8_t established = 1;

uint32_t clinux_input_age(int socket, bool *is_peer_gone) {
    struct tcp_info info = {0};
    socklen_t length = sizeof info;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return 0;
    *is_peer_gone = info.tcpi_state != established;
    return info.tcpi_last_data_recv;
}

static struct clinux_tcp_idle_info summarize(const struct tcp_info *info) {
    return (struct clinux_tcp_idle_info){
        .sent = info->tcpi_bytes_acked,
        .received = info->tcpi_bytes_received,
        .options = info->tcpi_options,
        .send_scale = info->tcpi_snd_wscale,
        .receive_scale = info->tcpi_rcv_wscale,
    };
}

bool clinux_tcp_is_established(int socket, struct clinux_tcp_idle_info *summary) {
    struct tcp_info info = {0};
    socklen_t length = sizeof info;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return false;
    *summary = summarize(&info);
    return info.tcpi_state == established;
}

bool clinux_tcp_is_idle(int socket, struct clinux_tcp_idle_info *idle_info) {
    struct tcp_info info = {0};
    socklen_t length = sizeof info;
    int unread = 0;
    // TCP_INFO must come before FIONREAD, so that bytes arriving between the two calls count as unread.
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return false;
    if (ioctl(socket, FIONREAD, &unread) != 0) return false;
    if (info.tcpi_state != established || unread != 0 || info.tcpi_unacked != 0 || info.tcpi_notsent_bytes != 0)
        return false;
    *idle_info = summarize(&info);
    return true;
}

uint32_t clinux_ack_age(const void *bytes, size_t count) {
    struct tcp_info info = {0};
    memcpy(&info, bytes, count < sizeof info ? count : sizeof info);
    return info.tcpi_last_ack_recv;
}
