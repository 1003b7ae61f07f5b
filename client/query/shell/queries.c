/* queries.c: see queries.h. */
#include "client/query/shell/queries.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/shell/compose.h"
#include "client/query/plan/script.h"
#include "proto/base.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/field.h"
#include "proto/message.h"
#include "proto/util/err.h"

enum { REQUEST_TIMEOUT_MS = 30000 };

struct query_command {
    bool create;
    bool replace; /* CREATE OR REPLACE */
    bool explain; /* only shows what would happen */
    char name[SCRIPT_NAME_MAX];
    const char *text, *end; /* start and end of the SQL that the query is to run */
};

static bool next_is(const char **p, const char *word)
{
    struct script_token t;
    const char *at = *p;
    bool is = script_next(&at, &t) && script_is(&t, word);
    *p = is ? at : *p;
    return is;
}

/* Moves *p past "[EXPLAIN] CREATE [OR REPLACE] QUERY" or "DROP QUERY". Returns false if the text
 * starts differently. */
static bool read_verb(const char **p, struct query_command *out)
{
    out->explain = next_is(p, "explain");
    out->create = next_is(p, "create");
    out->replace = out->create && next_is(p, "or");
    bool valid =
        out->create ? !out->replace || next_is(p, "replace") : !out->explain && next_is(p, "drop");
    return valid && next_is(p, "query");
}

/* Returns the position after "CREATE QUERY name AS", or NULL if the text starts differently. */
static const char *create_query_body(const char *text)
{
    struct script_token name;
    struct query_command x;
    return read_verb(&text, &x) && x.create && script_next(&text, &name) && next_is(&text, "as")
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
        if (begins && script_is(&t, "end") && next_is(&p, ";")) {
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
    if (p == NULL || !next_is(&p, "begin")) {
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
        return err_fail(
            err, "expected a query name, as in CREATE QUERY counts AS INSERT INTO ... SELECT ...;");
    }
    if (!out->create) {
        next_is(&p, ";");
        return statement_empty(p) || err_fail(err, "DROP QUERY takes one name");
    }
    if (!next_is(&p, "as")) {
        return err_fail(
            err, "expected AS after the name: CREATE QUERY %s AS INSERT INTO ... SELECT ...;",
            out->name);
    }
    bool block = next_is(&p, "begin");
    out->text = p + strspn(p, " \t\r\n");
    out->end = block ? block_end(p, &after_end) : p + strlen(p);
    return out->end != NULL || err_fail(err, "END; is missing");
}

/* Sends a request to the cluster. Returns 0 and sets *reply, which the caller frees, or returns a
 * SLUICE_E_ code with the reason in err. */
static int send_request(struct sql_session *s, enum frame_kind kind, const ProtobufCMessage *m,
                        ProtobufCMessage **reply, char err[ERR_MAX])
{
    struct sluice *handle;
    const struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    int code = streams_acquire_connection(&s->streams, &handle);
    if (code != 0) {
        err_set(err, "%s", sluice_error_text(code));
        return code;
    }
    code = sluice_request(handle, kind, m, &o, reply);
    if (code != 0) {
        const char *message = sluice_message(handle);
        err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
    }
    streams_release_connection(&s->streams, handle);
    return code;
}

/* Creates the query `q`, updates `stored` to it, or deletes the query if `q` is NULL. */
static bool change_query(struct sql_session *s, const char *name, const Sluice__JobInfo *stored,
                         Sluice__Query *q, char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)(uintptr_t)name;
    job.query = q;
    m.change = q == NULL        ? SLUICE__JOB_CHANGE__CHANGE__DELETE
               : stored != NULL ? SLUICE__JOB_CHANGE__CHANGE__UPDATE
                                : SLUICE__JOB_CHANGE__CHANGE__CREATE;
    m.kafka_output = m.change == SLUICE__JOB_CHANGE__CHANGE__CREATE;
    m.version = stored != NULL ? stored->version : 0;
    m.job = &job;
    ProtobufCMessage *reply;
    if (send_request(s, FRAME_JOB_CHANGE, &m.base, &reply, err) != 0) {
        return false;
    }
    protobuf_c_message_free_unpacked(reply, NULL);
    return true;
}

/* Sets *out to the query of that name, which the caller frees, or to NULL if there is none. */
static bool fetch_query(struct sql_session *s, const char *name, Sluice__JobInfo **out,
                        char err[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = SLUICE__JOB_KIND__QUERY;
    m.name = (char *)(uintptr_t)name;
    ProtobufCMessage *reply;
    int code = send_request(s, FRAME_JOB_LIST, &m.base, &reply, err);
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
    bool shows_rows = s->format != OUTPUT_TABLE;
    if (ok && stored != NULL && print_preview(q, shows_rows ? stderr : to) && !x->explain) {
        ok = err_fail(err,
                      "query %s was not updated, because it would lose state that cannot be "
                      "rebuilt completely. To accept that, use 'sluice query update'",
                      x->name);
    }
    ok = ok && (x->explain || change_query(s, x->name, stored, q, err));
    if (ok && notice[0] != '\0') {
        fprintf(stderr, "sluice sql: %s\n", notice);
    }
    sluice__query__free_unpacked(q, NULL);
    return ok;
}

bool queries_run(struct sql_session *s, const char *statement, FILE *to, char err[ERR_MAX])
{
    struct query_command x = {0};
    Sluice__JobInfo *stored = NULL;
    bool ok =
        read_statement(statement, &x, err) &&
        (!x.replace || fetch_query(s, x.name, &stored, err)) &&
        (x.create ? save_query(s, &x, stored, to, err) : change_query(s, x.name, NULL, NULL, err));
    if (ok && s->format == OUTPUT_TABLE) {
        const char *verb = stored != NULL ? "update" : x.create ? "create" : "delete";
        fprintf(to, x.explain ? "would %s query %s\n" : "%sd query %s\n", verb, x.name);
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
        if (send_request(s, FRAME_JOB_LIST, &m.base, &reply, err) != 0) {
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
