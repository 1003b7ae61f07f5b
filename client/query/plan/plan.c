/* plan.c: see plan.h. What a statement goes through:
 *
 *   draft_read()    its tree, and the streams and tables in it      plan_places.c
 *   draft_target()  where it writes to                              plan_streams.c
 *   draft_check()   what is wrong with it                           plan_check.c
 *   draft_spread()  by which keys its rows can be taken apart       plan_spread.c, plan_from.c
 *   draft_feeds()   what is sent                                    plan_feeds.c
 *   draft_reduce()  or counts and sums of it                        plan_reduce.c
 *   draft_build()   its SQL                                         plan_build.c, plan_slide.c */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/kinesis/kinesis.h"
#include "client/query/plan/planner.h"
#include "client/query/db/rows.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/util/err.h"

enum { TEXT_MAX = 100000 };

struct work {
    struct planner planner;
    struct script_statement script[PLAN_STATEMENTS_MAX * 2];
    size_t n_script;
    struct draft drafts[PLAN_STATEMENTS_MAX];
    size_t n;
};

/* ---- functions that DuckDB has ---- */

static bool take_function(void *user, const struct row_text *v, size_t n)
{
    struct planner *p = user;
    char name[SCRIPT_NAME_MAX];
    snprintf(name, sizeof name, "%.*s", (int)v[0].n, v[0].p);
    json_object_set_new(n > 1 && v[1].n == 9 ? p->aggregates : p->changing, name, json_true());
    return true;
}

static bool learn_functions(struct planner *p)
{
    static const char sql[] = "SELECT DISTINCT function_name, CASE WHEN function_type = "
                              "'aggregate' THEN 'aggregate' ELSE 'changing' END FROM "
                              "duckdb_functions() WHERE function_type = 'aggregate' OR "
                              "(function_type = 'scalar' AND stability <> 'CONSISTENT' "
                              "AND function_name <> 'error') OR (function_type = 'macro' AND "
                              "macro_definition ILIKE '%current_%')";
    const struct rows_sink sink = {.row = take_function, .user = p};
    char why[ERR_MAX];
    p->aggregates = planner_own_tree(p, json_object());
    p->changing = planner_own_tree(p, json_object());
    p->types = planner_own_tree(p, json_object());
    json_object_set_new(p->changing, "reservoir_quantile", json_true());
    return rows_run(p->duckdb, sql, &sink, why) || planner_fail(p, NULL, "DuckDB: %s", why);
}

/* ---- statements ---- */

static bool read_script(struct work *w)
{
    struct planner *p = &w->planner;
    const char *at = p->text;
    char why[ERR_MAX];
    struct script_statement next;
    while (script_statement(&at, &next, why)) {
        if (w->n_script == ARRAY_LEN(w->script)) {
            return planner_fail(p, next.at, "a query has up to %zu statements and streams",
                                ARRAY_LEN(w->script));
        }
        struct script_statement *s = &w->script[w->n_script++];
        *s = next;
        if (s->create && !planner_stream(p, s)) {
            return false;
        }
        if (s->query.p != NULL && w->n == PLAN_STATEMENTS_MAX) {
            return planner_fail(p, s->at, "a query has up to %d statements", PLAN_STATEMENTS_MAX);
        }
        if (s->query.p != NULL) {
            w->drafts[w->n] = (struct draft){.planner = p, .script = s, .number = (unsigned)w->n};
            w->n++;
        }
    }
    if (why[0] != '\0') {
        return planner_fail(p, at, "%s", why);
    }
    return w->n > 0 ||
           planner_fail(
               p, NULL,
               "the query has no statement that writes anything: INSERT INTO stream SELECT ...");
}

static bool make_statement(struct draft *s)
{
    if (!draft_check(s) || !draft_columns(s)) {
        return false;
    }
    s->out->window = s->window;
    s->out->size_us = s->size_us;
    s->out->slide_us = s->slide_us;
    s->out->relation = s->main != NULL ? s->main->relation : 0;
    if (s->window != PLAN_EACH && !draft_spread(s)) {
        return false;
    }
    s->done = draft_build(s);
    return s->done;
}

/* Is everything known of what its FROM has? */
static bool is_ready(const struct work *w, const struct draft *s)
{
    for (size_t i = 0; i < s->n; i++) {
        for (size_t k = 0; k < w->n; k++) {
            const struct draft *other = &w->drafts[k];
            if (other->out->inner && other->out->into == s->places[i].relation && !other->done) {
                return false;
            }
        }
    }
    return true;
}

static bool is_filled(const struct work *w, const struct draft *s)
{
    for (size_t i = 0; i < s->n; i++) {
        const struct plan_relation *r = place_relation(s, &s->places[i]);
        bool filled = r->kind != PLAN_INNER;
        for (size_t k = 0; k < w->n; k++) {
            filled = filled ||
                     (w->drafts[k].out->inner && w->drafts[k].out->into == s->places[i].relation);
        }
        if (!filled) {
            return planner_fail(s->planner, s->script->at,
                                "nothing is inserted into stream '%s', which is read here",
                                r->name);
        }
    }
    return true;
}

