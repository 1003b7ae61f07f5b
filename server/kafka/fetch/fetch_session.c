/* See fetch_session.h. */
#include "server/kafka/fetch/fetch_session.h"

#include "server/kafka/fetch/session_table.h"
#include "server/lane/intake.h"
#include "server/lane/lane_pools.h"

enum {
    EPOCH_INITIAL = 0,
    EPOCH_FINAL = -1,
    UNUSED_SESSIONS_MAX = 3, /* some clients request a session with every Fetch, and ignore it */
    ABSENT_MS = 5000,        /* after the last response; long polls are then no longer renewed */
    PARTITION_REQUEST_BYTES = 32
};

struct fetch_session {
    struct session_table table;
    int32_t id, epoch;                    /* that the next request must have */
    uint64_t access_version, map_version; /* by which the parked partitions were checked */
    struct kafka_fetch *fetch;            /* the request that partitions can join, or NULL */
    size_t charged;                       /* bytes of the pool */
    struct fair_share *share;
    bool uncommitted; /* the isolation level of the parked partitions */
    bool uses_ids;
};

/* ---- epochs and memory ---- */

static struct fair_pool *session_pool(const struct fetch_connection *c)
{
    return &c->lane->intake->kafka_fetch_sessions;
}

static bool admit_bytes(const struct fetch_connection *c, size_t bytes)
{
    bool admitted = lane_pool_admits(c->lane, session_pool(c), c->caller, bytes);
    session_pool(c)->refusals += !admitted;
    return admitted;
}

void fetch_session_close(struct fetch_connection *c)
{
    struct fetch_session *s = c->session;
    if (s != NULL) {
        c->metrics->fetch_sessions--;
        c->metrics->fetch_session_partitions -= s->table.partitions.n;
        fair_pool_release(session_pool(c), s->share, s->charged);
        session_table_deinit(&s->table);
        free(s);
        c->session = NULL;
    }
}

/* Returns false if the pool refuses the session's growth. */
static bool charge_session(struct fetch_connection *c)
{
    struct fetch_session *s = c->session;
    size_t bytes = sizeof *s + session_table_size(&s->table);
    if (bytes <= s->charged) {
        fair_pool_release(session_pool(c), s->share, s->charged - bytes);
    } else if (admit_bytes(c, bytes - s->charged)) {
        const struct tenant tenant = tenant_of_caller(c->caller);
        s->share = fair_pool_take(session_pool(c), &tenant, bytes - s->charged);
    } else {
        return false;
    }
    s->charged = bytes;
    return true;
}

/* Closes the session if it becomes empty or exceeds a limit. Returns false in the latter case. */
static bool update_session(struct fetch_connection *c, struct kafka_call *call)
{
    struct fetch_session *s = c->session;
    struct kafka_fetch_response *response = call->response;
    c->metrics->fetch_session_partitions -= s->table.partitions.n;
    bool fits = session_table_update(&s->table, call->request) &&
                s->table.partitions.n <= FETCH_PARTITIONS_MAX && charge_session(c);
    c->metrics->fetch_session_partitions += s->table.partitions.n;
    if (fits && s->table.partitions.n > 0) {
        s->epoch = s->epoch % INT32_MAX + 1;
        response->session_id = s->id;
    } else {
        fetch_session_close(c);
    }
    return fits;
}

static void offer_session(struct fetch_connection *c, struct kafka_call *call)
{
    if (c->unused_sessions >= UNUSED_SESSIONS_MAX ||
        !admit_bytes(c, sizeof *c->session + session_table_estimate(call->request))) {
        return;
    }
    uint64_t random[2];
    env_random(c->lane->env, random, sizeof random);
    c->session = xcalloc(1, sizeof *c->session);
    c->session->id = (int32_t)(random[0] % INT32_MAX) + 1;
    c->session->uses_ids = fetch_uses_ids(call);
    session_table_init(&c->session->table, random[1]);
    c->metrics->fetch_sessions++;
    update_session(c, call);
    c->unused_sessions += c->session != NULL;
}

