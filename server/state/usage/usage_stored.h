/* usage_stored.h: estimates how much of a stream's data was stored for more than a day, from the
 * bytes written, the retention period and the number of records deleted early. Those are taken to
 * be the stream's oldest. */
#ifndef SLUICE_USAGE_STORED_H
#define SLUICE_USAGE_STORED_H

#include "server/state/usage/usage_ledger.h"

/* Totals at the start of an hour. */
struct usage_totals {
    uint64_t records, bytes;                 /* written */
    uint64_t removed_records, removed_bytes; /* deleted or expired, as of the last early deletion */
};

struct usage_stored {
    uint64_t first, n; /* first hour since the epoch, and the number of hours */
    /* n + 1 prefix sums; a daily row is spread evenly over its hours */
    struct usage_totals *sum;
    uint64_t oldest; /* index of the hour with the oldest record that is not removed */
    bool merged;     /* the rows already have the estimates (usage_merge.h), and `sum` is NULL */
};
/* Builds the prefix sums from `view`, which must be a stream's subject, not a consumer's. */
void usage_stored_begin(struct usage_stored *s, const struct usage_subject *view);
void usage_stored_end(struct usage_stored *s);
/* Adds the KiB-hours of records aged 1 to 7 days to *extended, and of older ones to *long_term, for
 * the `hours` hours from `hour`. `row` is the usage row of that period. */
void usage_stored_add(const struct usage_stored *s, uint64_t hour, unsigned hours,
                      const struct usage_row *row, uint64_t hour_ms, uint64_t *extended,
                      uint64_t *long_term);

#endif
