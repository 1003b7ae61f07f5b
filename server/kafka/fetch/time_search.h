/* Finds a partition's first record at or after a timestamp, or the one with the highest. */
#ifndef SLUICE_KAFKA_TIME_SEARCH_H
#define SLUICE_KAFKA_TIME_SEARCH_H

#include "server/partition/partition_read.h"

enum { TIME_SEARCH_HIGHEST = -3 }; /* as in ListOffsets */

struct time_search;
typedef void (*time_search_cb)(struct time_search *search, int code);

struct time_search {
    int64_t offset, timestamp_ms; /* the result; both are -1 if there is no such record */

    struct partition_read read;
    struct kafka_offsets_query *range;
    int64_t time_ms;
    bool highest;          /* time_ms is an upper limit of all timestamps */
    bool by_arrival;       /* time_ms is an arrival time */
    bool full_scan;        /* no record has that timestamp, so the highest one is tracked */
    bool shards_lack_copy; /* a node before feature level 15 has replied */
    uint64_t start, end, base;
    uint32_t next_shard;
    time_search_cb cb;
};

/* Initializes and starts a search. `cb` runs once in a later turn, with 0 or a SLUICE_E_ code. A
 * search may have to read the whole partition, so the caller must limit its duration. */
void time_search_start(struct time_search *search, const struct partition_link *link,
                       int64_t time_ms, time_search_cb cb);
/* Like time_search_start(), but for an arrival time. The result has no timestamp. Among compacted
 * records whose shards no longer exist, it can be too early. */
void time_search_start_by_arrival(struct time_search *search, const struct partition_link *link,
                                  int64_t time_ms, time_search_cb cb);
/* Cancels the callback. A finished or zeroed search is allowed. */
void time_search_cancel(struct time_search *search);

#endif
