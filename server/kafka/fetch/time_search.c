/* See time_search.h.
 *
 * A search confirms the partition's range and queries the shards in order. If the compacted copy
 * can have records that they have not searched, its result takes precedence. A search reads records
 * only if a result is merely a lower limit. */
#include "server/kafka/fetch/time_search.h"

#include "server/partition/partition_offsets.h"

enum { SCAN_BYTES = 256 << 10 };

static void search_shards(struct time_search *t);
static void find_highest(struct time_search *t);
static void scan_from(struct time_search *t, uint64_t offset);

static struct time_search *search_of(struct partition_link *link)
{
    return container_of(link, struct time_search, read.link);
}

static void finish_without_match(struct time_search *t)
{
    if (t->highest && !t->full_scan) { /* the record with the highest timestamp was deleted */
        t->full_scan = true;
        scan_from(t, t->start);
    } else {
        t->cb(t, 0);
    }
}

static void on_scanned(struct partition_read *read, struct partition_records *result)
{
    struct time_search *t = search_of(&read->link);
    struct stored_record r;
    while (t->timestamp_ms < t->time_ms && stored_records_next(&result->records, &r)) {
        read->offset = r.offset + 1;
        if (r.timestamp_ms >= t->time_ms || (t->full_scan && r.timestamp_ms > t->timestamp_ms)) {
            t->offset = (int64_t)r.offset;
            t->timestamp_ms = r.timestamp_ms;
        }
    }
    read->offset = max_u64(read->offset, result->filtered_to);
    int code = result->records.damaged ? SLUICE_E_CORRUPT : result->code;
    if (code != 0 || t->timestamp_ms >= t->time_ms) {
        t->cb(t, code);
    } else if (read->offset >= t->end) {
        finish_without_match(t);
    } else if (result->bytes == 0) {
        t->cb(t, SLUICE_E_STALE);
    } else {
        partition_read_start(read, on_scanned);
    }
}

static void scan_from(struct time_search *t, uint64_t offset)
{
    t->offset = t->timestamp_ms = -1;
    t->read.offset = max_u64(offset, t->start);
    partition_read_start(&t->read, on_scanned);
}

static void use_shard_result(struct time_search *t)
{
    if (t->offset < 0) {
        finish_without_match(t);
    } else if (t->timestamp_ms < t->time_ms && !t->by_arrival) {
        scan_from(t, (uint64_t)t->offset);
    } else {
        t->cb(t, 0);
    }
}

static void on_copy_searched(struct partition_link *link, const struct front_shard_result *r)
{
    struct time_search *t = search_of(link);
    const Sluice__CompactionReply *copy = (const Sluice__CompactionReply *)r->reply;
    if (r->code != 0) {
        t->cb(t, r->code);
    } else if (t->by_arrival) {
        const struct map_shard *first = partition_link_shard_from(link, 0);
        uint64_t offset = max_u64(copy->arrival_offset, t->start);
        if (offset < copy->end && (first == NULL || offset < first->base)) {
            t->offset = (int64_t)offset;
        }
        t->cb(t, 0);
    } else if (max_u64(copy->time_offset, t->start) < min_u64(copy->end, (uint64_t)t->offset)) {
        scan_from(t, copy->time_offset);
    } else {
        use_shard_result(t);
    }
}

static void on_shard_searched(struct partition_link *link, const struct front_shard_result *r)
{
    struct time_search *t = search_of(link);
    const Sluice__PositionReply *reply = (const Sluice__PositionReply *)r->reply;
    if (r->code != 0) {
        t->cb(t, r->code);
        return;
    }
    t->shards_lack_copy |= !reply->reads_copy;
    uint64_t found = t->base + reply->offset;
    found = t->by_arrival ? max_u64(found, t->start) : found;
    if (found < t->base + reply->end_offset && found >= t->start) {
        t->offset = (int64_t)found;
        t->timestamp_ms = reply->timestamp_ms;
    }
    if (!link->uncommitted && reply->unstable > 0 && t->base + reply->end_offset >= t->start) {
        t->next_shard = UINT32_MAX; /* the partition's stable offset is in this shard */
    }
    search_shards(t);
}