/* Returns the error of an incremental request. */
static int16_t continue_session(struct fetch_connection *c, struct kafka_call *call)
{
    const struct kafka_fetch_request *request = call->request;
    if (c->session == NULL || c->session->id != request->session_id) {
        return KAFKA_E_FETCH_SESSION_ID_NOT_FOUND;
    }
    if (c->session->epoch != request->session_epoch) {
        return KAFKA_E_INVALID_FETCH_SESSION_EPOCH;
    }
    if (c->session->uses_ids != fetch_uses_ids(call)) {
        return KAFKA_E_FETCH_SESSION_TOPIC_ID_ERROR;
    }
    return update_session(c, call) ? KAFKA_E_NONE : KAFKA_E_FETCH_SESSION_ID_NOT_FOUND;
}

bool fetch_session_apply(struct fetch_connection *c, struct kafka_call *call)
{
    const struct kafka_fetch_request *request = call->request;
    struct kafka_fetch_response *response = call->response;
    bool throttled = response->throttle_time_ms > 0;
    if (request->session_id != 0) {
        c->unused_sessions = 0;
    }
    if (request->session_epoch == EPOCH_INITIAL || request->session_epoch == EPOCH_FINAL) {
        fetch_session_close(c);
        if (request->session_epoch == EPOCH_INITIAL && !throttled) {
            offer_session(c, call);
        }
        return !throttled;
    }
    /* A client does not repeat the changes of a throttled request. */
    response->error_code = continue_session(c, call);
    c->metrics->fetch_incremental_total += response->error_code == 0;
    c->metrics->fetch_session_errors_total += response->error_code != 0;
    return response->session_id != 0 && !throttled;
}

/* ---- a request ---- */

void fetch_session_select(struct kafka_fetch *f)
{
    struct kafka_call *call = f->call;
    struct fetch_session *s = f->connection->session;
    struct session_table *t = &s->table;
    if (s->access_version != fetch_policies_version(call->lane) ||
        s->map_version != call->lane->map->version ||
        s->uncommitted != fetch_is_uncommitted(call) ||
        env_wall_ms(call->lane->env) >= f->connection->notice_due_ms) {
        f->connection->notice_due_ms = UINT64_MAX;
        s->uncommitted = fetch_is_uncommitted(call);
        s->access_version = fetch_policies_version(call->lane);
        s->map_version = call->lane->map->version;
        session_table_activate_all(t);
    }
    /* The request's size does not reflect its work. */
    if (t->n_active * PARTITION_REQUEST_BYTES > INTAKE_REQUEST_WORK) {
        intake_count_request(call->lane->intake, call->caller,
                             t->n_active * PARTITION_REQUEST_BYTES);
    }
    f->topics = kafka_call_alloc(call, min_u64(t->n_active, t->topics.n) * sizeof *f->topics);
    f->partitions = kafka_call_alloc(call, t->n_active * sizeof *f->partitions);
    for (struct session_partition *e = TAILQ_FIRST(&t->active); e != NULL;
         e = TAILQ_NEXT(e, link)) {
        if (e->topic->lookup == NULL) {
            e->topic->lookup = &f->topics[f->n_topics++];
            fetch_select_topic(call, e->topic->lookup, e->topic->name, e->topic->id);
        }
        kafka_topic_name_partition(e->topic->lookup, e->index);
        f->partitions[f->n_partitions++].topic = e->topic->lookup;
    }
}

/* Fails a recreated topic once, so that the client refreshes its metadata and sees the new id. */
static void check_topic(struct session_topic *known, struct kafka_topic *topic)
{
    if (topic->error == 0) {
        uint64_t previous = known->stream_key;
        known->stream_key = get_u64(topic->id) | 1;
        if (previous != 0 && previous != known->stream_key) {
            topic->error = KAFKA_E_NOT_LEADER_OR_FOLLOWER;
        }
    }
}

static void add_entry(struct kafka_fetch *f, struct fetch_partition *p, struct session_partition *e)
{
    const struct kafka_fetch_request_partition wanted = {
        .partition = e->index, .fetch_offset = e->offset, .partition_max_bytes = e->max_bytes};
    p->entry = e;
    p->out = kafka_array_new(&f->call->arena, KAFKA_TYPE_OF(p->out), sizeof *p->out, 1);
    fetch_add_partition(f, p, &wanted);
}

