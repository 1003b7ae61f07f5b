/* edit_preview.c: see edit_preview.h. */
#include "client/query/shell/edit_preview.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/common/replay_mark.h"
#include "client/query/plan/meaning.h"
#include "client/query/plan/plan_incomplete.h"
#include "client/query/plan/plan_views.h"
#include "client/query/plan/retyping.h"
#include "client/query/shell/columns.h"
#include "client/query/shell/edit_columns.h"
#include "client/query/shell/edit_forms.h"
#include "proto/feature_levels.h"
#include "proto/jobs/query_failures.h"
#include "proto/job.h"
#include "proto/jobs/defaults.h"
#include "proto/message.h"
#include "proto/source_steps.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/strbuf.h"

struct preview_context {
    struct duckdb *duckdb;
    const struct edit_request *request;
    const struct plan *previous; /* NULL if it cannot be planned */
    Sluice__Query *q;
};

bool edit_request_init(struct edit_request *out, Sluice__Query *q, char err[ERR_MAX])
{
    const ProtobufCBinaryData packed = q->edit->stored;
    *out = (struct edit_request){.stored = sluice__job_info__unpack(NULL, packed.len, packed.data),
                                 .feature_level = q->edit->feature_level};
    sluice__query_edit__free_unpacked(q->edit, NULL);
    q->edit = NULL;
    return (out->stored != NULL && out->stored->query != NULL) ||
           err_fail(err, "the request does not have the stored query");
}

void edit_request_deinit(struct edit_request *r)
{
    if (r->stored != NULL) {
        sluice__job_info__free_unpacked(r->stored, NULL);
    }
    json_decref(r->preview);
    sluice__query__free_unpacked(r->running, NULL);
    for (size_t i = 0; i < r->n_snapshots; i++) {
        sluice__query__free_unpacked(r->snapshots[i].query, NULL);
        json_decref(r->snapshots[i].positions);
    }
}

const Sluice__Query *edit_request_get_base(const struct edit_request *r, const Sluice__Query *q)
{
    const Sluice__Query *stored = r->stored->query;
    for (size_t i = 0; i < r->n_snapshots; i++) {
        const Sluice__Query *earlier = r->snapshots[i].query;
        if (strcmp(q->text, earlier->text) == 0 && strcmp(q->text, stored->text) != 0 &&
            earlier->engine == stored->engine) {
            return earlier;
        }
    }
    return stored;
}

/* ---- planning ---- */

static struct edit_candidate plan_candidate(const struct preview_context *x, char err[ERR_MAX])
{
    const Sluice__JobInfo *stored = x->request->stored;
    for (size_t i = 0; x->q->engine == 0 && i < x->q->n_inputs; i++) {
        columns_clear_inferred(x->q->inputs[i]->columns, x->q->inputs[i]->n_columns);
    }
    const struct edit_forms_search search = {.duckdb = x->duckdb,
                                             .stored = stored,
                                             .base = edit_request_get_base(x->request, x->q),
                                             .previous = x->previous,
                                             .query = x->q,
                                             .has_forms =
                                                 x->request->feature_level >= JOB_LEVEL_STEP_FORMS};
    return edit_forms_choose(&search, err);
}

/* Returns true if an edit between these versions reads no records. */
static bool is_convertible(const struct preview_context *x, const Sluice__Query *from,
                           const Sluice__Query *to)
{
    char ignored[ERR_MAX];
    struct plan *before = plan_make(x->duckdb, from, x->request->stored->kafka_output, ignored);
    struct plan *after = plan_make(x->duckdb, to, x->request->stored->kafka_output, ignored);
    const struct plan_edit_options o = {
        .previous_query = from, .query = to, .previous_plan = before, .plan = after};
    struct plan_edit *e = before != NULL && after != NULL ? plan_edit_compare(x->duckdb, &o) : NULL;
    bool converts = e != NULL && !plan_edit_replays(e, to);
    plan_edit_free(e);
    plan_free(after);
    plan_free(before);
    return converts;
}

/* Later records need the columns that have become wider since a snapshot. A return to it keeps
 * them, unless its state could then not be restored. */