/* Sends a Position request to the partition's next shard. Returns false if none is left. */
static bool query_next_shard(struct time_search *t, Sluice__Position__Kind kind,
                             partition_link_cb cb)
{
    const struct map_shard *shard = partition_link_shard_from(&t->read.link, t->next_shard);
    if (shard != NULL) {
        t->next_shard = shard->shard + 1;
        t->base = shard->base;
        partition_link_position(&t->read.link, shard, kind, (uint64_t)t->time_ms, cb);
    }
    return shard != NULL;
}

static void search_shards(struct time_search *t)
{
    const Sluice__Position__Kind kind =
        t->by_arrival ? SLUICE__POSITION__KIND__AT_TIME : SLUICE__POSITION__KIND__AT_TIMESTAMP;
    if (t->offset < 0 && query_next_shard(t, kind, on_shard_searched)) {
        return;
    }
    const struct map_shard *copy = partition_link_copy(&t->read.link);
    if (copy != NULL &&
        (t->shards_lack_copy || copy_may_have_orphans(partition_link_stream(&t->read.link)))) {
        partition_link_locate(&t->read.link, copy, 0, t->time_ms, on_copy_searched);
    } else {
        use_shard_result(t);
    }
}

static void on_highest(struct partition_link *link, const struct front_shard_result *r)
{
    struct time_search *t = search_of(link);
    if (r->code != 0) {
        t->cb(t, r->code);
        return;
    }
    bool of_copy = r->reply->descriptor == &sluice__compaction_reply__descriptor;
    int64_t highest_ms = of_copy ? ((const Sluice__CompactionReply *)r->reply)->highest_ms
                                 : (int64_t)((const Sluice__PositionReply *)r->reply)->highest_ms;
    t->time_ms = highest_ms > t->time_ms ? highest_ms : t->time_ms;
    find_highest(t);
}

static void find_highest(struct time_search *t)
{
    if (!query_next_shard(t, SLUICE__POSITION__KIND__LATEST, on_highest)) {
        t->next_shard = 0;
        search_shards(t);
    }
}

static void on_search_range(const struct kafka_offsets *range, void *user)
{
    struct time_search *t = user;
    const struct map_shard *copy = partition_link_copy(&t->read.link);
    t->range = NULL;
    t->start = (uint64_t)range->start;
    t->end = (uint64_t)range->end;
    if (range->code != 0 || t->start == t->end) {
        t->cb(t, range->code);
    } else if (!t->highest) {
        search_shards(t);
    } else if (copy != NULL) {
        partition_link_locate(&t->read.link, copy, 0, 0, on_highest);
    } else {
        find_highest(t);
    }
}

void time_search_start(struct time_search *search, const struct partition_link *link,
                       int64_t time_ms, time_search_cb cb)
{
    *search =
        (struct time_search){.offset = -1,
                             .timestamp_ms = -1,
                             .read = {.link = *link, .max_bytes = SCAN_BYTES, .from_leader = true},
                             .time_ms = time_ms > 0 ? time_ms : 0,
                             .highest = time_ms == TIME_SEARCH_HIGHEST,
                             .cb = cb};
    const struct kafka_offsets_request request = {link->stream_id, link->partition,
                                                  KAFKA_OFFSETS_RANGE, !link->uncommitted};
    search->range =
        kafka_offsets_query(link->lane, link->client, &request, on_search_range, search);
}

void time_search_start_by_arrival(struct time_search *search, const struct partition_link *link,
                                  int64_t time_ms, time_search_cb cb)
{
    time_search_start(search, link, time_ms, cb);
    search->by_arrival = true;
}

void time_search_cancel(struct time_search *search)
{
    partition_read_cancel(&search->read);
    kafka_offsets_cancel(search->range);
    search->range = NULL;
}
