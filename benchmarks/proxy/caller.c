// The least that unary calls of gRPC can cost with libnghttp2: takes them over TLS, passes each on to a backend without TLS, and
// brings the answer, for any request and any client. It neither parses, routes, limits nor logs anything.
// Usage: caller PORT BACKEND_PORT CERTIFICATE KEY
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { TURN = 256, SCRATCH = 64 << 10, BACKENDS = 8, FIELDS = 32, MESSAGE = 1024, LARGEST = 1024, STEP = 64 };

struct connection {
    int socket;
    SSL *tls;
    nghttp2_session *session;
    int has_news, is_gone;
    struct connection *next;
};

// What one side says. Names and values stay where the library has decoded them.
struct side {
    nghttp2_nv fields[FIELDS];
    nghttp2_rcbuf *held[2 * FIELDS];
    int count, head;
    uint8_t message[MESSAGE];
    size_t length;
};

struct call {
    struct connection *client;
    int32_t id;
    struct side request, answer;
    struct call *next;
};

static struct connection *news, *backends[BACKENDS];
static struct call *spare_calls;
static nghttp2_session_callbacks *callbacks;

static void demand(int holds, const char *what) {
    if (holds) return;
    perror(what);
    exit(1);
}

// Memory for the library: lists of free pieces by size, as the program has one thread.
static void *spare_pieces[LARGEST / STEP + 1];

static void *take_piece(size_t size, void *context) {
    (void)context;
    size_t class = (size + STEP - 1) / STEP, *piece;
    if (size <= LARGEST && spare_pieces[class] != NULL) {
        piece = spare_pieces[class];
        spare_pieces[class] = *(void **)(piece + 2);
        return piece + 2;
    }
    piece = malloc(2 * sizeof *piece + (size <= LARGEST ? class * STEP : size) + sizeof(void *));
    piece[0] = size <= LARGEST ? class : 0;
    piece[1] = size;
    return piece + 2;
}

static void give_piece(void *memory, void *context) {
    (void)context;
    if (memory == NULL) return;
    size_t *piece = (size_t *)memory - 2;
    if (piece[0] == 0) return free(piece);
    *(void **)memory = spare_pieces[piece[0]];
    spare_pieces[piece[0]] = piece;
}

static void *take_zeros(size_t count, size_t size, void *context) {
    return memset(take_piece(count * size, context), 0, count * size);
}

static void *change_piece(void *memory, size_t size, void *context) {
    if (memory == NULL) return take_piece(size, context);
    size_t *piece = (size_t *)memory - 2, old = piece[0] == 0 ? piece[1] : piece[0] * STEP;
    if (size <= old) return memory;
    void *larger = memcpy(take_piece(size, context), memory, old);
    give_piece(memory, context);
    return larger;
}

static nghttp2_mem memory = {NULL, take_piece, give_piece, take_zeros, change_piece};

static void tell(struct connection *connection) {
    if (connection->has_news) return;
    connection->has_news = 1;
    connection->next = news;
    news = connection;
}

static ssize_t read_message(
    nghttp2_session *session, int32_t id, uint8_t *bytes, size_t limit, uint32_t *flags, nghttp2_data_source *source,
    void *context) {
    (void)limit;
    (void)context;
    struct side *side = source->ptr;
    memcpy(bytes, side->message, side->length);
    *flags = NGHTTP2_DATA_FLAG_EOF;
    if (side->count > side->head) {
        *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
        nghttp2_submit_trailer(session, id, side->fields + side->head, side->count - side->head);
    }
    return side->length;
}

static int began(nghttp2_session *session, const nghttp2_frame *frame, void *context) {
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
    struct call *call = spare_calls;
    if (call != NULL) spare_calls = call->next;
    else demand((call = malloc(sizeof *call)) != NULL, "malloc");
    call->client = context;
    call->id = frame->hd.stream_id;
    call->request.count = call->request.head = call->answer.count = call->answer.head = 0;
    call->request.length = call->answer.length = 0;
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, call);
}

