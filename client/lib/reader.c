/* The reader of one shard.
 *
 *   MAP -> (no_follow: END, asks where the shard ends now) -> POSITION -> FETCH <-> deliver -> ... -> ENDED
 *
 * The next fetches are sent as soon as the present answer tells where it ends, before its records have arrived, so that the node
 * works while they travel and the caller takes them. Should they be damaged, those are cancelled. The batches must cover every
 * offset, with a record or as absent: an answer that would skip a record is damage and is never
 * delivered. What may get better elsewhere (a lagging, stale or damaged replica,
 * a dead node) is tried at the other replicas at the same offset. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/compacted.h"
#include "client/lib/undecided.h"
#include "client/lib/unpack.h"
#include "client/lib/zone.h"

enum {
    ASKS = 3,
    MAX_BYTES_SLOW = 1 << 20, MAX_BYTES_QUICK = 2 << 20, QUICK_MS = 100, /* unless told: as much at a time as a line takes in that time */
    WAIT_MS_DEFAULT = 5000, WAIT_MS_MAX = 60000,
    MAP_TRIES = 200 /* maps without the shard; each is another node's or 50 ms newer. A child is known from its parent, while nodes without a controller may lag for seconds */
};

enum reader_state { READER_MAP, READER_END, READER_POSITION, READER_FETCH, READER_ENDED };

/* Batches of an answer, being delivered. */
struct chunk { STAILQ_ENTRY(chunk) next; uint8_t *data; size_t len, pos; uint64_t end_offset, next_offset, millis_behind, shard_created_s; };

/* What is asked. */
struct ask { struct sluice_reader *reader; struct request request; uint8_t *packed; uint64_t offset; uint32_t max_bytes; };

struct sluice_reader {
    struct sluice_client *client;
    struct sluice_reader_options options;
    struct stream *stream;
    struct stream_watch watch;
    uint32_t shard;
    uint8_t stream_id[16];
    struct sluice_position position;
    char *sequence;
    enum reader_state state;
    struct target target;
    struct node *node;
    struct ask asks[ASKS], *ask; /* the present one; those behind it, in a ring, are asked ahead of its answer */
    uint32_t max_bytes;      /* of the next answer */
    uint64_t coming_ns;      /* since when the present answer's records have been on their way */
    unsigned failures;
    struct damage damage;
    uint64_t next_offset;    /* to be delivered */
    uint64_t fetch_offset;   /* to be asked for: the end of what has arrived */
    uint64_t previous_ms;    /* Fetch.previous_ms for fetch_offset */
    /* The node that accepted the last fetch, or NULL, and the client's connections until then. */
    struct node *checked_by;
    uint64_t checked_connects;
    uint64_t created_s;      /* of the shard; 0: no reply has had it yet */
    unsigned rewinds;        /* of the stream, when the shard was found in its map */
    uint64_t until;          /* no_follow: where to end */
    struct undecided_wait undecided;
    uint64_t good_ns;        /* last success, by client_now_ns() */
    bool waiting; /* the timer runs: nothing is asked before */
    bool paused, caught_up, delivering, closing, closed_shard, starting, answered;
    const char *warning;     /* of records that the nodes cannot serve, or NULL */
    uint32_t *children;
    size_t n_children;
    STAILQ_HEAD(, chunk) chunks;
    unsigned n_chunks;
    unsigned map_tries;      /* maps that did not have the shard */
    struct unpacker unpacker;
    struct sluice_records rest; /* the undelivered records of the unpacked batch */
    uint32_t batch_len;         /* of that batch */
    struct env_timer timer;
    uint64_t due_ns;         /* when it was to run */
    struct env_task task;
    bool nearby;             /* zone_choose() has chosen `node` */
    bool skips_zone;         /* until another node has served a fetch */
    uint64_t min_end;        /* the shard's end in the last position reply */
};

static void reader_step(struct sluice_reader *r);
static void reader_answered(struct request *q, const struct answer *a);
static void reader_coming(struct request *q, const struct frame *f);

static struct ask *ask_ahead(struct sluice_reader *r, unsigned n) { return &r->asks[((unsigned)(r->ask - r->asks) + n) % ASKS]; }

static void cancel_ahead(struct sluice_reader *r)
{
    for (unsigned n = 1; n < ASKS; n++) {
        request_cancel(&ask_ahead(r, n)->request);
    }
}

