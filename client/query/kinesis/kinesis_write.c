/* kinesis_write.c: writes a parsed SELECT in Sluice's query language.
 *
 * The SELECT's window determines how its streams appear in FROM, and what ROWTIME means:
 *
 *   Kinesis SQL              FROM                       ROWTIME
 *   no window                "S"                        the record's time
 *   GROUP BY STEP(ROWTIME)   tumble("S", size)          the window's end; rounded down, its start
 *   WINDOWED BY STAGGER      stagger("S", size, keys)   the window's end
 *   OVER, stream joins       slide("S", size)           the row's time; in a join, the newest
 *   row's */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "client/query/kinesis/kinesis_write.h"
#include "client/query/db/sql.h"
#include "proto/base.h"

enum { NODE_DEPTH_MAX = 2000 };

static void put_node(struct kda_writer *w, const struct kda_node *n);

/* ---- expressions ---- */

static void put_interval(FILE *out, int64_t us, int64_t months)
{
    static const struct {
        int64_t us;
        const char *name;
    } units[] = {{86400000000, "DAY"}, {3600000000, "HOUR"},  {60000000, "MINUTE"},
                 {1000000, "SECOND"},  {1000, "MILLISECOND"}, {1, "MICROSECOND"}};
    size_t i = 0;
    while (us % units[i].us != 0) {
        i++;
    }
    int64_t n = months != 0 ? months : us / units[i].us;
    fprintf(out, n < 0 ? "INTERVAL (%" PRId64 ") %s" : "INTERVAL %" PRId64 " %s", n,
            months != 0 ? "MONTH" : units[i].name);
}

static void put_clock(struct kda_writer *w, const struct kda_source *of)
{
    const struct kda_select *s = w->s;
    const char *separator = "";
    size_t streams = 0;
    for (size_t i = 0; i < s->n_from; i++) {
        streams += s->from[i]->stream->kind != KDA_TABLE;
    }
    bool newest = of == NULL && streams > 1;
    fputs(newest ? "greatest(" : "", w->out);
    for (size_t i = 0; i < s->n_from; i++) {
        if (of == s->from[i] || (of == NULL && s->from[i]->stream->kind != KDA_TABLE)) {
            fputs(separator, w->out);
            separator = ", ";
            if (!w->unqualified && s->n_from > 1) {
                sql_write(w->out, "%I.", s->from[i]->name);
            }
            fputs("__time", w->out);
        }
    }
    fputs(newest ? ")" : "", w->out);
}

/* Writes ROWTIME. Times from intermediate streams are rounded up to a millisecond, because a
 * window's results are stamped one microsecond before its end. */
static void put_rowtime(struct kda_writer *w, const struct kda_node *n)
{
    bool inner = false;
    for (size_t i = 0; i < w->s->n_from; i++) {
        inner |= w->s->from[i]->stream->kind == KDA_INNER;
    }
    if (w->grouped && !w->in_aggregate) {
        fputs("make_timestamp(epoch_us(window_end))", w->out);
        return;
    }
    fputs(inner ? "make_timestamp((" : "make_timestamp(", w->out);
    put_clock(w, n->source);
    fputs(inner ? " + 999) // 1000 * 1000)" : ")", w->out);
}

static void put_step(struct kda_writer *w, const struct kda_node *n)
{
    bool start =
        w->grouped && !w->in_aggregate && n->of[0]->kind == KDA_ROWTIME && w->window == KDA_TUMBLE;
    if (start && n->us == w->us) {
        fputs("make_timestamp(epoch_us(window_start))", w->out);
        return;
    }
    fputs("time_bucket(", w->out);
    put_interval(w->out, n->us, n->months);
    fputs(", ", w->out);
    if (start) {
        fputs("make_timestamp(epoch_us(window_start))", w->out);
    } else {
        put_node(w, n->of[0]);
    }
    fputs(", TIMESTAMP '1970-01-01')", w->out);
}

