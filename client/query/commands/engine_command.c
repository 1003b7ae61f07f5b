/* engine_command.c: sluice-query engine, which serves engine.h over standard input and output with
 * the protocol of wire.h. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/query/commands/command.h"
#include "client/query/commands/edit_summary.h"
#include "client/query/commands/engine_threads.h"
#include "client/query/commands/source_summary.h"
#include "client/query/db/duckdb.h"
#include "client/query/engine/engine.h"
#include "client/query/engine/engine_divide.h"
#include "client/query/engine/lockdown.h"
#include "client/query/engine/wire.h"
#include "client/query/kinesis/kinesis.h"
#include "client/query/shell/table_spellings.h"
#include "proto/record_extras.h"
#include "proto/source_steps.h"
#include "proto/util/cursor.h"
#include "proto/util/err.h"

enum { TASKS_MAX = 1 << 20 };

/* What a thread needs for its current request. */
struct engine_call {
    struct engine_server *server;
    struct engine_request *request;
    struct engine *engine; /* a further thread's own, from its first WIRE_RUN on; or NULL */
    struct engine_record *records;
    struct batch_extras *extras; /* of `records` */
    struct decoded_record *decoded;
    size_t cap_records;
    char err[ERR_MAX];
};

struct engine_server {
    struct engine *engine;
    struct engine_options options;
    Sluice__Query *query;
    struct engine_edit *edit; /* with the next field: NULL before WIRE_EDIT */
    Sluice__Query *previous;
    Sluice__Query *snapshot;    /* of the last WIRE_EDIT_SNAPSHOT, or NULL */
    pthread_mutex_t tasks_lock; /* protects the next two fields */
    struct engine_task **tasks; /* indexed by the task numbers that the caller assigns */
    size_t n_tasks;
    struct engine_call calls[WIRE_THREADS_MAX];
    bool ready; /* startup succeeded; otherwise `err` holds the reason */
    char err[ERR_MAX];
};

static struct engine_task *find_task(struct engine_call *call, uint64_t number)
{
    struct engine_server *s = call->server;
    pthread_mutex_lock(&s->tasks_lock);
    struct engine_task *t = number < s->n_tasks ? s->tasks[number] : NULL;
    pthread_mutex_unlock(&s->tasks_lock);
    if (t == NULL) {
        err_set(call->err, "there is no task %llu", (unsigned long long)number);
    }
    return t;
}

static void set_task(struct engine_server *s, uint32_t number, struct engine_task *t)
{
    pthread_mutex_lock(&s->tasks_lock);
    if (number >= s->n_tasks) {
        size_t n = (size_t)number * 2 + 16;
        s->tasks = xrealloc(s->tasks, n * sizeof(struct engine_task *));
        memset(s->tasks + s->n_tasks, 0, (n - s->n_tasks) * sizeof(struct engine_task *));
        s->n_tasks = n;
    }
    s->tasks[number] = t;
    pthread_mutex_unlock(&s->tasks_lock);
}

static void append_line(struct out_buffer *out, const char *prefix, const char *name)
{
    out_append(out, prefix, strlen(prefix));
    out_append(out, name, strlen(name));
    out_u8(out, '\n');
}

static void append_pump(void *reply, unsigned line, const char *name)
{
    char text[160];
    snprintf(text, sizeof text, "%u %.*s", line, (int)min_u64(strcspn(name, "\n"), 128), name);
    append_line(reply, "pump ", text);
}

static bool uses_event_time(const struct plan *p)
{
    bool found = false;
    for (size_t i = 0; i < p->n_statements; i++) {
        for (size_t f = 0; f < p->statements[i].n_feeds; f++) {
            found |= p->statements[i].feeds[f].event_time;
        }
    }
    return found;
}

/* Returns a bit for each of Query.tables that a statement reads. */
static uint64_t find_used_tables(const struct plan *p)
{
    uint64_t used = 0;
    for (size_t i = 0; i < p->n_statements; i++) {
        for (size_t f = 0; f < p->statements[i].n_feeds; f++) {
            const struct plan_relation *r = &p->relations[p->statements[i].feeds[f].relation];
            used |= r->kind == PLAN_TABLE && r->of < 64 ? UINT64_C(1) << r->of : 0;
        }
    }
    return used;
}

static struct engine_options read_options(const Sluice__Query *q, const struct wire_head *h)
{
    return (struct engine_options){.query = q,
                                   .partitions = (uint32_t)h->a,
                                   .memory_max = h->b,
                                   .record_max = (uint32_t)h->c,
                                   .start_ms = h->d,
                                   .kafka_keys = (h->flags & WIRE_OPEN_KAFKA_KEYS) != 0,
                                   .grows = (h->flags & WIRE_OPEN_GROWS) != 0};
}

