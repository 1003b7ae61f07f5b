/* One fetch: a FETCH, tried until there is an answer that counts; and the checks that everything has to pass which a node sends as a shard's records.
 *
 *   MAP (the stream's map is not known yet, or is of another incarnation, or lacks the shard) -> SENT -> answer: done, or a pause -> SENT ... */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/stopped.h"
#include "client/lib/zone.h"
#include "proto/error_reason.h"

enum {
    DAMAGE_MAX = 8,    /* damaged answers in a row, over all replicas */
    MAP_TRIES = 20,    /* maps without the shard or of another incarnation; each is another node's or 50 ms newer */
    CHARGE_TIMEOUT_MS = 1000,
    WAIT_MS_MAX = 60000
};

struct sluice_fetch {
    struct sluice_client *client;
    LIST_ENTRY(sluice_fetch) others;
    struct sluice_fetch_options options;
    bool incarnation_given;
    uint8_t stream_id[16];
    struct stream *stream;
    struct stream_watch watch;
    uint32_t shard;
    struct target target;
    struct node *node;
    struct request request;
    uint8_t *packed;          /* NULL: waits for the map */
    unsigned failures, damaged, map_tries;
    uint64_t timeout_ms, deadline_ns; /* by client_now_ns(); 0: not begun */
    uint64_t due_ns; /* when the timer was to run */
    int last_code;
    enum sluice_reason reason; /* of the last error reply, with its number */
    uint64_t number;
    char last_text[200];
    struct env_timer timer;
    void (*cb)(struct sluice_fetched *f, void *user);
    void *user;
    Sluice__ReadMode mode; /* of the current attempt */
    uint64_t min_end;      /* the leader's end, once it has admitted the fetch; otherwise 0 */
    bool skips_zone;
};

/* ---- checks ---------------------------------------------------------------------------------------------------------------- */

const char *batches_check(const uint8_t stream_id[16], uint32_t shard, uint64_t from, const uint8_t *data, size_t len, uint64_t next_offset)
{
    uint64_t at = from;
    for (size_t pos = 0; pos < len;) {
        struct batch_header h;
        const char *why = "";
        if (batch_header_decode(&h, data + pos, len - pos, false, &why) != 0 || h.total_len > len - pos) {
            return "a batch header is corrupt";
        }
        if (!batch_body_ok(data + pos, h.total_len)) {
            return "a batch is corrupt";
        }
        if (h.shard != shard || memcmp(h.stream_id, stream_id, sizeof h.stream_id) != 0) {
            return "a batch of another shard was delivered";
        }
        uint64_t end = batch_header_end(&h);
        if (pos == 0 ? h.first_offset > at || end <= at : h.first_offset != at) {
            return "the offsets have a gap: a record would be skipped";
        }
        at = end;
        pos += h.total_len;
    }
    return next_offset == at ? NULL : "the reply's next offset does not match its batches";
}

int fetch_reply_check(const struct answer *a, const uint8_t stream_id[16], uint32_t shard, uint64_t offset, bool from_horizon, Sluice__FetchReply **m, const char **why)
{
    const struct frame *f = a->frame;
    Sluice__FetchReply *reply = (Sluice__FetchReply *)answer_unpack(&sluice__fetch_reply__descriptor, f);
    if (reply == NULL) {
        *why = "malformed reply to a fetch request";
        return SLUICE_E_CORRUPT;
    }
    int code = 0;
    bool has = f->payload_len >= BATCH_HEADER_SIZE && get_u64((const uint8_t *)f->payload + 16) <= offset;
    if (reply->first_offset > offset && !has && !from_horizon) {
        *why = "the requested records are before the trim horizon";
        code = SLUICE_E_EXPIRED;
    } else {
        uint64_t from = has ? offset : max_u64(offset, reply->first_offset);
        *why = batches_check(stream_id, shard, from, f->payload, f->payload_len, reply->next_offset);
        code = *why != NULL ? SLUICE_E_CORRUPT : 0;
    }
    if (code != 0) {
        sluice__fetch_reply__free_unpacked(reply, NULL);
        return code;
    }
    *m = reply;
    return 0;
}

/* ---- ending ---------------------------------------------------------------------------------------------------------------- */

