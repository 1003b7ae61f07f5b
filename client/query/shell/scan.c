/* scan.c: see scan.h. A reader fills a portion and is paused, while the caller works on it. */
#include "client/query/shell/scan.h"

#include <stdlib.h>
#include <string.h>

#include "client/aggregate.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "storage/env.h"
#include "storage/env_uv.h"

enum { PORTION_BYTES = 1 << 20, TIMEOUT_MS = 60000 };

struct scan {
    struct sluice *s;
    struct sluice_reader *reader;
    struct env_task wake;
    struct aggregate_reader aggregate;
    struct scan_row *rows;
    size_t n, cap;
    uint8_t
        *bytes; /* rows point to places in it, which become addresses when the portion is whole */
    size_t n_bytes, cap_bytes;
    uint64_t until_ms, created_s, next_offset;
    bool ended;
    int code;
    char why[ERR_MAX];
};

static size_t keep(struct scan *x, const void *p, size_t n)
{
    if (x->n_bytes + n > x->cap_bytes) {
        x->cap_bytes = (x->n_bytes + n) * 2;
        x->bytes = xrealloc(x->bytes, x->cap_bytes);
    }
    memcpy(x->bytes + x->n_bytes, p, n);
    x->n_bytes += n;
    return x->n_bytes - n;
}

static void add(struct scan *x, const struct batch_record *r, uint64_t offset, uint64_t time_ms)
{
    if (x->n == x->cap) {
        x->cap = x->cap * 2 + 1024;
        x->rows = xrealloc(x->rows, x->cap * sizeof *x->rows);
    }
    keep(x, r->key, r->key_len);
    keep(x, r->data, r->data_len);
    x->rows[x->n++] = (struct scan_row){
        .offset = offset, .time_ms = time_ms, .key_len = r->key_len, .data_len = r->data_len};
}

static void records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    struct scan *x = user;
    x->created_s = b->shard_created_s;
    if (b->time_ms > x->until_ms) { /* arrival times of a shard never go back */
        x->ended = true;
    }
    for (size_t i = 0; i < b->n && !x->ended; i++) {
        struct batch_record inside;
        x->next_offset = b->v[i].offset + 1;
        if (!aggregate_open(&x->aggregate, b->v[i].data, b->v[i].data_len)) {
            add(x, &b->v[i], b->v[i].offset, b->time_ms);
            continue;
        }
        while (aggregate_next(&x->aggregate, &inside)) {
            add(x, &inside, b->v[i].offset, b->time_ms);
        }
    }
    if (x->ended || x->n_bytes >= PORTION_BYTES) {
        sluice_reader_pause(r, true);
        env_stop(sluice_env(x->s));
    }
}

static void ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct scan *x = user;
    x->ended = true;
    x->code = end->code;
    err_set(x->why, "%s", end->message[0] != '\0' ? end->message : sluice_error_text(end->code));
    env_stop(sluice_env(x->s));
}

static void stop(struct env_task *t)
{
    struct scan *x = container_of(t, struct scan, wake);
    env_stop(sluice_env(x->s));
}

/* The loop's time stood still while the caller was away: an empty turn brings it up to date. */
static void enter(struct scan *x)
{
    env_defer(sluice_env(x->s), &x->wake, stop);
    env_uv_run(sluice_env(x->s));
}

int scan_open(struct sluice *s, const struct scan_options *o, struct scan **out)
{
    struct scan *x = xcalloc(1, sizeof *x);
    x->s = s;
    x->until_ms = o->until_ms;
    const struct sluice_reader_options options = {.no_follow = o->open,
                                                  .spread = true,
                                                  .timeout_ms = TIMEOUT_MS,
                                                  .max_bytes = PORTION_BYTES,
                                                  .records = records,
                                                  .ended = ended,
                                                  .user = x};
    enter(x);
    int code =
        sluice_reader_open(sluice_handle(s), o->stream, o->shard, &o->from, &options, &x->reader);
    if (code != 0) {
        free(x);
        return code;
    }
    sluice_reader_pause(x->reader, true);
    *out = x;
    return 0;
}

int64_t scan_next(struct scan *x, const struct scan_row **rows, const char **why)
{
    x->n = x->n_bytes = 0;
    if (!x->ended) {
        enter(x);
        sluice_reader_pause(x->reader, false);
        while (!x->ended && x->n_bytes < PORTION_BYTES) {
            env_uv_run(sluice_env(x->s));
        }
    }
    *why = x->why;
    if (x->code != 0) {
        return -1;
    }
    const uint8_t *p = x->bytes;
    for (size_t i = 0; i < x->n; i++) {
        struct scan_row *r = &x->rows[i];
        r->key = p;
        r->data = p + r->key_len;
        p = r->data + r->data_len;
    }
    *rows = x->rows;
    return (int64_t)x->n;
}

uint64_t scan_shard_created_s(const struct scan *x)
{
    return x->created_s;
}

uint64_t scan_next_offset(const struct scan *x)
{
    return x->next_offset;
}

void scan_close(struct scan *x)
{
    sluice_reader_close(x->reader);
    aggregate_reader_deinit(&x->aggregate);
    free(x->rows);
    free(x->bytes);
    free(x);
}