static void keep_widened_columns(const struct preview_context *x)
{
    for (size_t i = 0; i < x->request->n_snapshots; i++) {
        const Sluice__Query *earlier = x->request->snapshots[i].query;
        Sluice__Query *wide = message_clone(&earlier->base);
        if (strcmp(earlier->text, x->q->text) == 0 &&
            edit_widen_columns(wide, earlier, x->request->stored->query) &&
            is_convertible(x, earlier, wide)) {
            edit_widen_columns(x->q, earlier, wide);
        }
        sluice__query__free_unpacked(wide, NULL);
    }
}

/* Plans with the stored columns. If the new text is invalid with them, plans with the new ones. */
static struct edit_candidate choose_columns(const struct preview_context *x, char err[ERR_MAX])
{
    Sluice__Query *q = x->q, *sampled = message_clone(&q->base);
    char ignored[ERR_MAX];
    edit_keep_columns(edit_request_get_base(x->request, q), q);
    keep_widened_columns(x);
    struct edit_candidate c = plan_candidate(x, err);
    if (c.plan == NULL) {
        Sluice__QueryInput **kept = q->inputs;
        q->inputs = sampled->inputs;
        sampled->inputs = kept;
        c = plan_candidate(x, ignored);
    }
    sluice__query__free_unpacked(sampled, NULL);
    return c;
}

static void use_stored_revision(Sluice__Query *q, const Sluice__Query *stored)
{
    q->engine = stored->engine;
    q->revision = stored->revision;
    if (q->revision > 0) {
        return;
    }
    for (size_t i = 0; i < q->n_inputs; i++) {
        columns_clear_samples(q->inputs[i]->columns, q->inputs[i]->n_columns);
    }
    for (size_t i = 0; i < q->n_tables; i++) {
        columns_clear_samples(q->tables[i]->columns, q->tables[i]->n_columns);
    }
}

/* Returns true if the edit of a view's SQL changes its keys only because of the newest revision.
 * Its mirrors may depend on them, so that needs an update of its own, with the same SQL. */
static bool changes_keys_needlessly(const struct preview_context *x, const struct plan *older,
                                    const struct plan *newest)
{
    const struct plan_statement *before = plan_find_view(x->previous);
    return newest->derives_keys && before != NULL &&
           strcmp(x->q->text, x->request->stored->query->text) != 0 &&
           strcmp(before->result_key, plan_find_view(older)->result_key) == 0;
}

/* Switches to the engine and revision of `earlier` if those keep a view's keys, or keep more state
 * and do not misread the text. Takes `newest`. */
static struct edit_candidate prefer_revision(const struct preview_context *x,
                                             const Sluice__Query *earlier,
                                             struct edit_candidate newest, char err[ERR_MAX])
{
    if (newest.edit == NULL || earlier->revision >= x->q->revision ||
        (edit_count_discarded(newest.edit) == 0 && !newest.plan->derives_keys)) {
        return newest;
    }
    char ignored[ERR_MAX];
    struct preview_context trial = *x;
    trial.q = message_clone(&x->q->base);
    use_stored_revision(trial.q, earlier);
    struct edit_candidate older = plan_candidate(&trial, ignored);
    bool is_better = older.edit != NULL &&
                     (changes_keys_needlessly(x, older.plan, newest.plan) ||
                      (older.plan->warning == newest.plan->warning &&
                       edit_count_discarded(older.edit) < edit_count_discarded(newest.edit)));
    edit_candidate_free(older);
    sluice__query__free_unpacked(trial.q, NULL);
    if (!is_better) {
        return newest;
    }
    edit_candidate_free(newest);
    use_stored_revision(x->q, earlier);
    return plan_candidate(x, err);
}

/* New text gets the newest engine and revision, unless an earlier one is better. Steps need a
 * rebuild, so the revision before them offers its corrections without one. Takes `c`. */
