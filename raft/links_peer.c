/* links_peer.c: our connection to one peer.
 *
 *   IDLE --connect--> CONNECTING --connected--> HELLO --hello reply--> READY
 *   any --error, refusal, impatience, silence--> IDLE, and again after a backoff
 *
 * What fails before READY goes on with the next address at once (addresses.h); the backoff comes when all were tried.
 * A trial connection (links_paths.c) takes the same steps in parallel, and leads straight to READY.
 *
 * At the end of a turn the pump turns what is queued into frames: first all small records, then bulk records up to 256 KiB a frame; it stops while the
 * connection has 256 KiB unsent, so that small messages never wait behind more than that. */
#include "links_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/unpack.h"
#include "proto/util/backoff.h"
#include "proto/version.h"
#include "raft/links_copies.h"
#include "sluice.pb-c.h"
#include "storage/tls/env_tls_conn.h"

static void on_pump(struct env_task *t);
static void start_timer(struct links_peer *p, unsigned ms);

/* ---- frames ---- */

static struct links_frame *frame_get(struct links_peer *p)
{
    struct links_frame *f = p->spare;
    if (f != NULL) {
        p->spare = f->next;
    } else {
        f = xcalloc(1, sizeof *f);
    }
    f->next = NULL;
    f->len = 0;
    f->n_iov = 0;
    STAILQ_INIT(&f->done);
    return f;
}

static void frame_free(struct links_frame *f)
{
    free(f->buf);
    free(f->iov);
    free(f->at);
    free(f);
}

static uint8_t *frame_room(struct links_frame *f, size_t n)
{
    if (f->len + n > f->cap) {
        f->cap = f->cap * 2 > f->len + n ? f->cap * 2 : f->len + n + 512;
        f->buf = xrealloc(f->buf, f->cap);
    }
    uint8_t *p = f->buf + f->len;
    f->len += n;
    return p;
}

/* base NULL: the last n bytes of buf. */
static void frame_piece(struct links_frame *f, void *base, size_t n)
{
    if (base == NULL && f->n_iov > 0 && f->iov[f->n_iov - 1].iov_base == NULL) {
        f->iov[f->n_iov - 1].iov_len += n;
        return;
    }
    if (f->n_iov == f->cap_iov) {
        f->cap_iov = f->cap_iov == 0 ? 16 : 2 * f->cap_iov;
        f->iov = xrealloc(f->iov, f->cap_iov * sizeof *f->iov);
        f->at = xrealloc(f->at, f->cap_iov * sizeof *f->at);
    }
    f->at[f->n_iov] = f->len - (base == NULL ? n : 0);
    f->iov[f->n_iov++] = (struct iovec){base, n};
}

static struct link_send *pop_large(struct links_peer *p)
{
    struct link_send *s = STAILQ_FIRST(&p->large);
    STAILQ_REMOVE_HEAD(&p->large, next);
    p->links->stats.queued -= link_record_size(&s->message) + s->message.payload_len;
    return s;
}

static bool has_queued_records(const struct links_peer *p)
{
    return links_queue_first(p) != NULL || !STAILQ_EMPTY(&p->large);
}

static bool may_send_large(const struct links_peer *p)
{
    return !STAILQ_EMPTY(&p->large) && !links_queue_copy_uses(p, LINK_CHANNEL_LARGE);
}

static bool may_send_queued(struct links_peer *p)
{
    size_t max_bytes;
    return has_queued_records(p) && links_queue_frame_limit(p) > 0 &&
           (may_send_large(p) || links_queue_next(p, &max_bytes) != NULL);
}

/* The bytes [pos, pos + n) of a send, header first then its parts, as pieces of the frame. */
static unsigned slice(const struct link_send *s, size_t pos, size_t n, struct iovec *out, unsigned max)
{
    unsigned k = 0;
    size_t head = link_record_size(&s->message);
    if (pos < head) {
        size_t take = min_u64(n, head - pos);
        out[k++] = (struct iovec){s->head + pos, take};
        n -= take;
        pos = 0;
    } else {
        pos -= head;
    }
    for (unsigned i = 0; i < s->n_parts && n > 0 && k < max; i++) {
        if (pos >= s->parts[i].iov_len) {
            pos -= s->parts[i].iov_len;
            continue;
        }
        size_t take = min_u64(n, s->parts[i].iov_len - pos);
        out[k++] = (struct iovec){(uint8_t *)s->parts[i].iov_base + pos, take};
        n -= take;
        pos = 0;
    }
    sluice_assert(n == 0 || k == max);
    return k;
}

