/* Applies requests in batches, one batch at a time.
 *
 *   waiting -> apply_batch() -> log entries, or a quorum round if nothing changed -> replies
 *
 * No reply is thus based on uncommitted or outdated state (K8). The table is discarded when the
 * term ends or a write fails, and is loaded from the items on the next use. */
#include "server/kafka/groups/coordinator.h"

#include "proto/internal_stream.h"
#include "server/kafka/groups/coordinator_kind.h"
#include "server/kafka/groups/items.h"
#include "server/lane/lane_pools.h"
#include "server/shard/shard_trim.h"

enum {
    WAITING_MAX = 4000,
    REQUEST_BYTES_MAX = 64 << 20,  /* of all requests that have no reply yet */
    SMALL_REQUEST_BYTES = 4 << 10, /* exempt from that limit, so that heartbeats continue */
    REPLY_BYTES_MAX = 16 << 20,    /* of the memory that a batch's responses use */
    TICK_MIN_MS = 20,
    LOG_PERIOD_MS = 10000,
    RETRY_AFTER_MS = 100
};

static void start_batch(struct kafka_coordinator *c);
static void propose_next_entry(struct kafka_coordinator *c);

static struct kafka_coordinator_request *pop_request(struct kafka_group_ops *ops)
{
    struct kafka_group_op *op = STAILQ_FIRST(ops);
    STAILQ_REMOVE_HEAD(ops, next);
    return container_of(op, struct kafka_coordinator_request, op);
}

static struct kafka_coordinator_request *pop_waiting(struct kafka_coordinator *c)
{
    struct kafka_coordinator_request *q =
        container_of(fair_queue_pop(&c->waiting), struct kafka_coordinator_request, turn);
    fair_pool_release(&c->queued, q->queue_share, 1);
    return q;
}

/* Sending a reply can admit new requests, so the list is emptied first. */
static void reply_to_all(struct kafka_coordinator *c, struct kafka_group_ops *list, int code)
{
    struct kafka_group_ops ops = STAILQ_HEAD_INITIALIZER(ops);
    STAILQ_CONCAT(&ops, list);
    while (!STAILQ_EMPTY(&ops)) {
        struct kafka_coordinator_request *q = pop_request(&ops);
        fair_pool_release(&c->request_bytes, q->bytes_share, q->native->message_len);
        c->kind->release(q, code);
        kafka_coordinator_request_reply(q, c->shard, code);
    }
}

static void reject_waiting(struct kafka_coordinator *c, int code)
{
    struct kafka_group_ops all = STAILQ_HEAD_INITIALIZER(all);
    while (c->waiting.n > 0) {
        struct kafka_coordinator_request *q = pop_waiting(c);
        STAILQ_INSERT_TAIL(&all, &q->op, next);
    }
    while (!STAILQ_EMPTY(&c->held)) {
        struct kafka_coordinator_request *q = pop_request(&c->held);
        fair_pool_release(&c->queued, q->queue_share, 1);
        STAILQ_INSERT_TAIL(&all, &q->op, next);
    }
    reply_to_all(c, &all, code);
}

/* ---- the table ---- */

static bool is_leader(const struct shard *s)
{
    return s->ready && s->phase == SHARD_RUNNING && s->state.opened && !s->lane->closing;
}

static void log_failure(struct kafka_coordinator *c, const char *message, int code)
{
    struct lane *l = c->shard->lane;
    if (log_limit_ok(&c->log_limit, env_now_ms(l->env), 1, LOG_PERIOD_MS)) {
        log_error(&l->log, message, "group=%llu error=\"%s\"",
                  (unsigned long long)c->shard->group_id, sluice_error_text(code));
    }
}

static bool is_loaded(const struct kafka_coordinator *c)
{
    return c->finished != NULL;
}

static void unload_table(struct kafka_coordinator *c, struct kafka_group_ops *abandoned)
{
    c->kind->unload(c, abandoned);
    c->finished = NULL;
    c->deadline_ms = NULL;
}