static struct edit_candidate choose_revision(const struct preview_context *x,
                                             struct edit_candidate c, char err[ERR_MAX])
{
    const Sluice__Query *stored = x->request->stored->query;
    const Sluice__Query before_steps = {.engine = x->q->engine,
                                        .revision = SOURCE_STEP_REVISION - 1};
    bool needs_engine_2 =
        !x->request->may_keep_engine || x->q->close_when_idle || x->q->state_lifetime_ms != 0;
    if (stored->revision < before_steps.revision) {
        c = prefer_revision(x, &before_steps, c, err);
    }
    return stored->engine == 0 && needs_engine_2 ? c : prefer_revision(x, stored, c, err);
}

static struct plan_edit_options get_edit_options(const struct preview_context *x,
                                                 const struct edit_candidate *c)
{
    return (struct plan_edit_options){.previous_query = x->request->stored->query,
                                      .query = x->q,
                                      .previous_plan = x->previous,
                                      .plan = c->plan};
}

static bool has_state_for(const struct preview_context *x, const struct edit_snapshot *s,
                          const struct edit_candidate *c)
{
    char ignored[ERR_MAX];
    struct plan *plan = plan_make(x->duckdb, s->query, x->request->stored->kafka_output, ignored);
    struct plan_edit_options o = get_edit_options(x, c);
    o.previous_query = s->query;
    o.previous_plan = plan;
    struct plan_edit *from_snapshot = plan != NULL ? plan_edit_compare(x->duckdb, &o) : NULL;
    bool found = plan != NULL && plan_edit_can_restore(c->edit, from_snapshot);
    plan_edit_free(from_snapshot);
    plan_free(plan);
    return found;
}

/* Returns the snapshot from which the rebuild can start, and changes the comparison accordingly. */
static const struct edit_snapshot *choose_snapshot(const struct preview_context *x,
                                                   struct edit_candidate *c)
{
    const struct edit_request *r = x->request;
    if (c->edit == NULL || r->n_snapshots == 0 || !plan_edit_replays(c->edit, x->q)) {
        return NULL;
    }
    struct plan_edit_options o = get_edit_options(x, c);
    o.restore = EDIT_RESTORE_REBUILT;
    const struct edit_candidate restoring = {c->plan, plan_edit_compare(x->duckdb, &o)};
    for (size_t i = 0; i < r->n_snapshots; i++) {
        if (has_state_for(x, &r->snapshots[i], &restoring)) {
            plan_edit_free(c->edit);
            *c = restoring;
            return &r->snapshots[i];
        }
    }
    plan_edit_free(restoring.edit);
    return NULL;
}

/* Changes the comparison to what workers do below LEVEL_REBUILDS. */
static void remove_rebuild(const struct preview_context *x, const struct edit_candidate *c)
{
    struct plan_edit *e = c->edit;
    bool keeps = c->plan->id == x->previous->id;
    for (size_t i = 0; i < e->n_statements; i++) {
        struct edit_statement *s = &e->statements[i];
        if (s->outcome != EDIT_STATELESS) {
            s->outcome = keeps ? EDIT_KEPT : EDIT_STARTS_EMPTY;
            s->fills = false;
            s->reason = "a rebuild needs feature level 15";
        }
    }
    for (size_t i = 0; i < e->n_previous; i++) {
        e->previous[i].is_kept = keeps;
        e->previous[i].ends_early = false;
    }
    memset(e->inputs, 0, x->q->n_inputs * sizeof *e->inputs);
    memset(e->corrects, 0, c->plan->n_targets * sizeof *e->corrects);
}

/* ---- the description ---- */

