/* engine_errors.c: records that do not fit, and rows that came too late, as JSON for the stream of errors. */
#include <stdio.h>

#include "client/query/engine/encode.h"
#include "client/query/engine/engine_impl.h"
#include "client/query/db/sql.h"
#include "proto/seqno.h"
#include "proto/util/err.h"

enum { DATA_MAX = 512 << 10, LINES_MAX = 10 /* of a table that are told */ };

static void text(struct out_buffer *out, const char *name, const char *value, size_t n)
{
    out_u8(out, ',');
    encode_name(out, name);
    encode_text(out, value, n);
}

static void begin(struct engine *e, const char *reason, size_t record)
{
    struct said *o = &e->run.outputs;
    char line[32];
    said_begin(o, ENGINE_ERRORS, record, NULL, 0);
    out_append(&o->bytes, "{\"reason\":", 10);
    encode_text(&o->bytes, reason, strnlen(reason, ENGINE_ERROR_MAX));
    int n = snprintf(line, sizeof line, ",\"line\":%u", e->run.of->is->line);
    out_append(&o->bytes, line, (size_t)n);
}

void error_record(struct engine *e, size_t at, const struct block_row *row, const char *reason)
{
    struct said *o = &e->run.outputs;
    if (e->run.lines && e->run.told++ >= LINES_MAX) {
        return;
    }
    if (e->run.lines) {
        char said[ERR_MAX + 60];
        snprintf(said, sizeof said, "line %zu of a reference table is left out: %s", at + 1,
                 reason);
        e->run.to->log(e->run.to->user, said);
        return;
    }
    if (e->run.failed[at / 64] >> (at % 64) & 1) {
        return; /* another statement has told it */
    }
    e->run.failed[at / 64] |= 1ULL << (at % 64);
    begin(e, reason, at);
    if (!e->run.task->o.partition) {
        const struct engine_record *r = &e->run.records[at];
        const struct engine_task_options *task = &e->run.task->o;
        const struct seqno n = {.shard_created_s = task->created_s,
                                .shard = task->shard,
                                .offset = r->offset,
                                .time_s = r->time_ms / 1000};
        char shard[32], number[SEQNO_TEXT_MAX];
        seqno_format(&n, number);
        snprintf(shard, sizeof shard, "shardId-%012u", task->shard);
        text(&o->bytes, "stream", task->stream, strlen(task->stream));
        text(&o->bytes, "shard_id", shard, strlen(shard));
        text(&o->bytes, "sequence_number", number, strlen(number));
        text(&o->bytes, "data", r->data, min_u64(r->data_len, DATA_MAX));
    }
    (void)row;
    out_u8(&o->bytes, '}');
    said_end(o);
}

/* ---- rows of windows ---- */

static void each_row(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    struct said *o = &e->run.outputs;
    const struct engine_feed *f = e->run.feed;
    size_t n = f->late.n;
    struct out_buffer *names = xcalloc(n + 1, sizeof *names);
    for (size_t i = 0; i < n; i++) {
        encode_name(&names[i], f->late.names[i]);
    }
    begin(e, e->run.reason, e->run.at);
    out_append(&o->bytes, ",\"row\":", 7);
    encode_json_row(&o->bytes, c, names, n, row);
    out_u8(&o->bytes, '}');
    said_end(o);
    for (size_t i = 0; i < n; i++) {
        out_free(&names[i]);
    }
    free(names);
}

bool error_rows(struct engine *e, struct engine_statement *s, struct engine_feed *f,
                const struct out_buffer *rows, const char *reason)
{
    char why[ERR_MAX];
    if (f->late.statement == NULL) {
        struct sql sql;
        sql_begin(&sql);
        fputs("SELECT make_timestamptz(__time) AS \"time\", __n AS \"records\"", sql.out);
        for (size_t i = 0; i < f->is->columns.n; i++) {
            fputs(", ", sql.out);
            sql_name(sql.out, f->is->columns.v[i].name);
        }
        fprintf(sql.out, " FROM %s", f->name);
        fclose(sql.out);
        f->kept.n_spans = 0;
        bool ok = prepared_open(&f->late, e->duckdb, sql.text, 0, NULL, why);
        free(sql.text);
        if (!ok) {
            return engine_fail(e, "line %u: %.900s", s->is->line, why);
        }
    }
    const struct row_span all = {
        .p = rows->data, .end = rows->data + rows->len, .from = INT64_MIN, .until = INT64_MAX};
    f->kept.spans = &all;
    f->kept.n_spans = 1;
    e->run.of = s;
    e->run.feed = f;
    e->run.reason = reason;
    bool ok = prepared_run(&f->late, each_row, e, why);
    f->kept.n_spans = 0;
    return ok || engine_fail(e, "line %u: %.900s", s->is->line, why);
}