void sluice_fetch_cancel(struct sluice_fetch *f)
{
    request_cancel(&f->request);
    env_timer_close(&f->timer);
    stream_watch_remove(&f->watch);
    stream_put(f->stream);
    LIST_REMOVE(f, others);
    blob_release(f->request.prefix);
    free(f->packed);
    free(f);
}

static void fetch_end(struct sluice_fetch *f, struct sluice_fetched *out)
{
    void (*cb)(struct sluice_fetched *out, void *user) = f->cb;
    void *user = f->user;
    sluice_fetch_cancel(f);
    cb(out, user);
    free(out->data);
}

static void fetch_fail(struct sluice_fetch *f, int code, const char *message, uint32_t retry_after_ms)
{
    char text[256];
    snprintf(text, sizeof text, "%s", message);
    fetch_end(f, &(struct sluice_fetched){.code = code, .message = text, .retry_after_ms = retry_after_ms,
                                          .reason = error_reason_for(code, f->reason), .number = f->number});
}

void fetches_drop(struct sluice_client *c)
{
    while (!LIST_EMPTY(&c->fetches)) {
        fetch_fail(LIST_FIRST(&c->fetches), SLUICE_E_SHUTTING_DOWN, "the client was closed", 0);
    }
}

uint8_t *sluice_fetched_take(struct sluice_fetched *f)
{
    uint8_t *data = f->data;
    f->data = NULL;
    return data;
}

/* ---- answers --------------------------------------------------------------------------------------------------------------- */

static uint64_t left_ms(const struct sluice_fetch *f)
{
    uint64_t now = client_now_ns(f->client);
    return f->deadline_ns > now ? (f->deadline_ns - now) / 1000000u : 0;
}

static void fetch_pause(struct sluice_fetch *f, uint64_t ms)
{
    uint64_t after_ms = min_u64(ms, left_ms(f) + 1);
    f->due_ns = env_now_ns(f->client->env) + after_ms * 1000000u;
    env_timer_start_ms(&f->timer, after_ms);
}

/* Something that may be better later or elsewhere. */
static void fetch_again(struct sluice_fetch *f, const struct answer *a)
{
    f->client->stats.retries++;
    f->last_code = a->code;
    snprintf(f->last_text, sizeof f->last_text, "%s", a->message);
    target_learn(&f->target, f->stream, f->shard, f->node, a);
    fetch_pause(f, target_pause_ms(&f->target, f->client->env, f->failures++, a));
}

static void fetch_damaged(struct sluice_fetch *f, const char *why)
{
    if (++f->damaged >= DAMAGE_MAX) {
        fetch_fail(f, SLUICE_E_CORRUPT, why, 0);
    } else {
        fetch_again(f, &(struct answer){.code = SLUICE_E_CORRUPT, .message = why, .hint = "", .leader_address = ""});
    }
}

static void fetch_leave_zone(struct sluice_fetch *f, const struct answer *a)
{
    zone_report_failure(&f->target, f->stream, f->shard, f->node, a);
    f->skips_zone = true;
    fetch_pause(f, 0);
}

/* Returns true if the leader has omitted records, which the next attempt then fetches. */
static bool fetch_take_admission(struct sluice_fetch *f, const struct answer *a)
{
    Sluice__FetchReply *m =
        (Sluice__FetchReply *)answer_unpack(&sluice__fetch_reply__descriptor, a->frame);
    bool omitted = m != NULL && a->frame->payload_len == 0 && m->next_offset < m->end_offset;
    if (omitted) {
        if (f->options.from_horizon && m->next_offset > f->options.offset) {
            f->options.offset = m->next_offset;
            f->options.previous_ms = 0;
        }
        f->min_end = m->end_offset;
        f->options.continued = true;
        f->target = (struct target){.hint = f->node};
        fetch_pause(f, 0);
    }
    sluice__fetch_reply__free_unpacked(m, NULL);
    return omitted;
}

static void ignore_fetched(struct sluice_fetched *fetched, void *user)
{
    (void)fetched;
    (void)user;
}

