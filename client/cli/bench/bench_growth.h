/* bench_growth.h: declarations shared by the files of `sluice bench growth`.
 *
 * bench_growth.c generates the load and samples it every second. bench_growth_check.c reads
 * everything back. bench_growth_report.c prints the summary and the plot. */
#ifndef SLUICE_BENCH_GROWTH_H
#define SLUICE_BENCH_GROWTH_H

#include "client/cli/bench/bench.h"

enum {
    GROWTH_LEVELS_MAX = 12,
    GROWTH_STAMP = 12 /* bytes at the start of each record: record number and key number */
};

/* A period of the benchmark with constant load. */
struct growth_level {
    double mb_per_s;
    uint64_t first, records; /* number of the level's first record, and its record count */
    /* number of keys whose load alone exceeds a shard's limit; these are the lowest key numbers */
    uint32_t hot_keys;
    struct histogram latency;
};

struct growth_second {
    uint64_t offered, acked;
    /* records acknowledged after being throttled, and how many of those had hot keys */
    uint64_t throttled, hot;
    uint32_t shards, capacity;
};

struct growth_record {
    uint64_t due_ns;
    uint32_t key;
    bool acked, seen;
};

struct growth_bench {
    struct bench b;
    uint64_t from, to, every_s, keys;
    double exponent;
    double shard_bytes_per_s, shard_records_per_s; /* write limits of one shard */
    const char *plot;
    struct growth_level *levels;
    unsigned n_levels;
    struct growth_second *seconds;
    unsigned n_seconds;
    struct growth_record *records;
    uint64_t n_records, sent, completed, skipped;
    double *key_cdf;   /* cumulative probability for each key */
    uint32_t *waiting; /* number of unacknowledged records for each key */
    struct sluice_producer *producer;
    struct env_timer pacer, clock;
    bool full, poll_in_flight, split_middle;
    /* Results of reading the stream back. */
    uint64_t lost, duplicated, out_of_order;
    unsigned splits, merges;
};

static inline unsigned growth_level_start_s(const struct growth_bench *g, unsigned level)
{
    return (unsigned)(level * g->every_s);
}

/* Reads the whole stream, parents before children, and checks for lost, duplicated and reordered
 * records. Returns 0 or the exit status. */
int growth_check(struct growth_bench *g);
/* Prints the summary and builds the fields of the JSON result line. */
void growth_print_summary(struct growth_bench *g);
/* Writes the SVG plot. Returns 0 or the exit status. */
int growth_plot(const struct growth_bench *g);

#endif