static void discard_table(struct kafka_coordinator *c)
{
    struct kafka_group_ops applied = STAILQ_HEAD_INITIALIZER(applied);
    env_timer_stop(&c->timer);
    if (is_loaded(c)) {
        unload_table(c, &applied);
    }
    reject_waiting(c, SLUICE_E_NOT_LEADER);
    reply_to_all(c, &applied, SLUICE_E_UNKNOWN_OUTCOME);
}

struct kafka_item_reader {
    const struct shard *shard;
    struct item last;
    void *decrypted;
    int code;
};

static bool read_next_item(void *arg, struct item *item)
{
    struct kafka_item_reader *reader = arg;
    if (!shard_items_next(reader->shard, "", 0, reader->last.key, reader->last.key_len, item)) {
        return false;
    }
    const char *err;
    reader->last = *item;
    free(reader->decrypted);
    reader->code = shard_item_open(reader->shard, item, &reader->decrypted, &err);
    return reader->code == 0;
}

static int load_table(struct kafka_coordinator *c, const char *account)
{
    struct kafka_item_reader reader = {.shard = c->shard, .last.key = (const uint8_t *)""};
    bool valid = c->kind->load(c, account, read_next_item, &reader);
    free(reader.decrypted);
    int code = reader.code != 0 || valid ? reader.code : SLUICE_E_CORRUPT;
    if (code != 0) {
        log_failure(c, c->kind->load_failure, code);
        struct kafka_group_ops none = STAILQ_HEAD_INITIALIZER(none);
        unload_table(c, &none);
    }
    return code;
}

int kafka_coordinator_prepare(struct kafka_coordinator *c)
{
    struct shard *s = c->shard;
    const struct map_stream *own = shard_kafka_groups_stream(s);
    if (!is_leader(s) || own == NULL) {
        return SLUICE_E_NOT_LEADER;
    }
    if (!shard_clocks_heard(s) || (!is_loaded(c) && c->busy)) {
        return SLUICE_E_BUSY;
    }
    int code = is_loaded(c) ? 0 : load_table(c, own->account);
    if (code == 0) {
        c->kind->prepare(c);
    }
    return code;
}

/* ---- batches ---- */

static void schedule_tick(struct kafka_coordinator *c)
{
    if (is_loaded(c) && *c->deadline_ms != UINT64_MAX) {
        uint64_t now_ms = env_now_ms(c->shard->lane->env);
        env_timer_start_ms(&c->timer, max_u64(*c->deadline_ms, now_ms + TICK_MIN_MS) - now_ms);
    }
}

static void finish_batch(struct kafka_coordinator *c, int code)
{
    kafka_group_writes_free(&c->writes);
    if (code != 0) {
        discard_table(c);
    } else if (is_loaded(c)) {
        if (c->kind->committed != NULL) {
            c->kind->committed(c);
        }
        reply_to_all(c, c->finished, 0);
    }
    c->busy = false;
    schedule_tick(c);
    if (c->waiting.n > 0 || c->wanted) {
        start_batch(c);
    }
}

static void on_leader_confirmed(struct group_fresh *fresh, int code)
{
    finish_batch(container_of(fresh, struct kafka_coordinator, fresh), code);
}

static void fail_write(struct kafka_coordinator *c, int code)
{
    if (code != SLUICE_E_UNKNOWN_OUTCOME && code != SLUICE_E_NOT_LEADER &&
        code != SLUICE_E_NOT_READY && code != SLUICE_E_BUSY) {
        log_failure(c, c->kind->store_failure, code);
    }
    finish_batch(c, code);
}

static void on_entry_committed(struct items_proposal *proposal, int code)
{
    struct kafka_coordinator *c = container_of(proposal, struct kafka_coordinator, proposal);
    if (code != 0) {
        fail_write(c, code);
    } else if (is_loaded(c) && c->n_proposed < c->writes.n) {
        propose_next_entry(c);
    } else {
        finish_batch(c, 0);
    }
}

