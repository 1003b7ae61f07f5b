/* inferred_types.c: see inferred_types.h.
 *
 * The engine finds the record and proposes the columns (ENGINE_MISFIT). They are stored with those
 * of widening.c, as objects. Each applies while the job has the column that it replaces. The
 * command copies it into the job in an edit, but the console and earlier releases cannot. */
#include "client/worker/queries/inferred_types.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/query/engine/engine.h"
#include "client/worker/clock.h"
#include "client/worker/queries/query.h"
#include "proto/crc32c.h"
#include "proto/feature_levels.h"
#include "proto/job.h"
#include "proto/jobs/field.h"
#include "proto/message.h"
#include "proto/source_steps.h"
#include "proto/utf8.h"
#include "proto/util/array.h"

enum { RECHECK_MS = 30000 }; /* each check plans the query again */

/* ---- stored columns ---- */

bool query_input_is_inferred(const Sluice__QueryInput *in)
{
    bool found = in->is_table;
    for (size_t i = 0; i < in->n_columns; i++) {
        found |= in->columns[i]->inferred && in->columns[i]->sample[0] != '\0';
    }
    return found;
}

static json_int_t hash_text(const Sluice__Query *q)
{
    return crc32c(0, q->text, strlen(q->text));
}

/* Returns a checksum of the job's column, or 0 if it has none of that name. */
static json_int_t hash_origin(const Sluice__QueryInput *in, const char *name)
{
    uint32_t crc = 0;
    size_t i = ARRAY_INDEX_OF(in->columns, in->n_columns, ->name, name);
    if (i < in->n_columns) {
        const Sluice__QueryColumn *c = in->columns[i];
        crc = crc32c(crc32c(crc, c->type, strlen(c->type)), c->sample, strlen(c->sample));
        crc = crc32c(crc, &(uint8_t){c->inferred ? 1 : 0}, 1);
    }
    return crc;
}

static bool is_for_earlier_text(const json_t *stored, const Sluice__Query *q)
{
    const json_t *text = json_object_get(stored, "text");
    return text != NULL && json_integer_value(text) != hash_text(q);
}

void query_inferred_apply(struct query_sources *s, size_t input)
{
    const Sluice__Query *q = s->info->query;
    const char *name, *type, *sample, *path;
    json_t *stored;
    json_int_t origin;
    json_object_foreach(json_object_get(s->applied, q->inputs[input]->stream), name, stored)
    {
        if (json_unpack(stored, "{s:I, s:s, s:s, s:s}", "origin", &origin, "type", &type, "sample",
                        &sample, "path", &path) != 0 ||
            origin != hash_origin(q->inputs[input], name) ||
            !query_input_is_inferred(q->inputs[input])) {
            continue;
        }
        s->has_earlier_columns |= is_for_earlier_text(stored, q);
        s->widened = s->widened != NULL ? s->widened : message_clone(&q->base);
        Sluice__QueryInput *in = s->widened->inputs[input];
        size_t i = ARRAY_INDEX_OF(in->columns, in->n_columns, ->name, name);
        if (i == in->n_columns) {
            job_field_append_message(job_field_find(&in->base, "columns"));
            job_string_set(&in->columns[i]->name, name, strlen(name));
            job_string_set(&in->columns[i]->path, path, strlen(path));
            in->columns[i]->inferred = true;
        }
        job_string_set(&in->columns[i]->type, type, strlen(type));
        job_string_set(&in->columns[i]->sample, sample, strlen(sample));
    }
}

static bool remove_earlier_columns(json_t *object, void *query)
{
    const char *stream, *name;
    json_t *columns, *stored;
    void *next;
    json_object_foreach(object, stream, columns)
    {
        json_object_foreach_safe(columns, next, name, stored)
        {
            if (is_for_earlier_text(stored, query)) {
                json_object_del(columns, name);
            }
        }
    }
    return true;
}

void query_inferred_recover(struct query_sources *s)
{
    if (!s->has_earlier_columns) {
        return;
    }
    char ignored[ERR_MAX];
    struct query_run *own = query_run_new(s->job, s->info, s->info->query);
    char *targets = query_open_engine(own, own->query->memory_mib, ignored);
    if (targets != NULL) {
        shared_object_edit(&s->types, remove_earlier_columns, s->info->query, ignored);
    }
    free(targets);
    query_run_free(own);
}

/* ---- the engine's report, which is untrusted ---- */