/* ---- ending ---------------------------------------------------------------------------------------------------------------- */

static void reader_end(struct sluice_reader *r, int code, const char *message)
{
    if (r->state == READER_ENDED) {
        return;
    }
    r->state = READER_ENDED;
    request_cancel(&r->ask->request);
    cancel_ahead(r);
    env_timer_stop(&r->timer);
    char text[256];
    snprintf(text, sizeof text, "%s", message);
    const struct sluice_read_end end = {.code = code, .message = text, .closed = code == 0 && r->closed_shard && r->next_offset == r->fetch_offset,
                                        .next_offset = r->next_offset, .children = r->children, .n_children = r->n_children};
    r->options.ended(r, &end, r->options.user);
}

static void free_task(struct env_task *t)
{
    struct sluice_reader *r = container_of(t, struct sluice_reader, task);
    while (!STAILQ_EMPTY(&r->chunks)) {
        struct chunk *k = STAILQ_FIRST(&r->chunks);
        STAILQ_REMOVE_HEAD(&r->chunks, next);
        free(k->data);
        free(k);
    }
    unpacker_free(&r->unpacker);
    free(r->children);
    free(r->sequence);
    for (unsigned i = 0; i < ASKS; i++) {
        free(r->asks[i].packed);
    }
    free(r);
}

static void reader_task(struct env_task *t)
{
    struct sluice_reader *r = container_of(t, struct sluice_reader, task);
    if (r->closing) {
        free_task(t);
    } else {
        reader_step(r);
    }
}

void sluice_reader_close(struct sluice_reader *r)
{
    sluice_assert(!r->closing);
    r->closing = true;
    r->state = READER_ENDED;
    request_cancel(&r->ask->request);
    cancel_ahead(r);
    env_timer_close(&r->timer);
    stream_watch_remove(&r->watch);
    stream_put(r->stream);
    env_defer(r->client->env, &r->task, reader_task); /* the caller may be inside a callback of it */
}

/* ---- asking ---------------------------------------------------------------------------------------------------------------- */

static void reader_timer(struct env_timer *t)
{
    struct sluice_reader *r = container_of(t, struct sluice_reader, timer);
    r->waiting = false;
    client_slept(r->client, r->due_ns);
    reader_step(r);
}

static bool out_of_time(const struct sluice_reader *r)
{
    return r->options.timeout_ms != 0 && client_since_ns(r->client, r->good_ns) >= r->options.timeout_ms * 1000000u;
}

/* Returns true if the next fetch uses the connection that accepted the last one. A connection does
 * not outlast a restore, so the position needs no second check. */
static bool position_is_checked(const struct sluice_reader *r)
{
    const struct node *n = r->node;
    return n != NULL && n == r->checked_by && n->state == NODE_READY &&
           n->client->stats.connects == r->checked_connects;
}

static void pack(struct ask *q)
{
    struct sluice_reader *r = q->reader;
    free(q->packed);
    ProtobufCBinaryData id = {.len = sizeof r->stream_id, .data = r->stream_id};
    q->request = (struct request){.done = reader_answered};
    if (r->state == READER_FETCH) {
        Sluice__Fetch m = SLUICE__FETCH__INIT;
        m.stream_id = id;
        m.shard = r->shard;
        m.offset = q->offset;
        /* fetches that are sent ahead follow r->ask on its connection */
        m.previous_ms = q == r->ask && !position_is_checked(r) ? r->previous_ms : 0;
        m.max_bytes = q->max_bytes = r->max_bytes;
        m.max_records = r->options.max_records;
        m.accepts = UNPACK_ACCEPTS;
        m.wait_ms = r->options.no_follow || !r->answered ? 0 : r->options.wait_ms; /* the first answer tells how far the shard goes: at once */
        m.mode = r->options.fresh ? SLUICE__READ_MODE__FRESH : SLUICE__READ_MODE__COMMITTED;
        if (r->nearby) {
            m.mode = SLUICE__READ_MODE__NEARBY;
            m.min_end = r->min_end;
        }
        /* A bound saves the pass that measures the message: a number takes at most 12 bytes. */
        q->packed = xmalloc(id.len + 12 * (size_t)sluice__fetch__descriptor.n_fields);
        q->request.packed_len = sluice__fetch__pack(&m, q->packed);
        q->request.kind = FRAME_FETCH;
        q->request.long_poll = m.wait_ms > 0;
        q->request.timeout_ms = r->client->options.request_timeout_ms + m.wait_ms;
        q->request.coming = reader_coming;
    } else {
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.stream_id = id;
        m.shard = r->shard;
        /* LATEST is a fresh read: it comes after everything acknowledged before it was asked. */
        m.kind = r->state == READER_END ? SLUICE__POSITION__KIND__LATEST : (Sluice__Position__Kind)r->position.kind;
        m.with_transactions = r->state == READER_END;
        if (r->state == READER_POSITION) {
            m.time_ms = r->position.time_ms;
            m.accepts = BATCH_ACCEPTS_SPARSE;
            if (r->sequence != NULL) {
                m.sequence = r->sequence;
            }
        }
        q->packed = message_pack(&m.base, &q->request.packed_len);
        q->request.kind = FRAME_POSITION;
        q->request.timeout_ms = r->client->options.request_timeout_ms;
    }
    q->request.packed = q->packed;
}

