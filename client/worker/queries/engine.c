/* engine.c: see engine.h. */
#include "client/worker/queries/engine.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/worker/queries/engine_impl.h"
#include "proto/base.h"
#include "proto/message.h"
#include "proto/record_extras.h"
#include "proto/util/cursor.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { PIPE_BYTES = 1 << 20, STEPS_MAX = 4096 };

/* ---- starting the process ---- */

static struct wire_head describe_query(uint32_t kind, const struct query_engine_options *o,
                                       size_t len)
{
    return (struct wire_head){.kind = kind,
                              .flags = (o->kafka_keys ? WIRE_OPEN_KAFKA_KEYS : 0U) |
                                       (o->grows ? WIRE_OPEN_GROWS : 0U),
                              .a = o->partitions,
                              .b = o->memory_max,
                              .c = o->record_max,
                              .d = o->start_ms,
                              .len = len};
}

/* Sends WIRE_OPEN with the query. Returns the reply, the list of targets, or NULL on failure. */
static char *send_open(struct query_call *c, char err[ERR_MAX])
{
    struct query_engine *e = c->engine;
    size_t len;
    uint8_t *query = message_pack(&e->o.query->base, &len);
    struct wire_head head = describe_query(WIRE_OPEN, &e->o, len);
    bool ok = query_pipe_begin_request(c, &head) && query_pipe_put(c, query, len) &&
              query_pipe_await_reply(c, WIRE_OPEN, &head, err);
    free(query);
    e->plan = (uint32_t)head.a;
    e->shape.steps = (uint32_t)min_u64(head.b, STEPS_MAX);
    e->shape.tables = head.c;
    char *targets = ok ? query_pipe_text(c, head.len) : NULL;
    if (targets == NULL) { /* the process is still running if it has rejected the SQL */
        query_pipe_end(e);
    }
    return targets;
}

/* Starts the engine's process and sends it the query. Returns its targets, or NULL with a message
 * in `err` on failure or during the restart backoff. */
static char *engine_start(struct query_call *c, char reason[ERR_MAX])
{
    struct query_engine *e = c->engine;
    if (atomic_load(&e->cancel) || e->is_editing || worker_now_ms() < e->not_before_ms) {
        err_set(reason, "%s", e->ended);
        return NULL;
    }
    const struct sql_process_options o = {
        .kind = SQL_ENGINE, .memory_kib = e->o.memory_max >> 10, .program = e->o.program};
    char err[LAUNCH_ERR_MAX];
    if (!sql_process_start(&e->process, &o, err)) {
        err_set(reason, "cannot start sluice-query, which runs the statements: %s", err);
        return NULL;
    }
    const int ours[] = {e->process.in, e->process.out, e->process.err};
    for (size_t i = 0; i < ARRAY_LEN(ours); i++) {
        fcntl(ours[i], F_SETFL, O_NONBLOCK);
    }
    fcntl(e->process.in, F_SETPIPE_SZ, PIPE_BYTES); /* on failure the pipe keeps its default size */
    fcntl(e->process.out, F_SETPIPE_SZ, PIPE_BYTES);
    e->ended[0] = '\0';
    e->number = e->cpu_ms = 0;
    c->life = ++e->life;
    e->started_ms = e->cpu_reported_ms = worker_now_ms();
    e->tasks = 0;
    return send_open(c, reason);
}

char *query_engine_targets(struct query_engine *e, uint32_t *plan, char err[ERR_MAX])
{
    struct query_call call = query_call_begin(e);
    query_pipe_end(e);
    char *targets = engine_start(&call, err);
    *plan = e->plan;
    query_call_end(&call);
    return targets;
}

struct query_plan_shape query_engine_get_shape(const struct query_engine *e)
{
    return e->shape;
}

/* ---- calls ---- */

/* Begins a call, and returns true if the task's process is still running. Otherwise fills `err` and
 * returns false, without a call. `t` is NULL for the process itself. */
static bool task_begin(struct query_engine *e, const struct query_task *t, struct query_call *c,
                       char err[ERR_MAX])
{
    *c = query_call_begin(e);
    if (query_call_is_alive(c) && (t == NULL || t->life == c->life)) {
        return true;
    }
    err_set(err, "%s", e->ended);
    query_call_end(c);
    return false;
}