static void propose_next_entry(struct kafka_coordinator *c)
{
    struct item_write *entry = xmalloc(ITEMS_WRITES_MAX * sizeof *entry);
    size_t n = kafka_group_writes_entry(&c->writes, c->n_proposed, entry);
    c->n_proposed += n;
    const char *err;
    int code = shard_items_write(c->shard, &c->proposal, entry, n, &err, on_entry_committed);
    free(entry);
    if (code != 0) {
        fail_write(c, code);
    }
}

static void apply_batch(struct kafka_coordinator *c)
{
    for (size_t bytes = 0; c->waiting.n > 0 && bytes < REPLY_BYTES_MAX;) {
        struct kafka_coordinator_request *q = pop_waiting(c);
        env_random(c->shard->lane->env, q->op.random, sizeof q->op.random);
        c->kind->apply(q);
        bytes += q->op.arena.total + q->op.encoded.len;
    }
    c->writes = c->kind->collect(c, c->expiry_due);
    c->expiry_due = false;
}

static void start_batch(struct kafka_coordinator *c)
{
    if (c->busy) {
        return;
    }
    c->wanted = false;
    int code = kafka_coordinator_prepare(c);
    if (code != 0) {
        reject_waiting(c, code);
        schedule_tick(c);
        return;
    }
    c->busy = true;
    apply_batch(c);
    c->n_proposed = 0;
    if (c->writes.n > 0) {
        propose_next_entry(c);
    } else if (!STAILQ_EMPTY(c->finished)) {
        group_fresh_read(c->shard->group, &c->fresh, on_leader_confirmed);
    } else {
        finish_batch(c, 0);
    }
}

void kafka_coordinator_wake(struct kafka_coordinator *c)
{
    c->wanted = true;
    start_batch(c);
}

void kafka_coordinator_release(struct kafka_coordinator *c, struct kafka_group_ops *ops)
{
    bool is_due = *c->deadline_ms <= env_now_ms(c->shard->lane->env);
    schedule_tick(c);
    reply_to_all(c, ops, 0);
    if (is_due) {
        kafka_coordinator_wake(c);
    }
}

static void on_tick_due(struct env_timer *timer)
{
    start_batch(container_of(timer, struct kafka_coordinator, timer));
}

/* ---- lifetime ---- */

static void on_role_change(struct shard_above *above)
{
    struct kafka_coordinator *c = container_of(above, struct kafka_coordinator, above);
    const struct shard *s = c->shard;
    if (s->term != c->term || !s->leading || s->phase != SHARD_RUNNING) {
        c->term = s->term;
        discard_table(c);
    }
}

static void on_shard_closed(struct shard_above *above)
{
    struct kafka_coordinator *c = container_of(above, struct kafka_coordinator, above);
    sluice_assert(!c->busy && !is_loaded(c) && c->request_bytes.used == 0);
    fair_pool_deinit(&c->queued);
    fair_pool_deinit(&c->request_bytes);
    c->kind->deinit(c);
    env_timer_close(&c->timer);
    free(c);
}

struct kafka_coordinator *kafka_coordinator_find(const struct shard *s)
{
    bool found = s->above != NULL && s->above->role == on_role_change;
    return found ? container_of(s->above, struct kafka_coordinator, above) : NULL;
}

/* Returns NULL unless this replica leads a coordinator's stream. */
static struct kafka_coordinator *open_coordinator(struct shard *s)
{
    const struct map_stream *own = is_leader(s) ? shard_kafka_groups_stream(s) : NULL;
    if (own == NULL) {
        return NULL;
    }
    if (s->above != NULL) {
        return kafka_coordinator_find(s);
    }
    const struct kafka_coordinator_kind *kind = internal_stream_is(own->name, INTERNAL_KAFKA_GROUPS)
                                                    ? &kafka_group_coordinator_kind
                                                    : &kafka_transaction_coordinator_kind;
    struct kafka_coordinator *c = xcalloc(1, kind->size);
    if (env_timer_init(s->lane->env, &c->timer, on_tick_due) != 0) {
        free(c);
        return NULL;
    }
    c->above = (struct shard_above){.role = on_role_change, .closed = on_shard_closed};
    c->shard = s;
    c->kind = kind;
    c->term = s->term;
    STAILQ_INIT(&c->held);
    fair_pool_init(&c->queued, &s->lane->pools, kind->request_pool, WAITING_MAX);
    fair_pool_init(&c->request_bytes, &s->lane->pools, kind->request_byte_pool, REQUEST_BYTES_MAX);
    kind->init(c);
    s->above = &c->above;
    return c;
}