/* Statements are made in the order in which they feed each other. */
static bool make_statements(struct work *w)
{
    struct plan *plan = w->planner.plan;
    plan->statements = xcalloc(w->n, sizeof *plan->statements);
    plan->n_statements = w->n;
    for (size_t i = 0; i < w->n; i++) {
        struct draft *s = &w->drafts[i];
        unsigned column;
        s->out = &plan->statements[i];
        script_where(w->planner.text, s->script->at, &s->out->line, &column);
        if (!draft_target(s)) {
            return false;
        }
    }
    for (size_t i = 0; i < w->n; i++) {
        if (!draft_read(&w->drafts[i]) || !is_filled(w, &w->drafts[i])) {
            return false;
        }
    }
    for (size_t left = w->n, before = 0; left > 0 && left != before;) {
        before = left;
        for (size_t i = 0; i < w->n; i++) {
            struct draft *s = &w->drafts[i];
            if (!s->done && is_ready(w, s)) {
                if (!make_statement(s)) {
                    return false;
                }
                left--;
            }
        }
    }
    for (size_t i = 0; i < w->n; i++) {
        if (!w->drafts[i].done) {
            return planner_fail(&w->planner, w->drafts[i].script->at,
                                "streams feed each other in a circle here");
        }
    }
    return true;
}

/* ---- the plan ---- */

static uint32_t hash(uint32_t crc, const char *text)
{
    return crc32c(crc, text, strlen(text) + 1);
}

static uint32_t hash_columns(uint32_t crc, const struct plan_columns *c)
{
    for (size_t i = 0; i < c->n; i++) {
        crc = hash(hash(crc, c->v[i].name), c->v[i].type);
    }
    return hash(crc, ";");
}

/* Of the text and what it reads, and of how this version keeps it. A query that was told to begin elsewhere begins
 * anew, too: what lies in its hidden stream would count twice. */
static uint32_t identify(const struct planner *p)
{
    const Sluice__Query *q = p->query;
    uint32_t crc = hash(0, p->text);
    if (q->start != NULL) {
        const uint64_t start[] = {q->start->kind, q->start->time_ms};
        crc = crc32c(crc, start, sizeof start);
    }
    for (size_t i = 0; i < q->n_inputs; i++) {
        const Sluice__QueryInput *in = q->inputs[i];
        crc = hash(hash(crc, in->stream),
                   in->format == SLUICE__QUERY_FORMAT__QUERY_CSV ? in->separator : "");
        for (size_t k = 0; k < in->n_columns; k++) {
            crc = hash(crc, in->columns[k]->path);
        }
    }
    for (size_t i = 0; i < p->plan->n_relations; i++) {
        crc = hash_columns(hash(crc, p->plan->relations[i].name), &p->plan->relations[i].columns);
    }
    for (size_t i = 0; i < p->plan->n_statements; i++) {
        const struct plan_statement *s = &p->plan->statements[i];
        const int64_t window[] = {s->window, s->size_us, s->slide_us};
        crc = crc32c(crc, window, sizeof window);
        for (size_t f = 0; f < s->n_feeds; f++) {
            crc = hash_columns(crc, &s->feeds[f].columns);
        }
    }
    return crc;
}

static void finish(struct planner *p)
{
    struct plan *plan = p->plan;
    for (size_t i = 0; i < plan->n_statements; i++) {
        for (size_t f = 0; f < plan->statements[i].n_feeds; f++) {
            plan->partitioned = true;
            plan->spreads = plan->spreads || plan->statements[i].feeds[f].spread == PLAN_BY_KEY;
        }
    }
    plan->id = identify(p);
}

static bool make(struct work *w)
{
    struct planner *p = &w->planner;
    const Sluice__Query *q = p->query;
    if (strlen(q->text) > TEXT_MAX) {
        return planner_fail(p, NULL, "the statements have more than %d bytes", TEXT_MAX);
    }
    if (q->dialect == SLUICE__QUERY__DIALECT__KINESIS) {
        char *text = kinesis_translate(q, p->why);
        p->failed = text == NULL;
        if (p->failed) {
            return false;
        }
        p->translated = true;
        p->text = planner_own(p, text);
    }
    return learn_functions(p) && planner_relations(p) && read_script(w) && make_statements(w);
}

struct plan *plan_make(struct duckdb *d, const Sluice__Query *q, char why[ERR_MAX])
{
    struct work *w = xcalloc(1, sizeof *w);
    char ignored[ERR_MAX];
    struct plan *plan = xcalloc(1, sizeof *plan);
    w->planner =
        (struct planner){.duckdb = d, .query = q, .text = q->text, .plan = plan, .why = why};
    duckdb_run(d, "SET errors_as_json = true", ignored); /* without it, messages have no place */
    duckdb_run(d, "BEGIN", ignored);
    bool ok = make(w);
    duckdb_run(d, "ROLLBACK", ignored);
    duckdb_run(d, "RESET errors_as_json", ignored);
    if (ok) {
        finish(&w->planner);
    }
    for (size_t i = 0; i < w->n; i++) {
        plan_columns_free(&w->drafts[i].result);
    }
    planner_free(&w->planner);
    free(w);
    if (!ok) {
        plan_free(plan);
    }
    return ok ? plan : NULL;
}

void plan_free(struct plan *p)
{
    for (size_t i = 0; p != NULL && i < p->n_relations; i++) {
        free(p->relations[i].name);
        plan_columns_free(&p->relations[i].columns);
    }
    for (size_t i = 0; p != NULL && i < p->n_statements; i++) {
        struct plan_statement *s = &p->statements[i];
        for (size_t f = 0; f < s->n_feeds; f++) {
            free(s->feeds[f].scan);
            free(s->feeds[f].merge);
            plan_columns_free(&s->feeds[f].columns);
        }
        free(s->feeds);
        free(s->sql);
        plan_columns_free(&s->columns);
        if (s->function != NULL) {
            free(s->function->inputs);
            free((void *)(uintptr_t)s->function->names);
            free(s->function);
        }
    }
    for (size_t i = 0; p != NULL && i < p->n_targets; i++) {
        free(p->targets[i].stream);
        free(p->targets[i].delivery);
    }
    if (p != NULL) {
        free(p->relations);
        free(p->statements);
        free(p->targets);
        free(p);
    }
}
