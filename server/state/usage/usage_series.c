/* usage_series.c: see usage_series.h. */
#include "server/state/usage/usage_series.h"

#include <string.h>

#include "proto/util/varint.h"

void usage_series_deinit(struct usage_series *s)
{
    free(s->bytes);
    *s = (struct usage_series){0};
}

void usage_row_add(struct usage_row *to, const struct usage_row *row)
{
    for (unsigned i = 0; i < USAGE_COUNTERS; i++) {
        to->n[i] += row->n[i];
    }
}

bool usage_row_empty(const struct usage_row *row)
{
    static const struct usage_row none;
    return memcmp(row, &none, sizeof none) == 0;
}

/* Returns the value of the counter that this one usually tracks, or 0. Only the difference is
 * stored. */
static uint64_t baseline(const struct usage_row *row, unsigned counter)
{
    switch (counter) {
    case USAGE_KIB_IN:
    case USAGE_PUT_UNITS:
    case USAGE_RECORDS_OUT:
        return row->n[USAGE_RECORDS_IN];
    case USAGE_BYTES_OUT:
        return row->n[USAGE_BYTES_IN];
    default:
        return 0;
    }
}

static uint64_t stored_value(const struct usage_row *row, unsigned counter)
{
    return row->n[counter] - baseline(row, counter);
}

/* ---- writing ---- */

/* Appends encoded bytes. The buffer grows in small steps, because there are thousands of series and
 * each gets one row per hour. */
static void append_bytes(struct usage_series *s, const uint8_t *bytes, size_t n)
{
    if (s->len + n > s->cap) {
        s->cap = (uint32_t)(s->len + n + s->len / 8 + 16);
        s->bytes = xrealloc(s->bytes, s->cap);
    }
    memcpy(s->bytes + s->len, bytes, n);
    s->len += (uint32_t)n;
}

static void append_changes(struct usage_series *s, const struct usage_row *row)
{
    uint8_t bytes[VARINT_BYTES_MAX * (USAGE_COUNTERS + 1)] = {0};
    uint64_t changes[USAGE_COUNTERS];
    uint64_t mask = 0;
    for (unsigned i = 0; i < USAGE_COUNTERS; i++) {
        changes[i] = zigzag(stored_value(row, i) - stored_value(&s->last, i));
        mask |= (uint64_t)(changes[i] != 0) << i;
    }
    size_t n = varint_write(bytes, mask << 1);
    for (unsigned i = 0; i < USAGE_COUNTERS; i++) {
        n += changes[i] != 0 ? varint_write(bytes + n, changes[i]) : 0;
    }
    append_bytes(s, bytes, n);
    s->last = *row;
    s->repeat_at = 0;
    s->repeats = 0;
}

static void append_repeats(struct usage_series *s, uint64_t times)
{
    uint8_t bytes[VARINT_BYTES_MAX] = {0};
    if (s->repeat_at != 0) {
        s->len = s->repeat_at;
    }
    s->repeat_at = s->len;
    s->repeats += times;
    append_bytes(s, bytes, varint_write(bytes, s->repeats << 1 | 1));
}

static void append_rows(struct usage_series *s, const struct usage_row *row, uint64_t times)
{
    s->rows += times;
    if (s->len == 0 || memcmp(row, &s->last, sizeof *row) != 0) {
        append_changes(s, row);
        times--;
    }
    if (times > 0) {
        append_repeats(s, times);
    }
}

void usage_series_add(struct usage_series *s, uint64_t at, const struct usage_row *row,
                      uint64_t times)
{
    if (s->rows == 0) {
        s->first = at;
    }
    uint64_t end = s->first + s->rows;
    sluice_assert(at >= end);
    if (at > end) {
        append_rows(s, &(struct usage_row){0}, at - end);
    }
    if (times > 0) {
        append_rows(s, row, times);
    }
}

