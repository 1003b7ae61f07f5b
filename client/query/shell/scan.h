/* scan.h: the records of one shard, one portion after another, for a thread that waits for them.
 * Aggregated records are taken apart. */
#ifndef SLUICE_QUERY_SCAN_H
#define SLUICE_QUERY_SCAN_H

#include "client/sluice.h"

struct scan;

struct scan_row {
    uint64_t offset, time_ms;
    const uint8_t *key, *data;
    uint32_t key_len, data_len;
};

struct scan_options {
    const char *stream;
    uint32_t shard;
    struct sluice_position from;
    uint64_t until_ms; /* records that arrived later are not wanted */
    bool
        open; /* the shard takes records still: ends at its present end. A closed one is read to its last record */
};

/* `s` belongs to the scan until scan_close(); its thread may change between two calls. 0 or SLUICE_E_... */
int scan_open(struct sluice *s, const struct scan_options *o, struct scan **out);
/* Waits for the next rows, which are valid until the next call. 0 rows: that was all. Negative: it failed,
 * and *why says it, as long as the scan is there. */
int64_t scan_next(struct scan *x, const struct scan_row **rows, const char **why);
uint64_t
scan_shard_created_s(const struct scan *x); /* for sequence numbers; after the first rows */
/* The first offset that no row had. After the end. */
uint64_t scan_next_offset(const struct scan *x);
void scan_close(struct scan *x);

#endif