/* Reports the requested part of a follower's batches to the leader, which enforces the limit. */
static void fetch_charge_leader(const struct sluice_fetch *f, const uint8_t *data, size_t len)
{
    uint64_t bytes = 0, left = f->options.max_records != 0 ? f->options.max_records : UINT32_MAX;
    struct batch_header h;
    for (size_t at = 0; at < len && batch_header_decode(&h, data + at, len - at, false, NULL) == 0;
         at += h.total_len) {
        uint64_t n = min_u64(batch_header_end(&h) - f->options.offset, h.record_count);
        n = min_u64(n, left);
        bytes += n > 0 ? batch_header_weight(&h) * n / h.record_count : 0;
        left -= n;
    }
    const struct sluice_fetch_options o = {.stream_id = f->stream_id,
                                           .max_bytes = (uint32_t)min_u64(bytes, UINT32_MAX),
                                           .timeout_ms = CHARGE_TIMEOUT_MS,
                                           .shared = true};
    struct sluice_fetch *charge;
    if (client_fetch_for(f->client, f->request.prefix, f->stream->name, f->shard, &o,
                         ignore_fetched, NULL, &charge) == 0) {
        charge->mode = SLUICE__READ_MODE__CHARGE;
        charge->target = f->target;
    }
}

static void fetch_take(struct sluice_fetch *f, const struct answer *a)
{
    Sluice__FetchReply *m;
    const char *why = "";
    if (f->mode == SLUICE__READ_MODE__WITHOUT_RECORDS && fetch_take_admission(f, a)) {
        return;
    }
    bool nearby = f->mode == SLUICE__READ_MODE__NEARBY;
    int code = fetch_reply_check(a, f->stream_id, f->shard, f->options.offset,
                                 f->options.from_horizon && !nearby, &m, &why);
    if (code != 0 && nearby) {
        fetch_leave_zone(f, &(struct answer){.code = code, .leader_address = ""});
        return;
    }
    if (code == SLUICE_E_CORRUPT) {
        fetch_damaged(f, why);
        return;
    }
    if (code != 0) {
        fetch_fail(f, code, why, 0);
        return;
    }
    target_learn(&f->target, f->stream, f->shard, f->node, NULL);
    size_t len = a->frame->payload_len;
    struct sluice_fetched out = {.message = "", .offset = f->options.from_horizon ? max_u64(f->options.offset, m->first_offset) : f->options.offset,
                                 .next_offset = m->next_offset, .first_offset = m->first_offset, .end_offset = m->end_offset, .millis_behind = m->millis_behind,
                                 .shard_created_s = m->shard_created_s, .closed = m->closed, .children = m->children, .n_children = m->n_children, .len = len, .tip_ms = m->tip_ms,
                                 .previous_ms = m->previous_ms, .unstable = m->unstable,
                                 .data = len > 0 ? frame_take_payload(a->reader, a->frame) : NULL};
    if (nearby && f->options.shared) {
        fetch_charge_leader(f, out.data, len);
    }
    out.len = f->options.extras ? len : batches_strip_extras(out.data, len);
    fetch_end(f, &out);
    sluice__fetch_reply__free_unpacked(m, NULL);
}

static void fetch_answered(struct request *q, const struct answer *a)
{
    struct sluice_fetch *f = container_of(q, struct sluice_fetch, request);
    f->reason = a->reason;
    f->number = a->number;
    if (f->mode == SLUICE__READ_MODE__CHARGE) {
        sluice_fetch_cancel(f); /* a retry could count the bytes twice */
    } else if (a->code == 0) {
        fetch_take(f, a);
    } else if (f->mode == SLUICE__READ_MODE__NEARBY && a->code != SLUICE_E_THROTTLED) {
        fetch_leave_zone(f, a);
    } else if (a->code == SLUICE_E_CORRUPT) {
        fetch_damaged(f, a->message);
    } else if (a->code == SLUICE_E_THROTTLED && f->options.shared) {
        fetch_fail(f, a->code, a->message, a->retry_after_ms);
    } else if (a->code == SLUICE_E_NOT_FOUND && f->map_tries++ < MAP_TRIES) {
        f->target.failed = f->node; /* its map may be older than ours, or ours is old: a new one tells */
        stream_refresh(f->stream);
        fetch_again(f, a);
    } else if (sluice_error_retry(a->code) == SLUICE_RETRY_NEVER) {
        fetch_fail(f, a->code, a->message, 0);
    } else if (stopped_shard_ends_retries(f->stream, f->shard, f->failures + 1)) {
        fetch_fail(f, SLUICE_E_NOT_READY, STOPPED_MESSAGE, 0);
    } else {
        fetch_again(f, a);
    }
}

