/* Connections.
 *
 * Sending: the queue of a connection is a list of the callers' own requests. conn_write hands as much as the system takes to
 * it at once (one gathering call for everything queued); the rest waits in one uv_write at a time, and what is queued
 * meanwhile goes out together after it. A write whose outcome is known joins the loop's list of finished writes, delivered
 * at the end of the turn: its callback never runs inside conn_write, and in the order of sending.
 *
 * Connecting: env_uv_dial.c brings the socket.
 *
 * Closing: the caller's struct env_conn stays until `closed`, which comes after the handle is closed and every write has called back.
 */
#include "storage/os/env_uv_impl.h"
#include "storage/os/local_user.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "proto/util/keepalive.h"
#include "storage/os/unsent_limit.h"

#define READ_BUF_BYTES ((size_t)256 * 1024)
/* libuv reads up to 32 buffers in a row. Responses, replication and flushes start only at the end
 * of the turn, so the other threads and nodes would be idle meanwhile. */
#define READ_BURST_BYTES ((size_t)256 * 1024)
#define GATHER_MAX 64u

struct conn {
    struct env_uv *e;
    struct env_conn *conn; /* NULL: abandoned, or given up before the caller knew of it */
    uv_tcp_t tcp;
    struct uv_dial *dial; /* while it connects */
    struct uv_incoming incoming;
    struct newcomer newcomer;
    bool connected;
    bool closing;    /* env_conn_close() was called */
    bool want_read;
    bool reading;
    bool read_ended; /* the end or an error was told */
    size_t burst;    /* bytes of consecutive reads that filled their buffers */

    struct env_write *queue; /* not yet wholly taken by the system */
    struct env_write **queue_end;
    size_t queued;           /* bytes of queue not sent, those in flight included */
    int write_error;         /* the first; what comes after it fails alike */
    bool in_flight;          /* write_req is libuv's */
    size_t flight_bytes;
    uv_write_t write_req;
    struct unsent_limit unsent;
};

/* ---- finished writes ------------------------------------------------------------------------------------------------ */

static void write_finished(struct env_uv *e, struct env_write *w, int status)
{
    w->status = status;
    w->next = NULL;
    *e->written_end = w;
    e->written_end = &w->next;
}

void env_uv_writes_deliver(struct env_uv *e)
{
    /* Only those of now: a caller that writes again from each callback must not keep the loop from polling. The list is
     * shared with nested calls, so that the order holds. */
    struct env_write **last = e->written_end;
    while (e->written != NULL) {
        struct env_write *w = e->written;
        bool is_last = &w->next == last;
        e->written = w->next;
        if (e->written == NULL) {
            e->written_end = &e->written;
        }
        w->next = NULL;
        if (!e->closing) {
            w->cb(w);
        }
        if (is_last) {
            break;
        }
    }
}

static size_t write_bytes(const struct env_write *w)
{
    size_t n = 0;
    for (unsigned i = 0; i < w->n_iov; i++) {
        n += w->iov[i].iov_len;
    }
    return n;
}

/* ---- sending --------------------------------------------------------------------------------------------------------- */

/* The next bytes of the queue as buffers; returns how many, 0 if there is nothing to send. */
static unsigned gather(const struct conn *c, uv_buf_t *bufs, size_t *bytes)
{
    unsigned n = 0;
    *bytes = 0;
    for (const struct env_write *w = c->queue; w != NULL && n < GATHER_MAX; w = w->next) {
        size_t skip = w->sent;
        for (unsigned i = 0; i < w->n_iov && n < GATHER_MAX; i++) {
            size_t len = w->iov[i].iov_len;
            if (skip >= len) {
                skip -= len;
                continue;
            }
            /* libuv's lengths are size_t, the system's counts are int in places. */
            size_t part = min_u64(len - skip, 1u << 30);
            bufs[n++] = uv_buf_init((char *)w->iov[i].iov_base + skip, (unsigned)part);
            *bytes += part;
            if (part < len - skip || *bytes >= 1u << 30) {
                return n;
            }
            skip = 0;
        }
    }
    return n;
}

