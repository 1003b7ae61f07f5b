/* engine_task.c: tasks, and what a call does around the work itself. */
#include "client/query/engine/engine_impl.h"
#include "proto/util/err.h"

enum { ROOM_KEPT = 32 << 20 }; /* for the next call */

struct engine_task *engine_task_open(struct engine *e, const struct engine_task_options *o)
{
    struct engine_task *t = xcalloc(1, sizeof *t);
    *t = (struct engine_task){.engine = e,
                              .o = *o,
                              .stream = xstrdup(o->stream),
                              .origin = BLOCK_PARTITIONS,
                              .told = BLOCK_NEVER};
    t->o.stream = t->stream;
    for (size_t i = 0; i < e->plan->n_relations && !o->partition; i++) {
        const struct engine_relation *r = &e->relations[i];
        if (r->stream != NULL && strcmp(r->stream, o->stream) == 0) {
            t->origin = r->origins[0];
        }
    }
    if (o->partition) {
        windows_open(t);
    }
    return t;
}

void engine_task_close(struct engine_task *t)
{
    if (t->o.partition) {
        windows_close(t);
    }
    out_free(&t->restored);
    free(t->stream);
    free(t);
}

/* What a call that failed has left. */
static void clear(struct engine *e)
{
    for (size_t i = 0; i < e->plan->n_relations; i++) {
        e->relations[i].portion.len = e->relations[i].n = e->relations[i].rows.n_spans = 0;
    }
    for (size_t i = 0; i < e->n_feeds; i++) {
        e->feeds[i]->kept.n_spans = 0;
    }
    e->now.n_spans = 0;
    e->run.from = e->run.until = 0;
    e->run.lines = false;
    blocks_clear(e);
}

bool engine_run(struct engine_task *t, const struct engine_input *in, const struct engine_sink *to,
                struct engine_counts *counts, char why[ERR_MAX])
{
    struct engine *e = t->engine;
    struct engine_run *r = &e->run;
    r->task = t;
    r->records = in->records;
    r->n = in->n;
    r->why = why;
    r->broken = false;
    r->result_time = BLOCK_NEVER;
    r->to = to;
    r->clock =
        !t->o.partition && in->n > 0 ? (int64_t)in->records[in->n - 1].time_ms * 1000 : BLOCK_NEVER;
    r->rows = r->late = r->failed_rows = r->strange = 0;
    r->faults = r->told = 0;
    r->outputs.n = r->outputs.bytes.len = 0;
    r->failed = xrealloc(r->failed, (in->n / 64 + 1) * sizeof *r->failed);
    memset(r->failed, 0, (in->n / 64 + 1) * sizeof *r->failed);
    clear(e);
    bool ok = t->o.partition ? engine_partition_run(t, in) : engine_source_run(t, in);
    ok = ok && !r->broken;
    if (ok) {
        for (size_t i = 0; i < in->n; i++) {
            r->failed_rows += r->failed[i / 64] >> (i % 64) & 1;
        }
        for (size_t i = 0; i < r->outputs.n; i++) {
            r->rows += r->outputs.v[i].target >= 0;
        }
        *counts =
            (struct engine_counts){.rows = r->rows, .late = r->late, .failed = r->failed_rows};
        said_tell(&r->outputs, to);
        if (r->outputs.bytes.cap > ROOM_KEPT) {
            said_free(&r->outputs);
        }
    }
    t->used = true;
    return ok;
}