/* ---- asking ---------------------------------------------------------------------------------------------------------------- */

static void fetch_pack(struct sluice_fetch *f)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = sizeof f->stream_id, .data = f->stream_id};
    m.shard = f->shard;
    m.offset = f->options.offset;
    m.previous_ms = f->options.previous_ms;
    m.max_bytes = f->options.max_bytes;
    m.max_records = f->options.max_records;
    m.wait_ms = f->options.wait_ms;
    m.shared = f->options.shared;
    m.continued = f->options.continued;
    m.from_horizon = f->options.from_horizon && f->mode != SLUICE__READ_MODE__NEARBY;
    m.accepts = f->options.accepts;
    m.mode = f->mode;
    m.min_end = f->min_end;
    free(f->packed);
    f->packed = message_pack(&m.base, &f->request.packed_len);
    f->request.packed = f->packed;
}

/* Is the map the one to ask by? */
static bool fetch_map_fits(struct sluice_fetch *f)
{
    const struct stream *s = f->stream;
    return s->known && (!f->incarnation_given || memcmp(f->stream_id, s->id, sizeof f->stream_id) == 0) && stream_shard(s, f->shard) != NULL;
}

/* Sets the node and the mode of the next attempt. A long poll goes straight to the zone's replica.
 * Any other fetch must see all acknowledged records or obey the shared limits, so the leader admits
 * it first. */
static void fetch_choose_node(struct sluice_fetch *f)
{
    f->node = target_choose(&f->target, f->stream, f->shard, false);
    if (f->mode == SLUICE__READ_MODE__FRESH || f->mode == SLUICE__READ_MODE__CHARGE) {
        return;
    }
    struct node *nearby = f->skips_zone ? NULL : zone_choose(f->stream, f->shard, f->node);
    bool needs_leader = f->options.shared || f->options.wait_ms == 0;
    if (nearby == NULL || (needs_leader && nearby == f->node)) {
        f->mode = SLUICE__READ_MODE__COMMITTED;
    } else if (needs_leader && f->min_end == 0) {
        f->mode = SLUICE__READ_MODE__WITHOUT_RECORDS;
    } else {
        f->mode = SLUICE__READ_MODE__NEARBY;
        f->node = nearby;
    }
}

static void fetch_try(struct sluice_fetch *f)
{
    struct sluice_client *c = f->client;
    env_timer_stop(&f->timer);
    if (f->deadline_ns == 0) {
        f->deadline_ns = client_now_ns(c) + f->timeout_ms * 1000000u; /* counts from the loop's turn, not from a call made outside of it */
    }
    uint64_t left = left_ms(f);
    if (left == 0) {
        char why[sizeof f->last_text];
        nodes_out_of_reach(c, why, sizeof why);
        /* While the leader is unreachable, the last attempt can end in any of these ways. */
        bool hides_cause = why[0] != '\0' && (f->last_code == SLUICE_E_NOT_LEADER ||
                                              f->last_code == SLUICE_E_NO_CONNECTION ||
                                              f->last_code == SLUICE_E_TIMEOUT);
        const char *message = f->last_text[0] != '\0' && !hides_cause ? f->last_text
                              : why[0] != '\0'
                                  ? why
                                  : "timed out waiting for a reply from the shard's nodes";
        fetch_fail(f, f->last_code != 0 ? f->last_code : SLUICE_E_NO_CONNECTION, message, 0);
        return;
    }
    if (f->packed == NULL) {
        if (!fetch_map_fits(f)) {
            stream_refresh(f->stream); /* the watch tells */
            fetch_pause(f, left);
            return;
        }
        memcpy(f->stream_id, f->stream->id, sizeof f->stream_id);
    }
    fetch_choose_node(f);
    fetch_pack(f);
    if (f->mode == SLUICE__READ_MODE__NEARBY && left > f->options.wait_ms) {
        left -= (left - f->options.wait_ms) / 2; /* the rest is for the leader */
    }
    f->request.timeout_ms = (uint32_t)min_u64(c->options.request_timeout_ms + f->options.wait_ms, left);
    f->request.total_ms = client_timeout_is_total(c, f->options.timeout_ms) ? left : 0;
    if (f->node == NULL || request_send(f->node, &f->request) != 0) {
        stream_refresh(f->stream);
        fetch_pause(f, target_pause_ms(&f->target, c->env, f->failures++, NULL));
    }
}

