/* See partition_read.h.
 *
 * Shards serve their own compacted records. The read goes to the copy itself only for offsets that
 * no shard serves: those of a removed shard, or of a node before feature level 15. It finds where
 * the shards' records continue, then queries the copy, and then the partition's range. In that
 * order, a concurrent compaction cannot make it skip a record. */
#include "server/partition/partition_read.h"

#include "server/partition/partition_offsets.h"
#include "server/state/map/map_migration.h"
#include "server/state/restore/recovery_record.h"
#include "server/state/restore/restore_image.h"

enum { EXTRA_STEPS_MAX = 8 }; /* in addition to two for each shard */

static void read_step(struct partition_read *read);

static struct partition_read *read_of(struct partition_link *link)
{
    return container_of(link, struct partition_read, link);
}

static void fail_read(struct partition_read *read, int code)
{
    read->cb(read, &(struct partition_records){.code = code, .start = -1, .end = -1});
}

/* Returns the partition's end as clients see it, while no open shard of it has a record. */
static int64_t reported_end(const struct partition_read *read)
{
    uint64_t end = map_partition_reported_end(partition_link_stream(&read->link),
                                              partition_link_partition(&read->link), 0);
    return (int64_t)max_u64(end, read->copy.located.end); /* a restored copy can be ahead */
}

static void send_fetch(struct partition_read *read, const struct map_shard *shard, uint64_t offset,
                       partition_link_cb cb)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = shard_stream_id(shard);
    m.shard = shard->shard;
    m.offset = offset;
    m.max_bytes = (uint32_t)max_u64(read->max_bytes, 1);
    m.wait_ms = read->wait_ms;
    m.uncommitted = read->link.uncommitted;
    if (read->link.in_zone) {
        m.mode = SLUICE__READ_MODE__NEARBY;
    } else if (read->omits_records) { /* an older node returns them anyway */
        m.mode = SLUICE__READ_MODE__WITHOUT_RECORDS;
    }
    m.accepts = BATCH_ACCEPTS_SPARSE | BATCH_ACCEPTS_ZSTD | read->accepts;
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

/* Returns true if only the jumps of restores lie between the offset and the start. The restored
 * shard has expired by then. Shard numbers jump with the offsets, and show where it ended. */
static bool is_in_restore_gap(const struct partition_read *read, uint64_t start)
{
    const struct map_partition *p = partition_link_partition(&read->link);
    const struct map_shard *first = partition_link_shard_from(&read->link, 0);
    if (p == NULL || (first != NULL && first->base < start)) {
        return false;
    }
    uint64_t base = first != NULL ? first->base : p->end;
    uint64_t gap = map_partition_reported_end(partition_link_stream(&read->link), p, 0);
    if (first != NULL) {
        uint64_t numbers = map_shard_has_predecessor(first) ? first->shard - first->predecessor : 0;
        gap = base - RESTORE_OFFSET_JUMP *
                         min_u64(numbers / RESTORE_SHARD_JUMP, base / RESTORE_OFFSET_JUMP);
    }
    /* Recoveries, and earlier restores, with no record after them have added whole jumps. Only a
     * restore shows in the shard numbers. */
    uint64_t distance = gap - read->offset;
    return read->offset >= gap || (distance % RECOVERY_OFFSET_JUMP == 0 &&
                                   (gap < base || distance % RESTORE_OFFSET_JUMP != 0));
}

/* A start that is a multiple of a restore's jump has no deleted records before it. Groups read such
 * a partition from 0 if it is new (K7). */
static bool was_deleted(const struct partition_read *read, int64_t start)
{
    return (int64_t)read->offset < start && (uint64_t)start % RESTORE_OFFSET_JUMP != 0 &&
           !is_in_restore_gap(read, (uint64_t)start);
}

static void on_range(const struct kafka_offsets *range, void *user)
{
    struct partition_read *read = user;
    int64_t offset = (int64_t)read->offset;
    read->range = NULL;
    if (range->code != 0) {
        fail_read(read, range->code);
    } else if (range->end >= 0 && offset > range->limit &&
               map_stream_is_migrating(partition_link_stream(&read->link))) {
        /* The consumer has moved ahead of the copying, and must not reset its position (M9). */
        read->cb(read, &(struct partition_records){.start = -1, .end = range->end});
    } else if (was_deleted(read, range->start) || (range->end >= 0 && offset > range->limit)) {
        struct partition_records result = {
            .code = SLUICE_E_EXPIRED, .out_of_range = true, .start = -1, .end = -1};
        read->cb(read, &result);
    } else {
        /* A copy that has only just appeared in the map may cover the gap. */
        if (read->copy_located || partition_link_copy(&read->link) == NULL) {
            read->offset = max_u64(read->offset, read->gap_end);
        }
        read_step(read);
    }
}

static void check_range(struct partition_read *read, enum kafka_offsets_kind kind)
{
    const struct partition_link *link = &read->link;
    const struct kafka_offsets_request request = {
        .stream_id = link->stream_id, .partition = link->partition, .kind = kind};
    read->range = kafka_offsets_query(link->lane, link->client, &request, on_range, read);
}

static void on_copy_records(struct copy_read *copy, int code, struct stored_records *records)
{
    struct partition_read *read = container_of(copy, struct partition_read, copy);
    if (code != 0 && code != SLUICE_E_EXPIRED) {
        fail_read(read, code);
    } else if (records == NULL) {
        read->offset = code == 0 ? copy->located.end : read->offset;
        read_step(read);
    } else {
        struct partition_records result = {.bytes = copy->bytes,
                                           .records = *records,
                                           .start = (int64_t)copy->located.start,
                                           .end = -1};
        read->cb(read, &result);
    }
}