/* Bytes of the queue's head are the system's; writes sent wholly (also empty ones) are finished. */
static void advance(struct conn *c, size_t bytes)
{
    c->unsent.written += bytes;
    c->queued -= bytes;
    while (c->queue != NULL) {
        struct env_write *w = c->queue;
        size_t left = write_bytes(w) - w->sent;
        if (bytes < left) {
            w->sent += bytes;
            return;
        }
        bytes -= left;
        w->sent += left;
        c->queue = w->next;
        write_finished(c->e, w, 0);
    }
    c->queue_end = &c->queue;
    sluice_assert(bytes == 0);
}

static void fail_writes(struct conn *c, int status)
{
    if (c->write_error == 0) {
        c->write_error = status;
    }
    while (c->queue != NULL) {
        struct env_write *w = c->queue;
        c->queue = w->next;
        write_finished(c->e, w, status);
    }
    c->queue_end = &c->queue;
    c->queued = 0;
}

static void flight_done(uv_write_t *req, int status);

/* Sends what the system takes; the rest waits in flight. */
static void flush(struct conn *c)
{
    while (c->queue != NULL && !c->in_flight) {
        uv_buf_t bufs[GATHER_MAX];
        size_t bytes;
        unsigned n = gather(c, bufs, &bytes);
        if (n == 0) {
            advance(c, 0);
            return;
        }
        int r = uv_try_write((uv_stream_t *)&c->tcp, bufs, n);
        if (r < 0 && r != UV_EAGAIN) {
            fail_writes(c, r);
            return;
        }
        if (r > 0) {
            advance(c, (size_t)r);
        }
        if (r > 0 && (size_t)r == bytes) {
            continue;
        }
        n = gather(c, bufs, &bytes);
        r = uv_write(&c->write_req, (uv_stream_t *)&c->tcp, bufs, n, flight_done);
        if (r < 0) {
            fail_writes(c, r);
            return;
        }
        c->in_flight = true;
        c->flight_bytes = bytes;
        c->unsent.blocked_ns = c->e->env.now_ns;
    }
}

static void flight_done(uv_write_t *req, int status)
{
    struct conn *c = container_of(req, struct conn, write_req);
    c->in_flight = false;
    if (c->conn == NULL || c->closing || c->e->closing) {
        return; /* the writes were called off already */
    }
    env_uv_touch(c->e, true);
    if (status < 0) {
        fail_writes(c, status);
    } else {
        advance(c, c->flight_bytes);
        unsent_limit_adjust(&c->unsent, c->e->env.now_ns);
        flush(c);
    }
    env_uv_writes_deliver(c->e);
    if (!c->closing && c->queue == NULL && c->write_error == 0 && c->conn->ops->drained != NULL) {
        c->conn->ops->drained(c->conn);
    }
}

void env_uv_conn_write(struct env_conn *conn, struct env_write *w)
{
    struct conn *c = conn->impl;
    w->conn = conn;
    w->next = NULL;
    w->sent = 0;
    w->status = 0;
    if (c == NULL) { /* never opened */
        write_finished(env_uv_of(conn->env), w, -ECANCELED);
        return;
    }
    if (c->closing || c->write_error != 0) {
        write_finished(c->e, w, c->closing ? -ECANCELED : c->write_error);
        return;
    }
    if (!env_uv_is_owned(c->e)) {
        write_finished(c->e, w, -ECHILD);
        return;
    }
    *c->queue_end = w;
    c->queue_end = &w->next;
    c->queued += write_bytes(w);
    if (c->connected) {
        flush(c);
    }
}

size_t env_uv_conn_unsent(const struct env_conn *conn)
{
    const struct conn *c = conn->impl;
    if (c == NULL) {
        return 0;
    }
    size_t sent_of_flight = c->in_flight ? c->flight_bytes - uv_stream_get_write_queue_size((const uv_stream_t *)&c->tcp) : 0;
    return c->queued - sent_of_flight;
}

size_t env_uv_conn_unacked(const struct env_conn *conn)
{
    const struct conn *c = conn->impl;
    int fd, bytes;
    bool known = c != NULL && uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0 &&
                 ioctl(fd, SIOCOUTQ, &bytes) == 0;
    return known ? (size_t)bytes : 0;
}

