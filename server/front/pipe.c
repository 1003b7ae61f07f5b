/* See pipe.h. The functions of the layer only record what was requested. pump() does the work and
 * runs all callbacks, because none may run inside the call that caused it. */
#include "server/front/pipe.h"

#include <stdlib.h>

#include "server/native/connection.h"

/* Tasks that defer each other never let the loop poll, so a pipe yields after this many bytes. */
enum { YIELD_BYTES = 2 << 20 };

struct pipe_end {
    struct pipe *pipe;
    struct pipe_end *peer;
    struct env_conn *conn;          /* NULL once `closed` has run */
    struct env_write *head, **tail; /* writes that have not completed, oldest first */
    unsigned iov;                   /* the first byte of `head` that was not copied */
    size_t offset;
    size_t unsent;
    bool reading, closing;
    bool at_eof; /* it has read that the peer closed */
};

struct pipe {
    struct env *env;
    struct pipe_end client, node;
    struct env_task task;
    struct env_msg resume;
    size_t copied; /* since it last yielded */
    bool connected, yielding;
};

static void pump(struct env_task *t);

static void wake_pipe(struct pipe *p)
{
    if (!p->yielding) {
        env_defer(p->env, &p->task, pump);
    }
}

static void resume_pipe(struct env_msg *m)
{
    struct pipe *p = container_of(m, struct pipe, resume);
    p->yielding = false;
    p->copied = 0;
    wake_pipe(p);
}

static void complete_write(struct pipe_end *e, int status)
{
    struct env_write *w = e->head;
    e->head = w->next;
    e->tail = e->head != NULL ? e->tail : &e->head;
    e->iov = 0;
    e->offset = 0;
    w->status = status;
    w->cb(w);
}

/* Copies as much of the oldest write as the peer's buffer takes. */
static void transfer(struct pipe_end *from)
{
    const struct env_write *w = from->head;
    struct env_conn *to = from->peer->conn;
    void *base;
    size_t capacity = to->ops->buffer(to, &base), len = 0;
    while (from->iov < w->n_iov && len < capacity) {
        const struct iovec *v = &w->iov[from->iov];
        size_t n = min_u64(v->iov_len - from->offset, capacity - len);
        if (n > 0) {
            memcpy((char *)base + len, (const char *)v->iov_base + from->offset, n);
        }
        len += n;
        from->offset += n;
        if (from->offset == v->iov_len) {
            from->iov++;
            from->offset = 0;
        }
    }
    from->unsent -= len;
    from->pipe->copied += len;
    if (capacity == 0) {
        from->peer->at_eof = true;
        to->ops->read(to, NULL, -ENOMEM);
    } else if (len > 0) {
        to->ops->read(to, base, (ssize_t)len);
    }
    if (from->iov == w->n_iov) {
        complete_write(from, 0);
        if (from->head == NULL && !from->closing && from->conn->ops->drained != NULL) {
            from->conn->ops->drained(from->conn);
        }
    }
}

static bool end_reads(const struct pipe_end *e)
{
    return e->reading && !e->closing && !e->at_eof;
}

/* Does the next thing that is due at one end. Returns false if nothing is. */
static bool advance_end(struct pipe_end *e)
{
    struct env_conn *conn = e->conn;
    if (e->head != NULL && (e->closing || e->peer->closing)) {
        e->unsent = 0;
        complete_write(e, e->closing ? -ECANCELED : -EPIPE);
    } else if (e->closing && conn != NULL) {
        e->conn = NULL;
        conn->ops->closed(conn);
    } else if (e->peer->closing && end_reads(e)) {
        e->at_eof = true;
        conn->ops->read(conn, NULL, 0);
    } else if (e->head != NULL && end_reads(e->peer)) {
        transfer(e);
    } else {
        return false;
    }
    return true;
}

static void pump(struct env_task *t)
{
    struct pipe *p = container_of(t, struct pipe, task);
    if (!p->connected && !p->client.closing) {
        p->connected = true;
        p->client.conn->ops->connected(p->client.conn, 0);
    }
    bool advanced = !p->yielding;
    while (advanced && p->copied < YIELD_BYTES) {
        advanced = advance_end(&p->client);
        advanced = advance_end(&p->node) || advanced;
    }
    if (p->client.conn == NULL && p->node.conn == NULL) {
        if (!p->task.queued) {
            free(p);
        }
    } else if (advanced) {
        p->yielding = true;
        env_post(p->env, &p->resume, resume_pipe);
    }
}

/* ---- the layer ---- */

static void pipe_write(struct env_conn *c, struct env_write *w)
{
    struct pipe_end *e = c->layer_data;
    w->conn = c;
    w->next = NULL;
    *e->tail = w;
    e->tail = &w->next;
    for (unsigned i = 0; i < w->n_iov; i++) {
        e->unsent += w->iov[i].iov_len;
    }
    wake_pipe(e->pipe);
}

static void pipe_read(struct env_conn *c, bool on)
{
    struct pipe_end *e = c->layer_data;
    e->reading = on;
    wake_pipe(e->pipe);
}

static size_t pipe_count_unsent(const struct env_conn *c)
{
    return ((const struct pipe_end *)c->layer_data)->unsent;
}

static void pipe_name_peer(const struct env_conn *c, char *buf, size_t n)
{
    (void)c;
    snprintf(buf, n, "in-process");
}

static uint64_t pipe_found_ns(const struct env_conn *c)
{
    (void)c;
    return 1; /* there is no name to look up */
}

static void pipe_close(struct env_conn *c)
{
    struct pipe_end *e = c->layer_data;
    e->closing = true;
    wake_pipe(e->pipe);
}

static int pipe_connect(struct env *env, struct env_conn *c, const char *host, uint16_t port)
{
    (void)env;
    (void)host;
    (void)port;
    struct lane *l = c->layer_data;
    if (!l->listening) {
        return -ECONNREFUSED;
    }
    struct pipe *p = xcalloc(1, sizeof *p);
    p->env = l->env;
    p->client = (struct pipe_end){.pipe = p, .peer = &p->node, .conn = c, .tail = &p->client.head};
    p->node = (struct pipe_end){.pipe = p, .peer = &p->client, .tail = &p->node.head};
    c->layer_data = &p->client;
    p->node.conn = connection_open_local(l, c->layer, &p->node);
    wake_pipe(p);
    return 0;
}

void front_pipe_attach(struct env_conn *conn, struct lane *l)
{
    static const struct env_layer layer = {.connect = pipe_connect,
                                           .write = pipe_write,
                                           .read = pipe_read,
                                           .unsent = pipe_count_unsent,
                                           .peer = pipe_name_peer,
                                           .found = pipe_found_ns,
                                           .close = pipe_close};
    conn->layer = &layer;
    conn->layer_data = l;
}
