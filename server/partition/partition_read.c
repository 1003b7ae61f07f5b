/* See partition_read.h.
 *
 * If the shards lack the offset, the read finds where their records continue, then queries the
 * copy, and then the partition's range. In that order, a concurrent compaction cannot make it skip
 * a record: the copy is committed before the shards are trimmed. */
#include "server/partition/partition_read.h"

#include "server/partition/partition_offsets.h"
#include "server/state/restore_image.h"

enum { EXTRA_STEPS_MAX = 8 }; /* in addition to one for each shard */

static void read_step(struct partition_read *read);
static void fetch_from_copy(struct partition_read *read);

static struct partition_read *read_of(struct partition_link *link)
{
    return container_of(link, struct partition_read, link);
}

static void fail_read(struct partition_read *read, int code)
{
    read->cb(read, &(struct partition_records){.code = code, .start = -1, .end = -1});
}

static struct partition_records make_result(const struct partition_read *read,
                                            const struct front_shard_result *r, bool in_copy)
{
    struct lane *l = read->link.lane;
    return (struct partition_records){.bytes = r->body_len,
                                      .records = {.pieces = r->body,
                                                  .n_pieces = r->n_body,
                                                  .authenticated = r->authenticated,
                                                  .from = read->offset,
                                                  .base = read->base,
                                                  .in_copy = in_copy,
                                                  .partition = read->link.partition,
                                                  .scratch = &l->scratch,
                                                  .scratch_size = &l->scratch_size},
                                      .start = in_copy ? read->copy_start : -1,
                                      .end = -1};
}

/* Reads from a shard's own offset. A `max_records` of 0 means no limit, and allows waiting. */
static void send_fetch(struct partition_read *read, const struct map_shard *shard, uint64_t offset,
                       uint32_t max_records, partition_link_cb cb)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = shard_stream_id(shard);
    m.shard = shard->shard;
    m.offset = offset;
    m.max_bytes = (uint32_t)max_u64(read->max_bytes, 1);
    m.max_records = max_records;
    m.wait_ms = max_records == 0 ? read->wait_ms : 0;
    const struct front_shard_request request = {.kind = FRAME_FETCH,
                                                .message = &m.base,
                                                .route = read->from_leader ? FRONT_ROUTE_LEADER
                                                                           : FRONT_ROUTE_NEAREST,
                                                .timeout_ms = FRONT_SHARD_TIMEOUT_MS + m.wait_ms,
                                                .long_poll = m.wait_ms > 0};
    partition_link_send(&read->link, &request, cb);
}

/* Returns true if it has restarted the read at the leader, which may have what a follower lacks. */
static bool retry_at_leader(struct partition_read *read, int code)
{
    if (read->from_leader ||
        (sluice_error_retry(code) != SLUICE_RETRY_ELSEWHERE && code != SLUICE_E_NOT_READY)) {
        return false;
    }
    read->from_leader = true;
    read_step(read);
    return true;
}

/* ---- offsets that no shard has ---- */

/* Returns true if only a restore's jump lies between the offset and the start. The restored shard
 * has expired by then, but shard numbers have jumped as many times as offsets. */
static bool is_restored_end(const struct partition_read *read, uint64_t start)
{
    const struct map_shard *first = partition_link_shard_from(&read->link, 0);
    if (first == NULL || first->base != start || !map_shard_has_predecessor(first)) {
        return false;
    }
    uint64_t jumps = (first->shard - first->predecessor) / RESTORE_SHARD_JUMP;
    return read->offset + jumps * RESTORE_OFFSET_JUMP == start;
}

/* A start that is a multiple of a restore's jump has no deleted records before it. Groups read such
 * a partition from 0 if it is new (K7). */
static bool was_deleted(const struct partition_read *read, int64_t start)
{
    return (int64_t)read->offset < start && (uint64_t)start % RESTORE_OFFSET_JUMP != 0 &&
           !is_restored_end(read, (uint64_t)start);
}

static void on_range(const struct kafka_offsets *range, void *user)
{
    struct partition_read *read = user;
    int64_t offset = (int64_t)read->offset;
    read->range = NULL;
    if (range->code != 0) {
        fail_read(read, range->code);
    } else if (was_deleted(read, range->start) || (range->end >= 0 && offset > range->end)) {
        struct partition_records result = {
            .code = SLUICE_E_EXPIRED, .out_of_range = true, .start = -1, .end = -1};
        read->cb(read, &result);
    } else {
        /* A copy that has only just appeared in the map may cover the gap. */
        if (read->copy_start >= 0 || partition_link_copy(&read->link) == NULL) {
            read->offset = max_u64(read->offset, read->gap_end);
        }
        read_step(read);
    }
}

static void check_range(struct partition_read *read, enum kafka_offsets_kind kind)
{
    const struct partition_link *link = &read->link;
    const struct kafka_offsets_request request = {link->stream_id, link->partition, kind};
    read->range = kafka_offsets_query(link->lane, link->client, &request, on_range, read);
}

static void on_copy_fetched(struct partition_link *link, const struct front_shard_result *r)
{
    struct partition_read *read = read_of(link);
    int code = r->code == 0 && r->body_len == 0 ? SLUICE_E_AHEAD : r->code;
    if (code == SLUICE_E_EXPIRED) { /* a newer copy has replaced this one */
        read_step(read);
        return;
    }
    if (code != 0) {
        if (!retry_at_leader(read, code)) {
            fail_read(read, code);
        }
        return;
    }
    struct partition_records result = make_result(read, r, true);
    struct stored_records probe = result.records;
    struct stored_record first;
    if (stored_records_next(&probe, &first) || probe.damaged) {
        read->cb(read, &result);
    } else { /* the index is sparse, so it can point to earlier batches */
        read->copy_position = ((const Sluice__FetchReply *)r->reply)->next_offset;
        fetch_from_copy(read);
    }
}