static struct side *speaker(nghttp2_session *session, int32_t id, void *context) {
    struct call *call = nghttp2_session_get_stream_user_data(session, id);
    if (call == NULL) return NULL;
    return call->client == context ? &call->request : &call->answer;
}

static int took_field(
    nghttp2_session *session, const nghttp2_frame *frame, nghttp2_rcbuf *name, nghttp2_rcbuf *value, uint8_t flags,
    void *context) {
    struct side *side = speaker(session, frame->hd.stream_id, context);
    if (side == NULL) return 0;
    demand(side->count < FIELDS, "fields");
    nghttp2_vec first = nghttp2_rcbuf_get_buf(name), second = nghttp2_rcbuf_get_buf(value);
    nghttp2_rcbuf_incref(side->held[2 * side->count] = name);
    nghttp2_rcbuf_incref(side->held[2 * side->count + 1] = value);
    side->fields[side->count++] = (nghttp2_nv){
        first.base, second.base, first.len, second.len,
        flags | NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
    return 0;
}

static int took_data(
    nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t count, void *context) {
    (void)flags;
    struct side *side = speaker(session, id, context);
    if (side == NULL) return 0;
    demand(side->length + count <= MESSAGE, "message");
    memcpy(side->message + side->length, bytes, count);
    side->length += count;
    return 0;
}

static int took_frame(nghttp2_session *session, const nghttp2_frame *frame, void *context) {
    if (frame->hd.type > NGHTTP2_HEADERS) return 0;
    struct side *side = speaker(session, frame->hd.stream_id, context);
    if (side == NULL) return 0;
    if (side->head == 0) side->head = side->count;
    if (!(frame->hd.flags & NGHTTP2_FLAG_END_STREAM)) return 0;
    struct call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    nghttp2_data_provider provider = {{.ptr = side}, read_message};
    if (side == &call->request) {
        struct connection *backend = backends[call->client->socket % BACKENDS];
        tell(backend);
        return nghttp2_submit_request(backend->session, NULL, side->fields, side->head, &provider, call) < 0;
    }
    tell(call->client);
    return nghttp2_submit_response(call->client->session, call->id, side->fields, side->head, &provider);
}

static int ended(nghttp2_session *session, int32_t id, uint32_t code, void *context) {
    (void)code;
    struct call *call = nghttp2_session_get_stream_user_data(session, id);
    if (call == NULL || call->client != context) return 0;
    for (int i = 0; i < 2 * call->request.count; i++) nghttp2_rcbuf_decref(call->request.held[i]);
    for (int i = 0; i < 2 * call->answer.count; i++) nghttp2_rcbuf_decref(call->answer.held[i]);
    call->next = spare_calls;
    spare_calls = call;
    return 0;
}

// All that a connection has to say leaves at once.
static void speak(struct connection *connection) {
    static uint8_t bytes[SCRATCH];
    size_t used = 0;
    const uint8_t *frame;
    ssize_t count;
    while ((count = nghttp2_session_mem_send(connection->session, &frame)) > 0) {
        demand(used + count <= SCRATCH, "frames of a turn");
        memcpy(bytes + used, frame, count);
        used += count;
    }
    if (used == 0 || connection->is_gone) return;
    ssize_t sent = connection->tls != NULL ? SSL_write(connection->tls, bytes, used)
                                           : send(connection->socket, bytes, used, MSG_NOSIGNAL);
    // Only the end of a connection excuses that not all was sent.
    demand(sent == (ssize_t)used || errno == EPIPE || errno == ECONNRESET, "send in one piece");
}

static void hear(struct connection *connection) {
    static uint8_t bytes[SCRATCH];
    ssize_t count;
    do {
        count = connection->tls != NULL ? SSL_read(connection->tls, bytes, sizeof bytes)
                                        : recv(connection->socket, bytes, sizeof bytes, 0);
        if (count > 0) demand(nghttp2_session_mem_recv(connection->session, bytes, count) == count, "frames");
    } while (count > 0 && connection->tls != NULL && SSL_pending(connection->tls) > 0);
    if (count > 0) return tell(connection);
    if (connection->tls != NULL && SSL_get_error(connection->tls, count) == SSL_ERROR_WANT_READ) return;
    demand(connection->tls != NULL, "backend");
    // The error would be taken for one of the next connection.
    ERR_clear_error();
    // Answers to it may still come, so that its session stays.
    connection->is_gone = 1;
    close(connection->socket);
}

static struct connection *open_connection(int events, int socket, SSL *tls) {
    int on = 1;
    demand(setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "setsockopt");
    demand(fcntl(socket, F_SETFL, O_NONBLOCK) == 0, "fcntl");
    struct connection *connection = calloc(1, sizeof *connection);
    connection->socket = socket;
    connection->tls = tls;
    int code = tls != NULL ? nghttp2_session_server_new3(&connection->session, callbacks, connection, NULL, &memory)
                           : nghttp2_session_client_new3(&connection->session, callbacks, connection, NULL, &memory);
    demand(code == 0 && nghttp2_submit_settings(connection->session, 0, NULL, 0) == 0, "session");
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
    demand(epoll_ctl(events, EPOLL_CTL_ADD, socket, &event) == 0, "epoll_ctl");
    tell(connection);
    return connection;
}

static int choose(
    SSL *tls, const uint8_t **chosen, uint8_t *length, const uint8_t *offered, unsigned count, void *context) {
    (void)tls;
    (void)context;
    return nghttp2_select_next_protocol((uint8_t **)chosen, length, offered, count) == 1 ? SSL_TLSEXT_ERR_OK
                                                                                        : SSL_TLSEXT_ERR_ALERT_FATAL;
}

static struct sockaddr_in loopback(const char *port) {
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

int main(int count, char **words) {
    demand(count == 5, "usage: caller PORT BACKEND_PORT CERTIFICATE KEY");
    signal(SIGPIPE, SIG_IGN);
    struct sockaddr_in address = loopback(words[1]), backend = loopback(words[2]);
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1, events = epoll_create1(0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    demand(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 4096) == 0, "listen");
    SSL_CTX *server = SSL_CTX_new(TLS_server_method());
    demand(SSL_CTX_use_certificate_file(server, words[3], SSL_FILETYPE_PEM) == 1, words[3]);
    demand(SSL_CTX_use_PrivateKey_file(server, words[4], SSL_FILETYPE_PEM) == 1, words[4]);
    SSL_CTX_set_alpn_select_cb(server, choose, NULL);
    demand(nghttp2_session_callbacks_new(&callbacks) == 0, "callbacks");
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, began);
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, took_field);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, took_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, took_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, ended);
    for (int i = 0; i < BACKENDS; i++) {
        int socket_ = socket(AF_INET, SOCK_STREAM, 0);
        demand(connect(socket_, (struct sockaddr *)&backend, sizeof backend) == 0, "connect");
        backends[i] = open_connection(events, socket_, NULL);
    }
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    demand(epoll_ctl(events, EPOLL_CTL_ADD, listener, &event) == 0, "epoll_ctl");
    while (1) {
        struct epoll_event ready[TURN];
        int number = epoll_wait(events, ready, TURN, -1);
        for (int i = 0; i < number; i++) {
            if (ready[i].data.ptr != NULL) {
                hear(ready[i].data.ptr);
                continue;
            }
            int client = accept(listener, NULL, NULL);
            SSL *tls = SSL_new(server);
            SSL_set_fd(tls, client);
            if (SSL_accept(tls) == 1) open_connection(events, client, tls);
            else close(client);
        }
        while (news != NULL) {
            struct connection *connection = news;
            news = connection->next;
            connection->has_news = 0;
            speak(connection);
        }
    }
}
