/* metric_history.c: see metric_history.h. */
#include "server/state/history/metric_history.h"

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/lower_bound.h"
#include "proto/util/varint.h"
#include "server/state/history/history_evict.h"

enum {
    SERIES_BYTES = 160,
    REPORTER_BYTES_MIN = 6,
    SHARES = 64 /* retention is shortened in steps of 1/SHARES */,
    SLACK = 8
};

const struct history_tier history_tiers[HISTORY_TIERS] = {
    {.minutes = 1, .rows = 180}, {.minutes = 5, .rows = 576}, {.minutes = 60, .rows = 840}};

/* ---- series ---- */

static void series_free(struct history_series *s)
{
    for (unsigned t = 0; t < HISTORY_TIERS; t++) {
        history_rows_deinit(&s->tiers[t]);
    }
    free(s->key);
    free(s);
}

void metric_history_deinit(struct metric_history *h)
{
    for (uint32_t i = 0; i < h->n; i++) {
        series_free(h->v[i]);
    }
    free(h->v);
    free(h->heard);
    *h = (struct metric_history){0};
}

uint32_t history_lower_bound(const struct metric_history *h, const char *key)
{
    return LOWER_BOUND(i, h->n, strcmp(h->v[i]->key, key) < 0);
}

static struct history_series *series_get_or_add(struct metric_history *h, const char *key)
{
    uint32_t at = history_lower_bound(h, key);
    if (at < h->n && strcmp(h->v[at]->key, key) == 0) {
        return h->v[at];
    }
    ARRAY_GROW(h->v, h->n, h->cap, 16);
    memmove(h->v + at + 1, h->v + at, (h->n - at) * sizeof(void *));
    h->n++;
    h->v[at] = xcalloc(1, sizeof *h->v[at]);
    h->v[at]->key = xstrdup(key);
    return h->v[at];
}

static uint64_t series_bytes(const struct history_series *s)
{
    uint64_t bytes = SERIES_BYTES + strlen(s->key);
    for (unsigned t = 0; t < HISTORY_TIERS; t++) {
        bytes += s->tiers[t].len;
    }
    return bytes;
}

uint64_t history_bytes(const struct metric_history *h)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        bytes += series_bytes(h->v[i]);
    }
    return bytes;
}

unsigned history_tier_for(uint32_t minutes)
{
    unsigned t = HISTORY_TIERS - 1;
    while (t > 0 && minutes % history_tiers[t].minutes != 0) {
        t--;
    }
    return t;
}

/* ---- retention and size limits ---- */

/* Returns the number of the oldest row that a tier retains at now_ms, with retention scaled by
 * shares / SHARES. */
static uint64_t oldest_retained_row(unsigned tier, uint64_t now_ms, unsigned shares)
{
    uint64_t now = now_ms / HISTORY_MINUTE_MS / history_tiers[tier].minutes;
    uint64_t kept = (uint64_t)history_tiers[tier].rows * shares / SHARES;
    return now > kept ? now - kept : 0;
}

static void drop_old_rows(struct metric_history *h, uint64_t now_ms, unsigned shares)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        struct history_series *s = h->v[i];
        uint32_t rows = 0;
        for (unsigned t = 0; t < HISTORY_TIERS; t++) {
            history_rows_drop(&s->tiers[t], oldest_retained_row(t, now_ms, shares));
            rows += s->tiers[t].n;
        }
        if (rows == 0) {
            series_free(s);
        } else {
            h->v[kept++] = s;
        }
    }
    h->n = kept;
}

static bool series_is_expired(const struct history_series *s, uint64_t now_ms)
{
    bool rows = false;
    for (unsigned t = 0; t < HISTORY_TIERS; t++) {
        rows |= s->tiers[t].n > 0 && s->tiers[t].last >= oldest_retained_row(t, now_ms, SHARES);
    }
    return !rows;
}

/* Removes the series whose rows have all expired. */
static void drop_expired_series(struct metric_history *h, uint64_t now_ms)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        if (series_is_expired(h->v[i], now_ms)) {
            series_free(h->v[i]);
        } else {
            h->v[kept++] = h->v[i];
        }
    }
    h->n = kept;
}

static int by_number(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint64_t written_at(const struct history_series *s)
{
    return s->tiers[1].n > 0 ? s->tiers[1].last : 0;
}

void history_evict(struct metric_history *h, const bool *eligible, uint32_t count)
{
    uint64_t *times = xcalloc(h->n, sizeof *times);
    for (uint32_t i = 0; i < h->n; i++) {
        times[i] = eligible == NULL || eligible[i] ? written_at(h->v[i]) : UINT64_MAX;
    }
    qsort(times, h->n, sizeof *times, by_number);
    uint32_t left = count;
    uint64_t until = times[left - 1];
    free(times);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        if (left > 0 && (eligible == NULL || eligible[i]) && written_at(h->v[i]) <= until) {
            series_free(h->v[i]);
            left--;
        } else {
            h->v[kept++] = h->v[i];
        }
    }
    h->n = kept;
}

