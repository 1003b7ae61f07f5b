/* scan.c: see scan.h. The reader fills one batch, and is paused while the caller processes it. */
#include "client/query/shell/scan.h"

#include <stdlib.h>

#include "client/common/source_times.h"
#include "client/lib/aggregate.h"
#include "client/lib/undecided.h"
#include "proto/base.h"
#include "proto/record_extras.h"
#include "proto/util/array.h"
#include "proto/util/cursor.h"
#include "proto/util/err.h"
#include "storage/env.h"
#include "storage/env_uv.h"

enum { BATCH_BYTES = 1 << 20, TIMEOUT_MS = 60000 };

struct shard_reader {
    struct sluice *s;
    struct sluice_reader *reader;
    struct env_task wake;
    struct aggregate_reader aggregate;
    struct scan_row *rows;
    size_t n, cap;
    /* keys and data of the rows; their pointers are set once the batch is complete */
    struct out_buffer bytes;
    uint64_t until_ms, created_s, next_offset;
    struct scan_end end;
    bool has_steps, ended;
    int code;
    char err[ERR_MAX];
};

static void add_row(struct shard_reader *x, const struct batch_record *r, uint64_t offset,
                    uint64_t time_ms)
{
    ARRAY_GROW(x->rows, x->n, x->cap, 1024);
    out_bytes(&x->bytes, r->key, r->key_len);
    out_bytes(&x->bytes, r->data, r->data_len);
    x->rows[x->n++] = (struct scan_row){
        .offset = offset, .time_ms = time_ms, .key_len = r->key_len, .data_len = r->data_len};
}

/* Attaches extras, which may be NULL, to the last row. */
static void add_extras(struct shard_reader *x, const struct batch_extras *extras)
{
    if (extras != NULL) {
        size_t size = extras_packed_size(extras);
        extras_pack(extras, out_room(&x->bytes, size));
        x->rows[x->n - 1].extras_len = (uint32_t)size;
    }
}

static void on_records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    struct shard_reader *x = user;
    x->created_s = b->shard_created_s;
    if (b->time_ms > x->until_ms) { /* arrival times within a shard never decrease */
        x->ended = true;
    }
    for (size_t i = 0; i < b->n && !x->ended; i++) {
        struct batch_record inside;
        if (x->has_steps &&
            (b->v[i].offset >= x->end.offset ||
             record_get_source_ms(sluice_record_extras(b, i), 0) >= x->end.step_ms)) {
            x->end.offset = min_u64(x->end.offset, b->v[i].offset);
            x->ended = true;
            break;
        }
        x->next_offset = b->v[i].offset + 1;
        if (!aggregate_open(&x->aggregate, b->v[i].data, b->v[i].data_len)) {
            const struct batch_extras *extras = sluice_record_extras(b, i);
            add_row(x, &b->v[i], b->v[i].offset,
                    x->has_steps ? record_get_source_ms(extras, b->time_ms) : b->time_ms);
            add_extras(x, extras);
            continue;
        }
        for (uint32_t sub = 0; aggregate_next(&x->aggregate, &inside); sub++) {
            add_row(x, &inside, b->v[i].offset, b->time_ms);
            x->rows[x->n - 1].sub = sub;
        }
    }
    if (x->ended || x->bytes.len >= BATCH_BYTES) {
        sluice_reader_pause(r, true);
        env_stop(sluice_env(x->s));
    }
}

static void on_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct shard_reader *x = user;
    x->ended = true;
    x->code = end->code;
    bool described = end->code == 0 || end->message[0] != '\0';
    err_set(x->err, "%s", described ? end->message : sluice_error_text(end->code));
    env_stop(sluice_env(x->s));
}

static void stop_loop(struct env_task *t)
{
    struct shard_reader *x = container_of(t, struct shard_reader, wake);
    env_stop(sluice_env(x->s));
}

/* Runs one empty iteration of the event loop to update its cached time, which does not advance
 * between calls. */
static void refresh_loop_time(struct shard_reader *x)
{
    env_defer(sluice_env(x->s), &x->wake, stop_loop);
    env_uv_run(sluice_env(x->s));
}

int scan_open(struct sluice *s, const struct scan_options *o, struct shard_reader **out)
{
    struct shard_reader *x = xcalloc(1, sizeof *x);
    x->s = s;
    x->has_steps = o->has_steps;
    x->until_ms = o->has_steps ? UINT64_MAX : o->until_ms;
    x->end = o->end;
    const struct sluice_reader_options options = {.no_follow = o->open,
                                                  .spread = true,
                                                  .timeout_ms = TIMEOUT_MS,
                                                  .max_bytes = BATCH_BYTES,
                                                  .records = on_records,
                                                  .ended = on_ended,
                                                  .user = x};
    refresh_loop_time(x);
    int code =
        sluice_reader_open(sluice_handle(s), o->stream, o->shard, &o->from, &options, &x->reader);
    if (code != 0) {
        free(x);
        return code;
    }
    reader_set_required(x->reader, o->is_partial ? 0 : x->until_ms + (x->until_ms < UINT64_MAX),
                        ", or limit approximate_arrival_time to over a minute before that");
    sluice_reader_pause(x->reader, true);
    *out = x;
    return 0;
}

int64_t scan_next(struct shard_reader *x, const struct scan_row **rows, const char **err)
{
    x->n = x->bytes.len = 0;
    if (!x->ended) {
        refresh_loop_time(x);
        sluice_reader_pause(x->reader, false);
        while (!x->ended && x->bytes.len < BATCH_BYTES) {
            env_uv_run(sluice_env(x->s));
        }
    }
    *err = x->err;
    if (x->code != 0) {
        return -1;
    }
    const uint8_t *p = x->bytes.data;
    for (size_t i = 0; i < x->n; i++) {
        struct scan_row *r = &x->rows[i];
        r->key = p;
        r->data = p + r->key_len;
        p = r->data + r->data_len + r->extras_len;
    }
    *rows = x->rows;
    return (int64_t)x->n;
}

uint64_t scan_shard_created_s(const struct shard_reader *x)
{
    return x->created_s;
}

uint64_t scan_next_offset(const struct shard_reader *x)
{
    return x->next_offset;
}

struct scan_end scan_get_end(const struct shard_reader *x)
{
    return x->end;
}

void scan_close(struct shard_reader *x)
{
    sluice_reader_close(x->reader);
    aggregate_reader_deinit(&x->aggregate);
    free(x->rows);
    out_free(&x->bytes);
    free(x);
}