static void reader_pause_ms(struct sluice_reader *r, uint64_t ms)
{
    r->waiting = true;
    r->due_ns = env_now_ns(r->client->env) + ms * 1000000u;
    env_timer_start_ms(&r->timer, ms);
}

static void reader_ask(struct sluice_reader *r)
{
    r->ask->offset = r->fetch_offset;
    bool any = r->options.spread && r->state == READER_FETCH;
    r->node = r->state == READER_FETCH ? damage_elsewhere(&r->damage, &r->target, r->stream, r->shard) : NULL;
    r->node = r->node != NULL ? r->node : target_choose(&r->target, r->stream, r->shard, any);
    bool may_use_zone = r->state == READER_FETCH && !r->options.fresh && !r->skips_zone;
    struct node *nearby = may_use_zone ? zone_choose(r->stream, r->shard, r->node) : NULL;
    r->nearby = nearby != NULL;
    r->node = r->nearby ? nearby : r->node;
    pack(r->ask);
    if (r->node == NULL || request_send(r->node, &r->ask->request) != 0) {
        if (out_of_time(r)) {
            reader_end(r, SLUICE_E_NO_CONNECTION, "no node of the shard can be reached");
            return;
        }
        stream_refresh(r->stream);
        reader_pause_ms(r, target_pause_ms(&r->target, r->client->env, r->failures++, NULL));
    }
}

/* The present answer's records are on their way, and more are stored behind them. The same node answers in order.
 * On a quick line two answers are asked ahead: the node decrypts one while it sends the other. */
static void reader_coming(struct request *q, const struct frame *f)
{
    struct sluice_reader *r = container_of(q, struct ask, request)->reader;
    if (q == &r->ask->request) {
        r->coming_ns = env_now_ns(r->client->env);
    }
    if (q != &r->ask->request || r->paused || r->options.fresh || r->n_chunks > 0) {
        return;
    }
    if (!r->nearby && zone_choose(r->stream, r->shard, r->node) != NULL) {
        return; /* the next fetch returns to the zone */
    }
    Sluice__FetchReply *m = (Sluice__FetchReply *)answer_unpack(&sluice__fetch_reply__descriptor, f);
    if (m == NULL) {
        return; /* told when the answer is whole */
    }
    const uint64_t end = r->options.no_follow ? min_u64(r->until, m->end_offset) : m->end_offset;
    const uint64_t from[ASKS] = {r->fetch_offset, m->next_offset, r->ask->max_bytes == MAX_BYTES_QUICK ? m->following_offset : 0};
    for (unsigned n = 1; n < ASKS && from[n] > from[n - 1] && from[n] < end; n++) {
        struct ask *ahead = ask_ahead(r, n);
        if (!request_active(&ahead->request)) {
            ahead->offset = from[n];
            pack(ahead);
            request_send(r->node, &ahead->request); /* or it is asked later */
        }
    }
    sluice__fetch_reply__free_unpacked(m, NULL);
}

/* Nothing more is asked before what has arrived is delivered: no more answers are held than there are asks. */
static void reader_fetch_more(struct sluice_reader *r)
{
    bool enough = r->closed_shard || (r->options.no_follow && r->fetch_offset >= r->until);
    if (r->state == READER_FETCH && !enough && !r->paused && !r->waiting && r->n_chunks < 2 && !request_active(&r->ask->request)) {
        reader_ask(r);
    }
}