void env_uv_conn_limit_input(struct env_conn *conn, int bytes)
{
    const struct conn *c = conn->impl;
    int fd;
    if (c != NULL && uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0) {
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    }
}

/* ---- receiving ------------------------------------------------------------------------------------------------------- */

static void read_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    (void)suggested;
    struct conn *c = handle->data;
    if (c->newcomer.state == NEWCOMER_SILENT) {
        newcomers_admit(&c->e->newcomers, &c->newcomer);
    }
    if (c->burst >= READ_BURST_BYTES || c->newcomer.state == NEWCOMER_WAITING) {
        *buf = uv_buf_init(NULL, 0); /* libuv reports UV_ENOBUFS, and continues in the next turn */
        return;
    }
    if (c->conn != NULL && c->conn->ops->buffer != NULL) {
        void *base = NULL;
        size_t room = c->conn->ops->buffer(c->conn, &base);
        sluice_assert(room > 0 && base != NULL);
        buf->base = base;
        buf->len = min_u64(room, 1u << 30);
        return;
    }
    if (c->e->read_buf == NULL) {
        c->e->read_buf = xmalloc(READ_BUF_BYTES);
    }
    buf->base = c->e->read_buf;
    buf->len = c->conn != NULL && c->conn->read_max > 0 ? min_u64(c->conn->read_max, READ_BUF_BYTES) : READ_BUF_BYTES;
}

static void update_reading(struct conn *c);

static void read_done(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct conn *c = stream->data;
    c->burst = n == (ssize_t)buf->len ? c->burst + buf->len : 0;
    if (n == UV_ENOBUFS && buf->len == 0) {
        update_reading(c);
        return;
    }
    if (c->conn == NULL || c->closing || c->e->closing || n == 0) {
        return; /* n == 0 is libuv's "not now" */
    }
    env_uv_touch(c->e, true);
    if (n < 0) {
        uv_read_stop(stream);
        c->reading = false;
        c->read_ended = true;
        n = n == UV_EOF ? 0 : n;
    }
    if (c->newcomer.state == NEWCOMER_KNOWN) {
        c->conn->ops->read(c->conn, buf->base, n);
        return;
    }
    uint64_t began_ns = env_clock_ns(&c->e->env);
    newcomers_remove(&c->e->newcomers, &c->newcomer);
    c->conn->ops->read(c->conn, buf->base, n);
    newcomers_note_served(&c->e->newcomers, env_clock_ns(&c->e->env) - began_ns);
}

static void update_reading(struct conn *c)
{
    bool on = c->want_read && c->connected && !c->closing && !c->read_ended &&
              c->newcomer.state != NEWCOMER_WAITING;
    if (on && !c->reading) {
        sluice_assert(uv_read_start((uv_stream_t *)&c->tcp, read_alloc, read_done) == 0);
    } else if (!on && c->reading) {
        uv_read_stop((uv_stream_t *)&c->tcp);
    }
    c->reading = on;
}

void env_uv_conn_resume(struct newcomer *n)
{
    update_reading(container_of(n, struct conn, newcomer));
}

void env_uv_conn_read(struct env_conn *conn, bool on)
{
    struct conn *c = conn->impl;
    if (c != NULL) {
        c->want_read = on;
        update_reading(c);
    }
}

