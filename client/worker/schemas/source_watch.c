/* source_watch.c: see source_watch.h. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/clock.h"
#include "client/worker/schemas/source_watch_impl.h"
#include "proto/crc32c.h"
#include "proto/jobs/resync_advice.h"
#include "proto/utf8.h"

enum { IDLE_POLL_MS = 60000 };

static atomic_uint_fast64_t total_schema_changes, total_warnings;

struct source_watch_totals source_watch_get_totals(void)
{
    return (struct source_watch_totals){total_schema_changes, total_warnings};
}

struct source_watch *source_watch_open(const struct source_watch_options *o)
{
    struct source_watch *w = xcalloc(1, sizeof *w);
    char key[JOB_ITEM_KEY_MAX];
    snprintf(key, sizeof key, JOB_SOURCE_PREFIX "%08x", crc32c(0, o->stream, strlen(o->stream)));
    w->o = *o;
    w->generation = 1;
    pthread_mutex_init(&w->lock, NULL);
    shared_object_init(&w->stored, o->job, key);
    return w;
}

void source_watch_close(struct source_watch *w)
{
    if (w != NULL) {
        total_warnings -= w->notice[0] != '\0';
        shared_object_deinit(&w->stored);
        pthread_mutex_destroy(&w->lock);
        free(w);
    }
}

bool source_watch_edit(struct source_watch *w, bool (*edit)(json_t *object, void *arg), void *arg,
                       char err[ERR_MAX])
{
    uint64_t before = w->stored.changes;
    bool ok = shared_object_edit(&w->stored, edit, arg, err);
    w->generation += w->stored.changes != before;
    return ok;
}

/* ---- runs ---- */

struct run_edit {
    const struct source_watch *watch;
    const struct source_start *start;
};

static bool begin_run(json_t *object, void *arg)
{
    const struct run_edit *e = arg;
    uint64_t run = source_watch_get(e->watch, "run");
    if (run >= e->start->run || (run != 0 && !e->start->is_resync)) {
        return false;
    }
    json_t *columns = json_incref(shared_object_get_child(object, "columns"));
    schema_history_accept(columns);
    json_object_clear(object);
    json_object_set_new(object, "columns", columns);
    source_object_set(object, "run", e->start->run);
    source_object_set(object, "started_ms",
                      e->start->has_checkpoint ? e->watch->o.info->created_ms : worker_wall_ms());
    return true;
}

bool source_cursor_begin(struct source_cursor *c, struct source_watch *w,
                         const struct source_start *start, char err[ERR_MAX])
{
    if (c->watch != NULL) {
        return true;
    }
    pthread_mutex_lock(&w->lock);
    bool ok = shared_object_load(&w->stored, err);
    if (ok && start->is_resync && start->empty != NULL && source_watch_get(w, "run") < start->run) {
        ok = start->empty(w->o.user, start->run, err);
    }
    ok = ok && source_watch_edit(w, begin_run, &(struct run_edit){w, start}, err);
    w->generation++;
    pthread_mutex_unlock(&w->lock);
    *c = (struct source_cursor){.watch = ok ? w : NULL,
                                .shard = start->shard,
                                .run = start->run,
                                .skip_ms = start->skip_ms,
                                .is_rebuild = start->is_rebuild,
                                .is_edit = start->is_rebuild && start->has_checkpoint};
    return ok;
}

/* ---- verdicts ---- */

struct source_finding {
    const struct source_watch *watch;
    enum source_verdict verdict;
    char text[ERR_MAX];
};

static bool has_change_events(const struct source_watch *w)
{
    return w->o.formats != NULL && w->o.formats->debezium;
}

void source_watch_advise_resync(const struct source_watch *w, char text[ERR_MAX])
{
    const Sluice__JobInfo *job = w->o.info;
    err_append(text, "run '%s'",
               job_format_resync(job->kind, job->name, !job_source_never_expires(w->o.job)).text);
}

void source_watch_advise_refill(const struct source_watch *w, char text[ERR_MAX])
{
    err_append(text, "run 'sluice stream trim %s --all --compacted', ", w->o.stream);
    source_watch_advise_resync(w, text);
    err_append(text, ", and %s",
               has_change_events(w) ? "take a new snapshot" : "write all rows again");
}

/* If only a key's bytes have changed, its changes may be in two shards, and its tombstones no
 * longer remove its earlier records. A job that reads all of them in order is still right. */