static void shrink_to(struct metric_history *h, uint64_t bytes_max, uint64_t series_max,
                      uint64_t now_ms)
{
    uint64_t limit = bytes_max;
    for (unsigned shares = SHARES; shares > 0 && history_bytes(h) > limit;
         shares = shares * 3 / 4) {
        drop_old_rows(h, now_ms, shares);
        /* go below the limit, so that this is not repeated immediately */
        limit = bytes_max / SLACK * (SLACK - 1);
    }
    while (h->n > series_max || history_bytes(h) > bytes_max) {
        history_evict(h, NULL, h->n / SLACK + 1);
    }
}

/* Returns a view of the series of the account that has most of them, or most bytes. */
static struct metric_history find_heaviest_account(const struct metric_history *h, bool by_count)
{
    struct metric_history heaviest = {.v = h->v};
    uint64_t most = 0;
    for (uint32_t i = 0; i < h->n;) {
        struct metric_history account = {.v = h->v + i};
        const char *first = h->v[i]->key;
        const size_t prefix = strcspn(first, "\x1f") + 1;
        for (; i < h->n && strncmp(h->v[i]->key, first, prefix) == 0; i++) {
            account.n++;
        }
        const uint64_t weight = by_count ? account.n : history_bytes(&account);
        heaviest = weight > most ? account : heaviest;
        most = max_u64(most, weight);
    }
    return heaviest;
}

static void enforce_limits(struct metric_history *h, uint64_t now_ms)
{
    drop_expired_series(h, now_ms);
    if (!h->by_account) {
        shrink_to(h, HISTORY_BYTES_MAX, HISTORY_SERIES_MAX, now_ms);
        return;
    }
    while (h->n > HISTORY_SERIES_MAX || history_bytes(h) > HISTORY_BYTES_MAX) {
        const bool by_count = h->n > HISTORY_SERIES_MAX;
        struct metric_history account = find_heaviest_account(h, by_count);
        const uint32_t before = account.n, end = (uint32_t)(account.v - h->v) + before;
        shrink_to(&account, history_bytes(&account) - !by_count, before - by_count, now_ms);
        memmove(account.v + account.n, h->v + end, (h->n - end) * sizeof(void *));
        h->n -= before - account.n;
    }
}

/* ---- reports ---- */

void history_point_encode(struct history_point *f, const char *key, const struct history_row *row,
                          struct out_buffer *out)
{
    size_t same = 0;
    while (key[same] != '\0' && key[same] == f->key[same]) {
        same++;
    }
    size_t more = strlen(key + same);
    sluice_assert(same + more <= HISTORY_KEY_MAX);
    memcpy(f->key + same, key + same, more + 1);
    out_varint(out, same);
    out_varint(out, more);
    out_bytes(out, key + same, more);
    out_varint(out, row->at);
    history_stat_encode(&row->stat, out);
}

bool history_point_next(struct history_point *f, struct cursor *c)
{
    if (c->bad || c->left == 0) {
        return false;
    }
    uint64_t same = cursor_varint(c);
    uint64_t more = cursor_varint(c);
    c->bad |= same > HISTORY_KEY_MAX || more > HISTORY_KEY_MAX || same + more > HISTORY_KEY_MAX ||
              memchr(f->key, '\0', same) != NULL;
    const void *p = c->bad ? NULL : cursor_take(c, more);
    if (p == NULL) {
        return false;
    }
    memcpy(f->key + same, p, more);
    f->key[same + more] = '\0';
    f->row.at = cursor_varint(c);
    history_stat_decode(&f->row.stat, c);
    return !c->bad;
}

void history_report_encode(const struct history_report *r, struct out_buffer *out)
{
    out_u32(out, r->node);
    out_u64(out, r->life);
    out_u64(out, r->number);
    out_u32(out, (uint32_t)r->len);
    out_bytes(out, r->points, r->len);
}

static bool key_ok(const char *key)
{
    char copy[HISTORY_KEY_MAX + 1];
    struct history_name name;
    memcpy(copy, key, strlen(key) + 1);
    return history_key_parse(&name, copy);
}

void history_report_decode(struct history_report *r, struct cursor *c)
{
    r->node = cursor_u32(c);
    r->life = cursor_u64(c);
    r->number = cursor_u64(c);
    r->len = cursor_u32(c);
    r->points = cursor_take(c, r->len);
    struct history_point f = {0};
    struct cursor all = {.p = r->points, .left = c->bad ? 0 : r->len};
    while (history_point_next(&f, &all)) {
        all.bad |= !key_ok(f.key);
    }
    c->bad |= all.bad || all.left != 0 || r->len > HISTORY_REPORT_MAX;
}

