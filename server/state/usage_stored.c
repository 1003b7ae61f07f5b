/* usage_stored.c: see usage_stored.h. */
#include "server/state/usage_stored.h"

enum { DAY = 24, WEEK = 7 * DAY };

static void append_hour(struct usage_stored *s, uint64_t bytes)
{
    s->sum[s->n + 1] = s->sum[s->n] + bytes;
    s->n++;
}

void usage_stored_begin(struct usage_stored *s, const struct usage_subject *view)
{
    const struct usage_series *days = &view->days;
    const struct usage_series *hours = &view->hours;
    *s = (struct usage_stored){.first = days->rows > 0 ? days->first * DAY : hours->first};
    uint64_t end = hours->rows > 0 ? hours->first + hours->rows : (days->first + days->rows) * DAY;
    s->sum = xcalloc(end - s->first + 1, sizeof *s->sum);
    struct usage_reader r;
    usage_read_begin(&r, days);
    while (usage_read(&r)) {
        uint64_t bytes = r.row.n[USAGE_BYTES_IN];
        for (uint64_t i = 0; i < DAY; i++) {
            append_hour(s, bytes * (i + 1) / DAY - bytes * i / DAY);
        }
    }
    while (hours->rows > 0 && s->first + s->n < hours->first) {
        append_hour(s, 0);
    }
    usage_read_begin(&r, hours);
    while (usage_read(&r)) {
        append_hour(s, r.row.n[USAGE_BYTES_IN]);
    }
}

void usage_stored_end(struct usage_stored *s)
{
    free(s->sum);
    *s = (struct usage_stored){0};
}

/* Returns the bytes written before the start of `hour`. */
static uint64_t bytes_written_before(const struct usage_stored *s, uint64_t hour)
{
    return s->sum[hour <= s->first ? 0 : min_u64(hour - s->first, s->n)];
}

/* Returns the KiB that are between `from` and `to` hours old at the start of `hour`. */
static uint64_t kib_in_age_range(const struct usage_stored *s, uint64_t hour, uint64_t from,
                                 uint64_t to)
{
    uint64_t newest = hour > from ? hour - from : 0;
    uint64_t oldest = hour > to ? hour - to : 0;
    return oldest < newest
               ? (bytes_written_before(s, newest) - bytes_written_before(s, oldest)) >> 10
               : 0;
}

void usage_stored_add(const struct usage_stored *s, uint64_t hour, unsigned hours,
                      const struct usage_row *row, uint64_t hour_ms, uint64_t *extended,
                      uint64_t *long_term)
{
    uint64_t exists_ms = row->n[USAGE_EXISTS_MS];
    uint64_t retention = exists_ms > 0 ? row->n[USAGE_RETENTION_MS] / exists_ms : 0;
    uint64_t kib[2] = {0};
    for (unsigned i = 0; retention > DAY && i < hours; i++) {
        kib[0] += kib_in_age_range(s, hour + i, DAY, min_u64(retention, WEEK));
        kib[1] += kib_in_age_range(s, hour + i, WEEK, retention);
    }
    /* fraction of the period in which the stream existed */
    double part = (double)exists_ms / (double)(hours * hour_ms);
    *extended += (uint64_t)((double)kib[0] * part + 0.5);
    *long_term += (uint64_t)((double)kib[1] * part + 0.5);
}
