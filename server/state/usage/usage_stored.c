/* usage_stored.c: see usage_stored.h. */
#include "server/state/usage/usage_stored.h"

#include "proto/util/numbers.h"
#include "server/state/usage/usage_merge.h"

enum { DAY = 24, WEEK = 7 * DAY };

static uint64_t retention_hours(const struct usage_row *row)
{
    uint64_t exists_ms = row->n[USAGE_EXISTS_MS];
    return exists_ms > 0 ? row->n[USAGE_RETENTION_MS] / exists_ms : 0;
}

/* Removes, in the last hour, the oldest records that had not expired when it began. */
static void remove_records(struct usage_stored *s, uint64_t count, uint64_t retention)
{
    struct usage_totals *now = &s->sum[s->n];
    uint64_t expired = s->n > retention ? s->sum[s->n - 1 - retention].records : 0;
    now->removed_records = min_u64(max_u64(now->removed_records, expired) + count, now->records);
    while (s->sum[s->oldest + 1].records < now->removed_records) {
        s->oldest++;
    }
    const struct usage_totals *from = &s->sum[s->oldest], *to = from + 1;
    uint64_t records = max_u64(to->records - from->records, 1), bytes = to->bytes - from->bytes;
    uint64_t left = to->records - now->removed_records;
    now->removed_bytes = to->bytes - bytes / records * left;
}

static uint64_t share_of_hour(uint64_t total, unsigned hour, unsigned hours)
{
    return total * (hour + 1) / hours - total * hour / hours;
}

static void append_row(struct usage_stored *s, const struct usage_row *row, unsigned hours)
{
    for (unsigned i = 0; i < hours; i++) {
        struct usage_totals *now = &s->sum[++s->n];
        *now = now[-1];
        now->records += share_of_hour(row->n[USAGE_RECORDS_IN], i, hours);
        now->bytes += share_of_hour(row->n[USAGE_BYTES_IN], i, hours);
        uint64_t deleted = share_of_hour(row->n[USAGE_RECORDS_DELETED], i, hours);
        if (deleted > 0) {
            remove_records(s, deleted, retention_hours(row));
        }
    }
}

void usage_stored_begin(struct usage_stored *s, const struct usage_subject *view)
{
    if (usage_is_merged(view)) {
        *s = (struct usage_stored){.merged = true};
        return;
    }
    const struct usage_series *days = &view->days;
    const struct usage_series *hours = &view->hours;
    *s = (struct usage_stored){.first = days->rows > 0 ? days->first * DAY : hours->first};
    uint64_t end = hours->rows > 0 ? hours->first + hours->rows : (days->first + days->rows) * DAY;
    s->sum = xcalloc(end - s->first + 1, sizeof *s->sum);
    struct usage_reader r;
    usage_read_begin(&r, days);
    while (usage_read(&r)) {
        append_row(s, &r.row, DAY);
    }
    while (hours->rows > 0 && s->first + s->n < hours->first) {
        append_row(s, &(struct usage_row){0}, 1);
    }
    usage_read_begin(&r, hours);
    while (usage_read(&r)) {
        append_row(s, &r.row, 1);
    }
}

void usage_stored_end(struct usage_stored *s)
{
    free(s->sum);
    *s = (struct usage_stored){0};
}

static const struct usage_totals *totals_at(const struct usage_stored *s, uint64_t hour)
{
    return &s->sum[hour <= s->first ? 0 : min_u64(hour - s->first, s->n)];
}

/* Returns the KiB that are between `from` and `to` hours old at the start of `hour`. */
static uint64_t kib_in_age_range(const struct usage_stored *s, uint64_t hour, uint64_t from,
                                 uint64_t to)
{
    uint64_t newest = hour > from ? hour - from : 0;
    uint64_t oldest = hour > to ? hour - to : 0;
    uint64_t begin = max_u64(totals_at(s, oldest)->bytes, totals_at(s, hour)->removed_bytes);
    uint64_t end = totals_at(s, newest)->bytes;
    return begin < end ? (end - begin) >> 10 : 0;
}

void usage_stored_add(const struct usage_stored *s, uint64_t hour, unsigned hours,
                      const struct usage_row *row, uint64_t hour_ms, uint64_t *extended,
                      uint64_t *long_term)
{
    if (s->merged) {
        *extended += row->n[USAGE_MERGED_EXTENDED];
        *long_term += row->n[USAGE_MERGED_LONG_TERM];
        return;
    }
    uint64_t retention = retention_hours(row);
    uint64_t kib[2] = {0};
    for (unsigned i = 0; retention > DAY && i < hours; i++) {
        kib[0] += kib_in_age_range(s, hour + i, DAY, min_u64(retention, WEEK));
        kib[1] += kib_in_age_range(s, hour + i, WEEK, retention);
    }
    /* The stream may have existed in only a part of the period. Merging stores the results in the
     * replicated state, so they must not depend on the machine's floating point. */
    number_u128 exists_ms = row->n[USAGE_EXISTS_MS], period_ms = (number_u128)hours * hour_ms;
    sluice_assert(period_ms > 0);
    *extended += (uint64_t)((kib[0] * exists_ms + period_ms / 2) / period_ms);
    *long_term += (uint64_t)((kib[1] * exists_ms + period_ms / 2) / period_ms);
}
