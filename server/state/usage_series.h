/* usage_series.h: what was used in each of many hours (or days), one after another without gaps, in
 * little memory. Pure.
 *
 *   row   = varint head | varint for each set bit of the head's mask
 *   head  = mask << 1: the counters that changed since the row before, lowest bit first; each as the
 *           zigzag of its difference. Or n << 1 | 1: the last row came n more times
 *
 * Counters that go by others are kept as what they differ from those: so a stream whose records are
 * small and are read once costs some ten bytes an hour, and an idle one nothing. */
#ifndef SLUICE_USAGE_SERIES_H
#define SLUICE_USAGE_SERIES_H

#include "proto/util/cursor.h"

enum usage_counter {
    /* Counted by the nodes. Bytes are those of partition keys and data. */
    USAGE_RECORDS_IN,
    USAGE_BYTES_IN,
    USAGE_KIB_IN,    /* each record rounded up to 1024 bytes: how AWS charges streams on demand */
    USAGE_PUT_UNITS, /* each record's parts of 25 KiB: how AWS charges provisioned ones */
    USAGE_RECORDS_OUT,
    USAGE_BYTES_OUT,
    USAGE_KEY_CALLS, /* data keys that the stream's KMS key wrapped or unwrapped */
    USAGE_COUNTED,
    /* Time, by the controller's log. */
    USAGE_SHARD_MS = USAGE_COUNTED, /* open shards * ms, while provisioned */
    USAGE_EXTENDED_MS,              /* the part of it in which the retention was above 24 hours */
    USAGE_ON_DEMAND_MS,             /* ms as a stream on demand */
    USAGE_THERE_MS,                 /* ms as a stream of either kind */
    USAGE_RETENTION_MS,             /* hours of retention * ms */
    USAGE_COUNTERS
};
struct usage_row {
    uint64_t n[USAGE_COUNTERS];
};

struct usage_series {
    uint64_t first, rows; /* number of the first row; how many there are */
    uint8_t *bytes;
    uint32_t len, cap;
    uint32_t repeat_at; /* where the last row's repetition lies; 0: it has none */
    uint64_t repeats;
    struct usage_row last;
};

void usage_series_deinit(struct usage_series *s);
/* The row of number `at` and the times - 1 after it. `at` is not below the end; rows between are zero. */
void usage_series_add(struct usage_series *s, uint64_t at, const struct usage_row *row,
                      uint64_t times);
/* Forgets the rows below `to`. */
void usage_series_drop(struct usage_series *s, uint64_t to);

struct usage_reader {
    struct cursor c;
    struct usage_row row;
    uint64_t at, repeats;
};
void usage_read_begin(struct usage_reader *r, const struct usage_series *s);
/* False: there are no more. r->row is the row, r->at - 1 its number. */
bool usage_read(struct usage_reader *r);

void usage_row_add(struct usage_row *to, const struct usage_row *row);
bool usage_row_empty(const struct usage_row *row);

void usage_series_encode(const struct usage_series *s, struct out_buffer *out);
/* At most rows_max rows; the cursor tells what is wrong. */
void usage_series_decode(struct usage_series *s, uint64_t rows_max, struct cursor *c);

#endif
