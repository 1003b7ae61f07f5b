/* A node and the connection to it.
 *
 * The normal course: the first request opens a connection and waits; connected; hello; the hello's answer lets the waiting
 * requests go; answers find their request by the correlation id; an idle connection stays.
 *
 * How it fails: a connection that breaks fails everything on it (what was written: outcome unknown), and the node rests for a
 * backoff with full jitter, in which it counts as not usable so that callers turn to others. A node that has said nothing for
 * `silence_ms` although something was asked is treated the same: a paused or cut off node does not reset its connections. Long
 * polls say nothing by design, so pings are sent beside them. So is one that pushes records and heartbeats but answers nothing, not
 * even pings: it may no longer hear us, as when a length was damaged on the way and all that follows is taken for a part of that frame. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/limit_warning.h"
#include "proto/error_reason.h"

enum { TICK_MS = 100, PING_AFTER_MS = 400, PING_UNANSWERED_MS = 1000, QUIET_MS = 650, BACKOFF_MIN_MS = 5, BACKOFF_BASE_MS = 25, BACKOFF_CAP_MS = 1000, SILENT_REST_MS = 500, SLOTS_MAX = 1 << 16 };
enum { SLOWEST_NS_PER_BYTE = 16000 }; /* 62 KB/s: an answer may stand behind what is being pushed, and without credit from us that ends */

struct wire {
    struct env_conn conn;
    struct sluice_client *client;
    struct node *node; /* NULL: given up */
    struct frame_reader reader;
    struct frame_progress incoming;
    struct request_list sent;       /* not answered */
    struct request_list subscribed; /* answered, and more answers follow */
    struct request **slots; /* by the low half of the correlation id */
    uint32_t *free_slots;
    uint32_t n_slots, n_free, generation;
    uint64_t heard_ns, opened_ns; /* opened: when it began to connect, then when it was connected */
    uint64_t answered_ns, unanswering; /* the last answer that was no push; bytes that have come since */
    uint64_t transfer_ns;              /* when `incoming` last showed progress */
    struct request hello, ping;
};

/* One frame on its way. */
struct out {
    struct env_write write;
    struct iovec iov[2];
    struct blob *payload;
    uint8_t head[];
};

static void tick(struct env_timer *t);
static void wire_fail(struct wire *w, int code, struct trouble why);

/* ---- lists ----------------------------------------------------------------------------------------------------------------- */

static void list_append(struct request_list *l, struct request *r)
{
    r->list = l;
    r->next = NULL;
    r->prev = l->tail;
    *(l->tail != NULL ? &l->tail->next : &l->head) = r;
    l->tail = r;
    l->n++;
}

static void list_remove(struct request *r)
{
    struct request_list *l = r->list;
    *(r->prev != NULL ? &r->prev->next : &l->head) = r->next;
    *(r->next != NULL ? &r->next->prev : &l->tail) = r->prev;
    r->prev = r->next = NULL;
    r->list = NULL;
    l->n--;
}

static void list_move(struct request_list *to, struct request_list *from)
{
    while (from->head != NULL) {
        struct request *r = from->head;
        list_remove(r);
        list_append(to, r);
    }
}

/* ---- sending --------------------------------------------------------------------------------------------------------------- */

static void write_done(struct env_write *write)
{
    struct out *o = container_of(write, struct out, write);
    blob_release(o->payload);
    free(o);
}

static uint32_t slot_take(struct wire *w)
{
    if (w->n_free == 0) {
        uint32_t n = w->n_slots == 0 ? 16 : w->n_slots * 2;
        w->slots = xrealloc(w->slots, n * sizeof *w->slots);
        w->free_slots = xrealloc(w->free_slots, n * sizeof *w->free_slots);
        for (uint32_t i = n; i > w->n_slots; i--) {
            w->slots[i - 1] = NULL;
            w->free_slots[w->n_free++] = i - 1;
        }
        w->n_slots = n;
    }
    return w->free_slots[--w->n_free];
}

static void slot_free(struct wire *w, struct request *r)
{
    uint32_t slot = (uint32_t)r->correlation;
    sluice_assert(slot < w->n_slots && w->slots[slot] == r);
    w->slots[slot] = NULL;
    w->free_slots[w->n_free++] = slot;
}

static bool wire_busy(const struct wire *w) { return w->sent.n > 0 || w->subscribed.n > 0; }

unsigned node_count_requests(const struct node *n)
{
    return n->waiting.n + (n->wire != NULL ? n->wire->sent.n + n->wire->subscribed.n : 0);
}

