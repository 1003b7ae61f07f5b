/* chronicle_rows.h: the figures of one metric, period by period, in little memory. Pure: the same calls
 * give the same bytes.
 *
 *   row    = varint periods since the row before << 1 | single, number sum; unless single also numbers samples,
 *            minimum, maximum. The first row counts periods since 1970. single: one sample
 *   number = varint whole number (zigzag) << 1; or varint 1 | f64
 *
 * A row of small whole numbers takes 3 to 10 bytes. */
#ifndef SLUICE_CHRONICLE_ROWS_H
#define SLUICE_CHRONICLE_ROWS_H

#include "proto/util/cursor.h"

/* Of what was measured in a period. samples 0: nothing was. */
struct chronicle_stat {
    double samples, sum, minimum, maximum;
};

static inline void chronicle_stat_merge(struct chronicle_stat *to, const struct chronicle_stat *s)
{
    if (s->samples > 0) {
        bool first = to->samples <= 0;
        to->minimum = first || s->minimum < to->minimum ? s->minimum : to->minimum;
        to->maximum = first || s->maximum > to->maximum ? s->maximum : to->maximum;
        to->samples += s->samples;
        to->sum += s->sum;
    }
}

/* One more sample. */
static inline void chronicle_stat_add(struct chronicle_stat *to, double value)
{
    chronicle_stat_merge(to, &(struct chronicle_stat){1, value, value, value});
}

struct chronicle_row {
    uint64_t at; /* the period's number since 1970 */
    struct chronicle_stat stat;
};

/* Zeroed: empty. */
struct chronicle_rows {
    uint64_t first, last, before; /* numbers of the first, the last and the last but one row */
    uint8_t *bytes;
    uint32_t n, len, cap, last_at; /* last_at: where the last row begins */
};

void chronicle_rows_deinit(struct chronicle_rows *r);
/* Adds to the row of that number, wherever it stands. */
void chronicle_rows_add(struct chronicle_rows *r, const struct chronicle_row *row);
/* Forgets the rows below `to`. */
void chronicle_rows_drop(struct chronicle_rows *r, uint64_t to);

struct chronicle_reader {
    struct cursor c;
    uint32_t left;
    struct chronicle_row row;
};
void chronicle_rows_begin(struct chronicle_reader *r, const struct chronicle_rows *rows);
/* False: there are no more. */
bool chronicle_rows_read(struct chronicle_reader *r);

void chronicle_rows_encode(const struct chronicle_rows *r, struct out_buffer *out);
/* The cursor tells what is wrong. */
void chronicle_rows_decode(struct chronicle_rows *r, struct cursor *c);

/* A stat by itself, as it stands in reports. */
void chronicle_stat_encode(const struct chronicle_stat *s, struct out_buffer *out);
void chronicle_stat_decode(struct chronicle_stat *s, struct cursor *c);

#endif