struct misfit_report {
    const struct query_source *source;
    json_t *root;
    json_int_t offset;
    const char *column; /* "*" for a record with new fields */
    int converts, is_exact;
    json_t *columns, *needs; /* NULL if no columns hold the record */
    bool is_first;           /* no other worker has stored columns since this one started */
};

static bool read_column(json_t *list, size_t i, Sluice__QueryColumn *out)
{
    sluice__query_column__init(out);
    return json_unpack(json_array_get(list, i), "[ssss]", &out->name, &out->type, &out->sample,
                       &out->path) == 0;
}

/* Returns true if the reply is an ENGINE_MISFIT. Sets r->root to NULL if that is malformed. */
static bool read_report(const struct query_reply *reply, struct misfit_report *r)
{
    struct wire_output o;
    if (reply->head.n != 1 || reply->head.len < sizeof o) {
        return false;
    }
    memcpy(&o, reply->body, sizeof o);
    if (o.target != ENGINE_MISFIT) {
        return false;
    }
    r->root = json_loadb((const char *)reply->body + sizeof o, reply->head.len - sizeof o, 0, NULL);
    bool ok = json_unpack(r->root, "{s:I, s:s, s:b, s?b, s?o, s?o}", "offset", &r->offset, "column",
                          &r->column, "converts", &r->converts, "exact", &r->is_exact, "columns",
                          &r->columns, "needs", &r->needs) == 0;
    for (size_t i = 0; ok && i < json_array_size(r->columns); i++) {
        Sluice__QueryColumn column, *list = &column;
        char ignored[ERR_MAX];
        if (!read_column(r->columns, i, &column) || !query_columns_ok(&list, 1, ignored)) {
            r->columns = NULL;
        }
    }
    if (!ok) {
        json_decref(r->root);
        r->root = NULL;
    }
    return true;
}

/* ---- widening ---- */

/* Clears *is_complete if a rebuild would lack records. Returns false if that cannot be checked. */
static bool check_sources(const struct misfit_report *r, bool *is_complete, char err[ERR_MAX])
{
    const struct query_sources *s = r->source->all;
    for (size_t i = 0; *is_complete && i < json_array_size(r->needs); i++) {
        json_int_t input;
        int as_table;
        if (json_unpack(json_array_get(r->needs, i), "[Ib]", &input, &as_table) != 0 ||
            (uint64_t)input >= s->info->query->n_inputs) {
            *is_complete = false;
        } else if (!source_watch_check_complete(s->v[input].watch, as_table, is_complete, err)) {
            return false;
        }
    }
    return true;
}

static bool store_columns(json_t *object, void *arg)
{
    struct misfit_report *r = arg;
    const struct query_sources *s = r->source->all;
    Sluice__QueryColumn c;
    r->is_first = json_equal(object, s->applied);
    for (size_t i = 0; r->is_first && read_column(r->columns, i, &c); i++) {
        json_object_set_new(shared_object_get_child(object, r->source->input->stream), c.name,
                            json_pack("{s:I, s:I, s:s, s:s, s:s}", "origin",
                                      hash_origin(r->source->input, c.name), "text",
                                      hash_text(s->info->query), "type", c.type, "sample", c.sample,
                                      "path", c.path));
    }
    return r->is_first;
}

static bool begin_widening(struct misfit_report *r, char err[ERR_MAX])
{
    struct query_sources *s = r->source->all;
    Sluice__QueryColumn c;
    pthread_mutex_lock(&s->lock);
    bool ok = shared_object_edit(&s->types, store_columns, r, err);
    pthread_mutex_unlock(&s->lock);
    if (!ok) {
        return false;
    }
    read_column(r->columns, 0, &c);
    if (strcmp(r->column, "*") == 0) {
        err_set(err, "updating: adding column '%.64s'", c.name);
    } else {
        err_set(err, "updating: widening column '%.64s' to %.100s", c.name, c.type);
    }
    if (r->is_first) {
        job_log_private(s->job, "%s", err);
    }
    job_restart(s->job);
    return true;
}

/* ---- stopping ---- */

static bool is_plain_name(const char *name)
{
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_");
    return n > 0 && n <= 40 && name[n] == '\0';
}

