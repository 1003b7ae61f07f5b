/* queries.c: see queries.h. */
#include "client/query/shell/queries.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/common/target_statements.h"
#include "client/query/shell/compose.h"
#include "client/query/plan/script.h"
#include "client/query/shell/drop_view.h"
#include "proto/base.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/field.h"
#include "proto/message.h"
#include "proto/util/err.h"

struct query_command {
    bool create;
    bool replace;     /* CREATE OR REPLACE */
    bool explain;     /* only shows what would happen */
    bool is_view;     /* MATERIALIZED VIEW instead of QUERY */
    bool is_optional; /* IF EXISTS or IF NOT EXISTS */
    char name[SCRIPT_NAME_MAX];
    const char *text, *end; /* start and end of the SQL that the query is to run */
};

/* Moves *p past "[EXPLAIN] CREATE [OR REPLACE]" or "DROP", and the kind of object. Returns false if
 * the text starts differently. */
static bool read_verb(const char **p, struct query_command *out)
{
    out->explain = script_skip(p, "explain");
    out->text = *p + strspn(*p, " \t\r\n");
    out->create = script_skip(p, "create");
    out->replace = out->create && script_skip(p, "or replace");
    if (!out->create && (out->explain || !script_skip(p, "drop"))) {
        return false;
    }
    out->is_view = script_skip(p, "materialized view");
    out->is_optional = out->is_view && !out->replace &&
                       script_skip(p, out->create ? "if not exists" : "if exists");
    return out->is_view || script_skip(p, "query");
}

/* Returns the position after "CREATE QUERY name AS", or NULL if the text starts differently. */
static const char *create_query_body(const char *text)
{
    struct script_token name;
    struct query_command x;
    return read_verb(&text, &x) && x.create && !x.is_view && script_next(&text, &name) &&
                   script_skip(&text, "as")
               ? text
               : NULL;
}

/* Returns the END that closes a BEGIN block, and sets *after_end past its semicolon. It must be a
 * statement of its own, since CASE also has an END. Returns NULL if there is none yet. */
static const char *block_end(const char *p, const char **after_end)
{
    struct script_token t;
    bool begins = true;
    while (script_next(&p, &t) && t.kind != SCRIPT_END) {
        if (begins && script_is(&t, "end") && script_skip(&p, ";")) {
            *after_end = p;
            return t.p;
        }
        begins = script_is(&t, ";");
    }
    return NULL;
}

const char *queries_end(const char *text)
{
    const char *p = create_query_body(text), *after_end;
    if (p == NULL || !script_skip(&p, "begin")) {
        return statement_end(text);
    }
    return block_end(p, &after_end) != NULL ? after_end : NULL;
}

bool queries_is_command(const char *statement)
{
    struct query_command x;
    return read_verb(&statement, &x);
}

static bool read_statement(const char *p, struct query_command *out, char err[ERR_MAX])
{
    struct script_token name;
    const char *after_end;
    if (!read_verb(&p, out) || !script_next(&p, &name) || !script_name(&name, out->name)) {
        return err_fail(err, "expected a %s ... SELECT ...;",
                        out->is_view ? "name, as in CREATE MATERIALIZED VIEW totals AS"
                                     : "query name, as in CREATE QUERY counts AS INSERT INTO");
    }
    if (!out->create) {
        script_skip(&p, ";");
        return statement_empty(p) ||
               err_fail(err, "DROP %s takes one name, in double quotes if it has a dot or a hyphen",
                        out->is_view ? "MATERIALIZED VIEW" : "QUERY");
    }
    if (out->is_view) { /* the whole statement is the query's SQL */
        out->end = p + strlen(p);
        return true;
    }
    if (!script_skip(&p, "as")) {
        return err_fail(
            err, "expected AS after the name: CREATE QUERY %s AS INSERT INTO ... SELECT ...;",
            out->name);
    }
    bool block = script_skip(&p, "begin");
    out->text = p + strspn(p, " \t\r\n");
    out->end = block ? block_end(p, &after_end) : p + strlen(p);
    return out->end != NULL || err_fail(err, "END; is missing");
}

static bool owns_table(const Sluice__JobInfo *stored, const Sluice__Query *q)
{
    return stored != NULL ? stored->table != NULL : view_table_will_be_owned(q);
}

/* Creates the query `q`, updates `stored` to it, or deletes the query if `q` is NULL. Returns 0, or
 * a SLUICE_E_ code with the reason in err. */
