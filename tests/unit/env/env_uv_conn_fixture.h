/* env_uv_conn_fixture.h: what the tests of env_uv's connections share: a plain peer, which notes what the loop's side sees of its ends, and a blocking socket to face it. */
#ifndef SLUICE_ENV_UV_CONN_FIXTURE_H
#define SLUICE_ENV_UV_CONN_FIXTURE_H

#include "tests/unit/env/env_uv_fixture.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

struct plain {
    struct env *env;
    struct env_listener listener;
    struct env_conn conn;
    struct env_timer timer;
    struct env_write writes[8];
    unsigned n_writes;
    int statuses[8];
    unsigned n_done;
    char received[256];
    size_t n_received, most_at_once;
    int connected; /* 1 until told */
    ssize_t ended; /* 1 until told */
    unsigned n_closed;
    unsigned done_when_closed;
    bool stop_at_end;
};

static inline void plain_read(struct env_conn *c, void *data, ssize_t n)
{
    struct plain *p = c->user;
    assert_int_equal(p->ended, 1); /* nothing after the end */
    if (n > 0) {
        assert_true(p->n_received + (size_t)n <= sizeof p->received);
        memcpy(p->received + p->n_received, data, (size_t)n);
        p->n_received += (size_t)n;
        p->most_at_once = (size_t)n > p->most_at_once ? (size_t)n : p->most_at_once;
        return;
    }
    p->ended = n;
    if (p->stop_at_end) {
        env_stop(p->env);
    }
}

static inline void plain_connected(struct env_conn *c, int status)
{
    struct plain *p = c->user;
    p->connected = status;
    env_stop(p->env);
}

static inline void plain_closed(struct env_conn *c)
{
    struct plain *p = c->user;
    p->n_closed++;
    p->done_when_closed = p->n_done;
    env_stop(p->env);
}

static const struct env_conn_ops plain_ops = {.connected = plain_connected, .read = plain_read, .closed = plain_closed};

static inline void plain_accept(struct env_listener *l)
{
    struct plain *p = container_of(l, struct plain, listener);
    p->conn.ops = &plain_ops;
    p->conn.user = p;
    assert_int_equal(env_accept(l, &p->conn), 0);
    env_stop(p->env);
}

static inline void plain_init(struct plain *p, struct env *env)
{
    *p = (struct plain){.env = env, .connected = 1, .ended = 1, .conn = {.ops = &plain_ops, .user = p}};
}

/* A blocking client socket connected to the listener of p, whose side has been accepted. */
static inline int plain_pair(struct plain *p, struct env *env)
{
    plain_init(p, env);
    assert_int_equal(env_listen(env, &p->listener, "127.0.0.1", 0, false, plain_accept), 0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_port = htons(p->listener.port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(connect(fd, (struct sockaddr *)&addr, sizeof addr), 0);
    run_loop(env);
    return fd;
}

static inline void plain_written(struct env_write *w)
{
    struct plain *p = w->conn->user;
    assert_int_equal(p->n_closed, 0);
    p->statuses[p->n_done++] = w->status;
}

static inline void plain_write(struct plain *p, const struct iovec *iov)
{
    struct env_write *w = &p->writes[p->n_writes++];
    w->iov = iov;
    w->n_iov = 1;
    env_conn_write(&p->conn, w, plain_written);
}

static inline void plain_end(struct plain *p)
{
    env_conn_close(&p->conn);
    assert_int_equal(p->n_closed, 0); /* never inside the call */
    run_loop(p->env);
    assert_int_equal(p->n_closed, 1);
    env_listener_close(&p->listener);
    env_uv_close(p->env);
}

static inline uint16_t free_port(struct env *env)
{
    struct env_listener l;
    assert_int_equal(env_listen(env, &l, "127.0.0.1", 0, false, plain_accept), 0);
    uint16_t port = l.port;
    env_listener_close(&l);
    return port;
}

#endif