static bool open_engine(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    s->query = s->engine == NULL ? sluice__query__unpack(NULL, r->body.len, r->body.data) : NULL;
    if (s->query == NULL) {
        return err_fail(call->err,
                        "the query message is malformed or from an incompatible version");
    }
    s->options = read_options(s->query, h);
    s->engine = engine_open(&s->options, call->err);
    if (s->engine == NULL) {
        return false;
    }
    const struct plan *p = engine_plan(s->engine);
    for (size_t i = 0; i < p->n_targets; i++) {
        const struct plan_target *t = &p->targets[i];
        bool stream = t->stream[0] != '\0';
        append_line(&r->reply, stream ? "stream " : "delivery ", stream ? t->stream : t->delivery);
    }
    for (const struct plan_statement *t = p->statements; t < p->statements + p->n_statements; t++) {
        if (t->result_key != NULL && p->targets[t->into].delivery[0] != '\0') {
            append_line(&r->reply, "updates ", p->targets[t->into].delivery);
        }
    }
    if (s->query->dialect == SLUICE__QUERY__DIALECT__KINESIS) {
        kinesis_list_pumps(s->query, append_pump, &r->reply);
        if (p->caution != NULL) { /* the AWS API has no warnings in its responses */
            append_line(&r->reply, "caution ", p->caution);
        }
    }
    for (size_t i = 0; i < s->query->n_inputs; i++) {
        if (engine_is_changelog(s->engine, i)) {
            append_line(&r->reply, "changelog ", s->query->inputs[i]->stream);
        }
    }
    char warning[ERR_MAX] = "";
    table_spellings_report(engine_get_database(s->engine), s->query, warning, warning);
    if (p->warning != NULL || warning[0] != '\0') {
        append_line(&r->reply, "warning ", p->warning != NULL ? p->warning : warning);
    }
    if (uses_event_time(p)) {
        append_line(&r->reply, "event-time", "");
    }
    if (engine_has_steps(s->engine)) {
        append_line(&r->reply, "steps", "");
    }
    if (engine_needs_ticks(s->engine) && p->revision >= SOURCE_STEP_REVISION) {
        append_line(&r->reply, "ticks", "");
    }
    source_summary_write(s->engine, s->query, &r->reply);
    r->reply_head.a = engine_id(s->engine);
    r->reply_head.b = engine_count_steps(s->engine);
    r->reply_head.c = find_used_tables(p);
    return true;
}

static bool open_task(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    struct wire_task t;
    if (s->engine == NULL || r->body.len < sizeof t || h->task >= TASKS_MAX ||
        find_task(call, h->task) != NULL) {
        return err_fail(call->err, "cannot open task %u", h->task);
    }
    memcpy(&t, r->body.data, sizeof t);
    out_u8(&r->body, 0);
    struct engine_task_options o = {.partition = t.partition != 0,
                                    .stream = (const char *)r->body.data + sizeof t,
                                    .shard = t.shard,
                                    .created_s = t.created_s,
                                    .first = t.first,
                                    .last = t.last};
    memcpy(o.stream_id, t.stream_id, sizeof o.stream_id);
    struct engine *e = s->edit == NULL                          ? s->engine
                       : t.partition == WIRE_PREVIOUS_PARTITION ? engine_edit_get_previous(s->edit)
                       : t.partition == WIRE_SNAPSHOT_PARTITION ? engine_edit_get_snapshot(s->edit)
                                                                : s->engine;
    if (e == NULL) {
        return err_fail(call->err, "the edit has no snapshot");
    }
    struct engine_task *task = engine_task_open(e, &o);
    set_task(s, h->task, task);
    return s->edit == NULL || !o.partition || engine_edit_add_task(s->edit, task) ||
           err_fail(call->err, "cannot open partition %u", t.shard);
}

/* ---- running ---- */

static void append_output(struct engine_request *r, const struct wire_output *o, const void *key,
                          const void *data)
{
    out_append(&r->reply, o, sizeof *o);
    out_append(&r->reply, key, o->key_len);
    out_append(&r->reply, data, o->data_len);
    r->reply_head.n++;
    engine_request_flush(r);
}

static void on_output(void *user, const struct engine_output *o)
{
    const struct wire_output w = {.record = o->record,
                                  .target = o->target,
                                  .partition = o->partition,
                                  .key_len = o->key_len,
                                  .data_len = o->data_len};
    append_output(user, &w, o->key, o->data);
}