static void series_add_point(struct history_series *s, const struct history_row *minute,
                             uint64_t now_ms)
{
    for (unsigned t = 0; t < HISTORY_TIERS; t++) {
        struct history_row row = {.at = minute->at / history_tiers[t].minutes,
                                  .stat = minute->stat};
        uint64_t from = oldest_retained_row(t, now_ms, SHARES);
        if (row.at >= from) {
            history_rows_add(&s->tiers[t], &row);
        }
        if (s->tiers[t].n > 0 && s->tiers[t].first + history_tiers[t].rows / SLACK < from) {
            /* drop rows in bulk, which costs the same as dropping one */
            history_rows_drop(&s->tiers[t], from);
        }
    }
}

/* Records a report's number for its node. Returns false if the report is a duplicate or stale. */
static bool accept_report(struct metric_history *h, const struct history_report *r)
{
    uint32_t at = 0;
    while (at < h->n_heard && h->heard[at].node < r->node) {
        at++;
    }
    struct history_reporter *x = &h->heard[at];
    bool known = at < h->n_heard && x->node == r->node;
    if (known && (x->life > r->life || (x->life == r->life && x->number >= r->number))) {
        return false;
    }
    if (!known) {
        h->heard = xrealloc(h->heard, (h->n_heard + 1) * sizeof *h->heard);
        x = &h->heard[at];
        memmove(x + 1, x, (h->n_heard++ - at) * sizeof *x);
    }
    *x = (struct history_reporter){.node = r->node, .life = r->life, .number = r->number};
    return true;
}

void history_apply_report(struct metric_history *h, const struct history_report *r, uint64_t now_ms)
{
    if (!accept_report(h, r)) {
        return;
    }
    struct history_point f = {0};
    struct cursor c = {.p = r->points, .left = r->len};
    while (history_point_next(&f, &c)) {
        if (f.row.at <= (now_ms + HISTORY_AHEAD_MS) / HISTORY_MINUTE_MS) {
            series_add_point(series_get_or_add(h, f.key), &f.row, now_ms);
        }
    }
    enforce_limits(h, now_ms);
}

/* ---- snapshots ----
 *
 *   varint node count, each: u32 node | varint incarnation | varint report number
 *   varint series count, each: u16 key length | key | rows of each tier */

void history_encode(const struct metric_history *h, struct out_buffer *out)
{
    size_t bytes = history_bytes(h);
    out_room(out, bytes); /* reserve the buffer once, as the history may be large */
    out->len -= bytes;
    out_varint(out, h->n_heard);
    for (uint32_t i = 0; i < h->n_heard; i++) {
        out_u32(out, h->heard[i].node);
        out_varint(out, h->heard[i].life);
        out_varint(out, h->heard[i].number);
    }
    out_varint(out, h->n);
    for (uint32_t i = 0; i < h->n; i++) {
        out_long(out, h->v[i]->key);
        for (unsigned t = 0; t < HISTORY_TIERS; t++) {
            history_rows_encode(&h->v[i]->tiers[t], out);
        }
    }
}

static void decode_reporters(struct metric_history *h, struct cursor *c)
{
    uint64_t n = cursor_varint(c);
    c->bad |= n > c->left / REPORTER_BYTES_MIN; /* removed nodes stay in the list */
    h->heard = n > 0 && !c->bad ? xcalloc(n, sizeof *h->heard) : NULL;
    for (uint64_t i = 0; i < n && !c->bad; i++) {
        struct history_reporter *x = &h->heard[h->n_heard++];
        x->node = cursor_u32(c);
        x->life = cursor_varint(c);
        x->number = cursor_varint(c);
        c->bad |= i > 0 && x->node <= h->heard[i - 1].node;
    }
}

void history_decode(struct metric_history *h, struct cursor *c)
{
    *h = (struct metric_history){0};
    decode_reporters(h, c);
    uint64_t n = cursor_varint(c);
    c->bad |= n > HISTORY_SERIES_MAX;
    h->v = n > 0 && !c->bad ? xcalloc(n, sizeof(void *)) : NULL;
    h->cap = h->v != NULL ? (uint32_t)n : 0;
    for (uint64_t i = 0; i < n && !c->bad; i++) {
        char key[HISTORY_KEY_MAX + 1];
        char *at = key;
        char *text = cursor_long(c, HISTORY_KEY_MAX, &at);
        c->bad |= text == NULL || !key_ok(text) || (i > 0 && strcmp(h->v[i - 1]->key, text) >= 0);
        if (c->bad) {
            return;
        }
        struct history_series *s = xcalloc(1, sizeof *s);
        h->v[h->n++] = s;
        s->key = xstrdup(text);
        for (unsigned t = 0; t < HISTORY_TIERS; t++) {
            history_rows_decode(&s->tiers[t], c);
        }
    }
}