static void put_over(struct kda_writer *w, const struct kda_over *o)
{
    fputs(" OVER (", w->out);
    for (size_t i = 0; i < o->n; i++) {
        fputs(i == 0 ? "PARTITION BY " : ", ", w->out);
        put_node(w, o->keys[i]);
    }
    fputs(o->n > 0 ? " ORDER BY " : "ORDER BY ", w->out);
    put_clock(w, NULL);
    if (w->k->version_2 && o->unframed) {
        fputc(')', w->out);
        return;
    }
    if (o->rows >= 0) {
        fprintf(w->out, " ROWS BETWEEN %" PRId64 " PRECEDING AND CURRENT ROW", o->rows);
    } else if (w->k->version_2 && !o->peers && o->us == w->us) {
        /* As in AWS, a row does not see later rows with the same time. */
        fputs(" ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW", w->out);
    } else if (o->us != w->us) { /* otherwise slide() itself limits the frame to this range */
        fprintf(w->out, " + 0 RANGE BETWEEN %" PRId64 " PRECEDING AND CURRENT ROW", o->us);
    }
    fputc(')', w->out);
}

static void put_template(struct kda_writer *w, const struct kda_node *n)
{
    const char *text = w->lenient && n->lenient != NULL ? n->lenient : n->text;
    for (const char *p = text; *p != '\0'; p++) {
        if (*p != '%') {
            fputc(*p, w->out);
            continue;
        }
        p++;
        if (*p == '%') {
            fputc('%', w->out);
        } else if (*p == '*') {
            for (size_t i = 0; i < n->n; i++) {
                fputs(i == 0 ? "" : ", ", w->out);
                put_node(w, n->of[i]);
            }
        } else {
            sluice_assert(*p >= '1' && (size_t)(*p - '1') < n->n);
            put_node(w, n->of[*p - '1']);
        }
    }
}

static void put_column(struct kda_writer *w, const struct kda_node *n)
{
    if (!w->unqualified && n->source != NULL && w->s->n_from > 1) {
        sql_write(w->out, "%I.", n->source->name);
    }
    sql_write(w->out, "%I", n->text);
}

static void put_aggregate(struct kda_writer *w, const struct kda_node *n)
{
    bool inside = w->in_aggregate;
    w->in_aggregate = true;
    put_template(w, n);
    if (n->over != NULL) {
        put_over(w, n->over);
    }
    w->in_aggregate = inside;
}

static void put_node(struct kda_writer *w, const struct kda_node *n)
{
    /* A shared node is written once per use, so the output's length must be limited. */
    if (w->k->failed || ftell(w->out) > KDA_OUT_MAX || w->depth > NODE_DEPTH_MAX) {
        kda_fail(w->k, n->at, "the statement is too long; move part of it to a separate stream");
        return;
    }
    w->depth++;
    switch (n->kind) {
    case KDA_CONSTANT:
        fputs(n->text, w->out);
        break;
    case KDA_TEMPLATE:
        put_template(w, n);
        break;
    case KDA_COLUMN:
        put_column(w, n);
        break;
    case KDA_ROWTIME:
        put_rowtime(w, n);
        break;
    case KDA_CLOCK:
        put_clock(w, n->source);
        break;
    case KDA_STEP:
        put_step(w, n);
        break;
    case KDA_INTERVAL:
        put_interval(w->out, n->us, n->months);
        break;
    case KDA_AGGREGATE:
        put_aggregate(w, n);
        break;
    case KDA_RECORD:
        kda_fail(w->k, n->at,
                 "a record cannot be used as a value; select one of its columns, as in r.COLUMN1");
        break;
    }
    w->depth--;
}

/* ---- clauses ---- */

