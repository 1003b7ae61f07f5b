/* shard.c: one shard of a query, on whatever thread of the pool has it: its records go to the engine, and what that says to
 * where it belongs. Then a checkpoint may pass them.
 *
 * Whatever fails, the shard begins anew at its last checkpoint: with a task that knows what was saved there. Outputs that are
 * in their targets are left out by their numbers (client/transform/README.md). */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/consumer/consumer_host.h"
#include "client/query/engine/engine.h"
#include "client/worker/queries/answer.h"
#include "client/worker/queries/query.h"
#include "client/worker/queries/state.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/util/calendar.h"
#include "proto/util/err.h"

enum {
    SAVE_MIN_MS = 1000,
    SAVE_MAX_MS = 60000,
    SAVE_BYTES = 1 << 20, /* reading so much again costs less than saving */
    SAVE_BYTES_PER_MS = 1000,
    LEFT_OUT_MS = 60000,
    AHEAD_MS = 10000 /* so far clocks may differ without a word */
};

/* ---- what is told ------------------------------------------------------------------------------- */

/* What goes wrong beside its records, or will. */
static void find_trouble(const struct query_shard *h, char text[256])
{
    text[0] = '\0';
    if (h->partition && h->consumer->shard == 0 && h->run->tables != NULL) {
        query_tables_trouble(h->run->tables, text);
    } else if (!h->partition && h->keeps_ms != 0 && h->behind_ms > h->keeps_ms / 2) {
        uint64_t left = h->keeps_ms - min_u64(h->behind_ms, h->keeps_ms);
        snprintf(text, 256, "the oldest record that waits expires in %llu minutes",
                 (unsigned long long)left / 60000);
    } else if (!h->partition && h->run->partitions > 0 && h->time_ms > query_wall_ms() + AHEAD_MS) {
        char time[CALENDAR_TEXT_MAX];
        calendar_format_iso(time, (int64_t)(h->time_ms / 1000));
        snprintf(text, 256,
                 "windows may wait until %s: clocks were ahead, and the time of stream '%.100s' "
                 "stands still until then",
                 time, h->consumer->stream);
    }
}

/* What the newest records and the stream's tip say of it. */
static void take_time(struct query_shard *h, const struct sluice_consumer_records *r)
{
    h->time_ms = max_u64(h->time_ms, r->tip_ms);
    h->time_ms = r->n > 0 ? max_u64(h->time_ms, r->v[r->n - 1].time_ms) : h->time_ms;
}

static void tell(struct query_shard *h, Sluice__JobState__State state, const char *reason)
{
    char trouble[256];
    find_trouble(h, trouble);
    if (state != h->state.state) {
        h->state.state = state;
        h->state.since_ms = query_wall_ms();
    }
    snprintf(h->reason, sizeof h->reason, "%.380s%s%s", reason,
             reason[0] != '\0' && trouble[0] != '\0' ? "; " : "", trouble);
    h->state.reason = h->reason;
    h->state.told_ms = query_wall_ms();
    job_tell(h->run->job, h->consumer->stream_id, h->consumer->shard, &h->state);
    h->reported = true;
}

static void tell_expired(struct query_shard *h, const struct sluice_consumer_records *r)
{
    if (r->expired > 0 && r->v[0].offset > h->expired_to) {
        h->expired_to = r->v[0].offset;
        h->state.records_expired += r->expired;
        job_log(h->run->job,
                "stream '%s', shard %u: %llu records expired before the query got them, offsets "
                "%llu to %llu: the stream keeps records for too short a time",
                h->consumer->stream, h->consumer->shard, (unsigned long long)r->expired,
                (unsigned long long)(r->v[0].offset - r->expired),
                (unsigned long long)r->v[0].offset - 1);
    }
}

/* why "": there is nothing to be told. */
static int begin_anew(struct query_shard *h, const char *why)
{
    query_task_close(h->run->engine, &h->task);
    if (why[0] != '\0') {
        tell(h, SLUICE__JOB_STATE__STATE__STUCK, why);
    }
    return SLUICE_CONSUMER_RESTART;
}

/* ---- outputs ------------------------------------------------------------------------------------ */

/* Where it goes, or -1: nowhere. */
static int target_of(const struct query_run *q, const struct query_output *o)
{
    return o->target == ENGINE_HIDDEN   ? 0
           : o->target == ENGINE_ERRORS ? q->errors
                                        : (int)q->targets[o->target];
}

