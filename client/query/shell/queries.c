/* queries.c: see queries.h. */
#include "client/query/shell/queries.h"

#include <string.h>

#include "client/query/shell/compose.h"
#include "client/query/plan/script.h"
#include "proto/base.h"
#include "proto/jobs/defaults.h"
#include "proto/util/err.h"

enum { REQUEST_TIMEOUT_MS = 30000 };

struct query_command {
    bool create;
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

/* Returns the position after "CREATE QUERY name AS", or NULL if the text starts differently. */
static const char *create_query_body(const char *text)
{
    struct script_token name;
    return next_is(&text, "create") && next_is(&text, "query") && script_next(&text, &name) &&
                   next_is(&text, "as")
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
    const char *p = statement;
    return (next_is(&p, "create") || next_is(&p, "drop")) && next_is(&p, "query");
}

static bool read_statement(const char *p, struct query_command *out, char err[ERR_MAX])
{
    struct script_token name;
    const char *after_end;
    out->create = next_is(&p, "create");
    if ((!out->create && !next_is(&p, "drop")) || !next_is(&p, "query") ||
        !script_next(&p, &name) || !script_name(&name, out->name)) {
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

/* Sends a request to the cluster. Returns the reply, which the caller frees, or NULL with the
 * reason in err. */
static ProtobufCMessage *send_request(struct sql_session *s, enum frame_kind kind,
                                      const ProtobufCMessage *m, char err[ERR_MAX])
{
    struct sluice *handle;
    ProtobufCMessage *reply = NULL;
    const struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    int code = streams_acquire_connection(&s->streams, &handle);
    if (code != 0) {
        err_set(err, "%s", sluice_error_text(code));
        return NULL;
    }
    code = sluice_request(handle, kind, m, &o, &reply);
    if (code != 0) {
        const char *message = sluice_message(handle);
        err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
    }
    streams_release_connection(&s->streams, handle);
    return code == 0 ? reply : NULL;
}

static bool change_query(struct sql_session *s, Sluice__JobChange__Change what, const char *name,
                         Sluice__Query *q, char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)(uintptr_t)name;
    job.query = q;
    m.change = what;
    m.kafka_output = what == SLUICE__JOB_CHANGE__CHANGE__CREATE;
    m.job = &job;
    ProtobufCMessage *reply = send_request(s, FRAME_JOB_CHANGE, &m.base, err);
    protobuf_c_message_free_unpacked(reply, NULL);
    return reply != NULL;
}

static bool create_query(struct sql_session *s, const struct query_command *x, char err[ERR_MAX])
{
    char notice[ERR_MAX], reason[ERR_MAX];
    sluice_assert(x->text != NULL);
    Sluice__Query *q = xmalloc(sizeof *q);
    sluice__query__init(q);
    q->text = strndup(x->text, (size_t)(x->end - x->text));
    q->engine = QUERY_ENGINE_NEWEST;
    q->start = xmalloc(sizeof *q->start); /* the default position is the oldest record */
    sluice__position__init(q->start);
    sluice_assert(q->text != NULL);
    bool ok = compose_query(&s->streams, q, notice, reason) || err_fail(err, "%.500s", reason);
    ok = ok && change_query(s, SLUICE__JOB_CHANGE__CHANGE__CREATE, x->name, q, err);
    if (ok && notice[0] != '\0') {
        fprintf(stderr, "sluice sql: %s\n", notice);
    }
    sluice__query__free_unpacked(q, NULL);
    return ok;
}

bool queries_run(struct sql_session *s, const char *statement, FILE *to, char err[ERR_MAX])
{
    struct query_command x = {0};
    bool ok = read_statement(statement, &x, err) &&
              (x.create ? create_query(s, &x, err)
                        : change_query(s, SLUICE__JOB_CHANGE__CHANGE__DELETE, x.name, NULL, err));
    if (ok && s->format == OUTPUT_TABLE) {
        fprintf(to, "%s query %s\n", x.create ? "created" : "deleted", x.name);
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
        ProtobufCMessage *reply = send_request(s, FRAME_JOB_LIST, &m.base, err);
        if (reply == NULL) {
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
