#include "client/worker/delivery/shard.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/delivery/batch.h"
#include "client/worker/delivery/plan.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    RECORDS_MAX = 500000, /* of a batch: tiny ones take more memory than their data */
    MEMORY_STEP = 64 << 10,
    EARLIER_MS = 60000, /* so long a batch is tried with the settings that it was planned with */
    TRANSFORM_RECORDS_MAX = 10000
};

enum step { GATHER, PLAN, BACK_UP, TRANSFORM, WRITE, FAILURES, CHECKPOINT };

struct delivery_shard {
    const struct delivery *delivery; /* of this batch: `latest`, or as it was when it was planned */
    const struct delivery *latest;
    struct shard_world world;
    uint32_t shard;
    uint64_t created_s;

    enum step step;
    struct batch batch;
    struct plan plan;
    bool planned;               /* the plan is saved: the batch ends where it says */
    size_t memory, memory_used; /* taken from the bound for all; of that, what records need */
    uint64_t gather_ms;         /* since when; 0: nothing is gathered */
    struct sluice_consumer_position next; /* not taken yet */
    uint64_t expired_to;                  /* records before it are told as expired */

    size_t transformed;
    uint32_t attempts; /* of this step */
    uint64_t began_ms; /* of the first one */
    uint64_t not_before_ms;

    Sluice__JobState state;
    char trouble[512], reason[640];
    uint64_t behind_ms;
};

static uint64_t now(const struct delivery_shard *s)
{
    return s->world.now_ms(s->world.user);
}

static uint64_t wall(const struct delivery_shard *s)
{
    return s->world.wall_ms(s->world.user);
}