static bool finish_call(struct query_call *c, bool ok, char err[ERR_MAX])
{
    struct query_engine *e = c->engine;
    if (!ok && !query_call_is_alive(c) && e->ended[0] != '\0') {
        err_set(err, "%s", e->ended);
    } else if (!ok) {
        query_pipe_log(e, err, 0);
    }
    if (!ok && e->opened != 0) { /* the other threads may have taken the memory that it lacks */
        e->single_until_ms = worker_now_ms() + QUERY_SINGLE_THREAD_MS;
    }
    if (!ok && e->tasks == 0 && query_call_is_alone(c)) {
        query_pipe_end(e);
    }
    query_call_end(c);
    return ok;
}

/* Sends a request, and stores the header of its reply in *head. */
static bool exchange(struct query_call *c, struct wire_head *head, const void *body,
                     char err[ERR_MAX])
{
    return query_pipe_begin_request(c, head) && query_pipe_put(c, body, head->len) &&
           query_pipe_await_reply(c, head->kind, head, err);
}

/* Makes a whole call whose reply has no body. */
static bool call_engine(struct query_engine *e, const struct query_task *t, struct wire_head *head,
                        const void *body, char err[ERR_MAX])
{
    struct query_call call;
    head->task = t != NULL ? t->number : 0;
    return task_begin(e, t, &call, err) &&
           finish_call(&call, exchange(&call, head, body, err), err);
}

void query_engine_release_idle(struct query_engine *e)
{
    if (pthread_mutex_trylock(&e->lock) != 0) { /* a call may be waiting for memory */
        return;
    }
    engine_load_shrink(&e->load, worker_now_ms());
    if (e->tasks == 0 && e->load.busy == 0) {
        query_pipe_end(e);
    }
    unsigned unused = e->opened & ~e->load.busy & ~((1U << e->load.threads) - 1);
    if (unused == 0) {
        pthread_mutex_unlock(&e->lock);
        return;
    }
    struct query_call call = {
        .engine = e, .life = e->life, .thread = (unsigned)__builtin_ctz(unused)};
    char ignored[ERR_MAX];
    e->load.busy |= 1U << call.thread;
    e->opened &= ~(1U << call.thread);
    exchange(&call, &(struct wire_head){.kind = WIRE_RELEASE_THREAD}, NULL, ignored);
    query_call_end(&call);
}

unsigned query_engine_count_threads(struct query_engine *e)
{
    pthread_mutex_lock(&e->lock);
    unsigned n = e->process.running ? 1 + (unsigned)__builtin_popcount(e->opened) : 0;
    pthread_mutex_unlock(&e->lock);
    return n;
}

/* ---- tasks ---- */

bool query_task_open(struct query_engine *e, const struct wire_task *t, const char *stream,
                     struct query_task *out, char err[ERR_MAX])
{
    struct query_call call = query_call_begin(e), *c = &call;
    err[0] = '\0';
    bool ok = e->process.running;
    if (!ok) { /* without tasks there is one thread, so no other call can begin meanwhile */
        char *targets = engine_start(c, err);
        ok = targets != NULL;
        free(targets);
    }
    uint32_t number = ++e->number;
    if (ok) {
        size_t len = strlen(stream);
        struct wire_head head = {.kind = WIRE_TASK, .task = number, .len = sizeof *t + len};
        ok = query_pipe_begin_request(c, &head) && query_pipe_put(c, t, sizeof *t) &&
             query_pipe_put(c, stream, len) && query_pipe_await_reply(c, WIRE_TASK, &head, err);
    }
    *out = (struct query_task){0};
    if (ok) {
        *out = (struct query_task){.life = c->life, .number = number};
        e->tasks++;
    }
    return finish_call(c, ok, err);
}

void query_task_close(struct query_engine *e, struct query_task *t)
{
    struct query_call call;
    char err[ERR_MAX];
    if (t->life != 0 && task_begin(e, t, &call, err)) {
        struct wire_head head = {.kind = WIRE_CLOSE, .task = t->number};
        if (exchange(&call, &head, NULL, err) && --e->tasks == 0 && query_call_is_alone(&call)) {
            query_pipe_end(e);
        }
        query_call_end(&call);
    }
    t->life = 0;
}