/* Adds a piece of a long record; true when it was the last. */
static bool add_chunk(struct links_peer *p, struct links_frame *f, struct link_send *s,
                      enum link_channel channel, size_t max_bytes)
{
    size_t head = link_record_size(&s->message), total = head + s->message.payload_len;
    if (s->head == NULL) {
        s->head = xmalloc(head);
        link_record_encode(&s->message, s->parts, s->n_parts, s->head);
        p->chunk_id[channel]++;
    }
    struct iovec pieces[256];
    size_t n = min_u64(min_u64(LINK_CHUNK_MAX, max_bytes), total - s->sent);
    unsigned k = slice(s, s->sent, n, pieces, ARRAY_LEN(pieces));
    n = 0;
    for (unsigned i = 0; i < k; i++) {
        n += pieces[i].iov_len;
    }
    struct link_message chunk = {.type = LINK_CHUNK, .group = s->message.group,
                                 .a = p->chunk_id[channel], .b = s->sent, .c = total,
                                 .d = channel, .payload_len = (uint32_t)n};
    link_record_encode(&chunk, pieces, k, frame_room(f, LINK_HEADER_SIZE));
    frame_piece(f, NULL, LINK_HEADER_SIZE);
    for (unsigned i = 0; i < k; i++) {
        frame_piece(f, pieces[i].iov_base, pieces[i].iov_len);
    }
    s->sent += (uint32_t)n;
    return s->sent == total;
}

/* Fills a frame of n bytes with chunks of the first large record. Adds at least one, so that other
 * traffic cannot starve the record. Returns the frame's new size. */
static size_t add_large_chunks(struct links_peer *p, struct links_frame *f, size_t n)
{
    struct link_send *s = STAILQ_FIRST(&p->large);
    bool complete;
    do {
        size_t before = s->sent;
        complete = add_chunk(p, f, s, LINK_CHANNEL_LARGE, SIZE_MAX);
        n += LINK_HEADER_SIZE + s->sent - before;
    } while (!complete && n < LINKS_FRAME_BYTES);
    if (complete) {
        p->links->stats.records_sent++;
        pop_large(p);
        STAILQ_INSERT_TAIL(&f->done, s, next);
    }
    return n;
}

static void note_pace(struct links_peer *p, const struct links_frame *f)
{
    if (f->bytes >= LINKS_QUICK_BYTES) {
        p->quick = env_clock_ns(p->links->o.env) - f->began_ns <= LINKS_QUICK_MS * 1000000ull;
    }
}

static bool goes_in_chunks(const struct links_peer *p, const struct link_send *s, size_t size)
{
    return s->sent > 0 || size > (p->quick ? LINKS_CUT_QUICK : LINKS_CUT);
}

static void on_written(struct env_write *w)
{
    struct links_frame *f = container_of(w, struct links_frame, write);
    struct links_conn *c = f->conn;
    struct link_sends list = STAILQ_HEAD_INITIALIZER(list);
    STAILQ_CONCAT(&list, &f->done);
    int status = w->status;
    if (c->peer != NULL && c->peer->conn == c) {
        note_pace(c->peer, f);
        f->next = c->peer->spare;
        c->peer->spare = f;
        if (has_queued_records(c->peer)) {
            links_peer_wake(c->peer);
        }
    } else {
        frame_free(f);
    }
    while (!STAILQ_EMPTY(&list)) {
        struct link_send *s = STAILQ_FIRST(&list);
        STAILQ_REMOVE_HEAD(&list, next);
        links_finish_send(s, status);
    }
}