/* ---- delivering ------------------------------------------------------------------------------------------------------------ */

/* Delivers the next consecutive records of a batch. Returns false if the reader has ended. */
static bool deliver_batch(struct sluice_reader *r, struct chunk *k)
{
    uint64_t until = r->options.no_follow ? r->until : UINT64_MAX;
    if (r->rest.n == 0) {
        r->rest = (struct sluice_records){.shard = r->shard,
                                          .shard_created_s = k->shard_created_s,
                                          .millis_behind = k->millis_behind};
        const char *err = "";
        int code = unpack_batch(&r->unpacker, k->data + k->pos, r->next_offset, until, &r->rest,
                                &r->batch_len, &err);
        if (code != 0) {
            reader_end(r, code, err);
            return false;
        }
    }
    if (r->rest.n > 0) {
        const struct sluice_records run = unpack_take_run(&r->rest);
        r->next_offset = run.v[0].offset + run.n;
        r->caught_up = false;
        r->options.records(r, &run, r->options.user);
    }
    if (r->rest.n == 0) {
        k->pos += r->batch_len;
        r->next_offset = max_u64(r->next_offset, min_u64(r->unpacker.end, until));
    }
    return r->state != READER_ENDED;
}

static void deliver(struct sluice_reader *r)
{
    if (r->delivering) {
        return;
    }
    r->delivering = true;
    while (r->state == READER_FETCH && !r->paused && !STAILQ_EMPTY(&r->chunks)) {
        struct chunk *k = STAILQ_FIRST(&r->chunks);
        if (k->pos < k->len) {
            if (!deliver_batch(r, k)) {
                break;
            }
            continue;
        }
        STAILQ_REMOVE_HEAD(&r->chunks, next);
        r->n_chunks--;
        bool at_end = k->next_offset >= k->end_offset && STAILQ_EMPTY(&r->chunks);
        free(k->data);
        free(k);
        if (at_end && !r->caught_up && r->options.caught_up != NULL) {
            r->caught_up = true;
            r->options.caught_up(r, r->next_offset, r->options.user);
        } else {
            r->caught_up = r->caught_up && at_end;
        }
    }
    r->delivering = false;
    if (r->state != READER_FETCH || r->paused) {
        return;
    }
    bool all = STAILQ_EMPTY(&r->chunks) && r->next_offset == r->fetch_offset;
    if ((r->options.no_follow && r->next_offset >= r->until) || (all && r->closed_shard)) {
        const char *err = r->undecided.err, *warning = r->warning != NULL ? r->warning : "";
        reader_end(r, err[0] != '\0' ? SLUICE_E_REFUSED : 0, err[0] != '\0' ? err : warning);
        return;
    }
    reader_fetch_more(r);
}

/* ---- answers --------------------------------------------------------------------------------------------------------------- */

/* Something that another replica may do better. */
static void reader_retry(struct sluice_reader *r, const struct answer *a)
{
    struct sluice_client *c = r->client;
    c->stats.retries++;
    /* Waiting for a quota is not a failure, nor is waiting for this client's other transfers. */
    bool queued = a->code == SLUICE_E_BUSY && c->owner->builtin_timeouts &&
                  r->node->records_ns > r->ask->request.sent_ns;
    if (a->code == SLUICE_E_THROTTLED || queued) {
        r->good_ns = client_now_ns(c);
    }
    target_learn(&r->target, r->stream, r->shard, r->node, a);
    if (out_of_time(r)) {
        reader_end(r, a->code, a->message);
        return;
    }
    reader_pause_ms(r, target_pause_ms(&r->target, c->env, r->failures++, a));
}

static void reader_leave_zone(struct sluice_reader *r, const struct answer *a)
{
    zone_report_failure(&r->target, r->stream, r->shard, r->node, a);
    r->skips_zone = true;
    reader_pause_ms(r, 0);
}

static void reader_damaged(struct sluice_reader *r, const char *why)
{
    if (damage_everywhere(&r->damage, r->stream, r->shard, r->node)) {
        reader_end(r, SLUICE_E_CORRUPT, why);
        return;
    }
    const struct answer a = {.code = SLUICE_E_CORRUPT, .message = why, .hint = "", .leader_address = ""};
    reader_retry(r, &a);
}