static void on_log_line(void *user, const char *text)
{
    const struct wire_output w = {
        .record = UINT64_MAX, .target = WIRE_LOG, .data_len = (uint32_t)strlen(text)};
    append_output(user, &w, "", text);
}

/* Parses the request's records into call->records, which point into the request body. Returns false
 * if the body does not hold exactly h->n records. */
static bool read_records(struct engine_call *call, const struct wire_head *h, struct cursor *c)
{
    if (h->n > call->cap_records) {
        call->cap_records = (size_t)h->n * 2;
        call->records = xrealloc(call->records, call->cap_records * sizeof *call->records);
        call->extras = xrealloc(call->extras, call->cap_records * sizeof *call->extras);
        call->decoded = xrealloc(call->decoded, call->cap_records * sizeof *call->decoded);
    }
    for (uint32_t i = 0; i < h->n && !c->bad; i++) {
        struct wire_record w;
        const uint8_t *p = cursor_take(c, sizeof w);
        if (p != NULL) {
            memcpy(&w, p, sizeof w);
            call->records[i] = (struct engine_record){.offset = w.offset,
                                                      .time_ms = w.time_ms,
                                                      .sub = w.sub,
                                                      .key_len = w.key_len,
                                                      .data_len = w.data_len,
                                                      .key = cursor_take(c, w.key_len),
                                                      .data = NULL};
            call->records[i].data = cursor_take(c, w.data_len);
            if (w.extras_len > 0) {
                const uint8_t *packed = cursor_take(c, w.extras_len);
                c->bad = c->bad || !extras_unpack(packed, w.extras_len, &call->extras[i]);
                call->records[i].extras = &call->extras[i];
            }
        }
    }
    for (uint32_t i = 0; i < h->n && !c->bad && (h->flags & WIRE_RUN_DECODED) != 0; i++) {
        decoded_record_unpack(c, &call->decoded[i]);
        call->records[i].decoded = &call->decoded[i];
    }
    for (uint32_t i = 0; i < h->n && !c->bad && (h->flags & WIRE_RUN_COMMITS) != 0; i++) {
        cursor_bytes(c, &call->records[i].commit_ms, sizeof(uint64_t));
    }
    return !c->bad && c->left == 0;
}

/* Returns the engine on which the call's thread runs batches, or NULL if it cannot be opened. */
static struct engine *get_thread_engine(struct engine_call *call)
{
    struct engine_server *s = call->server;
    if (call->request->thread > 0 && call->engine == NULL) {
        call->engine = engine_open(&s->options, call->err);
    }
    return call->request->thread > 0 ? call->engine : s->engine;
}

static void release_thread(struct engine_call *call)
{
    if (call->engine != NULL) {
        engine_close(call->engine);
    }
    free(call->records);
    free(call->extras);
    free(call->decoded);
    *call = (struct engine_call){.server = call->server, .request = call->request};
}

static bool handle_run(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    struct engine_task *t = find_task(call, h->task);
    struct cursor c = {.p = r->body.data, .left = r->body.len};
    if (t == NULL) {
        return false;
    }
    const void *spared =
        (h->flags & WIRE_RUN_SPARES) != 0 ? cursor_take(&c, sizeof(struct statement_set)) : NULL;
    const uint8_t *cuts = h->b < r->body.len ? cursor_take(&c, h->b * sizeof(uint64_t)) : NULL;
    c.bad |= h->b > 0 && cuts == NULL;
    if (!read_records(call, h, &c)) {
        return err_fail(call->err, "the request does not match its header");
    }
    const struct engine_input in = {.records = call->records,
                                    .n = h->n,
                                    .tip_ms = h->a,
                                    .is_wanted = (h->flags & WIRE_RUN_WANTED) != 0,
                                    .held = (h->flags & WIRE_RUN_HELD) != 0,
                                    .cuts = (const uint64_t *)(const void *)cuts,
                                    .n_cuts = h->b,
                                    .ended = (h->flags & WIRE_RUN_ENDED) != 0,
                                    .closed_ms = h->c,
                                    .gives_up = (h->flags & WIRE_RUN_GIVES_UP) != 0,
                                    .give_up_offset = h->d,
                                    .spared = spared,
                                    .type_checks =
                                        h->flags >> WIRE_RUN_CHECKS_SHIFT & WIRE_RUN_CHECKS_MASK,
                                    .wants_status = (h->flags & WIRE_RUN_WANTS_STATUS) != 0};
    const struct engine_sink to = {.output = on_output, .log = on_log_line, .user = r};
    struct engine_counts counts = {0};
    struct engine *e = s->edit == NULL ? get_thread_engine(call) : s->engine;
    bool ok = e != NULL && (s->edit != NULL ? engine_edit_run(s->edit, t, &in, &to, call->err)
                                            : engine_run_on(e, t, &in, &to, &counts, call->err));
    const char *misfit = !ok && e != NULL ? engine_get_misfit(e) : NULL;
    if (misfit != NULL) {
        const struct wire_output w = {
            .record = UINT64_MAX, .target = ENGINE_MISFIT, .data_len = (uint32_t)strlen(misfit)};
        append_output(r, &w, "", misfit);
    } else if (!ok) {
        return false;
    }
    r->reply_head.a = counts.rows;
    r->reply_head.b = counts.late;
    r->reply_head.c = counts.failed;
    r->reply_head.d = engine_state_bytes(t);
    return true;
}