static void send_frame(struct links_peer *p)
{
    struct links *l = p->links;
    struct links_frame *f = frame_get(p);
    frame_room(f, FRAME_HEADER_SIZE);
    frame_piece(f, NULL, FRAME_HEADER_SIZE);
    size_t n = 0;
    if (p->small_len > 0) {
        memcpy(frame_room(f, p->small_len), p->small, p->small_len);
        frame_piece(f, NULL, p->small_len);
        n = p->small_len;
        p->small_len = 0;
    }
    size_t limit = links_queue_frame_limit(p);
    size_t max_bytes;
    for (struct link_send *s; n < limit && (s = links_queue_next(p, &max_bytes)) != NULL;) {
        size_t n_before = n;
        size_t head = link_record_size(&s->message), size = head + s->message.payload_len;
        bool whole = true;
        bool chunks = goes_in_chunks(p, s, size) || size > max_bytes;
        if (!chunks && n > 0 && n + size > LINKS_FRAME_BYTES) {
            break; /* the next frame has room for all of it */
        }
        if (chunks) {
            size_t before = s->sent;
            whole = add_chunk(p, f, s, links_queue_channel(p, s), max_bytes);
            n += LINK_HEADER_SIZE + s->sent - before;
        } else {
            link_record_encode(&s->message, s->parts, s->n_parts, frame_room(f, head));
            frame_piece(f, NULL, head);
            for (unsigned i = 0; i < s->n_parts; i++) {
                frame_piece(f, s->parts[i].iov_base, s->parts[i].iov_len);
            }
            n += size;
        }
        if (s == STAILQ_FIRST(&p->copies.queue)) {
            links_copies_charge(p, n - n_before);
        }
        if (whole) {
            l->stats.records_sent++;
            links_queue_remove(p, s);
            STAILQ_INSERT_TAIL(&f->done, s, next);
        }
    }
    if (may_send_large(p) && limit > 0) {
        n = add_large_chunks(p, f, n);
    }
    /* The position as of now covers every result in the frame: what is acknowledged was durable before its result was made. */
    frame_header_encode(f->buf, FRAME_LINK, l->o.position != NULL ? l->o.position(l->o.arg) : 0, NULL, 0, (uint32_t)n);
    for (unsigned i = 0; i < f->n_iov; i++) {
        if (f->iov[i].iov_base == NULL) {
            f->iov[i].iov_base = f->buf + f->at[i];
        }
    }
    f->conn = p->conn;
    f->write.iov = f->iov;
    f->write.n_iov = f->n_iov;
    f->bytes = n;
    f->began_ns = n >= LINKS_QUICK_BYTES ? env_clock_ns(l->o.env) : 0;
    p->sent_ns = env_now_ns(l->o.env);
    l->stats.frames_sent++;
    l->stats.bytes_sent += FRAME_HEADER_SIZE + n;
    env_conn_write(&p->conn->conn, &f->write, on_written);
    env_point(p->links->o.env, POINT_LINK_SENT);
}

static void on_pump(struct env_task *t)
{
    struct links_peer *p = container_of(t, struct links_peer, pump);
    if (p->dead) {
        links_peer_free(p);
        return;
    }
    if (p->deferring) {
        p->deferring = false;
        env_timer_stop(&p->retry);
    }
    while (p->state == LINKS_READY && (p->small_len > 0 || may_send_queued(p))) {
        send_frame(p);
    }
}

void links_peer_wake(struct links_peer *p)
{
    if (p->state == LINKS_READY) {
        env_defer(p->links->o.env, &p->pump, on_pump);
    }
}

void links_peer_wake_for(struct links_peer *p, const struct link_message *m)
{
    bool appends = m->type == LINK_APPEND || m->type == LINK_APPEND_RESULT;
    if (!appends || (m->flags & LINK_DEFERRED) == 0 ||
        p->small_len + p->bulk_bytes[LINK_CLASS_LIVE] >= LINKS_DEFER_BYTES) {
        links_peer_wake(p);
    } else if (!p->deferring && !p->pump.queued) {
        p->deferring = true;
        start_timer(p, LINKS_DEFER_MS);
    }
}

/* ---- the connection ---- */

/* Closes the current connection, if there is one, and ends everything queued. */
static void release_conn(struct links_peer *p)
{
    struct links_conn *c = p->conn;
    p->state = LINKS_IDLE;
    p->quick = p->deferring = false;
    p->ack_ns = 0;
    p->small_len = 0;
    if (c != NULL) {
        p->conn = NULL;
        c->peer = NULL;
        while (has_queued_records(p)) {
            struct link_send *s = links_queue_first(p);
            s = s != NULL ? links_queue_remove(p, s) : pop_large(p);
            STAILQ_INSERT_TAIL(&c->orphans, s, next);
        }
        env_conn_close(&c->conn);
    }
}