static void reader_expired(struct sluice_reader *r, const char *message)
{
    if (r->position.kind == SLUICE_TRIM_HORIZON && r->starting) { /* the horizon moved on between asking for it and reading */
        r->state = READER_POSITION;
        reader_step(r);
    } else {
        reader_end(r, SLUICE_E_EXPIRED, message);
    }
}

static void reader_rewind(struct sluice_reader *r)
{
    stream_report_lost_position(r->stream, r->shard, r->fetch_offset);
    r->position = (struct sluice_position){.kind = SLUICE_AT_TIME, .time_ms = r->previous_ms + 1};
    r->state = r->options.no_follow ? READER_END : READER_POSITION;
    reader_step(r);
}

static void take_fetch(struct sluice_reader *r, const struct answer *a)
{
    Sluice__FetchReply *m;
    const char *why;
    int code = fetch_reply_check(a, r->stream_id, r->shard, r->fetch_offset, false, &m, &why);
    if (code != 0) {
        cancel_ahead(r);
    }
    if (code != 0 && r->nearby) {
        reader_leave_zone(r, &(struct answer){.code = code, .leader_address = ""});
        return;
    }
    if (code == SLUICE_E_EXPIRED) {
        reader_expired(r, why);
        return;
    }
    if (code != 0) {
        reader_damaged(r, why);
        return;
    }
    if (r->created_s != 0 && m->shard_created_s != 0 && m->shard_created_s != r->created_s) {
        sluice__fetch_reply__free_unpacked(m, NULL);
        reader_end(r, SLUICE_E_REWOUND, SHARD_REWOUND_MESSAGE); /* its number was reused */
        return;
    }
    r->created_s = max_u64(r->created_s, m->shard_created_s);
    r->previous_ms = m->previous_ms;
    r->failures = 0;
    r->damage = (struct damage){0};
    r->good_ns = client_now_ns(r->client);
    if (r->options.max_bytes == 0 && a->frame->payload_len > MAX_BYTES_SLOW / 2) {
        r->max_bytes = env_now_ns(r->client->env) - r->coming_ns <= QUICK_MS * 1000000u ? MAX_BYTES_QUICK : MAX_BYTES_SLOW;
    }
    target_learn(&r->target, r->stream, r->shard, r->node, NULL);
    r->starting = r->starting && a->frame->payload_len == 0;
    r->answered = true;
    r->skips_zone = false;
    r->min_end = 0;
    struct chunk *k = xcalloc(1, sizeof *k);
    *k = (struct chunk){.len = a->frame->payload_len, .end_offset = m->end_offset, .next_offset = m->next_offset,
                        .millis_behind = m->millis_behind, .shard_created_s = m->shard_created_s};
    k->data = k->len > 0 ? frame_take_payload(a->reader, a->frame) : NULL;
    STAILQ_INSERT_TAIL(&r->chunks, k, next);
    r->n_chunks++;
    r->fetch_offset = m->next_offset;
    if (request_active(&ask_ahead(r, 1)->request) && ask_ahead(r, 1)->offset == r->fetch_offset) {
        r->ask = ask_ahead(r, 1);
    } else {
        cancel_ahead(r);
    }
    if (m->closed) {
        r->closed_shard = true;
        free(r->children);
        r->children = xmalloc((m->n_children + 1) * sizeof *r->children);
        r->n_children = m->n_children;
        if (m->n_children > 0) {
            memcpy(r->children, m->children, m->n_children * sizeof *r->children);
        }
    }
    bool nothing = k->len == 0;
    sluice__fetch_reply__free_unpacked(m, NULL);
    if (nothing && r->options.no_follow && !r->closed_shard && r->fetch_offset < r->until) {
        /* The replica has not got so far yet. */
        const struct answer behind = {.code = SLUICE_E_AHEAD, .message = "", .hint = "", .leader_address = ""};
        reader_retry(r, &behind);
        deliver(r);
        return;
    }
    reader_fetch_more(r);
    deliver(r);
}