static void say(const struct delivery_shard *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void say(const struct delivery_shard *s, const char *format, ...)
{
    char line[640];
    int n = snprintf(line, sizeof line, "stream '%s', shard %u: ", s->delivery->stream, s->shard);
    va_list args;
    va_start(args, format);
    vsnprintf(line + n, sizeof line - (size_t)n, format, args);
    va_end(args);
    s->world.log(s->world.user, line);
}

/* ---- troubles --------------------------------------------------------------------------------------- */

/* Told once for each new trouble. */
static enum shard_answer again(struct delivery_shard *s, const char *what, const char *why)
{
    if (atomic_load(s->delivery->cancel)) {
        return SHARD_AGAIN;
    }
    char text[sizeof s->trouble];
    snprintf(text, sizeof text, "%s: %s", what, why[0] != '\0' ? why : "no reason was given");
    if (strcmp(text, s->trouble) != 0) {
        memcpy(s->trouble, text, sizeof text);
        say(s, "%s; it is tried again", text);
    }
    s->state.retries++;
    if (s->delivery != s->latest && now(s) - s->began_ms >= EARLIER_MS) {
        say(s,
            "what was begun with version %llu goes on with today's settings, and may be there "
            "twice",
            (unsigned long long)s->plan.version);
        s->delivery = s->latest; /* perhaps they were changed because those do not work */
    }
    if (memory_short(s->delivery->memory, now(s))) {
        say(s, "memory is short: its records will be read again");
        return SHARD_ANEW;
    }
    return SHARD_AGAIN;
}

static void step_to(struct delivery_shard *s, enum step step)
{
    if (s->trouble[0] != '\0') {
        say(s, "goes on after %u tries", s->attempts);
        s->trouble[0] = '\0';
    }
    s->step = step;
    s->attempts = 0;
    s->began_ms = now(s);
    s->not_before_ms = 0;
}

/* ---- a call of a sink ---------------------------------------------------------------------------------- */

struct call {
    struct sink_batch batch;
    struct delivery_shard *shard;
};

static void *keep(struct sink_batch *b, size_t bytes)
{
    return batch_keep(&container_of(b, struct call, batch)->shard->batch, bytes);
}

static struct call call_of(struct delivery_shard *s, struct sink_record *v, size_t n)
{
    const struct delivery *d = s->delivery;
    for (size_t i = 0; i < n; i++) {
        v[i].fate = SINK_WRITTEN;
        v[i].code = v[i].message = v[i].detail = NULL;
    }
    return (struct call){.shard = s,
                         .batch = {.job = d->job,
                                   .stream = d->stream,
                                   .shard = s->shard,
                                   .created_s = s->created_s,
                                   .planned_ms = s->plan.planned_ms,
                                   .version = s->plan.version,
                                   .verbatim_values = s->plan.verbatim_values,
                                   .n = n,
                                   .v = v,
                                   .cancel = d->cancel,
                                   .keep = keep}};
}

/* Why records are to come again. */
static const char *why_again(struct delivery_shard *s, const struct call *c)
{
    s->not_before_ms = now(s) + c->batch.retry_after_ms;
    if (c->batch.trouble[0] != '\0') {
        return c->batch.trouble;
    }
    for (size_t i = 0; i < c->batch.n; i++) {
        const struct sink_record *r = &c->batch.v[i];
        if (r->fate != SINK_WRITTEN && r->message != NULL) {
            return r->message;
        }
    }
    return "";
}

static void fail(struct delivery_shard *s, const struct sink_record *r, const struct call *c,
                 const char *failure, const char *function)
{
    struct failed f = {.record = *r,
                       .failure = failure,
                       .function = function,
                       .attempts = s->attempts,
                       .ended_ms = wall(s)};
    if (f.record.message == NULL) {
        f.record.message = batch_keep_text(&s->batch, c->batch.trouble);
    }
    batch_fail(&s->batch, &f);
}

/* Beside its records a batch keeps what a function made of them, and reasons. lines: bytes of those that are
 * being written, which are in their object, too; the records' own object has left its room to them. */
static void count_memory(struct delivery_shard *s, size_t lines)
{
    const struct batch *b = &s->batch;
    size_t room = s->memory_used / 2, need = s->memory_used + b->more - lines +
                                             b->n_failed * sizeof *b->failed +
                                             (2 * lines > room ? 2 * lines - room : 0);
    if (need > s->memory) {
        memory_add(s->delivery->memory, need - s->memory);
        s->memory = need;
    }
}

/* ---- steps ------------------------------------------------------------------------------------------- */

static enum shard_answer save_plan(struct delivery_shard *s)
{
    if (!s->planned) {
        const struct batch *b = &s->batch;
        if (s->attempts++ == 0) {
            s->plan = (struct plan){.first = {b->first.offset, b->first.sub},
                                    .last = {b->last.offset, b->last.sub},
                                    .planned_ms = wall(s),
                                    .version = s->delivery->version,
                                    .memory = s->memory};
        }
        uint8_t note[PLAN_BYTES];
        plan_write(&s->plan, note);
        int code = s->world.note(s->world.user, note, sizeof note);
        if (code != 0) {
            return again(s, "cannot save what is to be written", sluice_error_text(code));
        }
        s->planned = true;
    }
    step_to(s, BACK_UP);
    return SHARD_DONE;
}

/* Copies, so that fates of the backup are none of the records'. */
static enum shard_answer back_up(struct delivery_shard *s)
{
    const struct place *p = &s->delivery->everything;
    if (p->sink != NULL) {
        struct batch *b = &s->batch;
        struct sink_record *copy = xmalloc(b->n * sizeof *copy);
        memcpy(copy, b->v, b->n * sizeof *copy);
        const struct batch_mark mark = batch_mark(b);
        struct call c = call_of(s, copy, b->n);
        s->attempts++;
        p->sink->write(p->open, &c.batch);
        bool done = true;
        for (size_t i = 0; i < b->n; i++) {
            done = done && copy[i].fate == SINK_WRITTEN;
        }
        const char *why = done ? "" : why_again(s, &c);
        char text[256];
        snprintf(text, sizeof text, "%s", why);
        free(copy);
        batch_release(b, mark);
        if (!done) {
            return again(s, "cannot write to the backup", text);
        }
    }
    s->transformed = 0;
    step_to(s, TRANSFORM);
    return SHARD_DONE;
}

/* How many of the next records a function gets at once. */
static size_t portion(const struct delivery_shard *s)
{
    const struct batch *b = &s->batch;
    size_t bytes = 0, i = s->transformed;
    while (i < b->n && i - s->transformed < TRANSFORM_RECORDS_MAX &&
           (i == s->transformed || bytes + b->v[i].len <= s->delivery->transform.buffer_bytes)) {
        bytes += b->v[i++].len;
    }
    return i - s->transformed;
}

static void leave_out(struct delivery_shard *s)
{
    struct batch *b = &s->batch;
    size_t left = 0;
    for (size_t i = 0; i < b->n; i++) {
        s->state.records_dropped += b->v[i].fate == SINK_DROPPED;
        if (b->v[i].fate == SINK_WRITTEN) {
            b->v[left++] = b->v[i];
        }
    }
    b->n = left;
}

static enum shard_answer transform(struct delivery_shard *s)
{
    const struct transform *t = &s->delivery->transform;
    struct batch *b = &s->batch;
    while (t->write != NULL && s->transformed < b->n) {
        size_t n = portion(s);
        struct sink_record *v = b->v + s->transformed, *before = xmalloc(n * sizeof *before);
        memcpy(before, v, n * sizeof *before); /* failures are told with what came */
        const struct batch_mark mark = batch_mark(b);
        struct call c = call_of(s, v, n);
        s->attempts++;
        t->write(t->function, &c.batch);
        bool failures = s->delivery->failures.sink != NULL, called = v[0].fate != SINK_AGAIN,
             refused = false;
        for (size_t i = 0; i < n; i++) {
            refused = refused || v[i].fate == SINK_REFUSED;
        }
        const char *wrong =
            !called && (!failures || s->attempts <= t->retries || atomic_load(s->delivery->cancel))
                ? "the transformation failed"
            : refused && !failures
                ? "the transformation refuses records, and there is no place for them"
                : NULL;
        if (wrong != NULL) {
            enum shard_answer a = again(s, wrong, why_again(s, &c));
            memcpy(v, before, n * sizeof *v); /* the function gets them as they came */
            free(before);
            batch_release(b, mark);
            return a;
        }
        for (size_t i = 0; i < n; i++) {
            if (v[i].fate == SINK_REFUSED || v[i].fate == SINK_AGAIN) {
                before[i].code = v[i].code;
                before[i].message = v[i].message;
                before[i].detail = NULL;
                fail(s, &before[i], &c, "processing-failed", t->address);
                v[i].fate = SINK_REFUSED;
            }
        }
        free(before);
        count_memory(s, 0);
        s->transformed += n;
        s->attempts = 0;
    }
    if (t->write != NULL) {
        leave_out(s);
    }
    step_to(s, WRITE);
    return SHARD_DONE;
}

static enum shard_answer write_records(struct delivery_shard *s)
{
    const struct delivery *d = s->delivery;
    struct batch *b = &s->batch;
    if (b->n > 0) {
        const struct batch_mark mark = batch_mark(b);
        size_t failed = b->n_failed;
        struct call c = call_of(s, b->v, b->n);
        s->attempts++;
        d->to.sink->write(d->to.open, &c.batch);
        bool give_up =
            d->failures_apart && now(s) - s->began_ms >= d->retry_ms && !atomic_load(d->cancel);
        char why[ERR_MAX] = "";
        size_t left = 0;
        uint64_t written_ms = wall(s);
        for (size_t i = 0; i < b->n; i++) {
            struct sink_record *r = &b->v[i];
            if (r->fate == SINK_WRITTEN) {
                s->state.records_out++;
                s->state.bytes_out += r->len;
                s->state.delivered_ms = written_ms;
            } else if (d->failures.sink != NULL && (r->fate == SINK_REFUSED || give_up)) {
                fail(s, r, &c, d->to.sink->failure, NULL);
            } else {
                if (left == 0) {
                    err_set(why, "%s", why_again(s, &c));
                }
                b->v[left++] = *r;
            }
        }
        b->n = left;
        if (b->n_failed == failed) {
            batch_release(b, mark); /* else reasons stand there */
        }
        count_memory(s, 0);
        if (left > 0) {
            return again(s, "cannot write", why);
        }
    }
    step_to(s, FAILURES);
    return SHARD_DONE;
}

/* Those of one kind at a time, which makes objects of their own. */
static enum shard_answer write_failures(struct delivery_shard *s)
{
    struct batch *b = &s->batch;
    const struct place *p = &s->delivery->failures;
    while (b->n_failed > 0) {
        const char *kind = b->failed[0].failure, *first = b->failed[0].record.message;
        struct sink_record *lines = xmalloc(b->n_failed * sizeof *lines);
        const struct batch_mark mark = batch_mark(b);
        struct call c = call_of(s, lines, 0);
        c.batch.failure = kind;
        count_memory(s, batch_failure_lines(b, &c.batch));
        s->attempts++;
        p->sink->write(p->open, &c.batch);
        size_t n = c.batch.n;
        bool done = true;
        for (size_t i = 0; i < n; i++) {
            done = done && lines[i].fate == SINK_WRITTEN;
        }
        char why[ERR_MAX];
        err_set(why, "%s", done ? "" : why_again(s, &c));
        free(lines);
        batch_release(b, mark);
        if (!done) {
            return again(s, "cannot write to the place for failures", why);
        }
        size_t left = 0, written = 0;
        for (size_t i = 0; i < b->n_failed; i++) {
            if (written < n && strcmp(b->failed[i].failure, kind) == 0) {
                written++;
            } else {
                b->failed[left++] = b->failed[i];
            }
        }
        s->state.records_failed += n;
        say(s, "%zu records went to the place for failures as %s; of the first one: %.300s", n,
            kind, first != NULL ? first : "no reason was given");
        b->n_failed = left;
    }
    step_to(s, CHECKPOINT);
    return SHARD_DONE;
}

static void forget(struct delivery_shard *s)
{
    batch_clear(&s->batch);
    memory_give(s->delivery->memory, s->memory);
    s->memory = s->memory_used = 0;
    s->gather_ms = 0;
    s->planned = false;
    s->delivery = s->latest;
}

static enum shard_answer save_checkpoint(struct delivery_shard *s)
{
    s->attempts++;
    int code = s->world.checkpoint(s->world.user, &s->batch.last);
    if (code == SLUICE_E_INVALID) { /* the consumer has begun anew, too */
        return SHARD_ANEW;
    }
    if (code != 0) {
        return again(s, "cannot save how far it is", sluice_error_text(code));
    }
    s->state.records_in += s->batch.taken;
    s->state.bytes_in += s->batch.bytes;
    forget(s);
    step_to(s, GATHER);
    return SHARD_DONE;
}

/* From where it stands to the checkpoint. */
static enum shard_answer deliver(struct delivery_shard *s)
{
    enum shard_answer a = SHARD_DONE;
    if (s->step == GATHER) {
        step_to(s, PLAN);
    }
    while (a == SHARD_DONE && s->step != GATHER) {
        if (now(s) < s->not_before_ms || atomic_load(s->delivery->cancel) ||
            !s->world.holds(s->world.user)) {
            return SHARD_AGAIN;
        }
        switch (s->step) {
        case PLAN:
            a = save_plan(s);
            break;
        case BACK_UP:
            a = back_up(s);
            break;
        case TRANSFORM:
            a = transform(s);
            break;
        case WRITE:
            a = write_records(s);
            break;
        case FAILURES:
            a = write_failures(s);
            break;
        case CHECKPOINT:
            a = save_checkpoint(s);
            break;
        case GATHER:
            break;
        }
    }
    return a;
}

/* ---- gathering ----------------------------------------------------------------------------------------- */

static int compare(struct sluice_consumer_position a, struct sluice_consumer_position b)
{
    return a.offset != b.offset ? (a.offset < b.offset ? -1 : 1)
                                : (a.sub > b.sub) - (a.sub < b.sub);
}

/* What a record takes until it is written: itself, and its part of an object. */
static size_t memory_of(const struct sluice_consumer_record *r)
{
    return 2 * (r->data_len + r->key_len + sizeof(struct sink_record));
}

/* False: there is no room now. */
static bool make_room(struct delivery_shard *s, const struct sluice_consumer_record *r)
{
    if (s->planned && s->batch.n > 0) { /* it was taken for all of them */
        return true;
    }
    size_t bytes = s->planned ? max_u64(s->plan.memory, memory_of(r)) : memory_of(r);
    if (s->memory - s->memory_used < bytes) {
        size_t more = max_u64(bytes, MEMORY_STEP); /* other threads count there, too */
        if (!memory_take(s->delivery->memory, more)) {
            more = bytes;
            if (!memory_take(s->delivery->memory, more)) {
                return false;
            }
        }
        s->memory += more;
    }
    s->memory_used += bytes;
    return true;
}

static bool batch_due(const struct delivery_shard *s, uint64_t now_ms)
{
    const struct batch *b = &s->batch;
    if (b->n == 0) {
        return false;
    }
    if (s->planned) {
        return compare((struct sluice_consumer_position){b->last.offset, b->last.sub},
                       s->plan.last) >= 0;
    }
    return b->bytes >= s->delivery->buffer_bytes || b->n >= RECORDS_MAX ||
           now_ms - s->gather_ms >= s->delivery->buffer_ms;
}

static void tell_expired(struct delivery_shard *s, const struct sluice_consumer_records *r)
{
    if (r->expired > 0 && r->v[0].offset > s->expired_to) {
        s->expired_to = r->v[0].offset;
        s->state.records_expired += r->expired;
        say(s,
            "%llu records expired before they were delivered, offsets %llu to %llu: the stream "
            "keeps records for too short a time",
            (unsigned long long)r->expired, (unsigned long long)(r->v[0].offset - r->expired),
            (unsigned long long)r->v[0].offset - 1);
    }
}

/* The first record that was not taken yet: a call that comes again brings old ones. */
static size_t first_new(const struct delivery_shard *s, const struct sluice_consumer_records *r)
{
    size_t i = 0;
    while (i < r->n &&
           compare((struct sluice_consumer_position){r->v[i].offset, r->v[i].sub}, s->next) < 0) {
        i++;
    }
    return i;
}

/* What was planned may have expired, in part or in whole. False: the batch ends before this record. */
static bool in_plan(struct delivery_shard *s, const struct sluice_consumer_record *r)
{
    if (s->planned &&
        compare((struct sluice_consumer_position){r->offset, r->sub}, s->plan.last) > 0) {
        if (s->batch.n > 0) {
            return false;
        }
        s->planned = false;
        s->delivery = s->latest;
    }
    return true;
}

enum shard_answer delivery_shard_take(struct delivery_shard *s,
                                      const struct sluice_consumer_records *r)
{
    s->behind_ms = r->millis_behind;
    if (r->n > 0) {
        tell_expired(s, r);
    }
    size_t i = first_new(s, r);
    uint64_t at = now(s);
    bool full = false;
    for (;;) {
        /* While others wait for memory, batches end with each call. */
        bool last =
            i == r->n && s->batch.n > 0 && !s->planned && memory_short(s->delivery->memory, at);
        if (s->step != GATHER || full || last || batch_due(s, at)) {
            enum shard_answer a = deliver(s);
            if (a != SHARD_DONE) {
                return a;
            }
            at = now(s);
        }
        if (i == r->n) {
            return SHARD_DONE;
        }
        full = !in_plan(s, &r->v[i]) || !make_room(s, &r->v[i]);
        if (full && s->batch.n == 0) {
            memory_wait(s->delivery->memory, at);
            return SHARD_AGAIN;
        }
        if (!full) {
            s->gather_ms = s->batch.n == 0 ? at : s->gather_ms;
            batch_add(&s->batch, &r->v[i]);
            s->next = (struct sluice_consumer_position){r->v[i].offset, r->v[i].sub + 1};
            i++;
        }
    }
}

enum shard_answer delivery_shard_finish(struct delivery_shard *s)
{
    enum shard_answer a = s->batch.last.subs > 0 ? deliver(s) : SHARD_DONE;
    if (a == SHARD_DONE && s->world.checkpoint(s->world.user, NULL) != 0) {
        return SHARD_AGAIN;
    }
    return a;
}

/* ---- life ------------------------------------------------------------------------------------------------ */

struct delivery_shard *delivery_shard_open(const struct delivery *d, const struct shard_world *w,
                                           uint32_t shard, const void *note, size_t len)
{
    struct delivery_shard *s = xcalloc(1, sizeof *s);
    s->delivery = s->latest = d;
    s->world = *w;
    s->shard = shard;
    s->planned = len > 0 && plan_read(note, len, &s->plan);
    if (s->planned && s->plan.version != d->version) {
        const struct delivery *earlier = w->earlier(w->user, s->plan.version);
        s->delivery = earlier != NULL ? earlier : d;
    }
    sluice__job_state__init(&s->state);
    s->state.since_ms = wall(s);
    return s;
}

void delivery_shard_created(struct delivery_shard *s, uint64_t created_s)
{
    s->created_s = created_s;
}

bool delivery_shard_is_idle(const struct delivery_shard *s)
{
    return s->step == GATHER && s->batch.n == 0;
}

/* Half of the time that is left when a record arrives. */
static void warn_of_expiry(struct delivery_shard *s, char *text, size_t len)
{
    uint64_t keeps = s->world.retention_ms(s->world.user), at = wall(s),
             age = s->batch.last.subs > 0 && at > s->batch.first.time_ms
                       ? at - s->batch.first.time_ms
                       : s->behind_ms;
    text[0] = '\0';
    if (keeps != 0 && age > keeps / 2) {
        uint64_t left = age < keeps ? (keeps - age) / 60000 : 0;
        snprintf(text, len, "%sthe oldest record that waits expires in %llu minutes",
                 s->trouble[0] != '\0' ? "; " : "", (unsigned long long)left);
    }
}

void delivery_shard_tell(struct delivery_shard *s, Sluice__JobState *out)
{
    Sluice__JobState__State state = s->trouble[0] != '\0' ? SLUICE__JOB_STATE__STATE__STUCK
                                    : s->behind_ms > s->delivery->buffer_ms
                                        ? SLUICE__JOB_STATE__STATE__RUNNING
                                        : SLUICE__JOB_STATE__STATE__WAITING;
    if (state != s->state.state) {
        s->state.state = state;
        s->state.since_ms = wall(s);
    }
    char expiry[128];
    warn_of_expiry(s, expiry, sizeof expiry);
    snprintf(s->reason, sizeof s->reason, "%s%s", s->trouble, expiry);
    *out = s->state;
    out->reason = s->reason;
    out->told_ms = wall(s);
}

void delivery_shard_close(struct delivery_shard *s, Sluice__JobState *last)
{
    forget(s);
    if (last != NULL) {
        delivery_shard_tell(s, last);
        last->reason = (char *)"";
        if (last->state ==
            SLUICE__JOB_STATE__STATE__STUCK) { /* the next worker finds out by itself */
            last->state = SLUICE__JOB_STATE__STATE__WAITING;
        }
    }
    free(s);
}
