/* engine_tables.c: reference tables. Their parts come through the hidden stream; a table is replaced when all parts of a later
 * load are there. So each partition has it at the same place among its records, whoever runs it. */
#include <stdio.h>

#include "client/query/engine/engine_impl.h"
#include "proto/util/err.h"

static void drop_parts(struct engine_table *x)
{
    for (uint32_t i = 0; i < x->n_parts; i++) {
        out_free(&x->parts[i]);
    }
    free(x->parts);
    x->parts = NULL;
    x->n_parts = x->n_there = 0;
}

void tables_close(struct engine_task *t)
{
    for (size_t i = 0; i < t->engine->plan->n_relations; i++) {
        drop_parts(&t->tables[i]);
        out_free(&t->tables[i].rows);
    }
    free(t->tables);
}

/* ---- the file ---- */

/* Behind the line that begins at p: in CSV a quoted value may have line breaks. */
static const char *line_end(const char *p, const char *end, bool csv)
{
    bool quoted = false;
    while (p < end && (*p != '\n' || quoted)) {
        quoted ^= csv && *p == '"';
        p++;
    }
    return p < end ? p + 1 : p;
}

static void each_row(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    size_t at = block_row_begin(&e->run.merged, 0, 1, NULL, 0);
    for (size_t i = 0; i < e->run.n_merged; i++) {
        cells_put(&c[i], row, &e->run.merged);
    }
    block_row_end(&e->run.merged, at);
}

/* Reads the lines as records into rows. */
static bool read_lines(struct engine_task *t, unsigned i, const struct out_buffer *file)
{
    struct engine *e = t->engine;
    struct engine_relation *r = &e->relations[i];
    struct engine_run before = e->run;
    const char *p = (const char *)file->data, *end = p + file->len;
    struct engine_record *lines = NULL;
    size_t n = 0, cap = 0;
    char why[ERR_MAX];
    if (r->format.csv && p < end) {
        const char *first = p;
        p = line_end(p, end, true);
        if (!record_format_header(&r->format, first, (size_t)(p - first))) {
            char said[200];
            snprintf(
                said, sizeof said,
                "the first line of table %.60s names none of its columns, so all are empty: is "
                "'%c' between them?",
                r->is->name, r->format.separator);
            e->run.to->log(e->run.to->user, said);
        }
    }
    while (p < end) {
        const char *line = p;
        p = line_end(p, end, r->format.csv);
        size_t len = (size_t)(p - line);
        while (len > 0 && (line[len - 1] == '\n' || line[len - 1] == '\r')) {
            len--;
        }
        if (len == 0) {
            continue;
        }
        if (n == cap) {
            cap = cap * 2 + 64;
            lines = xrealloc(lines, cap * sizeof *lines);
        }
        lines[n++] = (struct engine_record){.data = line, .data_len = (uint32_t)len};
    }
    e->run.records = lines;
    e->run.from = 0;
    e->run.until = n;
    e->run.lines = true;
    e->run.merged = (struct out_buffer){0};
    e->run.n_merged = r->lines.n;
    bool ok = prepared_run(&r->lines, each_row, e, why);
    struct engine_table *x = &t->tables[i];
    if (ok) {
        uint64_t more = e->run.merged.len - x->rows.len;
        t->kept += more;
        e->kept += more;
        out_free(&x->rows);
        x->rows = e->run.merged;
    } else {
        out_free(&e->run.merged);
    }
    free(lines);
    before.outputs = e->run.outputs; /* may have errors */
    e->run = before;
    return ok || engine_fail(e, "the table %s cannot be read: %.900s", r->is->name, why);
}

/* ---- parts ---- */

static bool take(struct engine_task *t, unsigned i, const struct block_table_part *p)
{
    struct engine_table *x = &t->tables[i];
    if ((x->loaded && p->load <= x->load) || p->load < x->next) {
        return true; /* an older load */
    }
    if (p->load != x->next || x->n_parts != p->parts) {
        drop_parts(x);
        x->next = p->load;
        x->n_parts = p->parts;
        x->parts = xcalloc(p->parts, sizeof *x->parts);
    }
    if (x->parts[p->part].data != NULL) {
        return true; /* it was sent twice */
    }
    out_reserve(&x->parts[p->part], 1);
    out_append(&x->parts[p->part], p->data, p->len);
    if (++x->n_there < x->n_parts) {
        return true;
    }
    struct out_buffer file = {0};
    out_reserve(&file, 1);
    for (uint32_t k = 0; k < x->n_parts; k++) {
        out_append(&file, x->parts[k].data, x->parts[k].len);
    }
    drop_parts(x);
    x->load = p->load;
    x->loaded = true;
    bool ok = read_lines(t, i, &file);
    out_free(&file);
    return ok;
}

bool tables_take(struct engine_task *t, struct cursor *c)
{
    const struct plan *plan = t->engine->plan;
    struct block_table_part p;
    if (!block_take_table_part(c, &p) || p.parts > TABLE_PARTS_MAX) {
        return engine_fail(t->engine, "a part of a reference table is damaged");
    }
    bool ok = true;
    for (unsigned i = 0; i < plan->n_relations && ok; i++) {
        const struct plan_relation *r = &plan->relations[i];
        ok = r->kind != PLAN_TABLE || r->of != p.table || take(t, i, &p);
    }
    return ok;
}

bool tables_show(struct engine_task *t, unsigned s)
{
    struct engine *e = t->engine;
    bool there = true;
    for (size_t f = 0; f < e->plan->statements[s].n_feeds; f++) {
        unsigned i = e->plan->statements[s].feeds[f].relation;
        struct engine_relation *r = &e->relations[i];
        if (r->is->kind != PLAN_TABLE) {
            continue;
        }
        there = there && t->tables[i].loaded;
        r->span = (struct row_span){.p = t->tables[i].rows.data,
                                    .end = t->tables[i].rows.data + t->tables[i].rows.len,
                                    .from = INT64_MIN,
                                    .until = INT64_MAX};
        r->rows.spans = &r->span;
        r->rows.n_spans = t->tables[i].rows.len > 0;
    }
    return there;
}