void kafka_coordinators_resume(struct lane *l)
{
    FOREACH_INTERNAL_SHARD(s, l)
    {
        struct kafka_coordinator *c = open_coordinator(s);
        if (c != NULL && c->kind == &kafka_transaction_coordinator_kind && !is_loaded(c)) {
            start_batch(c);
        }
    }
}

void kafka_coordinators_tick(struct lane *l)
{
    FOREACH_INTERNAL_SHARD(s, l)
    {
        struct kafka_coordinator *c = open_coordinator(s);
        if (c == NULL) {
            continue;
        }
        c->expiry_due = true;
        start_batch(c);
        if (is_loaded(c) && c->kind->tick != NULL) {
            c->kind->tick(c);
        }
    }
}

/* ---- requests ---- */

static void enqueue(struct kafka_coordinator *c, struct kafka_coordinator_request *q)
{
    const struct tenant tenant = tenant_of_caller(q->native->caller);
    fair_queue_push(&c->waiting, &q->turn, &tenant);
    start_batch(c);
}

void kafka_coordinator_resume(struct kafka_coordinator_request *q)
{
    STAILQ_REMOVE(&q->coordinator->held, &q->op, kafka_group_op, next);
    enqueue(q->coordinator, q);
}

static void admit(struct kafka_coordinator *c, struct kafka_coordinator_request *q)
{
    const struct tenant tenant = tenant_of_caller(q->native->caller);
    q->queue_share = fair_pool_take(&c->queued, &tenant, 1);
    q->bytes_share = fair_pool_take(&c->request_bytes, &tenant, q->native->message_len);
    if (c->kind->hold != NULL && c->kind->hold(q)) {
        STAILQ_INSERT_TAIL(&c->held, &q->op, next);
    } else {
        enqueue(c, q);
    }
}

/* Returns false if the request has been refused. */
static bool check_share(struct request *r, struct fair_pool *pool, uint64_t n)
{
    if (lane_pool_admits(r->at, pool, r->caller, n)) {
        return true;
    }
    char err[ERR_MAX];
    err_set(err, "%s has used their share of the pool %s",
            r->caller->user[0] != '\0' ? r->caller->user : "the caller", pool->name);
    pool->refusals++;
    request_error(r, SLUICE_E_BUSY, err, 0, RETRY_AFTER_MS);
    return false;
}

static void serve_request(struct shard *s, struct request *r)
{
    if (!shard_request_ok(s, r)) {
        return;
    }
    struct kafka_coordinator *c = open_coordinator(s);
    if (c == NULL) {
        shard_not_leader(s, r);
        return;
    }
    if (!check_share(r, &c->queued, 1) || (r->message_len > SMALL_REQUEST_BYTES &&
                                           !check_share(r, &c->request_bytes, r->message_len))) {
        return;
    }
    struct kafka_coordinator_request *q = kafka_coordinator_request_open(c, r);
    if (q != NULL) {
        admit(c, q);
    }
}

void request_kafka_coordinate(struct request *r, const struct frame *f)
{
    if (!r->from_front && !caller_may_all(r->caller)) {
        request_error(r, SLUICE_E_DENIED, "only a node's Kafka front may send this request", 0, 0);
    } else if (!request_read_shard(r, f)) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed KafkaCoordinate", 0, 0);
    } else if (request_keep_message(r, f)) {
        request_to_shard(r, serve_request);
    }
}