static int put_output(struct query_shard *h, const struct query_output *o)
{
    const struct query_run *q = h->run;
    char any[9];
    struct sluice_record r = {
        .key = o->key, .key_len = o->key_len, .data = o->data, .data_len = o->data_len};
    if (o->target == ENGINE_HIDDEN) {
        r.key = QUERY_KEY_BLOCK;
        r.key_len = strlen(QUERY_KEY_BLOCK);
        r.hash = &q->hashes[o->partition];
    } else if (o->key_len == 0 && (h->partition || o->record == SIZE_MAX)) {
        /* The same each time, and not the same for all. */
        snprintf(any, sizeof any, "%08x", crc32c(0, o->data, o->data_len));
        r.key = any;
        r.key_len = 8;
    }
    int code = sluice_transform_put(h->consumer, &r);
    if (code == SLUICE_E_TOO_LARGE && o->target != ENGINE_HIDDEN) {
        job_log(q->job, "a row of %u bytes is left out: its stream takes no such record",
                o->data_len);
        h->state.records_failed++;
        return 0;
    }
    h->state.records_out += code == 0 && o->target >= 0;
    h->state.bytes_out += code == 0 && o->target >= 0 ? r.key_len + r.data_len : 0;
    return code;
}

/* If no stream takes them, the log says why records are left out, now and then. It has no values: those who may read
 * it need not have the right to read the stream. */
static void tell_left_out(struct query_shard *h, const struct query_output *o)
{
    uint64_t now = query_wall_ms();
    json_t *error = now - h->left_out_ms >= LEFT_OUT_MS
                        ? json_loadb((const char *)o->data, o->data_len, 0, NULL)
                        : NULL;
    const char *reason = json_string_value(json_object_get(error, "reason"));
    const char *number = json_string_value(json_object_get(error, "sequence_number"));
    if (reason != NULL) {
        job_log(h->run->job, "records are left out%s%s: %.*s. With --errors a stream gets them",
                number != NULL ? ", such as " : "", number != NULL ? number : "",
                (int)min_u64(strcspn(reason, ":\n"), 200), reason);
        h->left_out_ms = now;
    }
    json_decref(error);
}

static int put_outputs(struct query_shard *h, const struct sluice_consumer_record *v,
                       const struct query_outputs *o)
{
    size_t record = SIZE_MAX - 1; /* none yet */
    int code = 0;
    for (size_t i = 0; i < o->n && code == 0; i++) {
        const struct query_output *one = &o->v[i];
        if (one->target == WIRE_LOG) {
            job_log(h->run->job, "%.*s", (int)min_u64(one->data_len, 480), (const char *)one->data);
            continue;
        }
        int target = target_of(h->run, one);
        if (target < 0) {
            tell_left_out(h, one);
            continue;
        }
        if (one->record != record && one->record == SIZE_MAX) {
            transform_of_time(h->consumer);
        } else if (one->record != record) {
            code = sluice_transform_of(h->consumer, &v[one->record]);
        }
        record = one->record;
        code = code == 0 ? sluice_transform_to(h->consumer, (unsigned)target) : code;
        code = code == 0 ? put_output(h, one) : code;
    }
    return code;
}

/* ---- records ------------------------------------------------------------------------------------ */

/* The engine gets them, and what it says is in the targets. False: `why`. */
static bool run_engine(struct query_shard *h, const struct query_input *in, char why[ERR_MAX])
{
    struct query_run *q = h->run;
    struct query_answer a;
    struct query_outputs o;
    if (!query_task_run(q->engine, &h->task, in, &a, why)) {
        return false;
    }
    const struct query_bounds bounds = {
        .records = in->n, .targets = q->n_targets, .partitions = q->partitions};
    if (!query_outputs_read(a.body, a.head.len, a.head.n, &bounds, &o)) {
        query_answer_free(q->engine, &a);
        return err_fail(why, "the engine's answer makes no sense");
    }
    int code = put_outputs(h, in->v, &o);
    code = code == 0 ? transform_write(h->consumer) : code;
    h->kept = a.head.d;
    h->state.records_dropped += a.head.b;
    h->state.records_failed += a.head.c;
    h->state.delivered_ms = o.n > 0 ? query_wall_ms() : h->state.delivered_ms;
    query_outputs_free(&o);
    query_answer_free(q->engine, &a);
    if (code != 0 &&
        code != SLUICE_E_SUPERSEDED) { /* else another worker has the shard, and tells how it is */
        err_set(why, "its results cannot be written: %s", sluice_error_text(code));
    }
    return code == 0;
}

/* Those that the engine has not seen: the pieces of the partition's own state are left out. */
static size_t for_engine(const struct query_shard *h, const struct sluice_consumer_records *r,
                         const struct sluice_consumer_record **v)
{
    size_t n = 0, first = 0;
    while (h->partition && first < r->n && !query_is_piece(r->v[first].key, r->v[first].key_len)) {
        first++;
    }
    *v = r->v;
    if (!h->partition || first == r->n) {
        return r->n;
    }
    struct sluice_consumer_record *some = xcalloc(r->n, sizeof *some);
    for (size_t i = 0; i < r->n; i++) {
        if (!query_is_piece(r->v[i].key, r->v[i].key_len)) {
            some[n++] = r->v[i];
        }
    }
    *v = some;
    return n;
}