static int change_query(struct sql_session *s, const char *name, const Sluice__JobInfo *stored,
                        Sluice__Query *q, char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)(uintptr_t)name;
    Sluice__Query saved;
    if (q != NULL) {
        saved = *q;
        saved.table = NULL;
        job.query = &saved;
        job.table = owns_table(stored, q) ? q->table : NULL;
    }
    m.change = q == NULL        ? SLUICE__JOB_CHANGE__CHANGE__DELETE
               : stored != NULL ? SLUICE__JOB_CHANGE__CHANGE__UPDATE
                                : SLUICE__JOB_CHANGE__CHANGE__CREATE;
    m.kafka_output = m.change == SLUICE__JOB_CHANGE__CHANGE__CREATE;
    m.version = stored != NULL ? stored->version : 0;
    m.job = &job;
    ProtobufCMessage *reply;
    int code = streams_request(&s->streams, FRAME_JOB_CHANGE, &m.base, &reply, err);
    protobuf_c_message_free_unpacked(reply, NULL);
    return code;
}

/* Like change_query(), for a view that does not own its table. Returns false on failure. */
static bool change_view(struct sql_session *s, const char *name, const Sluice__JobInfo *stored,
                        Sluice__Query *q, char err[ERR_MAX])
{
    const struct view_table table = view_table_through(&s->streams, name);
    char ignored[ERR_MAX];
    if (stored != NULL) {
        return change_query(s, name, stored, q, err) == 0 &&
               view_table_update(&table, q->table, err);
    }
    if (!view_table_create(&table, q->table, err)) {
        return false;
    }
    bool ok = change_query(s, name, NULL, q, err) == 0;
    if (!ok && s->streams.outcome == SLUICE_UNKNOWN) {
        err_append(err, ". It is unknown whether the view's query was created");
    } else if (!ok) {
        view_table_delete(&table, ignored);
    }
    return ok;
}