static void put_stream(struct kda_writer *w, const struct kda_source *s)
{
    static const char *const functions[] = {"", "tumble(", "stagger(", "slide("};
    bool window = w->window != KDA_EACH && s->stream->kind != KDA_TABLE;
    fputs(window ? functions[w->window] : "", w->out);
    sql_write(w->out, "%I", s->stream->name);
    if (window) {
        fputs(", ", w->out);
        put_interval(w->out, w->us, 0);
        w->unqualified = true;
        for (size_t i = 0; i < w->s->keys.n && w->window == KDA_STAGGER; i++) {
            fputs(", ", w->out);
            w->grouped = false;
            put_node(w, w->s->keys.v[i].node);
            w->grouped = true;
        }
        if (w->time != NULL) {
            fputs(", \"time\" := ", w->out);
            put_node(w, w->time);
        }
        w->unqualified = false;
        fputc(')', w->out);
    }
    if (window || strcmp(s->name, s->stream->name) != 0) {
        sql_write(w->out, " AS %I", s->name);
    }
}

/* Writes the join conditions between FROM item i and the earlier streams: of two joined rows, the
 * older must be within its stream's window before the newer. Returns the separator for the next
 * condition. */
static const char *put_join_time_ranges(struct kda_writer *w, size_t i)
{
    const struct kda_source *const *from = (const struct kda_source *const *)w->s->from;
    const char *separator = "";
    for (size_t j = 0; j < i; j++) {
        if (from[i]->stream->kind != KDA_TABLE && from[j]->stream->kind != KDA_TABLE) {
            fputs(separator, w->out);
            put_clock(w, from[j]);
            fputs(" BETWEEN ", w->out);
            put_clock(w, from[i]);
            fprintf(w->out, " - %" PRId64 " AND ", from[j]->over != NULL ? from[j]->over->us : 0);
            put_clock(w, from[i]);
            fprintf(w->out, " + %" PRId64, from[i]->over != NULL ? from[i]->over->us : 0);
            separator = " AND ";
        }
    }
    return separator;
}

/* Rejects any remaining outer join other than a LEFT JOIN with a table. A table is complete,
 * whereas a stream's matching row may still arrive. */
static void check_outer(struct kda_writer *w, const struct kda_source *right)
{
    bool outer = strcmp(right->join, "JOIN") != 0;
    if (outer && right->stream->kind != KDA_TABLE) {
        kda_fail(w->k, right->at,
                 "%s of two streams needs an equality between their columns in ON, and a window on "
                 "the optional side",
                 right->join);
    } else if (outer && strcmp(right->join, "LEFT JOIN") != 0) {
        kda_fail(w->k, right->at,
                 "%s would keep unmatched rows of table %s, which have no time; use LEFT JOIN",
                 right->join, right->stream->name);
    }
}

static void put_from(struct kda_writer *w)
{
    const struct kda_select *s = w->s;
    fputs(" FROM ", w->out);
    put_stream(w, s->from[0]);
    for (size_t i = 1; i < s->n_from && !w->k->failed; i++) {
        check_outer(w, s->from[i]);
        fprintf(w->out, " %s ", s->from[i]->join);
        put_stream(w, s->from[i]);
        fputs(" ON ", w->out);
        const char *separator = put_join_time_ranges(w, i);
        if (s->from[i]->on != NULL) {
            fputs(separator, w->out);
            w->lenient = true; /* an error here would belong to no single row */
            put_node(w, s->from[i]->on);
            w->lenient = false;
        } else if (separator[0] == '\0') {
            fputs("true", w->out);
        }
    }
    if (s->where != NULL) {
        fputs(" WHERE ", w->out);
        w->in_aggregate = true; /* WHERE filters input rows, not windows */
        put_node(w, s->where);
        w->in_aggregate = false;
    }
}