void env_uv_conn_peer(const struct env_conn *conn, char *buf, size_t n)
{
    const struct conn *c = conn->impl;
    struct sockaddr_storage addr;
    int len = sizeof addr;
    char host[64], port[8];
    if (c == NULL || !c->connected || c->closing || uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&addr, &len) != 0 ||
        getnameinfo((struct sockaddr *)&addr, (socklen_t)len, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
        snprintf(buf, n, "?");
        return;
    }
    snprintf(buf, n, addr.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

int64_t env_uv_conn_peer_user(const struct env_conn *conn)
{
    const struct conn *c = conn->impl;
    uv_os_fd_t fd;
    bool is_open = c != NULL && c->connected && !c->closing &&
                   uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0;
    return is_open ? local_user_of_socket(fd) : -ENOENT;
}

/* ---- closing --------------------------------------------------------------------------------------------------------- */

static void tcp_closed(uv_handle_t *handle)
{
    struct conn *c = handle->data;
    struct env_conn *conn = c->conn;
    struct env_uv *e = c->e;
    free(c);
    if (conn == NULL || e->closing) {
        return;
    }
    env_uv_touch(e, false);
    env_uv_writes_deliver(e); /* pending writes first */
    conn->impl = NULL;
    conn->ops->closed(conn);
}

static void close_handles(struct conn *c)
{
    c->closing = true;
    if (c->dial != NULL) {
        env_uv_dial_end(c->dial);
        c->dial = NULL;
    }
    env_uv_incoming_remove(c->e, &c->incoming);
    newcomers_remove(&c->e->newcomers, &c->newcomer);
    uv_close((uv_handle_t *)&c->tcp, tcp_closed);
}

void env_uv_conn_close(struct env_conn *conn)
{
    struct conn *c = conn->impl;
    if (c == NULL || c->closing || !env_uv_is_owned(c->e)) {
        return;
    }
    fail_writes(c, -ECANCELED);
    c->reading = false;
    close_handles(c);
}

/* ---- connecting ------------------------------------------------------------------------------------------------------ */

static struct conn *conn_new(struct env_uv *e, struct env_conn *conn)
{
    struct conn *c = calloc(1, sizeof *c);
    if (c != NULL) {
        c->e = e;
        c->conn = conn;
        c->queue_end = &c->queue;
        sluice_assert(uv_tcp_init(&e->loop, &c->tcp) == 0); /* makes no socket yet */
        c->tcp.data = c;
    }
    return c;
}

/* The caller never hears of it: frees itself when the handle is closed. */
static void give_up(struct conn *c)
{
    c->conn = NULL;
    close_handles(c);
}

/* fd is the connection's, also on an error. */
static int take_socket(struct conn *c, int fd)
{
    int rc = uv_tcp_open(&c->tcp, fd);
    if (rc != 0) {
        close(fd);
        return rc;
    }
    uv_tcp_nodelay(&c->tcp, 1);
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){KEEPALIVE_IDLE_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &(int){KEEPALIVE_INTERVAL_S}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &(int){KEEPALIVE_PROBES}, sizeof(int));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
    c->connected = true;
    return 0;
}

int env_uv_conn_take(struct env *env, struct env_conn *conn, int fd)
{
    struct conn *c = conn_new(env_uv_of(env), conn);
    if (c == NULL) {
        close(fd);
        return -ENOMEM;
    }
    int rc = take_socket(c, fd);
    if (rc != 0) {
        give_up(c);
        return rc;
    }
    env_uv_incoming_add(c->e, &c->incoming, fd, false);
    c->newcomer.state = NEWCOMER_SILENT;
    conn->impl = c;
    return 0;
}

static void dialed(void *arg, int result)
{
    struct conn *c = arg;
    c->dial = NULL;
    int status = result >= 0 ? take_socket(c, result) : result;
    c->unsent = (struct unsent_limit){.enabled = status == 0, .fd = result};
    if (status != 0) {
        fail_writes(c, status);
    }
    if (c->conn->ops->connected != NULL) {
        c->conn->ops->connected(c->conn, status);
    }
    if (status == 0 && !c->closing) {
        update_reading(c);
        flush(c);
    }
}

int env_uv_connect(struct env *env, struct env_conn *conn, const char *host, uint16_t port)
{
    struct conn *c = conn_new(env_uv_of(env), conn);
    if (c == NULL) {
        return -ENOMEM;
    }
    int rc = env_uv_dial(c->e, host, port, dialed, c, &c->dial);
    if (rc != 0) {
        give_up(c);
        return rc;
    }
    conn->impl = c;
    return 0;
}

uint64_t env_uv_conn_found(const struct env_conn *conn)
{
    const struct conn *c = conn->impl;
    return c != NULL && c->dial != NULL ? env_uv_dial_found_ns(c->dial) : 1;
}

void env_uv_conn_abandon(uv_handle_t *handle)
{
    struct conn *c = handle->data;
    c->conn = NULL;
    close_handles(c);
}