void usage_series_drop(struct usage_series *s, uint64_t to)
{
    if (s->rows == 0 || to <= s->first) {
        return;
    }
    struct usage_series left = {0};
    struct usage_reader r;
    usage_read_begin(&r, s);
    while (r.at < to && usage_read(&r)) {
    }
    /* Re-encode the first remaining row, which has no predecessor now, and copy the rest. */
    if (usage_read(&r)) {
        usage_series_add(&left, r.at - 1, &r.row, 1 + r.repeats);
        uint32_t moved = (uint32_t)(r.c.p - s->bytes) - left.len;
        if (r.c.left > 0) {
            append_bytes(&left, r.c.p, r.c.left);
            left.repeat_at = s->repeat_at != 0 ? s->repeat_at - moved : 0;
            left.repeats = s->repeats;
            left.last = s->last;
        }
        left.rows = s->first + s->rows - left.first;
    }
    usage_series_deinit(s);
    *s = left;
}

/* ---- reading ---- */

void usage_read_begin(struct usage_reader *r, const struct usage_series *s)
{
    *r = (struct usage_reader){.c = {.p = s->bytes, .left = s->len}, .at = s->first};
}

static void read_changes(struct usage_reader *r, uint64_t mask)
{
    struct usage_row row;
    for (unsigned i = 0; i < USAGE_COUNTERS; i++) {
        /* a baseline counter precedes those that track it */
        uint64_t change = mask >> i & 1 ? unzigzag(cursor_varint(&r->c)) : 0;
        row.n[i] = stored_value(&r->row, i) + change;
        row.n[i] += baseline(&row, i);
    }
    r->row = row;
}

bool usage_read(struct usage_reader *r)
{
    if (r->repeats > 0) {
        r->repeats--;
        r->at++;
        return true;
    }
    if (r->c.left == 0 || r->c.bad) {
        return false;
    }
    uint64_t head = cursor_varint(&r->c);
    if (head & 1) {
        r->repeats = head >> 1;
        r->c.bad |= r->repeats == 0;
        return usage_read(r);
    }
    r->c.bad |= head >> 1 >= 1u << USAGE_COUNTERS;
    read_changes(r, head >> 1);
    r->at++;
    return !r->c.bad;
}

/* ---- snapshots ---- */

void usage_series_encode(const struct usage_series *s, struct out_buffer *out)
{
    out_varint(out, s->first);
    out_varint(out, s->len);
    if (s->len > 0) {
        out_bytes(out, s->bytes, s->len);
        for (unsigned i = 0; i < USAGE_BASIC_COUNTERS; i++) {
            out_varint(out, s->last.n[i]);
        }
    }
}

/* Scans the encoding, without computing values, to count the rows and locate the last repeat count.
 * Returns false if it is malformed. */
static bool scan_encoded_rows(struct usage_series *s, uint64_t rows_max)
{
    struct cursor c = {.p = s->bytes, .left = s->len};
    while (c.left > 0 && !c.bad && s->rows <= rows_max) {
        uint32_t at = s->len - (uint32_t)c.left;
        uint64_t head = cursor_varint(&c);
        if (head & 1) {
            c.bad |= at == 0 || s->repeat_at != 0 || head >> 1 == 0 || head >> 1 > rows_max;
            s->repeat_at = at;
            s->repeats = head >> 1;
            s->rows += s->repeats;
            continue;
        }
        c.bad |= head >> 1 >= 1u << USAGE_COUNTERS;
        for (uint64_t mask = head >> 1; mask != 0 && !c.bad; mask &= mask - 1) {
            cursor_varint(&c);
        }
        s->repeat_at = 0;
        s->repeats = 0;
        s->rows++;
    }
    return !c.bad && c.left == 0 && s->rows <= rows_max;
}

void usage_series_decode(struct usage_series *s, uint64_t rows_max, struct cursor *c)
{
    *s = (struct usage_series){.first = cursor_varint(c)};
    uint64_t len = cursor_varint(c);
    const uint8_t *bytes = len <= UINT32_MAX ? cursor_take(c, len) : NULL;
    c->bad |= bytes == NULL || s->first > UINT64_MAX / 4;
    if (c->bad || len == 0) {
        return;
    }
    s->len = s->cap = (uint32_t)len;
    s->bytes = xmalloc(len);
    memcpy(s->bytes, bytes, len);
    for (unsigned i = 0; i < USAGE_BASIC_COUNTERS; i++) {
        s->last.n[i] = cursor_varint(c);
    }
    c->bad |= !scan_encoded_rows(s, rows_max);
}