/* The cause is shortened so that the command always fits the status. */
static void explain_stop(const struct checked_call *c, const struct misfit_report *r,
                         const char *obstacle)
{
    char command[ERR_MAX], cause[ERR_MAX];
    bool adds = strcmp(r->column, "*") == 0;
    err_set(command, ". To continue, run 'sluice query update %s --keep-type %s'",
            c->sources->info->name, is_plain_name(r->column) ? r->column : "\"*\"");
    err_set(cause, "%s%.40s%s at offset %" PRIu64 " of '%.40s', shard %u: %s. Keeping the %s",
            adds ? "there is a new field" : "column '", adds ? "" : r->column,
            adds ? "" : "' has a value of another type", (uint64_t)r->offset, c->stream, c->shard,
            obstacle,
            adds ? "columns omits new fields" : "inferred type fails or rounds such records");
    size_t limit = c->state->is_rebuild ? MISFIT_REBUILD_REASON_MAX : MISFIT_REASON_MAX;
    size_t n = utf8_cut(cause, strlen(cause), limit - min_u64(strlen(command), limit));
    err_set(c->state->reason, "%.*s%s", (int)n, cause, command);
}

/* Sets the outcome. MISFIT_NONE means that the records are to run again, with fewer checks. */
static void handle_report(const struct checked_call *c, struct misfit_report *r, char err[ERR_MAX])
{
    struct misfit_state *state = c->state;
    bool has_columns = json_array_size(r->columns) > 0, is_exact = has_columns && r->is_exact;
    state->offset = (uint64_t)r->offset;
    state->outcome = MISFIT_STOPS;
    if (!check_sources(r, &is_exact, err)) {
        return;
    }
    if (is_exact) {
        state->outcome = begin_widening(r, err) ? MISFIT_WIDENS : MISFIT_STOPS;
    } else if (r->converts && !state->accepts_conversions) {
        state->accepts_conversions = true;
        state->outcome = MISFIT_NONE;
    } else {
        const char *unusable = strcmp(r->column, "*") == 0
                                   ? "the result cannot gain a column of its name"
                                   : "the SQL cannot compute with it";
        explain_stop(c, r,
                     !has_columns  ? unusable
                     : r->is_exact ? "a rebuild would lack expired records"
                                   : "a rebuild would change earlier results");
        err_set(err, "%s", state->reason);
        state->recheck_ms = worker_now_ms() + RECHECK_MS;
    }
}

/* ---- calls ---- */

/* Returns NULL if the call's records are not checked. Workers of the previous release would undo a
 * widening. */
static const struct query_source *find_checked_source(const struct checked_call *c)
{
    const struct query_sources *s = c->sources;
    if (s == NULL || s->info->query->revision < SOURCE_STEP_REVISION ||
        max_u64(s->info->created_level, job_get_cluster_level(s->job)) <
            FEATURE_LEVEL_JOB_DEFAULTS) {
        return NULL;
    }
    const Sluice__Query *q = s->info->query;
    size_t i = ARRAY_INDEX_OF(q->inputs, q->n_inputs, ->stream, c->stream);
    return i < q->n_inputs && query_input_is_inferred(q->inputs[i]) ? &s->v[i] : NULL;
}

bool query_inferred_run(const struct checked_call *c, const struct query_input *in,
                        struct query_reply *out, char err[ERR_MAX])
{
    const struct query_source *source = in->n > 0 ? find_checked_source(c) : NULL;
    struct misfit_state *state = c->state;
    if (source != NULL && in->v[0].offset <= state->offset &&
        in->v[in->n - 1].offset >= state->offset && worker_now_ms() < state->recheck_ms) {
        state->outcome = MISFIT_STOPS;
        return err_fail(err, "%s", state->reason);
    }
    state->outcome = MISFIT_NONE;
    struct query_input checked = *in;
    while (state->outcome == MISFIT_NONE) {
        if (source != NULL) {
            checked.type_checks = ENGINE_CHECK_TYPES |
                                  (state->accepts_conversions ? 0U : ENGINE_CHECK_CONVERSIONS) |
                                  (source->has_changed_table ? ENGINE_CHECK_ALWAYS : 0U);
        }
        struct misfit_report report = {.source = source};
        if (!query_task_run(c->engine, c->task, &checked, out, err)) {
            return false;
        }
        if (source == NULL || !read_report(out, &report)) {
            return true;
        }
        query_reply_free(c->engine, out);
        if (report.root == NULL) {
            return err_fail(err, "the engine's reply is malformed");
        }
        handle_report(c, &report, err);
        json_decref(report.root);
    }
    return false;
}