bool query_task_restore(struct query_engine *e, const struct query_task *t, const void *piece,
                        size_t len, char err[ERR_MAX])
{
    return call_engine(e, t, &(struct wire_head){.kind = WIRE_RESTORE, .len = len}, piece, err);
}

/* ---- records ---- */

static bool put_commit_times(struct query_call *c, const struct query_input *in)
{
    bool ok = true;
    for (size_t i = 0, k = 0; i < in->n && ok; i++) {
        while (k < in->n_commits && in->commits[k].to <= in->v[i].offset) {
            k++;
        }
        bool found = k < in->n_commits && in->commits[k].from <= in->v[i].offset;
        uint64_t time_ms = found ? in->commits[k].time_ms : 0;
        ok = query_pipe_put(c, &time_ms, sizeof time_ms);
    }
    return ok;
}

static bool put_input(struct query_call *c, uint32_t task, const struct query_input *in)
{
    struct wire_head head = {
        .kind = WIRE_RUN,
        .task = task,
        .flags = WIRE_STREAMED | (in->ended ? WIRE_RUN_ENDED : 0u) |
                 (in->wants_status ? WIRE_RUN_WANTS_STATUS : 0u) |
                 (in->is_wanted ? WIRE_RUN_WANTED : 0u) | (in->held ? WIRE_RUN_HELD : 0u) |
                 in->type_checks << WIRE_RUN_CHECKS_SHIFT | (in->gives_up ? WIRE_RUN_GIVES_UP : 0u),
        .n = (uint32_t)in->n,
        .a = in->tip_ms,
        .b = in->n_cuts,
        .c = in->closed_ms,
        .d = in->give_up_offset,
        .len = in->n_cuts * sizeof *in->cuts};
    for (size_t i = 0; i < in->n; i++) {
        head.len += sizeof(struct wire_record) + in->v[i].key_len + in->v[i].data_len +
                    extras_packed_size(in->v[i].extras);
    }
    if (in->decoded != NULL) {
        head.flags |= WIRE_RUN_DECODED;
        head.len += in->decoded->len;
    }
    if (in->n_commits > 0) {
        head.flags |= WIRE_RUN_COMMITS;
        head.len += in->n * sizeof(uint64_t);
    }
    size_t spared = in->spared != NULL ? sizeof *in->spared : 0;
    head.flags |= spared > 0 ? WIRE_RUN_SPARES : 0U;
    head.len += spared;
    bool ok = query_pipe_begin_request(c, &head) && query_pipe_put(c, in->spared, spared) &&
              query_pipe_put(c, in->cuts, in->n_cuts * sizeof *in->cuts);
    struct strbuf packed = {0};
    for (size_t i = 0; i < in->n && ok; i++) {
        const struct sluice_consumer_record *r = &in->v[i];
        const struct wire_record one = {.offset = r->offset,
                                        .time_ms = r->time_ms,
                                        .sub = r->sub,
                                        .key_len = (uint32_t)r->key_len,
                                        .data_len = (uint32_t)r->data_len,
                                        .extras_len = (uint32_t)extras_packed_size(r->extras)};
        ok = query_pipe_put(c, &one, sizeof one) && query_pipe_put(c, r->key, r->key_len) &&
             query_pipe_put(c, r->data, r->data_len);
        if (ok && r->extras != NULL) {
            extras_pack(r->extras, strbuf_reserve(&packed, one.extras_len));
            ok = query_pipe_put(c, packed.data, one.extras_len);
        }
    }
    strbuf_free(&packed);
    ok = ok && (in->decoded == NULL || query_pipe_put(c, in->decoded->data, in->decoded->len));
    return ok && (in->n_commits == 0 || put_commit_times(c, in));
}

/* Sleeps while a call keeps the others from reading. The engine's timeout excludes this. */
static void pause_calls(struct query_engine *e, int ms)
{
    poll(NULL, 0, ms);
    e->paused_ms += (uint64_t)ms;
}

/* Waits until the budget has memory for the first message of a reply. Returns false if the engine
 * is cancelled meanwhile. A large reply waits only for a part of its size, because other jobs may
 * never leave the whole budget free. Nor does it wait for a reply that needs the pipe first. */