static void put_groups(struct kda_writer *w)
{
    const struct kda_select *s = w->s;
    const struct kda_items *keys = s->distinct ? &s->items : &s->keys;
    if (!s->distinct && !s->grouped && !s->stagger && s->aggregate == NULL) {
        return;
    }
    fputs(" GROUP BY ", w->out);
    for (size_t i = 0; i < keys->n; i++) {
        const struct kda_node *n = keys->v[i].node;
        bool window = w->grouped && (n->kind == KDA_ROWTIME ||
                                     (n->kind == KDA_STEP && n->of[0]->kind == KDA_ROWTIME));
        if (!window && n->kind != KDA_CONSTANT) {
            put_node(w, n);
            fputs(", ", w->out);
        }
        if (window && w->window == KDA_STAGGER) {
            kda_fail(w->k, n->at, "a stagger window starts with its first row; remove ROWTIME");
        }
    }
    fputs("window_start, window_end", w->out);
    if (s->having != NULL) {
        fputs(" HAVING ", w->out);
        put_node(w, s->having);
    }
}

static void put_order(struct kda_writer *w)
{
    const char *separator = " ORDER BY ";
    for (size_t i = 0; i < w->s->order.n && kda_needs_sort(w->s); i++) {
        const struct kda_node *n = w->s->order.v[i].node;
        if (!kda_is_time_step(n) && !(w->grouped && n->kind == KDA_ROWTIME)) {
            fputs(separator, w->out);
            w->lenient = true; /* the row fails later, if its result has this value */
            put_node(w, n);
            w->lenient = false;
            fputs(w->s->order.v[i].descending ? " DESC" : "", w->out);
            fputs(w->s->order.v[i].nulls != NULL ? w->s->order.v[i].nulls : "", w->out);
            separator = ", ";
        }
    }
    if (w->k->version_2 && separator[0] == ',') {
        fputs(KDA_ONE_PARTITION, w->out);
    }
}

/* ---- columns ---- */

static void put_item(struct kda_writer *w, const struct kda_column *c, const char *name,
                     struct kda_node *n)
{
    if (c->declared != NULL && (!w->s->converted || n->kind == KDA_CONSTANT)) {
        struct kda_declared to = {.sql = c->declared, .type = c->type, .length = c->length};
        n = kda_cast(w->k, n, &to);
    }
    put_node(w, n);
    sql_write(w->out, " AS %I", name);
}

static void put_items(struct kda_writer *w, const struct kda_stream *into, const size_t *targets)
{
    const char *separator = "SELECT ";
    for (size_t i = 0; i < into->n; i++) {
        const struct kda_column *c = &into->columns[i];
        size_t from = i;
        for (size_t j = 0; targets != NULL && j <= w->s->items.n; j++) {
            from = j;
            if (j < w->s->items.n && targets[j] == i) {
                break;
            }
        }
        struct kda_node *n =
            from < w->s->items.n ? w->s->items.v[from].node : kda_constant(w->k, KDA_ANY, "NULL");
        for (size_t j = 0; j < c->n_fields && n->kind == KDA_RECORD && j < n->n; j++) {
            fputs(separator, w->out);
            separator = ", ";
            put_item(w, &c->fields[j], kda_format(w->k, "%s.%s", c->name, c->fields[j].name),
                     n->of[j]);
        }
        if (c->n_fields == 0) {
            fputs(separator, w->out);
            separator = ", ";
            put_item(w, c, c->name, n);
        }
    }
}

char *kda_write(struct kda *k, const struct kda_select *s, const struct kda_stream *into,
                const size_t *targets)
{
    char *text = NULL;
    size_t n = 0;
    struct kda_writer w = {.k = k, .s = s, .out = open_memstream(&text, &n)};
    sluice_assert(w.out != NULL);
    if (!k->failed) {
        kda_find_window(&w);
    }
    if (!k->failed) {
        put_items(&w, into, targets);
        put_from(&w);
        put_groups(&w);
        put_order(&w);
    }
    fclose(w.out);
    char *copy = kda_format(k, "%s", text);
    free(text);
    return copy;
}
