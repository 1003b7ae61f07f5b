/* counts.h: a publisher's counters. Only its loop writes them; any thread may read them. */
#ifndef SLUICE_PUBLISHER_COUNTS_H
#define SLUICE_PUBLISHER_COUNTS_H

#include <stddef.h>
#include <stdint.h>

enum { COUNTS_CODES = 64, COUNTS_STEPS = 12 };
struct core_counts {
    /* user records by outcome; `rejected` is indexed by error code */
    uint64_t acked, unknown, rejected[COUNTS_CODES];
    uint64_t stored, batches, resent, duplicates, throttled;
    /* histogram of the time from put to outcome; the last bucket is for overflow */
    uint64_t took[COUNTS_STEPS + 1];
    uint64_t latency_sum_us; /* sum of the latencies of all records */
};

/* Upper limits of the latency histogram's buckets, in microseconds. */
extern const uint64_t counts_steps_us[COUNTS_STEPS];

static inline void counts_add(uint64_t *counter, uint64_t n)
{
    __atomic_store_n(counter, *counter + n, __ATOMIC_RELAXED);
}
static inline uint64_t counts_read(const uint64_t *counter)
{
    return __atomic_load_n(counter, __ATOMIC_RELAXED);
}
uint64_t counts_rejected(const struct core_counts *c);
/* Adds n records with a latency of `ns` to the histogram. */
void counts_add_latency(struct core_counts *c, uint64_t n, uint64_t ns);

struct sluice_publisher_stats;
/* Writes the counters in Prometheus text format. Returns the full length even if truncated, like
 * snprintf(). */
size_t counts_text(const struct core_counts *c, const struct sluice_publisher_stats *s, char *text,
                   size_t size);

#endif
