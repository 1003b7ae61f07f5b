/* tiering_clients.c: the clients that the `tiering` profile adds to the ordinary workload.
 *
 * One writes the second stream, and now and then splits or merges it. Several readers start again
 * and again at a random old record, by offset or by time, and check what they receive. */
#include <inttypes.h>
#include <stdlib.h>

#include "client/sluice.h"
#include "proto/base.h"
#include "server/state/cluster_map.h"
#include "tests/sim/tiering.h"

enum {
    TICK_MS = 100,
    READERS = 3,
    READ_BATCHES_MAX = 40,
    RESHARD_TICKS = 150,
    RECORD_BYTES_MAX = 1500,
    LOCAL_HOURS_MAX = 4,
    FAULT = 8
};

struct old_reader {
    struct tiering_clients *all;
    struct sluice_reader *reader; /* NULL between two reads */
    struct tiering_shard *shard;
    struct sluice_position from; /* with AT_TIME, `offset` is that of a record of this time */
    uint64_t next, batches_left;
    bool begun;
};

struct tiering_clients {
    struct tiering *tiering;
    struct env *env;
    struct sluice_client *client;
    struct sluice_producer *producer;
    struct env_timer timer;
    struct old_reader readers[READERS];
    size_t puts_noted; /* of the history */
    uint64_t last_value;
};

struct brief_put {
    struct tiering *tiering;
    uint64_t value;
};

static uint64_t pick(const struct tiering_clients *a, uint64_t n)
{
    return env_random_below(a->env, n);
}

/* ---- writing ---- */

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct brief_put *p = user;
    if (r->code == 0) {
        sluice_assert(r->shard < TIERING_SHARDS_MAX);
        tiering_note_record(p->tiering, &p->tiering->shards[TIERING_BRIEF][r->shard], r->offset,
                            (struct tiering_record){p->value, r->time_ms});
    }
    free(p);
}

static void put_record(struct tiering_clients *a)
{
    uint8_t data[RECORD_BYTES_MAX];
    struct brief_put *p = xmalloc(sizeof *p);
    *p = (struct brief_put){a->tiering, ++a->last_value};
    put_u64(data, p->value);
    for (size_t i = 8; i + 8 <= sizeof data; i += 8) { /* does not compress */
        put_u64(data + i, (p->value + i) * 0x9e3779b97f4a7c15u);
    }
    struct sluice_record record = {
        .key = data, .key_len = 8, .data = data, .data_len = 8 + pick(a, sizeof data - 16)};
    if (sluice_producer_put(a->producer, &record, put_done, p) != 0) {
        free(p);
    }
}

static void ignore_result(const struct sluice_result *r, void *user)
{
    (void)r; /* success, refusal and a lost request are all acceptable */
    (void)user;
}

static void reshard(struct tiering_clients *a)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = (char *)TIERING_BRIEF_NAME;
    m.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
    m.target = 1 + (uint32_t)pick(a, 2);
    sluice_call(a->client, FRAME_STREAM_RESHARD, &m.base,
                &(struct sluice_call_options){.timeout_ms = 2000}, ignore_result, NULL);
}

/* ---- reading ---- */

static void close_reader(struct old_reader *r)
{
    sluice_reader_close(r->reader);
    r->reader = NULL;
}

/* Returns true if a read may start with these records. */
static bool is_right_start(const struct old_reader *r, const struct sluice_records *batch)
{
    uint64_t offset = batch->v[0].offset;
    switch (r->from.kind) {
    case SLUICE_AT_OFFSET:
        return offset == r->from.offset;
    case SLUICE_AT_TIME: /* a follower that lags returns its own end, which is earlier */
        return offset <= r->from.offset &&
               (offset == 0 || r->shard->records[offset - 1].time_ms < r->from.time_ms);
    default:
        return offset == 0 || r->shard->stream == TIERING_BRIEF;
    }
}

static void on_records(struct sluice_reader *reader, const struct sluice_records *batch, void *user)
{
    (void)reader;
    struct old_reader *r = user;
    struct tiering *t = r->all->tiering;
    if (batch->n == 0) {
        return;
    }
    if (r->begun ? batch->v[0].offset != r->next : !is_right_start(r, batch)) {
        world_fail(t->world, FAULT,
                   "a reader of shard %u of stream %d, from offset %" PRIu64 " by kind %d, "
                   "received offset %" PRIu64 " out of turn",
                   r->shard->number, r->shard->stream, r->from.offset, r->from.kind,
                   batch->v[0].offset);
    }
    for (size_t i = 0; i < batch->n; i++) {
        tiering_note_record(t, r->shard, batch->v[i].offset,
                            (struct tiering_record){get_u64(batch->v[i].data), batch->time_ms});
        t->world->result->released_read += batch->v[i].offset < r->shard->released;
    }
    r->begun = true;
    r->next = batch->v[batch->n - 1].offset + 1;
    if (--r->batches_left == 0) {
        close_reader(r);
    }
}