static bool reserve_reply_memory(struct query_call *c, size_t bytes)
{
    struct query_engine *e = c->engine;
    size_t awaited = e->partial_replies == 0 ? min_u64(bytes, e->o.memory->all->pool.limit / 8) : 0;
    while (awaited > 0 && !memory_try_reserve(e->o.memory, awaited)) {
        memory_signal_pressure(e->o.memory, worker_now_ms());
        pause_calls(e, QUERY_CANCEL_CHECK_MS / 5);
        if (atomic_load(&e->cancel)) {
            return query_pipe_broken(c, "the query is stopping");
        }
    }
    memory_force_reserve(e->o.memory, bytes - awaited);
    return true;
}

/* A query that grows may have the worker's whole memory, but its results only follow its state. */
static uint64_t get_reply_bytes_max(const struct query_engine *e)
{
    return WIRE_BODY_MAX +
           (e->o.grows ? min_u64(e->o.memory_max, 2 * e->memory_bytes) : e->o.memory_max);
}

/* Appends the next message of a reply with outputs. out->head becomes its head, with the sums of
 * `n` and `len`. */
static bool read_run_message(struct query_call *c, uint32_t kind, struct query_reply *out,
                             char err[ERR_MAX])
{
    struct wire_head head;
    size_t at = out->head.len;
    if (!query_pipe_await_reply(c, kind, &head, err)) {
        return false;
    }
    uint64_t bytes_max = get_reply_bytes_max(c->engine);
    if (head.len > bytes_max - min_u64(at, bytes_max) || head.n > UINT32_MAX - out->head.n) {
        return query_pipe_broken(c, "one batch has too many results: raise the query's memory");
    }
    if (!reserve_reply_memory(c, head.len)) {
        return false;
    }
    head.n += out->head.n;
    head.len += at;
    out->head = head;
    out->body = xrealloc(out->body, head.len + 1);
    return query_pipe_get(c, out->body + at, head.len - at);
}

static bool read_outputs(struct query_call *c, uint32_t kind, struct query_reply *out,
                         char err[ERR_MAX])
{
    struct query_engine *e = c->engine;
    bool ok = read_run_message(c, kind, out, err);
    e->partial_replies++;
    while (ok && (out->head.flags & WIRE_MORE) != 0) {
        ok = read_run_message(c, kind, out, err);
    }
    e->partial_replies--;
    if (!ok) {
        query_reply_free(e, out);
    }
    return ok;
}

bool query_task_run(struct query_engine *e, const struct query_task *t,
                    const struct query_input *in, struct query_reply *out, char err[ERR_MAX])
{
    struct query_call call;
    *out = (struct query_reply){.body = NULL};
    if (!task_begin(e, t, &call, err)) {
        return false;
    }
    e->opened |= 1U << call.thread & ~1U;
    bool ok = put_input(&call, t->number, in) && read_outputs(&call, WIRE_RUN, out, err);
    return finish_call(&call, ok, err);
}

void query_reply_free(struct query_engine *e, struct query_reply *a)
{
    if (a->body != NULL) {
        memory_release(e->o.memory, a->head.len);
        free(a->body);
        a->body = NULL;
    }
}

/* ---- saving ---- */

struct state_transfer {
    query_piece_cb *piece;
    void *user;
    uint8_t *buffer;
    uint32_t pieces; /* in the messages so far */
    uint64_t bytes;
    bool wanted;
};

/* Passes on the `n` pieces of one message. */
static bool transfer_pieces(struct query_call *c, struct state_transfer *s, uint32_t n)
{
    struct query_engine *e = c->engine;
    uint32_t number = s->pieces;
    for (s->pieces += n; number != s->pieces; number++) {
        uint32_t len;
        if (!query_pipe_get(c, &len, sizeof len)) {
            return false;
        }
        s->bytes += sizeof len + len;
        if (len > QUERY_TEXT_MAX || s->bytes > query_process_bytes_max(e)) {
            return query_pipe_broken(c, "the engine sent a malformed reply and was terminated");
        }
        if (!query_pipe_get(c, s->buffer, len)) {
            return false;
        }
        uint64_t began_ms = worker_now_ms();
        pthread_mutex_unlock(&e->lock);
        s->wanted = s->wanted && s->piece(s->user, s->buffer, len, number, s->pieces);
        pthread_mutex_lock(&e->lock);
        e->paused_ms += worker_now_ms() - began_ms;
    }
    return true;
}