static void fetch_timer(struct env_timer *t)
{
    struct sluice_fetch *f = container_of(t, struct sluice_fetch, timer);
    client_slept(f->client, f->due_ns);
    fetch_try(f);
}

static void fetch_map_changed(struct stream_watch *w, int code, const char *message)
{
    struct sluice_fetch *f = container_of(w, struct sluice_fetch, watch);
    bool asked = f->packed != NULL;
    if (code != 0) {
        if (sluice_error_retry(code) == SLUICE_RETRY_NEVER) {
            fetch_fail(f, code, message, 0);
        } else if (!asked) {
            f->last_code = code;
            snprintf(f->last_text, sizeof f->last_text, "%s", message);
            stream_refresh(f->stream);
        }
    } else if (asked && memcmp(f->stream_id, f->stream->id, sizeof f->stream_id) != 0) {
        fetch_fail(f, SLUICE_E_NOT_FOUND, "the stream was deleted and recreated", 0);
    } else if (!asked && fetch_map_fits(f)) {
        fetch_try(f);
    } else if (!asked && f->map_tries++ >= MAP_TRIES) {
        bool another = f->incarnation_given && memcmp(f->stream_id, f->stream->id, sizeof f->stream_id) != 0;
        fetch_fail(f, SLUICE_E_NOT_FOUND,
                   another ? "the stream was deleted and recreated" : "no such shard", 0);
    } else if (!asked) {
        stream_refresh(f->stream);
    }
}

int sluice_fetch(struct sluice_client *c, const char *stream, uint32_t shard, const struct sluice_fetch_options *o,
                 void (*cb)(struct sluice_fetched *f, void *user), void *user, struct sluice_fetch **out)
{
    return client_fetch_for(c, NULL, stream, shard, o, cb, user, out);
}

int client_fetch_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                     uint32_t shard, const struct sluice_fetch_options *o,
                     void (*cb)(struct sluice_fetched *f, void *user), void *user,
                     struct sluice_fetch **out)
{
    if (stream == NULL || stream[0] == '\0' || cb == NULL || c->closing) {
        return SLUICE_E_INVALID;
    }
    struct sluice_fetch *f = xcalloc(1, sizeof *f);
    *f = (struct sluice_fetch){.client = c, .options = *o, .shard = shard, .cb = cb, .user = user, .incarnation_given = o->stream_id != NULL};
    if (o->stream_id != NULL) {
        memcpy(f->stream_id, o->stream_id, sizeof f->stream_id);
    }
    f->options.wait_ms = (uint32_t)min_u64(o->wait_ms, WAIT_MS_MAX);
    f->timeout_ms = (o->timeout_ms != 0 ? o->timeout_ms : c->options.call_timeout_ms) + f->options.wait_ms;
    f->request = (struct request){.kind = FRAME_FETCH, .long_poll = f->options.wait_ms > 0, .done = fetch_answered};
    f->request.prefix = client_ref_prefix(c, prefix);
    f->target.turn = shard;
    f->mode = o->fresh ? SLUICE__READ_MODE__FRESH : SLUICE__READ_MODE__COMMITTED;
    LIST_INSERT_HEAD(&c->fetches, f, others);
    f->stream = stream_get(c, stream);
    f->watch.changed = fetch_map_changed;
    stream_watch_add(f->stream, &f->watch);
    env_timer_init(c->env, &f->timer, fetch_timer);
    env_timer_start_ns(&f->timer, 0); /* callbacks never run inside the call that started them */
    if (out != NULL) {
        *out = f;
    }
    return 0;
}