void links_trial_end(struct links_peer *p)
{
    struct links_conn *c = p->trial;
    if (c != NULL) {
        if (c->relay == 0 && p->state == LINKS_READY && p->conn->relay != 0) {
            addresses_next(&p->addresses);
        }
        p->trial = NULL;
        c->peer = NULL;
        env_conn_close(&c->conn);
    }
}

static void conn_failed(struct links_conn *c)
{
    if (c == c->peer->trial) {
        links_trial_end(c->peer);
    } else {
        links_peer_disconnect(c->peer, true);
    }
}

/* Refused for good: by the peer, or, if it has moved, by whatever is there now. */
static void refused(struct links_peer *p, int code, const char *why)
{
    struct links *l = p->links;
    uint32_t node = p->node;
    links_trial_end(p);
    if (links_peer_disconnect(p, true) && code != SLUICE_E_OLDER_COPY) {
        return;
    }
    p->backoff_ms = LINKS_BACKOFF_REFUSED_MS;
    start_timer(p, p->backoff_ms);
    if (l->o.refused != NULL) {
        l->o.refused(l->o.arg, node, code, why);
    }
}

static void conn_refused(struct links_conn *c, const struct frame *f)
{
    struct links_peer *p = c->peer;
    Sluice__Error *e = sluice__error__unpack(unpack_memory(), f->message_len, f->message);
    int code = e != NULL ? (int)e->code : SLUICE_E_PROTOCOL;
    if (c == p->trial && code != SLUICE_E_OLDER_COPY) {
        links_trial_end(p);
    } else if (code == SLUICE_E_REFUSED || code == SLUICE_E_WRONG_CLUSTER || code == SLUICE_E_OLDER_COPY) {
        refused(p, e->removed ? SLUICE_E_NOT_FOUND : code, e->message);
    } else {
        links_peer_disconnect(p, true);
    }
    if (e != NULL) {
        sluice__error__free_unpacked(e, NULL);
    }
}

static void note_reached(struct links_conn *c)
{
    const struct links_options *o = &c->links->o;
    char text[ADDRESS_TEXT_MAX];
    env_conn_peer(&c->conn, text, sizeof text);
    if (!address_parse(text, &c->remote)) {
        c->remote = *addresses_current(&c->peer->addresses);
    }
    addresses_reached(&c->peer->addresses, &c->remote);
    if (o->reached != NULL) {
        o->reached(o->arg, c->peer->node, &c->remote);
    }
}

static void conn_hello_reply(struct links_conn *c, const struct frame *f)
{
    struct links_peer *p = c->peer;
    struct links *l = p->links;
    Sluice__HelloReply *r = sluice__hello_reply__unpack(unpack_memory(), f->message_len, f->message);
    bool ok = r != NULL && r->node_id == p->node && r->cluster_id.len == 16 && memcmp(r->cluster_id.data, l->o.cluster_id, 16) == 0;
    bool other_cluster = r != NULL && !ok && r->node_id == p->node && r->cluster_id.len == 16;
    if (c == p->trial && (!ok || r->incarnation < p->min_incarnation)) {
        sluice__hello_reply__free_unpacked(r, NULL);
        links_trial_end(p);
        return;
    }
    if (c == p->trial) {
        release_conn(p);
        p->conn = c;
        p->trial = NULL;
    }
    if (r != NULL) {
        p->lanes = r->lanes;
        p->reached_incarnation = r->incarnation;
        p->accepts_large = r->features >= LINK_LARGE_FEATURE_LEVEL;
        p->accepts_paths = r->features >= LINK_RELAY_FEATURE_LEVEL;
        sluice__hello_reply__free_unpacked(r, NULL);
    }
    if (!ok) {
        refused(p, SLUICE_E_WRONG_CLUSTER,
                other_cluster ? "the peer belongs to another cluster"
                              : "a different node responded at the peer's address");
        return;
    }
    if (p->reached_incarnation < p->min_incarnation) {
        links_peer_disconnect(p, true); /* a replaced process; its successor has another address */
        return;
    }
    env_timer_stop(&p->retry);
    if (c->relay == 0) {
        note_reached(c);
    }
    p->state = LINKS_READY;
    p->backoff_ms = LINKS_BACKOFF_MIN_MS;
    p->epoch++;
    p->sent_ns = 0;
    p->alive_turn = 0;
    links_path_connected(p);
    /* The first liveness record goes at once: the peer learns that we are there. */
    links_send_alive(p);
    links_judge(p, false);
}

