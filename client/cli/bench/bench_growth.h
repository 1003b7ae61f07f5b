/* bench_growth.h: what the parts of `sluice bench growth` share.
 *
 * bench_growth.c: the load, and what is noted each second; bench_growth_check.c: reads everything
 * back; bench_growth_tell.c: the summary and the plot. */
#ifndef SLUICE_BENCH_GROWTH_H
#define SLUICE_BENCH_GROWTH_H

#include "client/cli/bench/bench.h"

enum {
    GROWTH_LEVELS_MAX = 12,
    GROWTH_STAMP = 12 /* first bytes of each record: its number, its key's number */
};

/* The load stays the same during a level. */
struct growth_level {
    double mb_per_s;
    uint64_t first, records; /* number of its first record, and how many there are */
    uint32_t hot_keys;       /* keys that alone exceed a shard: the first ones */
    struct histogram latency;
};

struct growth_second {
    uint64_t offered, acked;
    uint64_t throttled, hot; /* acknowledged after a limit held them back; of hot keys */
    uint32_t shards, capacity;
};

struct growth_record {
    uint64_t due_ns;
    uint32_t key;
    bool acked, seen;
};

struct growth {
    struct bench b;
    uint64_t from, to, every_s, keys;
    double exponent;
    double shard_bytes_per_s, shard_records_per_s; /* that a shard takes */
    const char *plot;
    struct growth_level *levels;
    unsigned n_levels;
    struct growth_second *seconds;
    unsigned n_seconds;
    struct growth_record *records;
    uint64_t n_records, sent, completed, skipped;
    double *sums;      /* of the probabilities of the keys up to this one */
    uint32_t *waiting; /* records of each key that are not acknowledged yet */
    struct sluice_producer *producer;
    struct env_timer pacer, clock;
    bool full, asking, split_middle;
    /* What reading back found. */
    uint64_t lost, doubled, disordered;
    unsigned splits, merges;
};

static inline unsigned growth_second_of(const struct growth *g, unsigned level)
{
    return (unsigned)(level * g->every_s);
}

/* Reads the whole stream, parents before their children. 0 or the exit status. */
int growth_check(struct growth *g);
/* Prints the summary, and makes the fields for the JSON line. */
void growth_tell(struct growth *g);
/* Writes the plot. 0 or the exit status. */
int growth_plot(const struct growth *g);

#endif