/* Sends a request whose reply consists of pieces. */
static bool receive_pieces(struct query_engine *e, struct wire_head head,
                           const struct query_task *t, struct state_transfer s, char err[ERR_MAX])
{
    struct query_call call;
    if (!task_begin(e, t, &call, err)) {
        return false;
    }
    head.task = t != NULL ? t->number : 0;
    head.flags = WIRE_STREAMED;
    s.buffer = xmalloc(QUERY_TEXT_MAX);
    s.wanted = true;
    bool ok = query_pipe_begin_request(&call, &head);
    for (bool more = true; ok && more; more = (head.flags & WIRE_MORE) != 0) {
        ok = query_pipe_await_reply(&call, head.kind, &head, err) &&
             transfer_pieces(&call, &s, head.n);
    }
    free(s.buffer);
    return finish_call(&call, ok, err) && s.wanted;
}

bool query_task_save(struct query_engine *e, const struct query_task *t, query_piece_cb *piece,
                     void *user, char err[ERR_MAX])
{
    return receive_pieces(e, (struct wire_head){.kind = WIRE_SAVE}, t,
                          (struct state_transfer){.piece = piece, .user = user}, err);
}

/* ---- divisions ---- */

bool query_engine_list_local(struct query_engine *e, struct statement_set *out, char err[ERR_MAX])
{
    struct query_call call;
    struct wire_head head = {.kind = WIRE_LIST_LOCAL};
    return task_begin(e, NULL, &call, err) &&
           finish_call(&call,
                       exchange(&call, &head, NULL, err) && query_pipe_get(&call, out, sizeof *out),
                       err);
}

bool query_task_make_holder(struct query_engine *e, const struct query_task *t, char err[ERR_MAX])
{
    return call_engine(e, t, &(struct wire_head){.kind = WIRE_MAKE_HOLDER}, NULL, err);
}

bool query_child_save(struct query_engine *e, const struct query_child *child,
                      query_piece_cb *piece, void *user, char err[ERR_MAX])
{
    const struct wire_head head = {.kind = WIRE_SAVE_CHILD,
                                   .a = child->holder->number,
                                   .b = child->before,
                                   .c = child->partition};
    return receive_pieces(e, head, child->parent,
                          (struct state_transfer){.piece = piece, .user = user}, err);
}

/* ---- edits ---- */

/* Reads the reply to WIRE_EDIT or WIRE_EDIT_SNAPSHOT. Returns its lines, or NULL. */
static char *read_edit(struct query_call *c, enum wire_kind kind, struct wire_edit *summary,
                       char err[ERR_MAX])
{
    struct wire_head head;
    if (!query_pipe_await_reply(c, kind, &head, err)) {
        return NULL;
    }
    if (head.len < sizeof *summary) {
        query_pipe_broken(c, "the engine sent a malformed reply and was terminated");
        return NULL;
    }
    return query_pipe_get(c, summary, sizeof *summary)
               ? query_pipe_text(c, head.len - sizeof *summary)
               : NULL;
}

static bool send_edit(struct query_call *c, enum wire_kind kind, const struct query_edit_options *o)
{
    size_t len;
    uint8_t *query = message_pack(&o->previous.query->base, &len);
    struct wire_head head = describe_query(kind, &o->previous, sizeof o->finished + len);
    head.flags |= o->restarts ? WIRE_EDIT_RESTARTS : 0U;
    head.flags |= o->replaces_kept ? WIRE_EDIT_REPLACES_KEPT : 0U;
    bool sent = query_pipe_begin_request(c, &head) &&
                query_pipe_put(c, &o->finished, sizeof o->finished) &&
                query_pipe_put(c, query, len);
    free(query);
    return sent;
}