static size_t conn_buffer(struct env_conn *ec, void **base)
{
    struct links_conn *c = container_of(ec, struct links_conn, conn);
    return frame_reader_buffer(&c->reader, base);
}

static void conn_read(struct env_conn *ec, void *data, ssize_t n)
{
    (void)data;
    struct links_conn *c = container_of(ec, struct links_conn, conn);
    if (c->peer == NULL) {
        return;
    }
    if (n <= 0) {
        conn_failed(c);
        return;
    }
    frame_reader_fed(&c->reader, (size_t)n);
    struct frame f;
    int rv;
    while (c->peer != NULL && (rv = frame_reader_next(&c->reader, &f)) != 0) {
        if (rv > 0 && f.kind == FRAME_HELLO_REPLY &&
            (c == c->peer->trial || c->peer->state == LINKS_HELLO)) {
            conn_hello_reply(c, &f);
        } else if (rv > 0 && f.kind == FRAME_ERROR) {
            conn_refused(c, &f);
        } else {
            conn_failed(c);
        }
    }
}

static void on_hello_written(struct env_write *w)
{
    struct links_conn *c = container_of(w, struct links_conn, hello);
    free(c->hello_iov.iov_base);
    c->hello_iov.iov_base = NULL;
}

static void conn_connected(struct env_conn *ec, int status)
{
    struct links_conn *c = container_of(ec, struct links_conn, conn);
    struct links_peer *p = c->peer;
    if (p == NULL) {
        return;
    }
    if (status != 0) {
        conn_failed(c);
        return;
    }
    struct links *l = p->links;
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = 1;
    hello.version_max = 1;
    hello.agent = (char *)"sluiced/" SLUICE_VERSION;
    hello.role = SLUICE__HELLO__ROLE__PEER;
    hello.cluster_id.len = 16;
    hello.cluster_id.data = l->o.cluster_id;
    hello.node_id = l->o.node_id;
    hello.incarnation = l->o.incarnation;
    hello.lane = l->o.lane;
    hello.lanes = l->o.lanes;
    hello.to_lane = l->o.lane;
    hello.prior_end = l->o.prior_end;
    hello.life = l->o.life;
    hello.went_on = l->o.went_on != NULL && l->o.went_on(l->o.arg);
    hello.born = l->o.born;
    hello.address = (char *)l->o.address;
    hello.to_node = p->node;
    hello.target = addresses_confirmed(&p->addresses) ? SLUICE__HELLO__TARGET__MEMBER
                                                      : SLUICE__HELLO__TARGET__UNCONFIRMED;
    hello.features = 1;
    hello.relayed = c->relay != 0;
    size_t n;
    void *bytes = frame_encode(FRAME_HELLO, 1, &hello, 0, &n);
    if (bytes == NULL) {
        conn_failed(c);
        return;
    }
    c->hello_iov = (struct iovec){bytes, n};
    c->hello.iov = &c->hello_iov;
    c->hello.n_iov = 1;
    if (c != p->trial) {
        p->state = LINKS_HELLO;
    }
    c->began_ns = env_now_ns(l->o.env);
    env_conn_write(&c->conn, &c->hello, on_hello_written);
    env_conn_read(&c->conn, true);
}

static void conn_closed(struct env_conn *ec)
{
    struct links_conn *c = container_of(ec, struct links_conn, conn);
    struct links *l = c->links;
    /* All writes have called back: nothing refers to the sends' bytes any more. */
    while (!STAILQ_EMPTY(&c->orphans)) {
        struct link_send *s = STAILQ_FIRST(&c->orphans);
        STAILQ_REMOVE_HEAD(&c->orphans, next);
        links_end_send(l, s, -ENOTCONN);
    }
    frame_reader_deinit(&c->reader);
    free(c);
    l->conns--;
    if (l->closing) {
        env_defer(l->o.env, &l->finish, l->finish.cb);
    }
}

static const struct env_conn_ops conn_ops = {.connected = conn_connected, .buffer = conn_buffer, .read = conn_read, .closed = conn_closed};

/* Returns the time that is left for connecting, or for the hello. */
static uint64_t handshake_left_ns(const struct links_conn *c)
{
    /* An overloaded peer delays TLS handshakes for as long as its clients wait, a second by
     * default. A link that gave up as early as they do would never get its turn. */
    bool patient = c->relay != 0 || tls_conn_reached(&c->conn);
    uint64_t limit_ms = patient ? LINKS_HANDSHAKE_MS : LINKS_HELLO_MS;
    return env_conn_left_ns(&c->conn, c->began_ns, limit_ms * 1000000u);
}

