/* history_rows.c: see history_rows.h. */
#include "server/state/history/history_rows.h"

#include <float.h>
#include <math.h>

#include "proto/base.h"
#include "proto/util/varint.h"

enum { ROW_BYTES_MIN = 2 };

/* ---- numbers ---- */

/* A sum that has overflowed is stored as the largest finite number. */
static void out_number(struct out_buffer *out, double v)
{
    v = isinf(v) ? copysign(DBL_MAX, v) : v;
    if (fabs(v) < 0x1p60 && v == (double)(int64_t)v) {
        out_varint(out, zigzag((uint64_t)(int64_t)v) << 1);
        return;
    }
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    out_varint(out, 1);
    out_u64(out, bits);
}

static double cursor_number(struct cursor *c)
{
    uint64_t n = cursor_varint(c);
    if ((n & 1) == 0) {
        return (double)(int64_t)unzigzag(n >> 1);
    }
    uint64_t bits = cursor_u64(c);
    double v;
    memcpy(&v, &bits, sizeof v);
    c->bad |= n != 1 || !isfinite(v);
    return c->bad ? 0 : v;
}

static bool is_single_sample(const struct history_stat *s)
{
    return s->samples == 1 && s->minimum == s->sum && s->maximum == s->sum;
}

static void encode_row(uint64_t number, const struct history_stat *s, struct out_buffer *out)
{
    out_varint(out, number << 1 | is_single_sample(s));
    out_number(out, s->sum);
    if (!is_single_sample(s)) {
        out_number(out, s->samples);
        out_number(out, s->minimum);
        out_number(out, s->maximum);
    }
}

static uint64_t decode_row(struct history_stat *s, struct cursor *c)
{
    uint64_t head = cursor_varint(c);
    s->sum = cursor_number(c);
    s->samples = 1;
    s->minimum = s->maximum = s->sum;
    if ((head & 1) == 0) {
        s->samples = cursor_number(c);
        s->minimum = cursor_number(c);
        s->maximum = cursor_number(c);
        c->bad |= s->samples <= 0 || s->minimum > s->maximum;
    }
    return head >> 1;
}

void history_stat_encode(const struct history_stat *s, struct out_buffer *out)
{
    encode_row(0, s, out);
}

void history_stat_decode(struct history_stat *s, struct cursor *c)
{
    c->bad |= decode_row(s, c) != 0;
}

/* ---- rows ---- */

void history_rows_deinit(struct history_rows *r)
{
    free(r->bytes);
    *r = (struct history_rows){0};
}

/* Appends a row, which must be later than all existing ones. */
static void append_row(struct history_rows *r, const struct history_row *row)
{
    struct out_buffer out = {.data = r->bytes, .len = r->len, .cap = r->cap};
    r->last_at = r->len;
    encode_row(row->at - r->last, &row->stat, &out);
    r->before = r->last;
    r->last = row->at;
    r->first = r->n++ == 0 ? row->at : r->first;
    r->bytes = out.data;
    r->len = (uint32_t)out.len;
    r->cap = (uint32_t)out.cap;
}

static void pop_last_row(struct history_rows *r, struct history_row *row)
{
    struct cursor c = {.p = r->bytes + r->last_at, .left = r->len - r->last_at};
    row->at = r->last;
    decode_row(&row->stat, &c);
    r->len = r->last_at;
    r->last = r->before;
    r->n--;
}

/* Re-encodes the rows, omitting those below `to` and merging in `more` if it is not NULL. */
static void rebuild_rows(struct history_rows *r, uint64_t to, const struct history_row *more)
{
    struct history_rows out = {0};
    struct history_reader old;
    history_rows_begin(&old, r);
    while (history_rows_read(&old)) {
        if (more != NULL && more->at < old.row.at) {
            append_row(&out, more);
            more = NULL;
        } else if (more != NULL && more->at == old.row.at) {
            history_stat_merge(&old.row.stat, &more->stat);
            more = NULL;
        }
        if (old.row.at >= to) {
            append_row(&out, &old.row);
        }
    }
    history_rows_deinit(r);
    *r = out;
}

void history_rows_add(struct history_rows *r, const struct history_row *row)
{
    struct history_row sum = *row;
    if (r->n > 0 && row->at < r->last) {
        rebuild_rows(r, 0, row);
        return;
    }
    if (r->n > 0 && row->at == r->last) {
        pop_last_row(r, &sum);
        history_stat_merge(&sum.stat, &row->stat);
    }
    append_row(r, &sum);
}

void history_rows_drop(struct history_rows *r, uint64_t to)
{
    if (r->n > 0 && r->last < to) {
        history_rows_deinit(r);
    } else if (r->n > 0 && r->first < to) {
        rebuild_rows(r, to, NULL);
    }
}

/* ---- reading ---- */

void history_rows_begin(struct history_reader *r, const struct history_rows *rows)
{
    *r = (struct history_reader){.c = {.p = rows->bytes, .left = rows->len}, .left = rows->n};
}

bool history_rows_read(struct history_reader *r)
{
    if (r->left == 0) {
        return false;
    }
    r->left--;
    r->row.at += decode_row(&r->row.stat, &r->c);
    return true;
}

/* ---- snapshots ---- */

void history_rows_encode(const struct history_rows *r, struct out_buffer *out)
{
    out_varint(out, r->n);
    out_varint(out, r->len);
    if (r->len > 0) {
        out_bytes(out, r->bytes, r->len);
    }
}

void history_rows_decode(struct history_rows *r, struct cursor *c)
{
    *r = (struct history_rows){0};
    uint64_t n = cursor_varint(c);
    uint64_t len = cursor_varint(c);
    c->bad |= n > len / ROW_BYTES_MIN || len > c->left;
    if (c->bad) {
        return;
    }
    struct cursor rows = {.p = cursor_take(c, len), .left = len};
    struct history_row row = {0};
    for (uint64_t i = 0; i < n && !rows.bad; i++) {
        uint64_t more = decode_row(&row.stat, &rows);
        rows.bad |= (more == 0 && i > 0) || more > UINT64_MAX / 2 - row.at;
        row.at += more;
        if (!rows.bad) {
            append_row(r, &row);
        }
    }
    c->bad |= rows.bad || rows.left != 0 || r->len != len;
}