static void take_position(struct sluice_reader *r, const struct answer *a)
{
    Sluice__PositionReply *m = (Sluice__PositionReply *)answer_unpack(&sluice__position_reply__descriptor, a->frame);
    if (m == NULL) {
        reader_damaged(r, "malformed reply to a position request");
        return;
    }
    uint64_t offset = m->offset;
    r->min_end = m->end_offset;
    r->previous_ms = m->previous_ms;
    if (r->state == READER_POSITION) {
        r->warning = compacted_get_warning(r->stream, r->position.kind, m);
    }
    /* A failure is reported at the end, because the caller may stop before the hidden records. */
    bool waits = undecided_wait_continues(&r->undecided, m, client_now_ns(r->client));
    sluice__position_reply__free_unpacked(m, NULL);
    r->failures = 0;
    r->good_ns = client_now_ns(r->client);
    target_learn(&r->target, r->stream, r->shard, r->node, NULL);
    if (waits) {
        reader_pause_ms(r, UNDECIDED_POLL_MS);
    } else if (r->state == READER_END) {
        r->until = offset;
        r->state = READER_POSITION;
    } else {
        r->next_offset = r->fetch_offset = offset;
        r->state = READER_FETCH;
    }
    reader_step(r);
}

static void reader_answered(struct request *q, const struct answer *a)
{
    struct sluice_reader *r = container_of(q, struct ask, request)->reader;
    if (q != &r->ask->request) {
        return; /* asked ahead, and failed before the present one was answered: it is asked again in its turn */
    }
    r->checked_by = NULL;
    if (a->code != 0) {
        cancel_ahead(r);
    }
    if (a->code == 0 && r->state == READER_FETCH) {
        r->checked_by = r->node;
        r->checked_connects = r->node != NULL ? r->node->client->stats.connects : 0;
        take_fetch(r, a);
    } else if (a->code == 0) {
        take_position(r, a);
    } else if (r->nearby && a->code != SLUICE_E_THROTTLED) {
        reader_leave_zone(r, a);
    } else if (a->code == SLUICE_E_CORRUPT) {
        reader_damaged(r, a->message);
    } else if (a->code == SLUICE_E_EXPIRED && r->state == READER_FETCH) {
        reader_expired(r, a->message);
    } else if (sluice_error_retry(a->code) == SLUICE_RETRY_NEVER && a->code != SLUICE_E_NOT_FOUND) {
        /* What has arrived before is good and comes first. */
        if (!STAILQ_EMPTY(&r->chunks) && r->paused) {
            reader_retry(r, a);
        } else if (a->code == SLUICE_E_REWOUND) {
            reader_rewind(r);
        } else {
            reader_end(r, a->code, a->message);
        }
    } else {
        if (a->code == SLUICE_E_NOT_FOUND) {
            stream_refresh(r->stream); /* the new map tells, or ends the reader */
            r->target.failed = r->node;
        }
        reader_retry(r, a);
    }
}

/* ---- steps ----------------------------------------------------------------------------------------------------------------- */

static void reader_step(struct sluice_reader *r)
{
    if (r->state == READER_MAP) {
        if (!r->stream->known) {
            stream_refresh(r->stream);
            return;
        }
        memcpy(r->stream_id, r->stream->id, sizeof r->stream_id);
        r->good_ns = client_now_ns(r->client);
        if (stream_shard(r->stream, r->shard) == NULL) { /* or it is newer than this map, and than those of some nodes */
            if (r->map_tries++ == MAP_TRIES) {
                reader_end(r, SLUICE_E_NOT_FOUND, "no such shard");
            } else {
                stream_refresh(r->stream);
            }
            return;
        }
        r->rewinds = r->stream->rewinds;
        r->state = r->options.no_follow ? READER_END : READER_POSITION;
    }
    if (r->state == READER_POSITION && r->position.kind == SLUICE_AT_OFFSET) {
        r->next_offset = r->fetch_offset = r->position.offset;
        r->state = READER_FETCH;
    }
    if (r->state == READER_FETCH) {
        deliver(r); /* ends, or fetches more */
    } else if (r->state != READER_ENDED && !r->waiting && !request_active(&r->ask->request)) {
        reader_ask(r);
    }
}

/* Ends the reader of a shard that has left the map because compaction has removed all of its
 * records. Nothing is lost, and its children follow. */