static void count_in(struct query_shard *h, const struct sluice_consumer_record *v, size_t n)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bytes += v[i].key_len + v[i].data_len;
    }
    h->read_bytes += bytes;
    if (!h->partition) { /* what partitions read is the query's own */
        h->state.records_in += n;
        h->state.bytes_in += bytes;
    }
    if (n > 0) {
        h->last = (struct sluice_consumer_record){
            .offset = v[n - 1].offset, .sub = v[n - 1].sub, .subs = v[n - 1].subs};
        h->unsaved = true;
    }
}

/* Of the places where something was cut before, those from this portion's first record on. */
static size_t cuts_from(const struct query_shard *h, uint64_t offset, const uint64_t **cuts)
{
    size_t i = 0;
    while (i < h->n_cuts && h->cuts[i] < offset) {
        i++;
    }
    *cuts = h->cuts + i;
    return h->n_cuts - i;
}

/* ---- checkpoints -------------------------------------------------------------------------------- */

static int save(struct query_shard *h)
{
    char why[ERR_MAX] = "";
    int code = h->partition ? query_partition_save(h, why)
                            : sluice_consumer_checkpoint(h->consumer, &h->last);
    h->saved_ms = query_now_ms();
    if (code != SLUICE_E_SUPERSEDED) {
        atomic_store(&h->run->away, code != 0);
    }
    if (code == 0) {
        h->unsaved = false;
        h->read_bytes = 0;
    } else if (code > 0 ? code != SLUICE_E_SUPERSEDED : why[0] != '\0') {
        job_log(h->run->job, "stream '%s', shard %u: how far it is cannot be saved now: %s",
                h->consumer->stream, h->consumer->shard, code < 0 ? why : sluice_error_text(code));
    }
    return code;
}

/* A large state is saved less often while little is read: that takes less time to read again. */
static bool save_is_due(const struct query_shard *h)
{
    uint64_t ago = query_now_ms() - h->saved_ms, most = SAVE_MAX_MS + h->kept / SAVE_BYTES_PER_MS;
    bool state = h->partition && h->kept > 0;
    return h->unsaved && ago >= SAVE_MIN_MS &&
           (!state || ago >= most || h->read_bytes >= max_u64(h->kept, SAVE_BYTES));
}

/* ---- idle shards of queries without state ---- */

static bool open_task(struct query_shard *h, char why[ERR_MAX]);

static bool shard_is_asleep(const struct query_shard *h)
{
    return h->run->partitions == 0 && !h->awake;
}

/* Opens the task. Without memory the job fails here, so that another worker can take it. */
static bool shard_wake(struct query_shard *h, char why[ERR_MAX])
{
    h->awake = query_reserve_engine(h->run, why);
    if (!h->awake) {
        job_fail(h->run->job, why);
    }
    return h->awake && open_task(h, why);
}

static void shard_close_task(struct query_shard *h)
{
    query_task_close(h->run->engine, &h->task);
    if (h->awake) {
        h->awake = false;
        query_release_engine(h->run);
    }
}

static void shard_sleep_if_idle(struct query_shard *h, size_t records)
{
    uint64_t now = query_now_ms();
    if (records > 0) {
        h->active_ms = now;
    } else if (h->awake && (now - h->active_ms >= JOB_IDLE_MS || query_engine_is_wanted())) {
        shard_close_task(h);
    }
}

bool query_shard_is_idle(const struct sluice_consumer_shard *s)
{
    const struct query_shard *h = s->state;
    return shard_is_asleep(h) && h->reported && !h->unsaved;
}

/* ---- the transformation's functions ------------------------------------------------------------- */