static void count_unanswered_from(struct wire *w, uint64_t now)
{
    w->answered_ns = now;
    w->unanswering = 0;
}

static void wire_write(struct wire *w, const struct request *r)
{
    struct blob *payload = r->payload;
    size_t len = request_encode(r, NULL);
    struct out *o = xmalloc(sizeof *o + FRAME_HEADER_SIZE + len);
    uint8_t *message = o->head + FRAME_HEADER_SIZE;
    o->payload = payload;
    uint32_t payload_len = 0;
    if (payload != NULL) {
        payload->refs++;
        payload_len = (uint32_t)payload->len;
        o->iov[1] = (struct iovec){.iov_base = payload->data, .iov_len = payload->len};
    }
    request_encode(r, message);
    frame_header_encode(o->head, r->kind, r->correlation, message, (uint32_t)len, payload_len);
    o->iov[0] = (struct iovec){.iov_base = o->head, .iov_len = FRAME_HEADER_SIZE + len};
    o->write.iov = o->iov;
    o->write.n_iov = payload_len > 0 ? 2 : 1;
    w->client->stats.bytes_sent += o->iov[0].iov_len + payload_len;
    env_conn_write(&w->conn, &o->write, write_done);
}

static void wire_send(struct wire *w, struct request *r)
{
    uint32_t slot = slot_take(w);
    w->slots[slot] = r;
    r->correlation = (uint64_t)++w->generation << 32 | slot;
    struct node *n = w->node;
    r->node = n;
    r->wire = w;
    r->written = true;
    uint64_t now = env_now_ns(w->client->env);
    r->sent_ns = now;
    if (!wire_busy(w)) { /* silence counts from the first thing asked */
        w->heard_ns = max_u64(w->heard_ns, now);
        count_unanswered_from(w, now);
    }
    list_append(&w->sent, r);
    w->client->stats.requests++;
    wire_write(w, r);
}

void request_note(struct request *r, uint8_t kind, const ProtobufCMessage *message)
{
    if (r->wire != NULL) {
        struct request note = {.kind = kind, .correlation = r->correlation};
        uint8_t *packed = message_pack(message, &note.packed_len);
        note.packed = packed;
        wire_write(r->wire, &note);
        free(packed);
    }
}

/* The tick is late. */
static bool node_slept(const struct node *n) { return n->tick_ns != 0 && client_slept(n->client, n->tick_ns + TICK_MS * 1000000u); }

static void arm_tick(struct node *n)
{
    node_slept(n);
    n->tick_ns = env_now_ns(n->client->env);
    env_timer_start_ms(&n->timer, TICK_MS);
}

/* Lets waiting requests go as far as the node allows. */
static void send_waiting(struct node *n)
{
    struct wire *w = n->wire;
    while (n->state == NODE_READY && n->waiting.head != NULL && w->sent.n < SLOTS_MAX &&
           (n->in_flight_max == 0 || w->sent.n < n->in_flight_max)) {
        struct request *r = n->waiting.head;
        list_remove(r);
        wire_send(w, r);
    }
}

/* ---- connecting ------------------------------------------------------------------------------------------------------------ */

static void conn_connected(struct env_conn *c, int status);
static size_t conn_buffer(struct env_conn *c, void **base);
static void conn_read(struct env_conn *c, void *data, ssize_t n);
static void conn_closed(struct env_conn *c);

static const struct env_conn_ops conn_ops = {
    .connected = conn_connected, .buffer = conn_buffer, .read = conn_read, .closed = conn_closed,
};

static void stop_tick(struct node *n)
{
    node_slept(n);
    n->tick_ns = 0;
    env_timer_stop(&n->timer);
}

static void node_rest(struct node *n)
{
    n->state = NODE_BACKOFF;
    n->wire = NULL;
    uint64_t ms = backoff_ms(n->client->env, n->failures, BACKOFF_MIN_MS, BACKOFF_BASE_MS, BACKOFF_CAP_MS);
    n->retry_at_ns = max_u64(env_now_ns(n->client->env) + ms * 1000000u, n->silent_until_ns);
    n->failures++;
}

/* Notes why a node cannot be used, and tells it if it is news. Of a further connection nobody needs to hear. One that will not have us is worth a word if another one has: else what waits ends with the
 * reason. */