/* Sets *out to the query of that name, which the caller frees, or to NULL if there is none. */
static bool fetch_query(struct sql_session *s, const char *name, Sluice__JobInfo **out,
                        char err[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = SLUICE__JOB_KIND__QUERY;
    m.name = (char *)(uintptr_t)name;
    ProtobufCMessage *reply;
    int code = streams_request(&s->streams, FRAME_JOB_LIST, &m.base, &reply, err);
    if (code != 0) {
        return code == SLUICE_E_NOT_FOUND;
    }
    const Sluice__JobListReply *r = (const Sluice__JobListReply *)reply;
    *out = r->n_jobs == 1 && r->jobs[0]->query != NULL ? message_clone(&r->jobs[0]->base) : NULL;
    protobuf_c_message_free_unpacked(reply, NULL);
    if (*out == NULL) {
        return err_fail(err, "you do not have permission to read the settings of query %s", name);
    }
    return (*out)->query->dialect == SLUICE__QUERY__DIALECT__SLUICE ||
           err_fail(err, "query %s has the dialect kinesis: use 'sluice query update'", name);
}

static Sluice__Query *new_query(const struct query_command *x)
{
    Sluice__Query *q = xmalloc(sizeof *q);
    sluice__query__init(q);
    job_string_set(&q->text, x->text, (size_t)(x->end - x->text));
    q->engine = QUERY_ENGINE_NEWEST;
    q->start = xmalloc(sizeof *q->start); /* the default position is the oldest record */
    sluice__position__init(q->start);
    return q;
}

/* Returns the stored settings with the command's text, as `sluice query update` does. */
static Sluice__Query *edit_query(const struct query_command *x, const Sluice__JobInfo *stored)
{
    Sluice__Query *q = message_clone(&stored->query->base);
    job_string_set(&q->text, x->text, (size_t)(x->end - x->text));
    job_field_clear(job_field_find(&q->base, "inputs")); /* the statements name them */
    if (strcmp(q->text, stored->query->text) != 0) {
        q->engine = QUERY_ENGINE_NEWEST;
    }
    q->edit = xmalloc(sizeof *q->edit);
    sluice__query_edit__init(q->edit);
    q->edit->stored.data = message_pack(&stored->base, &q->edit->stored.len);
    return q;
}

/* Prints and removes q->edit. Returns true if the update discards state that cannot be rebuilt. */
static bool print_preview(Sluice__Query *q, FILE *to)
{
    json_t *preview = json_loads(q->edit->preview, 0, NULL);
    const json_t *summary = json_object_get(preview, "summary");
    for (size_t i = 0; i < json_array_size(summary); i++) {
        const json_t *line = json_array_get(summary, i);
        fprintf(to, "%-11s %s\n", json_string_value(json_object_get(line, "label")),
                json_string_value(json_object_get(line, "text")));
    }
    bool loses_state = json_is_true(json_object_get(preview, "loses_state"));
    json_decref(preview);
    sluice__query_edit__free_unpacked(q->edit, NULL);
    q->edit = NULL;
    return loses_state;
}

/* Creates the query, or updates it if `stored` is not NULL. */
static bool save_query(struct sql_session *s, const struct query_command *x,
                       const Sluice__JobInfo *stored, FILE *to, char err[ERR_MAX])
{
    char notice[ERR_MAX], reason[ERR_MAX];
    sluice_assert(x->text != NULL);
    Sluice__Query *q = stored != NULL ? edit_query(x, stored) : new_query(x);
    bool ok = compose_query(&s->streams, q, notice, reason) || err_fail(err, "%.500s", reason);
    ok = ok &&
         (q->table == NULL || view_table_check_name(&(struct view_table){.name = x->name}, q, err));
    bool shows_rows = s->format != OUTPUT_TABLE;
    if (ok && stored != NULL && print_preview(q, shows_rows ? stderr : to) && !x->explain) {
        ok = err_fail(err,
                      "query %s was not updated, because it would lose state that cannot be "
                      "rebuilt completely. To accept that, use 'sluice query update --yes'",
                      x->name);
    }
    bool has_parts = q->table != NULL && !owns_table(stored, q);
    ok = ok && (x->explain || (has_parts ? change_view(s, x->name, stored, q, err)
                                         : change_query(s, x->name, stored, q, err) == 0));
    if (ok && notice[0] != '\0') {
        fprintf(stderr, "sluice sql: %s\n", notice);
    }
    sluice__query__free_unpacked(q, NULL);
    return ok;
}

/* Sets *applies unless IF EXISTS or IF NOT EXISTS has prevented the command. */
static bool run_command(struct sql_session *s, const struct query_command *x,
                        const Sluice__JobInfo *stored, FILE *to, bool *applies, char err[ERR_MAX])
{
    *applies = true;
    if (x->create) {
        *applies = !x->is_optional || stored == NULL || !query_defines_view(stored->query, x->name);
        return !*applies || save_query(s, x, x->replace ? stored : NULL, to, err);
    }
    if (!x->is_view) {
        return change_query(s, x->name, NULL, NULL, err) == 0;
    }
    return drop_view(&s->streams, x->name, applies, err) &&
           (*applies || x->is_optional ||
            err_fail(err, "there is no materialized view %s", x->name));
}

bool queries_run(struct sql_session *s, const char *statement, FILE *to, char err[ERR_MAX])
{
    struct query_command x = {0};
    Sluice__JobInfo *stored = NULL;
    bool applies = false, ok = read_statement(statement, &x, err);
    bool needs_stored = x.replace || (x.create && x.is_optional);
    ok = ok && (!needs_stored || fetch_query(s, x.name, &stored, err)) &&
         run_command(s, &x, stored, to, &applies, err);
    if (ok && applies && s->format == OUTPUT_TABLE) {
        const char *verb = stored != NULL ? "update" : x.create ? "create" : "delete";
        fprintf(to, x.explain ? "would %s %s %s\n" : "%sd %s %s\n", verb,
                x.is_view ? "materialized view" : "query", x.name);
    }
    if (stored != NULL) {
        sluice__job_info__free_unpacked(stored, NULL);
    }
    return ok;
}

bool queries_list(struct sql_session *s, FILE *to, char err[ERR_MAX])
{
    char after[160] = "";
    do {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        m.kind = SLUICE__JOB_KIND__QUERY;
        m.after = after;
        ProtobufCMessage *reply;
        if (streams_request(&s->streams, FRAME_JOB_LIST, &m.base, &reply, err) != 0) {
            return false;
        }
        const Sluice__JobListReply *r = (const Sluice__JobListReply *)reply;
        for (size_t i = 0; i < r->n_jobs; i++) {
            const Sluice__JobInfo *job = r->jobs[i];
            fprintf(to, "%s%s", job->name, job->paused ? " (paused)" : "");
            for (size_t k = 0; job->query != NULL && k < job->query->n_inputs; k++) {
                fprintf(to, "%s%s", k == 0 ? " reads " : ", ", job->query->inputs[k]->stream);
            }
            fputc('\n', to);
        }
        snprintf(after, sizeof after, "%s", r->next);
        protobuf_c_message_free_unpacked(reply, NULL);
    } while (after[0] != '\0');
    return true;
}