/* Adds a partition that was parked when the request arrived, and authorizes it now (K12). */
static void join_request(struct kafka_fetch *f, struct session_partition *e)
{
    struct fetch_partition *p = kafka_call_alloc(f->call, sizeof *p);
    p->joined = true;
    p->topic = kafka_call_alloc(f->call, sizeof *p->topic);
    fetch_select_topic(f->call, p->topic, e->topic->name, e->topic->id);
    p->topic->last_partition = e->index;
    kafka_topic_find(f->call, p->topic, KAFKA_TOPIC_READ);
    check_topic(e->topic, p->topic);
    add_entry(f, p, e);
}

void fetch_session_start(struct kafka_fetch *f)
{
    struct fetch_session *s = f->connection->session;
    struct session_partition *e = TAILQ_FIRST(&s->table.active);
    for (size_t i = 0; i < f->n_partitions; i++, e = TAILQ_NEXT(e, link)) {
        if (e->topic->lookup != NULL) {
            check_topic(e->topic, e->topic->lookup);
            e->topic->lookup = NULL;
        }
        add_entry(f, &f->partitions[i], e);
    }
    for (; e != NULL; e = TAILQ_NEXT(e, link)) { /* these were activated during the lookup */
        join_request(f, e);
    }
    s->fetch = f;
}

/* Starts a long poll if there is none: with a busy partition, the requests never wait. */
static void park_if_quiet(struct kafka_fetch *f, struct fetch_partition *p)
{
    if (!p->entry->reported || p->encoder.len > 0 || p->filtered_to > 0 || f->call->canceled) {
        return;
    }
    struct fetch_watch *w =
        p->state == PARTITION_AT_END ? fetch_partition_start_watch(p) : p->watch;
    if (w != NULL) {
        session_table_park(&f->connection->session->table, p->entry, &w->parked);
    }
}

void fetch_session_finish(struct kafka_fetch *f)
{
    struct fetch_session *s = f->connection->session;
    struct kafka_fetch_response *response = f->call->response;
    struct kafka_fetch_response_fetchable_topic *topic = NULL;
    struct kafka_fetch_response_partition_data *out =
        kafka_call_alloc(f->call, s->table.n_active * sizeof *out);
    response->responses = kafka_call_alloc(f->call, s->table.n_active * sizeof *topic);
    s->fetch = NULL;
    for (struct fetch_partition *p = STAILQ_FIRST(&f->order); p != NULL;
         p = STAILQ_NEXT(p, in_order)) {
        if (session_table_report(&s->table, p->entry, p->out)) {
            /* As in Kafka, a topic appears once for each run of its partitions. */
            if (topic == NULL || topic->topic != p->entry->topic->name) {
                topic = &response->responses[response->n_responses++];
                topic->topic = p->entry->topic->name;
                memcpy(topic->topic_id, p->entry->topic->id, sizeof topic->topic_id);
                topic->partitions = out;
            }
            topic->n_partitions++;
            *out++ = *p->out;
        }
        park_if_quiet(f, p);
    }
}

/* ---- parked partitions ---- */

bool fetch_session_stays_parked(const struct fetch_watch *w, const struct partition_records *result)
{
    const struct fetch_connection *c = w->connection;
    return result->code == 0 && result->bytes == 0 && !result->omitted &&
           result->end <= w->parked->end && result->hold.active == w->hold.active &&
           result->hold.stable == w->hold.stable &&
           (result->start < 0 || result->start == w->parked->start) &&
           (c->session->fetch != NULL || env_now_ms(c->lane->env) < c->sent_ms + ABSENT_MS);
}

void fetch_session_unpark(struct fetch_watch *w)
{
    struct fetch_session *s = w->connection->session;
    struct session_partition *e = w->parked;
    session_table_activate(&s->table, e);
    if (s->fetch != NULL) {
        join_request(s->fetch, e);
        fetch_schedule(s->fetch);
    }
}