bool links_trial_expired(const struct links_peer *p) { return handshake_left_ns(p->trial) == 0; }

static void on_retry(struct env_timer *t)
{
    struct links_peer *p = container_of(t, struct links_peer, retry);
    if (p->state == LINKS_IDLE) {
        links_peer_connect(p);
    } else if (p->state == LINKS_READY) {
        links_peer_wake(p);
    } else {
        uint64_t left_ns = handshake_left_ns(p->conn);
        if (left_ns > 0) {
            start_timer(p, (unsigned)(left_ns / 1000000u) + 1);
        } else {
            links_peer_disconnect(p, true);
        }
    }
}

static void start_timer(struct links_peer *p, unsigned ms)
{
    if (p->retry.env == NULL) {
        if (env_timer_init(p->links->o.env, &p->retry, on_retry) != 0) {
            env_fatal(p->links->o.env, ENV_EXIT_MEMORY, "cannot create a timer: out of memory");
            return;
        }
    }
    env_timer_start_ms(&p->retry, ms);
}

/* more: there is an address that was not tried yet. */
static void try_later(struct links_peer *p, bool more)
{
    start_timer(p, more ? LINKS_BACKOFF_MIN_MS : p->backoff_ms);
    if (!more && p->backoff_ms < LINKS_BACKOFF_MAX_MS) {
        p->backoff_ms = (unsigned)backoff_delay(p->backoff_ms, LINKS_BACKOFF_MAX_MS, 1);
    }
}

/* Starts connecting, through the relay unless it is 0. Returns NULL if that fails at once. */
static struct links_conn *open_conn(struct links_peer *p, uint32_t relay)
{
    struct links *l = p->links;
    struct links_conn *c = xcalloc(1, sizeof *c);
    c->peer = p;
    c->links = l;
    c->relay = relay;
    c->began_ns = env_now_ns(l->o.env);
    STAILQ_INIT(&c->orphans);
    c->conn.ops = &conn_ops;
    frame_reader_init(&c->reader, 64 << 10, 0);
    if (l->o.secure != NULL) {
        l->o.secure(l->o.arg, &c->conn, p->node);
    }
    links_tunnel_attach(l, &c->conn, (struct links_hop){.node = p->node, .relay = relay});
    const struct address *at = addresses_current(&p->addresses);
    int rv = env_connect(l->o.env, &c->conn, at->host, at->port);
    if (rv != 0) {
        frame_reader_deinit(&c->reader);
        free(c);
        return NULL;
    }
    l->conns++;
    return c;
}

void links_trial_start(struct links_peer *p, uint32_t relay)
{
    p->trial = open_conn(p, relay);
    if (p->trial == NULL && relay == 0) {
        addresses_next(&p->addresses);
    }
}

void links_peer_connect(struct links_peer *p)
{
    if (p->state != LINKS_IDLE || p->links->closing) {
        return;
    }
    p->conn = open_conn(p, 0);
    if (p->conn == NULL) {
        try_later(p, addresses_next(&p->addresses));
        return;
    }
    p->state = LINKS_CONNECTING;
    start_timer(p, LINKS_HELLO_MS);
}

bool links_peer_disconnect(struct links_peer *p, bool retry)
{
    struct links *l = p->links;
    bool more = retry && (p->state == LINKS_CONNECTING || p->state == LINKS_HELLO) && addresses_next(&p->addresses);
    if (p->state == LINKS_READY) {
        l->stats.reconnects++;
    }
    release_conn(p);
    links_share_relay(p);
    if (retry && !l->closing) {
        try_later(p, more);
    } else if (p->retry.env != NULL) {
        env_timer_stop(&p->retry);
    }
    links_judge(p, true);
    return more;
}

void links_peer_free(struct links_peer *p)
{
    env_timer_close(&p->retry);
    if (p->pump.queued) {
        p->dead = true; /* the task frees it */
        return;
    }
    while (p->spare != NULL) {
        struct links_frame *f = p->spare;
        p->spare = f->next;
        frame_free(f);
    }
    free(p->small);
    links_drop_partials(p);
    free(p);
}