static void on_ended(struct sluice_reader *reader, const struct sluice_read_end *end, void *user)
{
    (void)reader;
    struct old_reader *r = user;
    bool expired = r->shard->stream == TIERING_BRIEF &&
                   (end->code == SLUICE_E_EXPIRED || end->code == SLUICE_E_NOT_FOUND);
    if (end->code != 0 && !expired) {
        world_fail(r->all->tiering->world, FAULT,
                   "a reader of shard %u of stream %d ended at offset %" PRIu64 ": %s: %s",
                   r->shard->number, r->shard->stream, end->next_offset,
                   sluice_error_text(end->code), end->message != NULL ? end->message : "");
    }
    close_reader(r);
}

static void open_reader(struct tiering_clients *a, struct old_reader *r)
{
    enum tiering_stream stream = pick(a, 3) == 0 ? TIERING_BRIEF : TIERING_MAIN;
    const struct map_stream *m = tiering_map_stream(a->tiering, stream);
    if (m == NULL) {
        return;
    }
    struct tiering_shard *s = &a->tiering->shards[stream][m->shards[pick(a, m->n_shards)].shard];
    uint64_t end = min_u64(s->n, s->released + READ_BATCHES_MAX);
    if (s->first >= end) {
        return;
    }
    struct sluice_position from = {.kind = SLUICE_AT_OFFSET,
                                   .offset = s->first + pick(a, end - s->first)};
    if (pick(a, 8) == 0) {
        from.kind = SLUICE_TRIM_HORIZON;
    } else if (stream == TIERING_MAIN && s->records[from.offset].time_ms != 0) {
        from.kind = SLUICE_AT_TIME;
        from.time_ms = s->records[from.offset].time_ms;
    }
    *r = (struct old_reader){
        .all = a, .shard = s, .from = from, .batches_left = 1 + pick(a, READ_BATCHES_MAX)};
    struct sluice_reader_options o = {.no_follow = true,
                                      .spread = pick(a, 2) == 0,
                                      .max_bytes = pick(a, 2) == 0 ? 1000 : 0,
                                      .records = on_records,
                                      .ended = on_ended,
                                      .user = r};
    sluice_assert(sluice_reader_open(a->client, m->name, s->number, &from, &o, &r->reader) == 0);
}

static void note_acknowledged_puts(struct tiering_clients *a)
{
    const struct history *h = &a->tiering->world->history;
    for (; a->puts_noted < h->n_puts; a->puts_noted++) {
        const struct check_put *p = &h->puts[a->puts_noted];
        if (p->result == CHECK_OK) {
            sluice_assert(p->shard < TIERING_SHARDS_MAX);
            tiering_note_record(a->tiering, &a->tiering->shards[TIERING_MAIN][p->shard], p->offset,
                                (struct tiering_record){.value = p->value});
        }
    }
}

static void on_tick(struct env_timer *timer)
{
    struct tiering_clients *a = container_of(timer, struct tiering_clients, timer);
    note_acknowledged_puts(a);
    if (a->tiering->world->healed_at != 0) {
        return;
    }
    for (uint64_t n = pick(a, 3); n > 0; n--) {
        put_record(a);
    }
    if (!a->tiering->world->healing && pick(a, RESHARD_TICKS) == 0) {
        reshard(a);
    }
    struct old_reader *r = &a->readers[pick(a, READERS)];
    if (r->reader == NULL) {
        open_reader(a, r);
    }
    env_timer_start_ms(timer, TICK_MS);
}

/* ---- setting up ---- */

static void set_store(struct tiering_clients *a);

static void store_set(const struct sluice_result *r, void *user)
{
    struct tiering_clients *a = user;
    if (r->code != 0) {
        set_store(a); /* the cluster has not reached the feature level yet */
        return;
    }
    struct sluice_producer_options o = {.delivery_timeout_ms = UINT64_MAX, .batch_bytes = 2048};
    sluice_assert(sluice_producer_open(a->client, TIERING_BRIEF_NAME, &o, &a->producer) == 0);
    a->tiering->ready = true;
    env_timer_start_ms(&a->timer, TICK_MS);
}

static void set_store(struct tiering_clients *a)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__SET;
    m.url = (char *)"s3://bucket/prefix";
    m.set_local_hours = true;
    m.local_hours = 1 + (uint32_t)pick(a, LOCAL_HOURS_MAX);
    sluice_assert(sluice_call(a->client, FRAME_STORE_CHANGE, &m.base, NULL, store_set, a) == 0);
}

static void stream_created(const struct sluice_result *r, void *user)
{
    sluice_assert(r->code == 0);
    set_store(user);
}

static void clients_main(struct env *env, void *arg)
{
    struct tiering_clients *a = arg;
    struct sluice_client_options o = {.endpoints = a->tiering->world->endpoints, .agent = "sim"};
    a->env = env;
    sluice_assert(sluice_client_open(env, &o, &a->client) == 0);
    sluice_assert(env_timer_init(env, &a->timer, on_tick) == 0);
    sluice_assert(sluice_stream_create(a->client, TIERING_BRIEF_NAME, 1, TIERING_BRIEF_HOURS, 0,
                                       stream_created, a) == 0);
}

void tiering_clients_start(struct tiering *t)
{
    struct tiering_clients *a = xcalloc(1, sizeof *a);
    a->tiering = t;
    sim_client_start(sim_host_add(t->world->sim, "tiering"), clients_main, a);
}