static void assess_key(struct source_finding *f)
{
    const struct source_watch *w = f->watch;
    struct key_change c;
    if (!w->o.keeps_table ||
        !key_history_find_change(json_object_get(w->stored.object, "keys"), &c)) {
        return;
    }
    bool lacks_order = w->o.is_delivery && job_get_only_source_shard(w->o.job) < 0;
    if (c.changes_identity || lacks_order || source_watch_get(w, "gap_ms") >= c.arrival_ms) {
        /* Other producers may use a schema each, for keys of their own. */
        f->verdict = has_change_events(w) ? SOURCE_STOPS : SOURCE_WARNS;
        err_set(f->text, "%s. To %s, %s", c.text, has_change_events(w) ? "continue" : "repair that",
                c.changes_identity && w->o.is_delivery ? "drop the destination's table, " : "");
        source_watch_advise_refill(w, f->text);
    }
}

static void assess_column(void *user, const struct schema_change *c)
{
    struct source_finding *f = user;
    bool has_type = strcmp(c->from, ROW_SHAPE_ANY_TYPE) != 0;
    bool only_lacks_column = c->is_removal && c->successor == NULL;
    bool is_optional = c->has_default || (!c->is_certain && (!has_type || c->is_reverted));
    if (f->verdict == SOURCE_STOPS || (only_lacks_column && is_optional)) {
        return;
    }
    struct schema_change change = *c;
    char text[ERR_MAX];
    /* Whichever version of a table is the newer one, they contradict each other. */
    change.is_certain |= has_change_events(f->watch) && has_type && !only_lacks_column;
    schema_change_describe(c, text);
    enum source_verdict verdict = f->watch->o.assess(f->watch->o.user, &change, text);
    if (verdict > f->verdict) {
        f->verdict = verdict;
        err_set(f->text, "%s", text);
    }
}

/* Finds the most serious change up to a version, or of all if that is NULL. */
static void assess_changes(struct source_finding *f, const struct schema_version *version)
{
    assess_key(f);
    schema_history_visit(json_object_get(f->watch->stored.object, "columns"), version,
                         assess_column, f);
    f->text[SOURCE_NOTICE_MAX - 1] = '\0';
    utf8_tame(f->text, strlen(f->text), "");
}

/* ---- rows ---- */

struct row_edit {
    const struct source_cursor *cursor;
    const struct row_shape *row;
    struct schema_version version;
};

static bool add_row(json_t *object, void *arg)
{
    struct row_edit *e = arg;
    const struct source_watch *w = e->cursor->watch;
    bool adds_key = w->o.keeps_table && e->cursor->run >= source_watch_get(w, "run") &&
                    key_history_add(shared_object_get_child(object, "keys"), e->row);
    return schema_history_add(shared_object_get_child(object, "columns"), e->row, w->o.dialect,
                              &e->version) ||
           adds_key;
}

static void log_version(struct source_watch *w, const struct schema_version *v)
{
    if (v->is_new && json_array_size(v->list) > 1) {
        total_schema_changes++;
        job_log(w->o.job, "stream '%s' has another version of its schema", w->o.stream);
    } else if (v->list == NULL && !w->logged_limit) {
        w->logged_limit = true;
        job_log(w->o.job, "warning: stream '%s' has too many schemas to detect all their changes",
                w->o.stream);
    }
}

bool source_cursor_check_row(struct source_cursor *c, const struct row_shape *row,
                             char err[ERR_MAX])
{
    struct source_watch *w = c->watch;
    uint64_t generation = w->generation;
    for (const struct source_passed_shape *p = c->passed; p < c->passed + SOURCE_CURSOR_SHAPES;
         p++) {
        if (p->id == row->id && p->generation == generation && p->first <= row->position &&
            row->position <= p->last) {
            return true;
        }
    }
    struct row_edit e = {.cursor = c, .row = row};
    struct source_finding f = {.watch = w};
    pthread_mutex_lock(&w->lock);
    bool ok = source_watch_edit(w, add_row, &e, err);
    if (ok) {
        if (w->o.is_delivery && json_array_size(e.version.list) > 1) {
            c->alert_until_ms = worker_now_ms() + IDLE_POLL_MS;
        }
        log_version(w, &e.version);
        assess_changes(&f, &e.version);
        ok = f.verdict != SOURCE_STOPS || err_fail(err, "%s", f.text);
    }
    if (ok) {
        c->passed[c->n_passed++ % SOURCE_CURSOR_SHAPES] =
            (struct source_passed_shape){row->id, w->generation, e.version.first, e.version.last};
    }
    pthread_mutex_unlock(&w->lock);
    return ok;
}