void edit_preview_add_line(json_t *preview, const char *label, const char *format, ...)
{
    char text[2 * ERR_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    utf8_replace_invalid(text, strlen(text));
    utf8_tame(text, strlen(text), "");
    json_t *summary = json_object_get(preview, "summary");
    json_t *line = json_pack("{s:s, s:s}", "label", label, "text", text);
    bool is_new = true;
    for (size_t i = 0; i < json_array_size(summary); i++) {
        is_new &= !json_equal(json_array_get(summary, i), line);
    }
    if (is_new) {
        json_array_append(summary, line);
    }
    json_decref(line);
}

static void describe_step(const Sluice__Query *q, const struct edit_statement *s, unsigned line,
                          json_t *preview)
{
    static const char *const outcomes[] = {
        [EDIT_KEPT] = "kept", [EDIT_REBUILT] = "rebuilt", [EDIT_STARTS_EMPTY] = "starts_empty"};
    const char *reason = s->outcome != EDIT_KEPT && s->reason != NULL ? s->reason : "";
    json_t *streams = json_array();
    struct strbuf names = {0};
    for (size_t i = 0; (s->outcome == EDIT_REBUILT || s->fills) && i < q->n_inputs; i++) {
        if ((s->inputs >> i & 1) != 0) {
            json_array_append_new(streams, json_string(q->inputs[i]->stream));
            strbuf_printf(&names, "%s%s", names.len > 0 ? ", " : "", q->inputs[i]->stream);
        }
    }
    json_array_append_new(json_object_get(preview, "state"),
                          json_pack("{s:i, s:s, s:s, s:s, s:o}", "line", (int)line, "operation",
                                    s->operation, "outcome", outcomes[s->outcome], "reason", reason,
                                    "streams", streams));
    if (s->fills) {
        edit_preview_add_line(preview, "kept", "line %u: %s; what is new is filled from %s", line,
                              s->operation, names.len > 0 ? names.data : "the state that is kept");
    } else if (s->outcome == EDIT_KEPT) {
        edit_preview_add_line(preview, "kept", "line %u: %s", line, s->operation);
    } else if (s->outcome == EDIT_REBUILT) {
        edit_preview_add_line(preview, "rebuilt", "line %u: %s, from %s (%s)", line, s->operation,
                              names.len > 0 ? names.data : "the state that is kept", reason);
    } else {
        edit_preview_add_line(preview, "empty", "line %u: %s starts empty (%s)", line, s->operation,
                              reason);
    }
    strbuf_free(&names);
}

static bool has_replacement(const struct plan_edit *e, const char *operation)
{
    for (size_t i = 0; i < e->n_statements; i++) {
        const struct edit_statement *s = &e->statements[i];
        if (s->outcome > EDIT_KEPT && strcmp(s->operation, operation) == 0) {
            return true;
        }
    }
    return false;
}

static void describe_discarded(const struct plan *previous, const struct plan_edit *e,
                               json_t *preview)
{
    for (size_t i = 0; i < e->n_previous; i++) {
        const struct edit_previous *s = &e->previous[i];
        unsigned line = previous->statements[i].line;
        if (s->operation == NULL || s->is_kept) {
            continue;
        }
        json_array_append_new(json_object_get(preview, "discarded"),
                              json_pack("{s:i, s:s, s:b}", "line", (int)line, "operation",
                                        s->operation, "ends_early", s->ends_early));
        if (s->ends_early) {
            edit_preview_add_line(preview, "ends early",
                                  "previous line %u: %s writes the results of its waiting rows",
                                  line, s->operation);
        } else if (!has_replacement(e, s->operation)) {
            edit_preview_add_line(preview, "removed", "previous line %u: %s", line, s->operation);
        }
        if (s->ends_early && previous->statements[i].spec == NULL) {
            edit_preview_add_line(preview, "partial",
                                  "a window that spans the update has a partial result from each "
                                  "version. To compute it again, pause the query, and resume it "
                                  "with a --start before the window's first record");
        }
    }
}

static void describe_targets(const struct plan *previous, const struct edit_candidate *c,
                             json_t *preview)
{
    for (size_t i = 0; i < c->plan->n_targets; i++) {
        const struct plan_target *t = &c->plan->targets[i];
        if (c->edit->corrects[i]) {
            json_t *name = t->stream[0] != '\0' ? json_string(t->stream)
                                                : json_sprintf("delivery.%s", t->delivery);
            edit_preview_add_line(preview, "corrected",
                                  "%s: changed rows are rewritten, and stale rows are retracted",
                                  json_string_value(name));
            if (previous->query->state_lifetime_ms != 0 &&
                plan_find_target(previous, t) < previous->n_targets) {
                edit_preview_add_line(preview, "stale",
                                      "%s: rows that are older than the state lifetime stay, even "
                                      "if the new SQL omits them. Delete their keys with 'sluice "
                                      "put --delete', or write to a new stream",
                                      json_string_value(name));
            }
            json_array_append_new(json_object_get(preview, "corrected"), name);
        }
    }
}

/* Returns the time from which the rebuild reads an input. Open windows need only recent records. */
static uint64_t find_first_ms(const struct preview_context *x, const struct edit_candidate *c,
                              size_t input)
{
    int64_t size_us = 0;
    for (size_t i = 0; i < c->edit->n_statements; i++) {
        const struct edit_statement *e = &c->edit->statements[i];
        const struct plan_statement *s = &c->plan->statements[i];
        bool is_recent = e->takes_over && !e->runs && s->window == PLAN_HOP && !s->cumulative &&
                         !s->feeds[0].event_time;
        if (e->feeds != 0) {
            size_us = !is_recent ? INT64_MAX : s->size_us > size_us ? s->size_us : size_us;
        }
    }
    uint64_t now_ms = (uint64_t)time(NULL) * 1000, size_ms = (uint64_t)size_us / 1000;
    bool is_current = !x->request->stored->paused; /* otherwise its open windows are older */
    uint64_t first_ms = is_current && size_ms > 0 && size_ms < now_ms ? now_ms - size_ms : 0;
    return c->edit->inputs[input].from_oldest
               ? 0
               : max_u64(first_ms, query_get_start_ms(x->request->stored));
}

static void describe_sources(const struct preview_context *x, const struct edit_candidate *c,
                             json_t *preview)
{
    const Sluice__JobInfo *stored = x->request->stored;
    for (size_t i = 0; i < x->q->n_inputs; i++) {
        const struct edit_input *in = &c->edit->inputs[i];
        if (in->is_replayed) {
            json_array_append_new(
                json_object_get(preview, "sources"),
                json_pack("{s:s, s:I, s:b, s:b}", "stream", x->q->inputs[i]->stream, "from_ms",
                          (json_int_t)find_first_ms(x, c, i), "changelog", !in->needs_versions,
                          "added", !job_reads(stored, x->q->inputs[i]->stream)));
        }
        /* From that level on, a replay after an edit of aggregates needs no warning. */
        bool is_safe = in->only_fills && x->request->feature_level >= QUERY_SNAPSHOT_LEVEL;
        if (in->is_replayed && !is_safe && !in->skips_ahead &&
            stored->query->dead_letter[0] != '\0') {
            edit_preview_add_line(preview, "retried",
                                  "%s: the rebuild includes failed records that are now valid, so "
                                  "a replay of their dead letters %s",
                                  x->q->inputs[i]->stream,
                                  x->request->feature_level >= QUERY_SNAPSHOT_LEVEL
                                      ? "omits them"
                                      : "would count them twice");
        }
        if (in->is_replayed && !in->skips_ahead && stored->query->dead_letter[0] != '\0' &&
            (in->only_fills || x->request->feature_level < REPLAY_MARK_LEVEL)) {
            edit_preview_add_line(preview, "copies",
                                  "%s: if you have already replayed dead letters into it, what is "
                                  "rebuilt or filled may count both the originals and their copies",
                                  x->q->inputs[i]->stream);
        }
    }
}

static void describe_narrowed_columns(const struct plan *previous, const Sluice__QueryInput *in,
                                      json_t *preview)
{
    const Sluice__QueryInput *old = edit_find_input(previous->query, in);
    for (size_t i = 0; old != NULL && i < in->n_columns; i++) {
        const Sluice__QueryColumn *c = in->columns[i];
        size_t k = ARRAY_INDEX_OF(old->columns, old->n_columns, ->name, c->name);
        if (k < old->n_columns && strcmp(c->type, old->columns[k]->type) != 0 &&
            retyping_widens(c->type, old->columns[k]->type)) {
            edit_preview_add_line(
                preview, "narrowed",
                "%s: \"%s\" becomes %s, so records that do not fit are omitted or fail%s",
                in->stream, c->name, c->type,
                c->inferred
                    ? ". To keep its type and its aggregates, cast it where you need an integer"
                    : "");
        }
    }
}

static bool is_table_changed(const Sluice__Query *stored, const Sluice__QueryTable *t)
{
    size_t i = ARRAY_INDEX_OF(stored->tables, stored->n_tables, ->name, t->name);
    if (i == stored->n_tables) {
        return false;
    }
    Sluice__QueryTable copy = *t;
    copy.refresh_ms = stored->tables[i]->refresh_ms;
    return !message_equals(&copy.base, &stored->tables[i]->base);
}

/* Earlier contents of a table are not stored, so a rebuild cannot repeat its lookups. */
static void describe_tables(const struct preview_context *x, const struct edit_candidate *c,
                            json_t *preview)
{
    for (size_t i = 0; i < c->plan->n_statements; i++) {
        const struct plan_statement *s = &c->plan->statements[i];
        for (size_t f = 0; f < s->n_feeds; f++) {
            const struct plan_relation *r = &c->plan->relations[s->feeds[f].relation];
            if (r->kind == PLAN_TABLE && c->edit->statements[i].runs) {
                edit_preview_add_line(preview, "table",
                                      "%s: the rebuild joins earlier records with its current "
                                      "rows, so their results change if the table has changed",
                                      r->name);
            } else if (r->kind == PLAN_TABLE &&
                       is_table_changed(x->request->stored->query, x->q->tables[r->of])) {
                edit_preview_add_line(preview, "table",
                                      "%s: its new rows apply from now on, and earlier results "
                                      "stay as they are",
                                      r->name);
            }
        }
    }
}

static void describe_snapshots(const struct preview_context *x, const struct edit_candidate *c,
                               json_t *preview)
{
    const struct edit_request *r = x->request;
    const struct plan_edit_options o = get_edit_options(x, c);
    /* A division that an earlier update has asked for may still be pending. */
    uint32_t partitions = (r->running != NULL ? r->running : r->stored->query)->partitions;
    bool divides = partitions > 0 && x->q->partitions > partitions;
    if (divides) {
        edit_preview_add_line(preview, "partitions",
                              "the query pauses while its state is divided among %u partitions. "
                              "Afterwards, no state from before this update is kept for --revert",
                              x->q->partitions);
    }
    bool keeps = r->feature_level >= QUERY_SNAPSHOT_LEVEL && !divides &&
                 plan_edit_discards_state(x->duckdb, &o);
    json_object_set_new(preview, "snapshot", json_boolean(keeps));
    if (keeps) {
        edit_preview_add_line(preview, "snapshot",
                              "the current state is kept for 24 hours. To restore it, return to "
                              "the current SQL while the streams still have the later records");
    }
    if (r->restored != NULL) {
        json_object_set_new(preview, "restores", json_integer((json_int_t)r->restored->version));
        edit_preview_add_line(preview, "restored",
                              "the rebuild continues the state from before version %llu",
                              (unsigned long long)r->restored->version);
    }
}

static uint32_t get_memory_mib(const Sluice__Query *q)
{
    return q->memory_mib != 0 ? q->memory_mib : QUERY_DEFAULT_MEMORY_MIB;
}

/* Adds `fills` and `replaces_state` to the entry of a stream that is read again. */
static void describe_fills(const struct preview_context *x, const struct edit_candidate *c,
                           json_t *source)
{
    const struct plan_edit *e = c->edit;
    size_t input = query_find_stream(x->q, json_string_value(json_object_get(source, "stream")));
    struct incomplete_search search = {.plan = c->plan, .edit = e, .previous_names = ""};
    bool replaces = false, rebuilds = !e->inputs[input].only_fills;
    for (size_t i = 0; i < e->n_statements; i++) {
        const struct edit_statement *s = &e->statements[i];
        if ((s->inputs >> input & 1) != 0) {
            statement_set_add(&search.lacking, i);
            replaces |= s->fills && e->previous[s->previous].loses_parts;
        }
    }
    json_t *names = json_array();
    plan_list_incomplete(x->duckdb, &search, names);
    for (size_t i = 0; i < json_array_size(names); i++) {
        rebuilds |=
            strstr(json_string_value(json_array_get(names, i)), PLAN_INCOMPLETE_ROWS) != NULL;
    }
    json_object_set_new(source, "fills", names);
    json_object_set_new(source, "replaces_state",
                        json_boolean(replaces || (rebuilds && edit_count_discarded(e) > 0)));
}

static json_t *describe_edit(const struct preview_context *x, const struct edit_candidate *c)
{
    bool rebuilds = x->request->feature_level >= LEVEL_REBUILDS;
    sluice_assert(c->edit == NULL || x->previous != NULL);
    if (c->edit != NULL && !rebuilds) {
        remove_rebuild(x, c);
    }
    json_t *preview =
        json_pack("{s:[], s:[], s:[], s:[], s:b, s:[]}", "state", "discarded", "corrected",
                  "sources", "loses_state",
                  c->edit != NULL && !rebuilds && edit_count_discarded(c->edit) > 0, "summary");
    if (c->edit == NULL) {
        edit_preview_add_line(preview, "empty", "the stored SQL is invalid, so it has no state");
        return preview;
    }
    for (size_t i = 0; i < c->edit->n_statements; i++) {
        if (c->edit->statements[i].outcome != EDIT_STATELESS) {
            describe_step(x->q, &c->edit->statements[i], c->plan->statements[i].line, preview);
        }
        if (plan_get_form(x->q, i) == PLAN_FORM_ROWS) {
            edit_preview_add_line(preview, "memory",
                                  "line %u: still stores its rows, to keep its state",
                                  c->plan->statements[i].line);
        }
    }
    describe_discarded(x->previous, c->edit, preview);
    describe_targets(x->previous, c, preview);
    describe_sources(x, c, preview);
    for (size_t i = 0; i < x->q->n_inputs; i++) {
        describe_narrowed_columns(x->previous, c->plan->query->inputs[i], preview);
    }
    describe_snapshots(x, c, preview);
    if (rebuilds) {
        describe_tables(x, c, preview);
    }
    if (rebuilds && !c->edit->is_local) {
        uint64_t mib = max_u64(get_memory_mib(x->q), get_memory_mib(x->request->stored->query));
        json_object_set_new(preview, "rebuild_memory_mib", json_integer((json_int_t)mib));
        bool grows = x->q->memory_mib == 0 || x->request->stored->query->memory_mib == 0;
        json_object_set_new(preview, "memory_grows", json_boolean(grows));
    }
    for (size_t i = 0; i < json_array_size(json_object_get(preview, "sources")); i++) {
        describe_fills(x, c, json_array_get(json_object_get(preview, "sources"), i));
    }
    return preview;
}

struct plan *edit_preview_plan(struct duckdb *d, Sluice__Query *q, struct edit_request *r,
                               char err[ERR_MAX])
{
    const Sluice__Query *stored = r->stored->query;
    char ignored[ERR_MAX];
    if (r->running != NULL) {
        edit_widen_columns(q, stored, r->running);
        edit_widen_columns(r->stored->query, stored, r->running);
        edit_adopt_inferred(r->stored->query, r->running);
    }
    struct plan *previous = plan_make(d, stored, r->stored->kafka_output, ignored);
    const struct preview_context x = {.duckdb = d, .request = r, .previous = previous, .q = q};
    const Sluice__Query *base = edit_request_get_base(r, q);
    bool loses_keys = previous != NULL && previous->derives_keys && base->revision < 4;
    if (base->revision < stored->revision && !loses_keys) {
        use_stored_revision(q, base);
    }
    edit_keep_input_order(stored, q);
    struct edit_candidate c = choose_revision(&x, choose_columns(&x, err), err);
    struct plan *plan = NULL;
    if (c.plan != NULL && c.plan->partitioned && stored->partitions == 0 &&
        r->feature_level < LEVEL_REBUILDS) {
        err_set(err,
                "these statements group or join, but query %s was created without grouping or "
                "joins: create a new query",
                r->stored->name);
    } else if (c.plan != NULL) {
        r->restored = choose_snapshot(&x, &c);
        r->preview = describe_edit(&x, &c);
        json_object_set_new(r->preview, "keeps_failures",
                            json_boolean(q->dead_letter[0] != '\0' || q->errors[0] != '\0' ||
                                         query_has_automatic_letters(q, r->feature_level)));
        plan = c.plan;
        c.plan = NULL;
    }
    edit_candidate_free(c);
    plan_free(previous);
    return plan;
}