static void on_copy_located(struct copy_read *copy, int code, struct stored_records *records)
{
    (void)records;
    struct partition_read *read = container_of(copy, struct partition_read, copy);
    const Sluice__CompactionReply *range = &copy->located;
    read->copy_located = true;
    if (code != 0) {
        fail_read(read, code);
    } else if (read->offset >= range->end || range->start == range->end) {
        check_range(read, KAFKA_OFFSETS_START);
    } else if (read->offset < range->start) {
        read->gap_end = range->start;
        check_range(read, KAFKA_OFFSETS_START);
    } else {
        copy_read_fetch(copy, on_copy_records);
    }
}

static void resolve_gap(struct partition_read *read, uint64_t gap_end)
{
    read->gap_end = gap_end;
    if (partition_link_copy(&read->link) != NULL) {
        read->copy = (struct copy_read){.link = read->link,
                                        .offset = read->offset,
                                        .limit = UINT64_MAX,
                                        .max_bytes = read->max_bytes,
                                        .from_leader = read->from_leader};
        copy_read_locate(&read->copy, on_copy_located);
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

/* Returns the end of the replica's log, including open transactions. */
static uint64_t log_end(const struct partition_read *read, const Sluice__FetchReply *reply)
{
    return reply->end_offset + (read->link.uncommitted ? 0 : reply->unstable);
}

static void deliver_from_shard(struct partition_read *read, const struct map_shard *shard,
                               const struct front_shard_result *r)
{
    const Sluice__FetchReply *reply = (const Sluice__FetchReply *)r->reply;
    struct lane *l = read->link.lane;
    struct partition_records result = {.bytes = r->body_len,
                                       .records = {.pieces = r->body,
                                                   .n_pieces = r->n_body,
                                                   .authenticated = r->authenticated,
                                                   .owner = r->body_owner,
                                                   .from = read->offset,
                                                   .base = read->base,
                                                   .scratch = &l->scratch,
                                                   .scratch_size = &l->scratch_size},
                                       .start = -1,
                                       .end = -1};
    uint64_t first = shard->base + reply->first_offset;
    if (shard == shard->stream->partitions[shard->partition].shards[0] &&
        (first == 0 || partition_link_copy(&read->link) == NULL)) {
        result.start = (int64_t)first;
    }
    result.hold =
        partition_hold_make(&read->link, shard->base + reply->end_offset, reply->unstable);
    result.filtered_to = reply->aborted > 0 ? shard->base + reply->next_offset : 0;
    if (!shard->ended) {
        uint64_t end = log_end(read, reply);
        result.end = end > 0 ? (int64_t)(shard->base + end) : reported_end(read);
        result.start = result.start < result.end ? result.start : result.end;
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
    const Sluice__FetchReply *reply = (const Sluice__FetchReply *)r->reply;
    bool empty = r->code == 0 && r->body_len == 0;
    if (empty && read->omits_records && read->offset < read->base + reply->end_offset) {
        read->cb(read, &(struct partition_records){.omitted = true, .start = -1, .end = -1});
    } else if (shard == NULL ||
               (empty && shard->ended && reply->next_offset >= log_end(read, reply))) {
        read->from_leader = true; /* the map has changed, or the replica lags */
        read_step(read);
    } else if (empty && reply->closed) {
        fail_read(read, SLUICE_E_NOT_READY); /* until the map shows how the partition continues */
    } else if (r->code == 0 && r->body_len == BATCH_HEADER_SIZE && reply->aborted == 0) {
        read->offset = read->base + reply->next_offset; /* compaction has left a gap */
        read_step(read);
    } else if (r->code == 0) {
        deliver_from_shard(read, shard, r);
    } else if (r->code == SLUICE_E_EXPIRED) {
        partition_link_position(link, shard, SLUICE__POSITION__KIND__TRIM_HORIZON, 0, on_horizon);
    } else if (r->code == SLUICE_E_STALE && link->in_zone && !read->from_leader) {
        struct partition_records result = {
            .code = r->code, .replica_lags = true, .start = -1, .end = -1};
        read->cb(read, &result);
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
    if (p == NULL || read->steps++ > 2 * p->n_shards + EXTRA_STEPS_MAX) {
        fail_read(read, p == NULL ? SLUICE_E_NOT_FOUND : SLUICE_E_NOT_READY);
        return;
    }
    uint64_t shard_offset;
    const struct map_shard *shard = map_partition_locate(p, read->offset, &shard_offset);
    uint64_t next = shard != NULL ? shard->base + shard_offset : p->end;
    read->gap_end = 0;
    read->copy_located = false;
    if (read->offset < next) {
        resolve_gap(read, next);
    } else if (shard != NULL) {
        read->shard = shard->shard;
        read->base = shard->base;
        send_fetch(read, shard, shard_offset, on_shard_fetched);
    } else if (read->offset > p->end) {
        check_range(read, KAFKA_OFFSETS_END);
    } else {
        read->cb(read, &(struct partition_records){.start = -1, .end = reported_end(read)});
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
    copy_read_cancel(&read->copy);
    kafka_offsets_cancel(read->range);
    read->range = NULL;
}