char *query_edit_open(struct query_engine *e, const struct query_edit_options *o,
                      struct wire_edit *summary, char err[ERR_MAX])
{
    struct query_call call, *c = &call;
    if (!task_begin(e, NULL, c, err)) {
        return NULL;
    }
    e->is_editing = true;
    char *lines = send_edit(c, WIRE_EDIT, o) ? read_edit(c, WIRE_EDIT, summary, err) : NULL;
    e->tasks += lines != NULL;
    finish_call(c, lines != NULL, err);
    return lines;
}

char *query_edit_restore(struct query_engine *e, const struct query_edit_options *o,
                         struct wire_edit *summary, char err[ERR_MAX])
{
    struct query_call call, *c = &call;
    if (!task_begin(e, NULL, c, err)) {
        return NULL;
    }
    struct wire_head none = {.kind = WIRE_EDIT_SNAPSHOT};
    bool sent =
        o != NULL ? send_edit(c, WIRE_EDIT_SNAPSHOT, o) : query_pipe_begin_request(c, &none);
    char *lines = sent ? read_edit(c, WIRE_EDIT_SNAPSHOT, summary, err) : NULL;
    finish_call(c, lines != NULL, err);
    return lines;
}

/* Makes a whole call whose reply has outputs. */
static bool call_for_outputs(struct query_engine *e, struct wire_head head, const void *body,
                             struct query_reply *out, char err[ERR_MAX])
{
    struct query_call call;
    *out = (struct query_reply){.body = NULL};
    head.flags = WIRE_STREAMED;
    if (!task_begin(e, NULL, &call, err)) {
        return false;
    }
    bool ok = query_pipe_begin_request(&call, &head) && query_pipe_put(&call, body, head.len) &&
              read_outputs(&call, head.kind, out, err);
    return finish_call(&call, ok, err);
}

bool query_edit_begin(struct query_engine *e, const uint64_t *horizons_ms,
                      struct query_edit_needs *out, struct query_reply *failures, char err[ERR_MAX])
{
    const struct wire_head head = {.kind = WIRE_EDIT_BEGIN,
                                   .len = e->o.query->n_inputs * sizeof *horizons_ms};
    bool ok = call_for_outputs(e, head, horizons_ms, failures, err);
    out->first_ms = failures->head.a;
    out->retried_inputs = failures->head.b;
    return ok;
}

bool query_edit_end(struct query_engine *e, uint64_t *rejected, struct query_reply *failures,
                    char err[ERR_MAX])
{
    bool ok = call_for_outputs(e, (struct wire_head){.kind = WIRE_EDIT_END}, NULL, failures, err);
    *rejected = failures->head.b + failures->head.c;
    return ok;
}

char *query_edit_list_incomplete(struct query_engine *e, const char *previous, uint64_t *inputs,
                                 char err[ERR_MAX])
{
    struct wire_head head = {.kind = WIRE_EDIT_INCOMPLETE, .a = *inputs, .len = strlen(previous)};
    struct query_call call, *c = &call;
    if (!task_begin(e, NULL, c, err)) {
        return NULL;
    }
    char *names = exchange(c, &head, previous, err) ? query_pipe_text(c, head.len) : NULL;
    *inputs = head.a;
    finish_call(c, names != NULL, err);
    return names;
}

bool query_edit_save_results(struct query_engine *e, query_piece_cb *piece, void *user,
                             char err[ERR_MAX])
{
    return receive_pieces(e, (struct wire_head){.kind = WIRE_EDIT_RESULTS}, NULL,
                          (struct state_transfer){.piece = piece, .user = user}, err);
}

/* ---- opening and closing ---- */

struct query_engine *query_engine_open(const struct query_engine_options *o)
{
    struct query_engine *e = xcalloc(1, sizeof *e);
    e->o = *o;
    e->stage = xmalloc(QUERY_STAGE_BYTES);
    e->load.threads = 1;
    pthread_mutex_init(&e->lock, NULL);
    pthread_cond_init(&e->changed, NULL);
    return e;
}

void query_engine_cancel(struct query_engine *e)
{
    atomic_store(&e->cancel, true);
}

void query_engine_close(struct query_engine *e)
{
    query_pipe_end(e);
    pthread_cond_destroy(&e->changed);
    pthread_mutex_destroy(&e->lock);
    free(e->stage);
    free(e);
}