/* ---- truncates ---- */

static void describe_truncate(const struct source_watch *w, char text[ERR_MAX])
{
    err_set(text, "the source table was truncated, which latest() cannot apply%s, ",
            w->o.stops_at_truncate ? ". To continue" : ", so its rows remain. To repair that");
    source_watch_advise_refill(w, text);
}

static bool store_truncate(json_t *object, void *arg)
{
    const struct source_cursor *c = arg;
    bool is_current = c->run >= source_watch_get(c->watch, "run");
    if (is_current) {
        source_object_set(object, "truncated", 1);
    }
    return is_current;
}

bool source_cursor_check_truncate(struct source_cursor *c, char err[ERR_MAX])
{
    struct source_watch *w = c->watch;
    if (!w->o.keeps_table) {
        return true;
    }
    if (w->o.stops_at_truncate) {
        describe_truncate(w, err);
        return false;
    }
    pthread_mutex_lock(&w->lock);
    bool ok = source_watch_edit(w, store_truncate, c, err);
    pthread_mutex_unlock(&w->lock);
    return ok;
}

/* ---- the status ---- */

static bool store_misreading(json_t *object, void *column)
{
    return json_object_set_new(object, "misread", json_string(column)) == 0;
}

bool source_cursor_report_misreading(struct source_cursor *c, const char *column, char err[ERR_MAX])
{
    pthread_mutex_lock(&c->watch->lock);
    bool ok = source_watch_edit(c->watch, store_misreading, (void *)(uintptr_t)column, err);
    pthread_mutex_unlock(&c->watch->lock);
    return ok;
}

static void update_notice(struct source_watch *w)
{
    struct source_finding f = {.watch = w};
    assess_changes(&f, NULL);
    if (f.verdict != SOURCE_STOPS && w->o.keeps_table && source_watch_get(w, "truncated") != 0) {
        describe_truncate(w, f.text);
    }
    char gaps[ERR_MAX] = "";
    w->has_stopped = w->o.keeps_table && source_watch_describe_gaps(w, gaps);
    if (gaps[0] != '\0' && f.verdict != SOURCE_STOPS) {
        err_set(f.text, "%s", gaps);
    }
    const char *misread = json_string_value(json_object_get(w->stored.object, "misread"));
    if (f.text[0] == '\0' && misread != NULL && w->o.describe_misreading != NULL) {
        w->o.describe_misreading(w->o.user, misread, f.text);
    }
    f.text[SOURCE_NOTICE_MAX - 1] = '\0';
    if (f.text[0] != '\0' && strcmp(f.text, w->notice) != 0) {
        job_log(w->o.job, "stream '%s' needs attention: " WORKER_LOG_PRIVATE "%s", w->o.stream,
                f.text);
    }
    total_warnings += f.text[0] != '\0';
    total_warnings -= w->notice[0] != '\0';
    memcpy(w->notice, f.text, sizeof w->notice);
    w->notice_generation = w->generation;
}

void source_cursor_poll(struct source_cursor *c)
{
    struct source_watch *w = c->watch;
    uint64_t now_ms = worker_now_ms();
    char ignored[ERR_MAX]; /* the next poll tries again */
    if (w == NULL ||
        (c->notice_generation == w->generation && now_ms < c->polled_ms + SOURCE_REFRESH_MS)) {
        return;
    }
    pthread_mutex_lock(&w->lock);
    if (now_ms >= w->refreshed_ms + SOURCE_REFRESH_MS) {
        shared_object_load(&w->stored, ignored);
        w->refreshed_ms = worker_now_ms();
        w->generation++; /* a destination's columns may have changed too */
    }
    if (w->notice_generation != w->generation) {
        update_notice(w);
    }
    memcpy(c->notice, w->notice, sizeof c->notice);
    c->has_stopped = w->has_stopped;
    c->notice_generation = w->notice_generation;
    c->polled_ms = now_ms;
    pthread_mutex_unlock(&w->lock);
}

bool source_cursor_is_due(const struct source_cursor *c)
{
    bool is_alert = c->notice[0] != '\0' || c->polled_ms < c->alert_until_ms;
    uint64_t interval_ms = is_alert ? SOURCE_REFRESH_MS : IDLE_POLL_MS;
    return c->watch != NULL && worker_now_ms() >= c->polled_ms + interval_ms;
}