static void fetch_from_copy(struct partition_read *read)
{
    const struct map_shard *copy = partition_link_copy(&read->link);
    if (copy == NULL) {
        fail_read(read, SLUICE_E_NOT_FOUND);
    } else if (read->copy_position < read->copy_limit) {
        uint64_t count = min_u64(read->copy_limit - read->copy_position, UINT32_MAX);
        send_fetch(read, copy, read->copy_position, (uint32_t)count, on_copy_fetched);
    } else {
        read->offset = read->copy_end;
        read_step(read);
    }
}

static void on_copy_located(struct partition_link *link, const struct front_shard_result *r)
{
    struct partition_read *read = read_of(link);
    const Sluice__CompactionReply *copy = (const Sluice__CompactionReply *)r->reply;
    if (r->code != 0) {
        fail_read(read, r->code);
        return;
    }
    read->copy_start = (int64_t)copy->start;
    if (read->offset >= copy->end || copy->start == copy->end) {
        check_range(read, KAFKA_OFFSETS_START);
    } else if (read->offset < copy->start) {
        read->gap_end = copy->start;
        check_range(read, KAFKA_OFFSETS_START);
    } else {
        read->copy_position = copy->position;
        read->copy_limit = copy->position_limit;
        read->copy_end = copy->end;
        fetch_from_copy(read);
    }
}

static void resolve_gap(struct partition_read *read, uint64_t gap_end)
{
    const struct map_shard *copy = partition_link_copy(&read->link);
    read->gap_end = gap_end;
    if (copy != NULL) {
        partition_link_locate(&read->link, copy, read->offset, 0, on_copy_located);
    } else {
        check_range(read, KAFKA_OFFSETS_START);
    }
}

static void on_horizon(struct partition_link *link, const struct front_shard_result *r)
{
    struct partition_read *read = read_of(link);
    if (r->code != 0) {
        fail_read(read, r->code);
    } else {
        resolve_gap(read, read->base + ((const Sluice__PositionReply *)r->reply)->first_offset);
    }
}

/* ---- shards ---- */

static void deliver_from_shard(struct partition_read *read, const struct map_shard *shard,
                               const struct front_shard_result *r)
{
    const Sluice__FetchReply *reply = (const Sluice__FetchReply *)r->reply;
    struct partition_records result = make_result(read, r, false);
    uint64_t first = shard->base + reply->first_offset;
    if (shard == shard->stream->partitions[shard->partition].shards[0] &&
        (first == 0 || partition_link_copy(&read->link) == NULL)) {
        result.start = (int64_t)first;
    }
    if (!shard->ended) {
        result.end = (int64_t)(shard->base + reply->end_offset);
        result.following_offset =
            reply->following_offset > 0 ? shard->base + reply->following_offset : 0;
    }
    read->cb(read, &result);
}

static void on_shard_fetched(struct partition_link *link, const struct front_shard_result *r)
{
    struct partition_read *read = read_of(link);
    const struct map_stream *s = partition_link_stream(link);
    const struct map_shard *shard = s != NULL ? cluster_map_shard(s, read->shard) : NULL;
    bool empty = r->code == 0 && r->body_len == 0;
    if (shard == NULL || (empty && shard->ended)) { /* the map has changed, or the replica lags */
        read->from_leader = true;
        read_step(read);
    } else if (empty && ((const Sluice__FetchReply *)r->reply)->closed) {
        fail_read(read, SLUICE_E_NOT_READY); /* until the map shows how the partition continues */
    } else if (r->code == 0) {
        deliver_from_shard(read, shard, r);
    } else if (r->code == SLUICE_E_EXPIRED) {
        partition_link_position(link, shard, SLUICE__POSITION__KIND__TRIM_HORIZON, 0, on_horizon);
    } else if (retry_at_leader(read, r->code)) {
        return;
    } else if (r->code == SLUICE_E_AHEAD) {
        check_range(read, KAFKA_OFFSETS_END);
    } else {
        fail_read(read, r->code);
    }
}

static void read_step(struct partition_read *read)
{
    const struct map_partition *p = partition_link_partition(&read->link);
    if (p == NULL || read->steps++ > p->n_shards + EXTRA_STEPS_MAX) {
        fail_read(read, p == NULL ? SLUICE_E_NOT_FOUND : SLUICE_E_NOT_READY);
        return;
    }
    uint64_t shard_offset;
    const struct map_shard *shard = map_partition_locate(p, read->offset, &shard_offset);
    uint64_t next = shard != NULL ? shard->base + shard_offset : p->end;
    read->gap_end = 0;
    read->copy_start = -1;
    if (read->offset < next || read->offset < read->copy_below) {
        resolve_gap(read, next);
    } else if (shard != NULL) {
        read->shard = shard->shard;
        read->base = shard->base;
        send_fetch(read, shard, shard_offset, 0, on_shard_fetched);
    } else if (read->offset > p->end) {
        check_range(read, KAFKA_OFFSETS_END);
    } else {
        read->cb(read, &(struct partition_records){.start = -1, .end = (int64_t)p->end});
    }
}

void partition_read_start(struct partition_read *read, partition_read_cb cb)
{
    read->cb = cb;
    read->steps = 0;
    read_step(read);
}

void partition_read_cancel(struct partition_read *read)
{
    partition_link_cancel(&read->link);
    kafka_offsets_cancel(read->range);
    read->range = NULL;
}