/* ---- state ---- */

static void on_state_piece(void *user, const void *data, size_t len)
{
    struct engine_request *r = user;
    out_u32(&r->reply, (uint32_t)len);
    out_append(&r->reply, data, len);
    r->reply_head.n++;
    engine_request_flush(r);
}

static bool save_child(struct engine_call *call, const struct wire_head *h)
{
    const struct engine_division d = {.parent = find_task(call, h->task),
                                      .holder = find_task(call, h->a),
                                      .before = (uint32_t)h->b,
                                      .partition = (uint32_t)h->c};
    return d.parent != NULL && d.holder != NULL &&
           engine_divide_save(&d, on_state_piece, call->request, call->err);
}

static bool list_local_statements(struct engine_call *call)
{
    if (call->server->engine == NULL) {
        return err_fail(call->err, "no query is open");
    }
    const struct statement_set local = engine_divide_list_local(call->server->engine);
    out_append(&call->request->reply, &local, sizeof local);
    return true;
}

static bool close_task(struct engine_call *call, uint32_t number)
{
    struct engine_server *s = call->server;
    struct engine_task *t = find_task(call, number);
    if (t != NULL && s->edit != NULL) {
        engine_edit_remove_task(s->edit, t);
    }
    if (t != NULL) {
        engine_task_close(t);
        set_task(s, number, NULL);
    }
    return t != NULL;
}

/* ---- edits ---- */

static bool open_edit(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    struct engine_edit_options o = {.restarts = (h->flags & WIRE_EDIT_RESTARTS) != 0};
    struct cursor c = {.p = r->body.data, .left = r->body.len};
    cursor_bytes(&c, &o.finished, sizeof o.finished);
    if (c.bad || s->engine == NULL || s->previous != NULL || s->n_tasks > 0 ||
        (s->previous = sluice__query__unpack(NULL, c.left, c.p)) == NULL) {
        return err_fail(call->err, "the request for an edit is malformed");
    }
    o.previous = read_options(s->previous, h);
    s->edit = engine_edit_open(s->engine, &o, call->err);
    if (s->edit != NULL) {
        edit_summary_write(s->edit, s->engine, &r->reply);
    }
    return s->edit != NULL;
}

static bool set_snapshot(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    struct engine_edit_options o = {0};
    struct cursor c = {.p = r->body.data, .left = r->body.len};
    Sluice__Query *q = NULL;
    cursor_bytes(&c, &o.finished, sizeof o.finished);
    if (s->edit == NULL || s->n_tasks > 0 ||
        (r->body.len > 0 && (c.bad || (q = sluice__query__unpack(NULL, c.left, c.p)) == NULL))) {
        return err_fail(call->err, "the request for a snapshot is malformed");
    }
    o.previous = read_options(q, h);
    bool replaces = (h->flags & WIRE_EDIT_REPLACES_KEPT) != 0;
    engine_edit_set_snapshot(s->edit, q != NULL ? &o : NULL,
                             replaces ? EDIT_RESTORE_UPDATING : EDIT_RESTORE_REBUILT);
    sluice__query__free_unpacked(s->snapshot, NULL);
    s->snapshot = q;
    edit_summary_write(s->edit, s->engine, &r->reply);
    return true;
}