static void note_trouble(struct node *n, const struct trouble *why)
{
    bool news = n->first == NULL && (n->refusals > 0 ? n->failures == 1 && n->client->stats.connects > 0 : n->failures == 0);
    n->trouble = *why;
    if (news && n->client->options.trouble != NULL) {
        n->client->options.trouble(n->client->options.user, n->address, n->trouble.text);
    }
}

struct node *node_make(struct sluice_client *c, const struct address *at)
{
    struct node *n = xcalloc(1, sizeof *n);
    n->client = c;
    node_readdress(n, at);
    env_timer_init(c->env, &n->timer, tick);
    TAILQ_INIT(&n->puts.line);
    return n;
}

bool node_connect(struct node *n)
{
    struct sluice_client *c = n->client;
    struct wire *w = xcalloc(1, sizeof *w);
    w->client = c;
    w->node = n;
    w->conn.ops = &conn_ops;
    w->conn.user = w;
    w->opened_ns = w->heard_ns = env_now_ns(c->env);
    n->attempted_ns = w->opened_ns;
    uint32_t id = n->first != NULL ? n->first->id : n->id;
    if (c->connect == NULL) {
        client_tls_connect(c, &w->conn, n->at.host);
    }
    int rc = c->connect != NULL ? c->connect(c->options.user, &w->conn, id, &n->at)
                                : env_connect(c->env, &w->conn, n->at.host, n->at.port);
    if (rc != 0) {
        free(w);
        c->stats.connects_failed++;
        struct trouble why = trouble_no_connection(rc);
        note_trouble(n, &why);
        node_rest(n);
        return false;
    }
    frame_reader_init(&w->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    c->wires++;
    n->wire = w;
    n->state = NODE_CONNECTING;
    arm_tick(n);
    return true;
}

/* Closes a connection on which nothing but the hello was sent. */
static void wire_end(struct wire *w)
{
    sluice_assert(w->sent.n == 0 && w->node->waiting.n == 0);
    stop_tick(w->node);
    w->node->wire = NULL;
    w->node = NULL;
    env_conn_close(&w->conn);
}

static void hello_done(struct request *r, const struct answer *a)
{
    struct wire *w = container_of(r, struct wire, hello);
    struct node *n = w->node;
    if (a->code != 0) {
        if (n != NULL) {
            /* note_trouble() reports a first failure, and other connections are optional. */
            if (a->code == SLUICE_E_BUSY && n->failures > 0 && n->first == NULL) {
                limit_warning_report(n->client, n->address, a->message);
            }
            wire_fail(w, hello_refused(n, a), trouble_make(TROUBLE_REFUSED, a->message));
        }
        return;
    }
    const char *error = hello_accept_reply(n, a);
    if (error != NULL) {
        wire_fail(w, SLUICE_E_PROTOCOL, trouble_make(TROUBLE_MALFORMED, error));
        return;
    }
    n->state = NODE_READY;
    n->failures = 0;
    n->refusals = 0;
    n->client->stats.connects++;
    if (n->first != NULL && !n->polls && node_via_ready(n->first, n->lane, n) != NULL) {
        n->first->seeks++;
        wire_end(w); /* the lane has one already */
        n->state = NODE_IDLE;
        return;
    }
    if (n->first != NULL) {
        n->first->seeks = 0;
    }
    send_waiting(n);
}

static void conn_connected(struct env_conn *c, int status)
{
    struct wire *w = c->user;
    struct node *n = w->node;
    if (n == NULL) {
        return;
    }
    if (status != 0) {
        w->client->stats.connects_failed++;
        wire_fail(w, SLUICE_E_NO_CONNECTION, trouble_broken(c, n->state, trouble_no_connection(status)));
        return;
    }
    n->state = NODE_HELLO;
    w->opened_ns = env_now_ns(w->client->env);
    env_conn_read(c, true);
    size_t len;
    uint8_t *packed = hello_pack(w->client, &w->conn, &len);
    w->hello = (struct request){.kind = FRAME_HELLO, .packed = packed, .packed_len = len, .done = hello_done,
                                .timeout_ms = w->client->options.connect_timeout_ms, .started_ns = env_now_ns(w->client->env)};
    wire_send(w, &w->hello);
    w->hello.packed = NULL; /* written frames are copies */
    free(packed);
}

/* ---- receiving ------------------------------------------------------------------------------------------------------------- */

static size_t conn_buffer(struct env_conn *c, void **base)
{
    struct wire *w = c->user;
    return frame_reader_buffer(&w->reader, base);
}

static bool answers(const struct request *r, uint8_t kind) { return kind == r->kind + 1 || (r->subscribes && kind == FRAME_PUSH); }

/* The request that the frame answers; NULL: it was cancelled. */
static struct request *find_request(const struct wire *w, const struct frame *f)
{
    uint32_t slot = (uint32_t)f->correlation;
    return slot < w->n_slots && w->slots[slot] != NULL && w->slots[slot]->correlation == f->correlation ? w->slots[slot] : NULL;
}

/* The same. It is taken off the wire, unless more answers follow this one. */
static struct request *take_request(struct wire *w, const struct frame *f)
{
    struct request *r = find_request(w, f);
    if (r == NULL) {
        return NULL;
    }
    list_remove(r);
    if (r->subscribes && answers(r, f->kind)) {
        r->started_ns = r->progress_ns = env_now_ns(w->client->env);
        list_append(&w->subscribed, r);
        return r;
    }
    slot_free(w, r);
    r->node = NULL;
    r->wire = NULL;
    return r;
}

static void deliver(struct wire *w, struct request *r, struct frame *f)
{
    struct answer a = {.message = "", .hint = "", .leader_address = "", .frame = f, .reader = &w->reader};
    Sluice__Error *e = NULL;
    if (f->kind == FRAME_ERROR) {
        e = (Sluice__Error *)answer_unpack(&sluice__error__descriptor, f);
        if (e == NULL) {
            a.code = SLUICE_E_PROTOCOL;
            a.maybe = true;
            a.message = "malformed error reply";
        } else {
            a.code = e->code == 0 ? SLUICE_E_INTERNAL : (int)e->code;
            a.maybe = sluice_error_outcome(a.code) == SLUICE_UNKNOWN;
            a.message = e->message;
            a.hint = e->hint;
            a.leader_node = e->leader_node;
            a.leader_address = e->leader_address;
            a.retry_after_ms = e->retry_after_ms;
            a.over_quota = e->over_quota;
            a.reason = error_get_reason(e, &a.number);
        }
        a.frame = NULL;
    } else if (!answers(r, f->kind)) {
        a.code = SLUICE_E_PROTOCOL;
        a.maybe = true;
        a.message = "the reply type does not match the request";
        a.frame = NULL;
    }
    r->done(r, &a);
    if (e != NULL) {
        sluice__error__free_unpacked(e, NULL);
    }
}

static void conn_read(struct env_conn *c, void *data, ssize_t n)
{
    struct wire *w = c->user;
    (void)data;
    if (w->node == NULL) {
        return;
    }
    if (n <= 0) {
        wire_fail(w, SLUICE_E_UNKNOWN_OUTCOME, trouble_broken(c, w->node->state, trouble_make(n == 0 ? TROUBLE_CLOSED : TROUBLE_LOST, NULL)));
        return;
    }
    /* Up to the last tick, which leaves out the time in which this process did not run. */
    node_note_pause(w->node, w->node->tick_ns - min_u64(w->heard_ns, w->node->tick_ns));
    w->heard_ns = env_now_ns(w->client->env);
    w->client->stats.bytes_received += (uint64_t)n;
    w->unanswering += (uint64_t)n;
    frame_reader_fed(&w->reader, (size_t)n);
    struct frame f;
    int got = 0;
    while (w->node != NULL && (got = frame_reader_next(&w->reader, &f)) > 0) {
        if (f.kind != FRAME_PUSH) {
            count_unanswered_from(w, w->heard_ns);
        }
        struct request *r = take_request(w, &f);
        node_note_frame(w->node, &f, r);
        if (r != NULL) {
            deliver(w, r, &f);
        }
    }
    if (w->node != NULL && frame_progress_count(&w->incoming, &w->reader, n, env_now_ms(c->env))) {
        w->node->progress_ns = w->transfer_ns = w->heard_ns;
    }
    if (w->node != NULL && got == 0 && frame_reader_coming(&w->reader, &f)) {
        struct request *r = find_request(w, &f);
        if (r != NULL && r->coming != NULL && answers(r, f.kind)) {
            r->coming(r, &f);
        }
    }
    if (w->node != NULL && got < 0) {
        wire_fail(w, SLUICE_E_UNKNOWN_OUTCOME, trouble_make(w->node->state == NODE_HELLO ? TROUBLE_NO_NODE : TROUBLE_MALFORMED, NULL));
    }
    if (w->node != NULL) {
        send_waiting(w->node);
    }
}

static void conn_closed(struct env_conn *c)
{
    struct wire *w = c->user;
    sluice_assert(w->node == NULL);
    frame_reader_deinit(&w->reader);
    free(w->slots);
    free(w->free_slots);
    struct sluice_client *client = w->client;
    free(w);
    client_wire_gone(client);
}

/* ---- failing --------------------------------------------------------------------------------------------------------------- */

static void fail_one(struct request *r, int code, bool maybe, const char *why)
{
    struct answer a = {.code = code, .maybe = maybe, .message = why, .hint = "", .leader_address = ""};
    r->done(r, &a);
}

/* Gives a connection up: the node rests, what was written ends with `code`, what waited was never sent. */
static void wire_fail(struct wire *w, int code, struct trouble why)
{
    struct node *n = w->node;
    sluice_assert(n != NULL && n->wire == w);
    if (n->state == NODE_READY) {
        w->client->stats.connections_lost++;
    }
    w->node = NULL;
    note_trouble(n, &why);
    node_rest(n);
    stop_tick(n);
    env_conn_close(&w->conn);
    list_move(&w->sent, &w->subscribed);
    for (struct request *r = w->sent.head; r != NULL; r = r->next) {
        w->slots[(uint32_t)r->correlation] = NULL;
        r->wire = NULL;
    }
    /* A list of their own: the callbacks may cancel each other's requests and send new ones. */
    struct request_list failed = {0};
    list_move(&failed, &w->sent);
    list_move(&failed, &n->waiting);
    while (failed.head != NULL) {
        struct request *r = failed.head;
        list_remove(r);
        r->node = NULL;
        fail_one(r, r->written || code == SLUICE_E_UNAUTHENTICATED || code == SLUICE_E_REFUSED ? code : SLUICE_E_NO_CONNECTION, r->written, why.text);
    }
}

void request_cancel(struct request *r)
{
    if (r->node == NULL) {
        return;
    }
    if (r->wire != NULL) {
        slot_free(r->wire, r);
    }
    list_remove(r);
    r->node = NULL;
    r->wire = NULL;
}

/* ---- watching -------------------------------------------------------------------------------------------------------------- */

static void ping_done(struct request *r, const struct answer *a)
{
    (void)r;
    (void)a; /* hearing anything is what counts */
}

/* Ends requests whose attempt took too long. Their answers may still come and are dropped. */
static void expire(struct node *n, struct request_list *l, uint64_t now)
{
    for (struct request *r = l->head; r != NULL;) {
        struct request *next = r->next;
        if (request_check_timeout(r, now) && r->kind != FRAME_HELLO && r->done != ping_done) {
            request_cancel(r);
            fail_one(r, r->written ? SLUICE_E_TIMEOUT : SLUICE_E_NO_CONNECTION, r->written,
                     "timed out waiting for a reply");
            /* The callback may have changed the list: begin again (ended requests are gone from it). */
            next = l->head;
            if (n->wire == NULL) {
                return;
            }
        }
        r = next;
    }
}

/* The time by which a tick is late is nobody's silence, as this process did not run. */
static void postpone_all(struct node *n, uint64_t now)
{
    struct wire *w = n->wire;
    const uint64_t late_ns = now - (n->tick_ns + TICK_MS * 1000000u);
    w->heard_ns = min_u64(w->heard_ns + late_ns, now);
    w->opened_ns = min_u64(w->opened_ns + late_ns, now);
    w->answered_ns = min_u64(w->answered_ns + late_ns, now);
    requests_postpone(&w->sent, 0, late_ns, now);
    requests_postpone(&w->subscribed, 0, late_ns, now);
    requests_postpone(&n->waiting, 0, late_ns, now);
}

/* While a large answer is on its way, those behind it wait in line: on a slow one their time must not run out for that. */
static void wait_in_line(struct wire *w, uint64_t now)
{
    if (w->reader.coming_told && now - w->heard_ns < (uint64_t)PING_AFTER_MS * 1000000u) {
        requests_postpone(&w->sent, FRAME_FETCH, (uint64_t)TICK_MS * 1000000u, now);
    }
}

/* Something comes, but no answer to anything. */
static bool wire_unanswering(const struct wire *w, uint64_t now)
{
    uint64_t limit_ns = (uint64_t)w->client->options.request_timeout_ms * 1000000u + w->unanswering * SLOWEST_NS_PER_BYTE;
    return w->ping.node != NULL && now - w->answered_ns >= limit_ns &&
           now - max_u64(w->transfer_ns, w->answered_ns) >= 2 * node_silence_limit_ns(w->node);
}

static void tick(struct env_timer *t)
{
    struct node *n = container_of(t, struct node, timer);
    struct wire *w = n->wire;
    if (w == NULL) {
        return;
    }
    struct sluice_client *c = n->client;
    uint64_t now = env_now_ns(c->env);
    const bool late = node_slept(n), read_since = n->tick_late;
    n->tick_late = late;
    if (late) {
        postpone_all(n, now);
        if (!read_since) { /* what the node sent meanwhile is read before the next tick, which judges */
            arm_tick(n);
            return;
        }
    }
    if (n->state == NODE_CONNECTING || n->state == NODE_HELLO) {
        if (env_conn_left_ns(&w->conn, w->opened_ns, node_connect_limit_ns(n)) == 0) {
            c->stats.connects_failed++;
            wire_fail(w, SLUICE_E_NO_CONNECTION, trouble_not_in_time(&w->conn, n->state));
            return;
        }
        arm_tick(n);
        return;
    }
    if (wire_busy(w)) {
        uint64_t silent = now - w->heard_ns;
        if (silent >= node_silence_limit_ns(n)) {
            node_note_pause(n, silent);
            c->stats.silent++;
            /* Its system may go on taking connections (a paused process): rest longer before the next is tried. */
            uint64_t rest = now + (SILENT_REST_MS + env_random_below(c->env, SILENT_REST_MS)) * 1000000u;
            n->silent_until_ns = rest;
            wire_fail(w, SLUICE_E_TIMEOUT, trouble_make(TROUBLE_SILENT, NULL));
            return;
        }
        if (wire_unanswering(w, now)) {
            wire_fail(w, SLUICE_E_TIMEOUT, trouble_make(TROUBLE_UNANSWERING, NULL));
            return;
        }
        bool due = silent >= (uint64_t)PING_AFTER_MS * 1000000u || now - w->answered_ns >= (uint64_t)PING_UNANSWERED_MS * 1000000u;
        if (due && w->ping.node == NULL) {
            w->ping = (struct request){.kind = FRAME_PING, .done = ping_done, .timeout_ms = UINT32_MAX, .started_ns = now};
            wire_send(w, &w->ping);
        }
    }
    wait_in_line(w, now);
    expire(n, &w->sent, now);
    if (n->wire == w) {
        expire(n, &w->subscribed, now);
    }
    if (n->wire == w) {
        expire(n, &n->waiting, now);
    }
    if (n->wire == w && (wire_busy(w) || n->waiting.n > 0)) {
        arm_tick(n);
    } else if (n->wire == w) {
        n->tick_ns = 0;
    }
}

int request_send(struct node *n, struct request *r)
{
    sluice_assert(r->node == NULL);
    struct sluice_client *c = n->client;
    n = c->closing ? n : node_for_request(n, r);
    if (c->closing || !node_usable(n)) {
        return SLUICE_E_NO_CONNECTION;
    }
    if ((n->state == NODE_IDLE || n->state == NODE_BACKOFF) && !node_connect(n)) {
        return SLUICE_E_NO_CONNECTION;
    }
    r->started_ns = r->progress_ns = env_now_ns(c->env);
    r->node = n;
    r->wire = NULL;
    r->written = r->arrived = false;
    bool idle = !wire_busy(n->wire) && n->waiting.n == 0; /* else the tick would never come while this happens often */
    list_append(&n->waiting, r);
    send_waiting(n);
    if (n->state == NODE_READY && (idle || n->tick_ns == 0)) {
        arm_tick(n);
    }
    return 0;
}

/* ---- the list of nodes ----------------------------------------------------------------------------------------------------- */

/* Something was asked a while ago and nothing was heard since: others are asked first. */
bool node_quiet(const struct node *n)
{
    return n->wire != NULL && wire_busy(n->wire) && env_now_ns(n->client->env) - n->wire->heard_ns > (uint64_t)QUIET_MS * 1000000u;
}

void node_close(struct node *n)
{
    for (struct node *f = n->further; f != NULL; f = f->further_next) {
        node_close(f);
    }
    env_timer_close(&n->timer);
    for (struct request *r = n->waiting.head, *next; r != NULL; r = next) {
        next = r->next;
        request_cancel(r);
    }
    struct wire *w = n->wire;
    if (w != NULL) {
        list_move(&w->sent, &w->subscribed);
        for (struct request *r = w->sent.head, *next; r != NULL; r = next) {
            next = r->next;
            request_cancel(r);
        }
        n->wire = NULL;
        w->node = NULL;
        env_conn_close(&w->conn);
    }
}
