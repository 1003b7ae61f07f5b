/* queries.c: see queries.h. */
#include "client/query/shell/queries.h"

#include <stdlib.h>
#include <string.h>

#include "client/query/shell/compose.h"
#include "client/query/plan/script.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { PATIENCE_MS = 30000 };

struct statement {
    bool create;
    char name[SCRIPT_NAME_MAX];
    const char *text, *end; /* of what it shall run */
};

static bool next_is(const char **p, const char *word)
{
    struct script_token t;
    const char *at = *p;
    bool is = script_next(&at, &t) && script_is(&t, word);
    *p = is ? at : *p;
    return is;
}

/* Behind CREATE QUERY name AS; NULL: it is something else. */
static const char *body(const char *text)
{
    struct script_token name;
    return next_is(&text, "create") && next_is(&text, "query") && script_next(&text, &name) &&
                   next_is(&text, "as")
               ? text
               : NULL;
}

/* The word END that ends a block, between two semicolons: CASE has one as well. NULL: there is none yet. */
static const char *block_end(const char *p, const char **behind)
{
    struct script_token t;
    bool begins = true;
    while (script_next(&p, &t) && t.kind != SCRIPT_END) {
        if (begins && script_is(&t, "end") && next_is(&p, ";")) {
            *behind = p;
            return t.p;
        }
        begins = script_is(&t, ";");
    }
    return NULL;
}

const char *queries_end(const char *text)
{
    const char *p = body(text), *behind;
    if (p == NULL || !next_is(&p, "begin")) {
        return statement_end(text);
    }
    return block_end(p, &behind) != NULL ? behind : NULL;
}

bool queries_know(const char *statement)
{
    const char *p = statement;
    return (next_is(&p, "create") || next_is(&p, "drop")) && next_is(&p, "query");
}

static bool read_statement(const char *p, struct statement *out, char why[ERR_MAX])
{
    struct script_token name;
    const char *behind;
    out->create = next_is(&p, "create");
    if ((!out->create && !next_is(&p, "drop")) || !next_is(&p, "query") ||
        !script_next(&p, &name) || !script_name(&name, out->name)) {
        return err_fail(why,
                        "a query has a name: CREATE QUERY counts AS INSERT INTO ... SELECT ...;");
    }
    if (!out->create) {
        next_is(&p, ";");
        return statement_empty(p) || err_fail(why, "DROP QUERY takes one name");
    }
    if (!next_is(&p, "as")) {
        return err_fail(why,
                        "AS is wanted behind the name: CREATE QUERY %s AS INSERT INTO ... SELECT "
                        "...;",
                        out->name);
    }
    bool block = next_is(&p, "begin");
    out->text = p + strspn(p, " \t\r\n");
    out->end = block ? block_end(p, &behind) : p + strlen(p);
    return out->end != NULL || err_fail(why, "END; is missing");
}

/* The reply, which is the caller's; or NULL, and why. */
static ProtobufCMessage *ask(struct session *s, enum frame_kind kind, const ProtobufCMessage *m,
                             char why[ERR_MAX])
{
    struct sluice *handle;
    ProtobufCMessage *reply = NULL;
    const struct sluice_call_options o = {.timeout_ms = PATIENCE_MS};
    int code = streams_take(&s->streams, &handle);
    if (code != 0) {
        err_set(why, "%s", sluice_error_text(code));
        return NULL;
    }
    code = sluice_request(handle, kind, m, &o, &reply);
    if (code != 0) {
        const char *message = sluice_message(handle);
        err_set(why, "%s", message[0] != '\0' ? message : sluice_error_text(code));
    }
    streams_give(&s->streams, handle);
    return code == 0 ? reply : NULL;
}

static bool change(struct session *s, Sluice__JobChange__Change what, const char *name,
                   Sluice__Query *q, char why[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.name = (char *)(uintptr_t)name;
    job.query = q;
    m.change = what;
    m.job = &job;
    ProtobufCMessage *reply = ask(s, FRAME_JOB_CHANGE, &m.base, why);
    protobuf_c_message_free_unpacked(reply, NULL);
    return reply != NULL;
}

static bool create(struct session *s, const struct statement *x, char why[ERR_MAX])
{
    char reason[ERR_MAX];
    sluice_assert(x->text != NULL);
    Sluice__Query *q = xmalloc(sizeof *q);
    sluice__query__init(q);
    q->text = strndup(x->text, (size_t)(x->end - x->text));
    q->start = xmalloc(sizeof *q->start); /* the oldest records */
    sluice__position__init(q->start);
    sluice_assert(q->text != NULL);
    bool ok = compose_query(&s->streams, q, reason) || err_fail(why, "%.500s", reason);
    ok = ok && change(s, SLUICE__JOB_CHANGE__CHANGE__CREATE, x->name, q, why);
    sluice__query__free_unpacked(q, NULL);
    return ok;
}

bool queries_run(struct session *s, const char *statement, FILE *to, char why[ERR_MAX])
{
    struct statement x = {0};
    bool ok = read_statement(statement, &x, why) &&
              (x.create ? create(s, &x, why)
                        : change(s, SLUICE__JOB_CHANGE__CHANGE__DELETE, x.name, NULL, why));
    if (ok && s->format == OUTPUT_TABLE) {
        fprintf(to, "%s query %s\n", x.create ? "created" : "deleted", x.name);
    }
    return ok;
}

bool queries_list(struct session *s, FILE *to, char why[ERR_MAX])
{
    char after[160] = "";
    do {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        m.kind = SLUICE__JOB_KIND__QUERY;
        m.after = after;
        ProtobufCMessage *reply = ask(s, FRAME_JOB_LIST, &m.base, why);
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