static bool continue_edit(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    if (s->edit == NULL) {
        return err_fail(call->err, "no edit has begun");
    }
    if (h->kind == WIRE_EDIT_RESULTS) {
        engine_edit_save_results(s->edit, on_state_piece, r);
        return true;
    }
    const struct engine_sink failures = {.output = on_output, .user = r};
    if (h->kind == WIRE_EDIT_BEGIN) {
        bool ok = r->body.len == s->query->n_inputs * sizeof(uint64_t)
                      ? engine_edit_begin(s->edit, (const void *)r->body.data, &failures, call->err)
                      : err_fail(call->err, "the request does not match its header");
        r->reply_head.a = engine_edit_get_first_ms(s->edit);
        r->reply_head.b = engine_edit_get_retried_inputs(s->edit);
        return ok;
    }
    if (h->kind == WIRE_EDIT_INCOMPLETE) {
        out_u8(&r->body, 0);
        edit_summary_write_incomplete(s->edit, h->a, (const char *)r->body.data, &r->reply);
        r->reply_head.a = edit_summary_get_rebuilt_inputs(s->edit, s->engine);
        return true;
    }
    struct engine_counts counts;
    bool ok = engine_edit_end(s->edit, &failures, &counts, call->err);
    r->reply_head.b = counts.late;
    r->reply_head.c = counts.failed;
    return ok;
}

/* ---- requests ---- */

static bool handle_request(struct engine_call *call, const struct wire_head *h)
{
    struct engine_server *s = call->server;
    struct engine_request *r = call->request;
    if (!s->ready) {
        return err_fail(call->err, "%s", s->err);
    }
    struct engine_task *t;
    switch (h->kind) {
    case WIRE_OPEN:
        return open_engine(call, h);
    case WIRE_TASK:
        return open_task(call, h);
    case WIRE_RESTORE:
        t = find_task(call, h->task);
        return t != NULL && engine_restore(t, r->body.data, r->body.len, call->err);
    case WIRE_RUN:
        return handle_run(call, h);
    case WIRE_SAVE:
        t = find_task(call, h->task);
        return t != NULL && engine_save(t, on_state_piece, r, call->err);
    case WIRE_CLOSE:
        return close_task(call, h->task);
    case WIRE_RELEASE_THREAD:
        release_thread(call);
        return true;
    case WIRE_LIST_LOCAL:
        return list_local_statements(call);
    case WIRE_MAKE_HOLDER:
        t = find_task(call, h->task);
        if (t != NULL) {
            engine_divide_make_holder(t);
        }
        return t != NULL;
    case WIRE_SAVE_CHILD:
        return save_child(call, h);
    case WIRE_EDIT:
        return open_edit(call, h);
    case WIRE_EDIT_SNAPSHOT:
        return set_snapshot(call, h);
    case WIRE_EDIT_BEGIN:
    case WIRE_EDIT_END:
    case WIRE_EDIT_RESULTS:
    case WIRE_EDIT_INCOMPLETE:
        return continue_edit(call, h);
    default:
        return err_fail(call->err, "unknown request type %u", h->kind);
    }
}

static void serve_request(void *server, struct engine_request *r)
{
    struct engine_server *s = server;
    struct engine_call *call = &s->calls[r->thread];
    call->server = s;
    call->request = r;
    if (!handle_request(call, &r->head)) {
        r->reply.len = 0;
        out_append(&r->reply, call->err, strlen(call->err));
        r->reply_head = (struct wire_head){.kind = WIRE_FAILED, .task = r->head.task};
    }
    const struct engine *e = r->thread > 0 ? call->engine : s->engine;
    r->is_last = e != NULL && engine_dead(e);
}

int command_engine(int n, char **args)
{
    struct engine_threads *threads = engine_threads_open();
    struct engine_server s = {.tasks_lock = PTHREAD_MUTEX_INITIALIZER};
    bool unprotected = n > 1 && strcmp(args[1], "unprotected") == 0;
    s.ready = duckdb_load(s.err) && (unprotected || lockdown_enter(s.err));
    if (s.ready && !unprotected) {
        lockdown_end_with_caller();
    }
    engine_threads_serve(threads, serve_request, &s);
    for (size_t i = 0; i < s.n_tasks; i++) {
        if (s.tasks[i] != NULL) {
            engine_task_close(s.tasks[i]);
        }
    }
    for (size_t i = 0; i < WIRE_THREADS_MAX; i++) {
        release_thread(&s.calls[i]);
    }
    if (s.edit != NULL) {
        engine_edit_close(s.edit);
    }
    sluice__query__free_unpacked(s.previous, NULL);
    sluice__query__free_unpacked(s.snapshot, NULL);
    if (s.engine != NULL) {
        engine_close(s.engine);
    }
    if (s.query != NULL) {
        sluice__query__free_unpacked(s.query, NULL);
    }
    free(s.tasks);
    return 0;
}