static void reader_end_superseded(struct sluice_reader *r)
{
    const struct stream *s = r->stream;
    r->children = xmalloc((s->n_shards + 1) * sizeof *r->children);
    for (const struct shard *child = s->shards; child < s->shards + s->n_shards; child++) {
        for (uint32_t i = 0; i < child->n_parents; i++) {
            if (child->parents[i] == r->shard) {
                r->children[r->n_children++] = child->id;
                break;
            }
        }
    }
    r->closed_shard = true;
    r->next_offset = r->fetch_offset;
    reader_end(r, 0, "");
}

static void reader_map_changed(struct stream_watch *w, int code, const char *message)
{
    struct sluice_reader *r = container_of(w, struct sluice_reader, watch);
    if (r->state == READER_ENDED) {
        return;
    }
    bool refused = map_refused(code);
    if (code == SLUICE_E_NOT_FOUND || (refused && r->state == READER_MAP)) {
        reader_end(r, code, message);
    } else if (code != 0) {
        if (r->state == READER_MAP) {
            if (out_of_time(r)) {
                reader_end(r, code, message);
            } else {
                stream_refresh(r->stream);
            }
        }
    } else if (r->state == READER_MAP) {
        reader_step(r);
    } else if (memcmp(r->stream_id, r->stream->id, sizeof r->stream_id) != 0) {
        reader_end(r, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated");
    } else if (stream_shard(r->stream, r->shard) == NULL && r->rewinds != r->stream->rewinds) {
        reader_end(r, SLUICE_E_REWOUND, SHARD_REWOUND_MESSAGE);
    } else if (stream_shard(r->stream, r->shard) == NULL && !r->closed_shard &&
               r->stream->never_expires) {
        reader_end_superseded(r);
    } else if (stream_shard(r->stream, r->shard) == NULL && !r->closed_shard) {
        reader_end(r, SLUICE_E_EXPIRED, "the shard expired before it was read to its end");
    }
}

int sluice_reader_open(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_position *position,
                       const struct sluice_reader_options *o, struct sluice_reader **out)
{
    bool by_sequence = position->kind == SLUICE_AT_SEQUENCE || position->kind == SLUICE_AFTER_SEQUENCE;
    struct seqno seqno;
    if (stream == NULL || stream[0] == '\0' || o->records == NULL || o->ended == NULL || c->closing || (unsigned)position->kind > SLUICE_AT_OFFSET ||
        (by_sequence && (position->sequence == NULL || !seqno_parse(position->sequence, &seqno)))) {
        return SLUICE_E_INVALID;
    }
    struct sluice_reader *r = xcalloc(1, sizeof *r);
    *r = (struct sluice_reader){.client = c, .options = *o, .shard = shard, .position = *position, .starting = true};
    r->undecided = undecided_wait_make(UINT64_MAX, "");
    r->ask = r->asks;
    for (unsigned i = 0; i < ASKS; i++) {
        r->asks[i].reader = r;
    }
    r->sequence = by_sequence ? xstrdup(position->sequence) : NULL;
    r->max_bytes = o->max_bytes != 0 ? o->max_bytes : MAX_BYTES_SLOW;
    r->options.wait_ms = o->wait_ms == 0 ? WAIT_MS_DEFAULT : o->wait_ms < WAIT_MS_MAX ? o->wait_ms : WAIT_MS_MAX;
    STAILQ_INIT(&r->chunks);
    r->target.turn = shard;
    r->good_ns = client_now_ns(c);
    r->stream = stream_get(c, stream);
    r->watch.changed = reader_map_changed;
    stream_watch_add(r->stream, &r->watch);
    env_timer_init(c->env, &r->timer, reader_timer);
    env_defer(c->env, &r->task, reader_task);
    *out = r;
    return 0;
}

void reader_set_required(struct sluice_reader *r, uint64_t until_ms, const char *advice)
{
    r->undecided.until_ms = until_ms;
    r->undecided.advice = advice;
}

void sluice_reader_pause(struct sluice_reader *r, bool paused)
{
    if (r->paused && !paused && r->state != READER_ENDED) {
        r->good_ns = client_now_ns(r->client); /* nothing was asked meanwhile */
        env_defer(r->client->env, &r->task, reader_task);
    }
    r->paused = paused;
}

uint64_t sluice_reader_next_offset(const struct sluice_reader *r)
{
    return r->next_offset;
}
