/* See read_ahead.h. */
#include "server/kafka/fetch/read_ahead.h"

enum { RESPONSE_BYTES_MIN = 256 << 10, LIFETIME_MS = 250, PAUSE_AFTER_MISS_MS = 500 };
/* Smaller responses stay in the processor caches of both sides, but need more round trips. They are
 * therefore only for clients that send their next request promptly. */
enum { PROMPT_MS = 20, PROMPT_BYTES_MAX = 3 << 20 };

struct read_ahead {
    struct fetch_connection *connection;
    struct partition_read read;
    uint64_t offset, map_version;
    size_t limit; /* of the encoder's plain_len; charged in advance */
    struct batch_encoder encoder;
    int64_t start, end; /* of the partition */
    bool ready;
    struct fetch_partition *waiter;
    struct env_timer expiry;
};

static void free_read_ahead(struct read_ahead *a)
{
    a->connection->ahead = NULL;
    fetch_memory_charge(a->connection, -(int64_t)a->limit);
    partition_read_cancel(&a->read);
    env_timer_close(&a->expiry);
    free(a->encoder.data);
    free(a);
}

void read_ahead_discard(struct fetch_connection *c)
{
    if (c->ahead != NULL) {
        c->ahead_paused_until_ms = env_now_ms(c->lane->env) + PAUSE_AFTER_MISS_MS;
        free_read_ahead(c->ahead);
    }
}

static void on_expired(struct env_timer *t)
{
    read_ahead_discard(container_of(t, struct read_ahead, expiry)->connection);
}

static void fall_back_to_read(struct read_ahead *a)
{
    fetch_partition_set_state(a->waiter, PARTITION_QUEUED);
    read_ahead_discard(a->connection);
}

/* Moves the records to the waiter, unless other partitions took the space. */
static void hand_over(struct read_ahead *a)
{
    struct fetch_partition *p = a->waiter;
    struct kafka_fetch *f = p->fetch;
    size_t bytes = a->encoder.plain_len;
    if (f->bytes + bytes > f->max_bytes) {
        fall_back_to_read(a);
        return;
    }
    p->encoder = a->encoder;
    a->encoder.data = NULL;
    p->read.offset = p->encoder.next_offset;
    p->out->log_start_offset = a->start;
    p->out->high_watermark = a->end;
    f->bytes += bytes;
    fetch_memory_charge(a->connection, (int64_t)bytes);
    /* A shard returns a limited number of batches, so small ones need further reads. */
    bool enough = bytes >= a->limit / 2 && f->bytes >= f->min_bytes;
    fetch_partition_set_state(p, enough ? PARTITION_DONE : PARTITION_QUEUED);
    free_read_ahead(a);
}

static void on_shard_start(struct partition_link *link, const struct kafka_shard_result *r)
{
    struct read_ahead *a = container_of(link, struct read_ahead, read.link);
    const Sluice__PositionReply *start = (const Sluice__PositionReply *)r->reply;
    fetch_schedule(a->waiter->fetch);
    if (r->code == 0 && a->read.base + start->offset <= a->offset) {
        hand_over(a);
    } else {
        fall_back_to_read(a);
    }
}

/* The records may have been deleted since they were read, which does not change the map. */
static void check_shard_start(struct read_ahead *a)
{
    const struct map_partition *partition = partition_link_partition(&a->read.link);
    const struct map_shard *shard = partition != NULL ? map_partition_end_shard(partition) : NULL;
    if (a->encoder.plain_len == 0 || shard == NULL) {
        fall_back_to_read(a);
        return;
    }
    a->read.base = shard->base;
    partition_link_position(&a->read.link, shard, SLUICE__POSITION__KIND__TRIM_HORIZON, 0,
                            on_shard_start);
}

/* Errors are left to a normal read, which reports them. */
static void on_read_ahead(struct partition_read *read, struct partition_records *result)
{
    struct read_ahead *a = container_of(read, struct read_ahead, read);
    struct batch_encoder *e = &a->encoder;
    bool more = result->code == 0 && result->bytes > 0 && result->end >= 0 &&
                batch_encoder_reserve(e, a->limit + a->limit / 8);
    while (more && stored_records_next_batch(&result->records)) {
        more = batch_encoder_add(e, &result->records, a->limit - e->plain_len) == 0;
    }
    batch_encoder_shrink(e);
    a->start = result->start;
    a->end = result->end;
    a->ready = true;
    if (a->waiter != NULL) {
        fetch_schedule(a->waiter->fetch);
        check_shard_start(a);
    }
}

static bool is_catching_up(const struct fetch_partition *p)
{
    const struct kafka_fetch *f = p->fetch;
    return f->bytes >= RESPONSE_BYTES_MIN && p->encoder.plain_len == f->bytes &&
           p->out->high_watermark > (int64_t)p->encoder.next_offset && !f->call->canceled;
}

void read_ahead_start(const struct fetch_partition *p)
{
    struct fetch_connection *c = p->fetch->connection;
    struct lane *l = c->lane;
    if (!is_catching_up(p) || env_now_ms(l->env) < c->ahead_paused_until_ms) {
        return;
    }
    /* It may double what the connection holds, so it is only for a lane with memory to spare. */
    size_t limit = min_u64(p->max_bytes, l->fetch_room.max / FETCH_ROOM_SHARE);
    if (limit < p->encoder.plain_len || l->fetch_room.used + limit > l->fetch_room.max / 2) {
        return;
    }
    if (p->fetch->began_ms < c->sent_ms + PROMPT_MS) {
        limit = min_u64(limit, max_u64(PROMPT_BYTES_MAX, p->encoder.largest_plain_len));
    }
    struct read_ahead *a = xmalloc(sizeof *a);
    uint64_t offset = p->encoder.next_offset;
    *a = (struct read_ahead){
        .connection = c,
        .read = {.link = p->read.link,
                 .offset = offset,
                 .max_bytes = fetch_estimate_stored(c, limit)},
        .offset = offset,
        .map_version = p->fetch->map_version,
        .limit = limit,
        .encoder = {.lz4 = p->encoder.lz4, .append_time = p->encoder.append_time}};
    if (env_timer_init(l->env, &a->expiry, on_expired) != 0) {
        free(a);
        return;
    }
    c->ahead = a;
    fetch_memory_charge(c, (int64_t)limit);
    env_timer_start_ms(&a->expiry, LIFETIME_MS);
    partition_read_start(&a->read, on_read_ahead);
}

bool read_ahead_claim(struct fetch_partition *p)
{
    struct read_ahead *a = p->fetch->connection->ahead;
    const struct partition_link *link = &p->read.link;
    if (a == NULL || a->waiter != NULL || link->partition != a->read.link.partition ||
        memcmp(link->stream_id, a->read.link.stream_id, sizeof link->stream_id) != 0) {
        return false;
    }
    /* A new map may have disabled the stream's key, or changed its settings. */
    if (p->read.offset != a->offset || p->max_bytes < a->limit ||
        p->fetch->map_version != a->map_version) {
        return false;
    }
    a->waiter = p;
    env_timer_stop(&a->expiry);
    fetch_partition_set_state(p, PARTITION_READING);
    if (a->ready) {
        check_shard_start(a);
    }
    return true;
}

void read_ahead_discard_unclaimed(struct fetch_connection *c)
{
    if (c->ahead != NULL && c->ahead->waiter == NULL) {
        read_ahead_discard(c);
    }
}
