/* history_rows.h: a compact time series of one metric, with one row per period. Deterministic: the
 * same calls give the same bytes.
 *
 *   row    = varint (periods since the previous row << 1 | single) | number sum
 *            | unless single: number samples | number minimum | number maximum
 *   number = varint (zigzag integer << 1), or varint 1 followed by an f64
 *
 * `single` means that the row has one sample. The first row counts periods since the epoch. A row
 * of small integers takes 3 to 10 bytes. */
#ifndef SLUICE_STATE_HISTORY_ROWS_H
#define SLUICE_STATE_HISTORY_ROWS_H

#include "proto/util/cursor.h"

/* Statistics of the samples in one period. `samples` is 0 if there were none. */
struct history_stat {
    double samples, sum, minimum, maximum;
};

static inline void history_stat_merge(struct history_stat *to, const struct history_stat *s)
{
    if (s->samples > 0) {
        bool first = to->samples <= 0;
        to->minimum = first || s->minimum < to->minimum ? s->minimum : to->minimum;
        to->maximum = first || s->maximum > to->maximum ? s->maximum : to->maximum;
        to->samples += s->samples;
        to->sum += s->sum;
    }
}

/* Adds one sample to the statistics. */
static inline void history_stat_add(struct history_stat *to, double value)
{
    history_stat_merge(to, &(struct history_stat){1, value, value, value});
}

struct history_row {
    uint64_t at; /* period number since the epoch */
    struct history_stat stat;
};

/* The encoded rows of one series. A zeroed struct is empty. */
struct history_rows {
    uint64_t first, last, before; /* period numbers of the first, last and second-to-last rows */
    uint8_t *bytes;
    uint32_t n, len, cap, last_at; /* last_at is the offset of the last row in `bytes` */
};

void history_rows_deinit(struct history_rows *r);
/* Merges `row` into the row of the same period, inserting it in order if there is none. */
void history_rows_add(struct history_rows *r, const struct history_row *row);
/* Removes the rows whose period number is below `to`. */
void history_rows_drop(struct history_rows *r, uint64_t to);

struct history_reader {
    struct cursor c;
    uint32_t left;
    struct history_row row;
};
void history_rows_begin(struct history_reader *r, const struct history_rows *rows);
/* Reads the next row into r->row. Returns false after the last one. */
bool history_rows_read(struct history_reader *r);

void history_rows_encode(const struct history_rows *r, struct out_buffer *out);
/* Decodes rows from a snapshot. Errors are recorded in the cursor. */
void history_rows_decode(struct history_rows *r, struct cursor *c);

/* Encode and decode statistics without a period, as used in reports. */
void history_stat_encode(const struct history_stat *s, struct out_buffer *out);
void history_stat_decode(struct history_stat *s, struct cursor *c);

#endif