int query_shard_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct query_shard *h = s->state;
    char why[ERR_MAX] = "";
    if (shard_is_asleep(h) && r->n > 0 && !shard_wake(h, why)) {
        return begin_anew(h, why);
    }
    if (!shard_is_asleep(h) && h->task.life == 0) {
        return SLUICE_CONSUMER_RESTART;
    }
    if (h->partition && s->shard == 0 && h->run->tables != NULL) {
        query_tables_poll(h->run->tables);
    }
    h->behind_ms = r->millis_behind;
    take_time(h, r);
    if (r->n > 0) {
        tell_expired(h, r);
    }
    const struct sluice_consumer_record *v = r->v;
    size_t n = for_engine(h, r, &v);
    struct query_input in = {.n = n, .v = v, .tip_ms = r->tip_ms};
    in.n_cuts = in.n > 0 ? cuts_from(h, in.v[0].offset, &in.cuts) : 0;
    /* A partition has its time from its records, and without partitions nobody asks for it. */
    bool ok = (in.n == 0 && (h->partition || h->run->partitions == 0)) || run_engine(h, &in, why);
    if (ok) {
        count_in(h, in.v, in.n);
    }
    if (v != r->v) {
        free((void *)(uintptr_t)v);
    }
    if (!ok) {
        return begin_anew(h, why);
    }
    if (save_is_due(h)) {
        save(h); /* else the next time */
    }
    shard_sleep_if_idle(h, in.n);
    tell(h, in.n > 0 ? SLUICE__JOB_STATE__STATE__RUNNING : SLUICE__JOB_STATE__STATE__WAITING, "");
    return 0;
}

int query_shard_ended(struct sluice_consumer_shard *s)
{
    struct query_shard *h = s->state;
    char why[ERR_MAX] = "";
    if (shard_is_asleep(h) && !shard_wake(h, why)) {
        return begin_anew(h, why);
    }
    if (h->task.life == 0) {
        return SLUICE_CONSUMER_RESTART;
    }
    if (!h->partition && !run_engine(h, &(struct query_input){.ended = true}, why)) {
        return begin_anew(h, why);
    }
    int code = sluice_consumer_checkpoint(s, NULL);
    if (code == 0) {
        query_shard_lost(s);
    }
    return code == 0 ? 0 : SLUICE_CONSUMER_AGAIN;
}

int query_shard_shutdown(struct sluice_consumer_shard *s)
{
    struct query_shard *h = s->state;
    bool intact = h->task.life != 0 || shard_is_asleep(h);
    return h->unsaved && intact && !atomic_load(&h->run->away) ? save(h) : 0;
}

int query_shard_lost(struct sluice_consumer_shard *s)
{
    struct query_shard *h = s->state;
    if (h != NULL) {
        if (h->partition && s->shard == 0 && h->run->tables != NULL) {
            query_tables_hold(h->run->tables, 0);
        }
        shard_close_task(h);
        job_leave(h->run->job, s->stream_id, s->shard, &h->state);
        free(h);
        s->state = NULL;
    }
    return 0;
}

/* ---- its beginning ------------------------------------------------------------------------------ */

static bool open_task(struct query_shard *h, char why[ERR_MAX])
{
    const struct sluice_consumer_shard *s = h->consumer;
    struct wire_task t = {.shard = s->shard, .partition = h->partition};
    memcpy(t.stream_id, s->stream_id, sizeof t.stream_id);
    return query_describe_shard(h->run, s, &t, &h->keeps_ms, why) &&
           query_task_open(h->run->engine, &t, s->stream, &h->task, why);
}

static struct query_shard *shard_new(struct sluice_consumer_shard *s)
{
    struct query_run *q = s->user;
    struct query_shard *h = xcalloc(1, sizeof *h);
    h->run = q;
    h->consumer = s;
    h->partition = strcmp(s->stream, q->hidden) == 0;
    sluice__job_state__init(&h->state);
    h->state.state = SLUICE__JOB_STATE__STATE__WAITING;
    h->state.since_ms = query_wall_ms();
    return h;
}

static bool begin(struct query_shard *h, char why[ERR_MAX])
{
    if (!open_task(h, why)) {
        return false;
    }
    if (h->partition) {
        return query_partition_restore(h, why);
    }
    int code = transform_reached(h->consumer, 0, h->cuts, QUERY_PARTITIONS_MAX, &h->n_cuts);
    if (code != 0) {
        err_set(why, "'%.100s' cannot be asked: %s", h->run->hidden, sluice_error_text(code));
    }
    return code == 0;
}

int query_shard_initialize(struct sluice_consumer_shard *s,
                           const struct sluice_consumer_position *checkpoint)
{
    struct query_shard *h = s->state != NULL ? s->state : shard_new(s);
    char why[ERR_MAX] = "";
    (void)checkpoint;
    s->state = h;
    shard_close_task(h);
    h->reported = false;
    h->n_cuts = 0;
    h->unsaved = false;
    h->read_bytes = h->kept = 0;
    h->saved_ms = query_now_ms();
    if (!shard_is_asleep(h) && !begin(h, why)) {
        begin_anew(h, why);
        return SLUICE_CONSUMER_AGAIN;
    }
    if (h->partition && s->shard == 0 && h->run->tables != NULL) {
        query_tables_hold(h->run->tables, consumer_get_lease_counter(s));
    }
    return 0;
}
