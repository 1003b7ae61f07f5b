/* audit.c: events on their way to the disk (see audit.h; the files are audit_files.c's).
 *
 * What comes while a helper thread writes goes with the next flush, so many events share a sync. Who waits for a line has it written at once, others within AUDIT_SOON_MS.
 * When a flush fails its records stay here and are tried again; who waited is told. Meanwhile changes are refused (audit_usable()), so that what stays is bounded by the requests that were under way,
 * and what was refused is only counted once there are AUDIT_WAITING_MAX records. */
#include "server/audit/audit.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/err.h"
#include "server/audit/audit_files.h"
#include "server/audit/audit_limit.h"

enum {
    AUDIT_SOON_MS = 100,
    AUDIT_RETRY_MS = 1000,
    AUDIT_WAITING_MAX = 1000,  /* records of refusals for which nobody waits */
    AUDIT_CHANGES_MAX = 10000, /* the same, of changes: those that other nodes passed on come while this log cannot be written, too */
    AUDIT_FLUSH_BYTES = 256 << 10
};

struct list { struct audit_record *first, **last; unsigned n; };

/* These rates keep a flood from pushing older lines out of the log. Callers without credentials
 * count by their address, and together as one account. */
static const struct audit_rate user_refusals = {50, 10000}, account_refusals = {500, 1000};
static const struct audit_rate user_content = {1000, 10000}; /* lines after an event's first */

struct audit {
    struct env *env;
    const struct log *log;
    uint32_t node;
    struct audit_files *files;     /* the helper thread's while `busy` */
    struct list waiting, writing;
    struct env_job job;
    int status;                    /* of the last flush, or of the one that runs, when it is over */
    bool busy;
    int trouble;                   /* 0: usable; else -errno */
    bool spare;                    /* audit_files_spare() */
    struct env_timer timer;
    uint64_t due_ms;               /* when it runs; 0: it does not */
    uint64_t summary_ms;           /* when `beyond` last got its line */
    struct audit_limit users, accounts, content;
    struct fair_pool refusals, events; /* the unwritten lines for which no reply waits */
    uint64_t beyond;               /* those that got no line and were not told yet */
    void (*close_done)(void *arg); /* closing: runs when all is written, or cannot be */
    void *close_arg;
    bool closing;
    struct audit_stats stats;
};

/* ---- lists ---- */

static void list_init(struct list *l) { *l = (struct list){.last = &l->first}; }

static void list_add(struct list *l, struct audit_record *r)
{
    r->next = NULL;
    *l->last = r;
    l->last = &r->next;
    l->n++;
}

static struct audit_record *list_take(struct list *l)
{
    struct audit_record *r = l->first;
    l->first = r->next;
    l->last = l->first != NULL ? l->last : &l->first;
    l->n--;
    return r;
}

/* ---- flushing ---- */

static void flush(struct audit *a);

static void arm(struct audit *a, uint64_t ms)
{
    uint64_t due = env_now_ms(a->env) + ms;
    if (!a->closing && (a->due_ms == 0 || due < a->due_ms)) {
        a->due_ms = due;
        env_timer_start_ms(&a->timer, ms);
    }
}

static void work(struct env_job *job)
{
    struct audit *a = container_of(job, struct audit, job);
    a->status = audit_files_write(a->files, a->writing.first);
}

static void set_trouble(struct audit *a, int trouble)
{
    if (trouble != 0 && a->trouble == 0) {
        log_error(a->log,
                  "cannot write the audit log: this node rejects cluster changes until the log is "
                  "writable again",
                  "reason=\"%s\"", strerror(-trouble));
    } else if (trouble == 0 && a->trouble != 0) {
        log_info(a->log, "the audit log is writable again", NULL);
    }
    a->trouble = trouble;
}

/* The records of a failed flush go before those that came since. */
static void keep(struct audit *a)
{
    struct list all;
    list_init(&all);
    for (struct list *from = &a->writing; from != NULL; from = from == &a->writing ? &a->waiting : NULL) {
        while (from->first != NULL) {
            list_add(&all, list_take(from));
        }
    }
    while (all.first != NULL) {
        list_add(&a->waiting, list_take(&all));
    }
}

static void close_now(struct audit *a)
{
    unsigned lost = a->waiting.n;
    if (lost > 0) {
        log_error(a->log, "could not write the audit log before shutdown",
                  "lost_lines=%u reason=\"%s\"", lost, strerror(-a->trouble));
    }
    while (a->waiting.first != NULL) {
        free(list_take(&a->waiting));
    }
    audit_files_close(a->files);
    void (*done)(void *) = a->close_done;
    void *arg = a->close_arg;
    free(a);
    if (done != NULL) {
        done(arg);
    }
}

/* Those who wait for records that stay here are told all the same: by records of nothing but that. */
static void take_waiters(struct list *from, struct list *told)
{
    for (struct audit_record *r = from->first; r != NULL; r = r->next) {
        if (r->done != NULL) {
            struct audit_record *t = xcalloc(1, sizeof *t);
            t->done = r->done;
            t->arg = r->arg;
            r->done = NULL;
            list_add(told, t);
        }
    }
}

static void go_on(struct audit *a)
{
    if (a->closing && !a->busy && (a->waiting.n == 0 || a->status != 0)) {
        close_now(a);
    } else if (a->status == 0 && a->waiting.n > 0) {
        flush(a);
    } else if (a->trouble != 0) {
        arm(a, AUDIT_RETRY_MS);
    }
}

/* Nobody waits for the note of the end: a start finds signed lines behind it. */
static void note(struct env_job *job) { audit_files_note(container_of(job, struct audit, job)->files); }

static void noted(struct env_job *job)
{
    struct audit *a = container_of(job, struct audit, job);
    a->busy = false;
    go_on(a);
}

static void flushed(struct env_job *job)
{
    struct audit *a = container_of(job, struct audit, job);
    int status = a->status;
    struct list told;
    list_init(&told);
    a->busy = false;
    a->stats.bytes = audit_files_bytes(a->files);
    a->spare = audit_files_spare(a->files);
    a->stats.failures += status != 0;
    set_trouble(a, status != 0 ? status : audit_files_full(a->files) ? -ENOSPC : 0);
    if (status != 0) {
        take_waiters(&a->writing, &told);
        keep(a);
    }
    while (a->writing.first != NULL) {
        list_add(&told, list_take(&a->writing));
    }
    while (told.first != NULL) { /* not a's any more: what is called may write again */
        struct audit_record *r = list_take(&told);
        if (r->done != NULL) {
            r->done(r->arg, status);
        }
        if (r->pool != NULL && !a->closing) {
            fair_pool_release(r->pool, r->share, 1);
        }
        free(r);
    }
    if (status == 0 && !a->busy) {
        a->busy = true;
        env_job_submit(a->env, ENV_QUEUE_BULK, &a->job, note, noted);
    } else {
        go_on(a);
    }
}

/* A full disk's reserve is for the changes that free space, so other lines stay queued. Returns
 * false if no reply waits. */
static bool select_awaited(struct audit *a)
{
    const struct audit_record *awaited = a->waiting.first;
    while (awaited != NULL && awaited->done == NULL) {
        awaited = awaited->next;
    }
    for (unsigned n = awaited != NULL ? a->waiting.n : 0; n > 0; n--) {
        struct audit_record *r = list_take(&a->waiting);
        list_add(r->pool == NULL ? &a->writing : &a->waiting, r);
    }
    return awaited != NULL;
}

/* With nothing to write it asks whether there is room again. */
static void flush(struct audit *a)
{
    size_t bytes = 0;
    if (a->busy) {
        return;
    }
    bool selected = a->trouble != 0 && select_awaited(a);
    while (!selected && a->waiting.first != NULL && bytes < AUDIT_FLUSH_BYTES) {
        bytes += a->waiting.first->n;
        list_add(&a->writing, list_take(&a->waiting));
    }
    a->busy = true;
    env_job_submit(a->env, ENV_QUEUE_BULK, &a->job, work, flushed);
}

/* ---- events ---- */

/* One line for those that got none. */
static void tell_beyond(struct audit *a)
{
    if (a->beyond > 0 && a->waiting.n < AUDIT_WAITING_MAX) {
        char more[48];
        snprintf(more, sizeof more, ",\"count\":%" PRIu64, a->beyond);
        const struct audit_event e = {.action = "sluice:CountRefusals", .outcome = AUDIT_DENIED, .reason = "these events exceeded a limit, and have no line"};
        list_add(&a->waiting, audit_record_make(env_wall_ms(a->env), a->node, &e, more));
        a->beyond = 0;
        a->summary_ms = env_now_ms(a->env);
    }
}

static void timer_over(struct env_timer *t)
{
    struct audit *a = container_of(t, struct audit, timer);
    a->due_ms = 0;
    if (env_now_ms(a->env) - a->summary_ms >= 1000) {
        tell_beyond(a);
    }
    if (a->waiting.n > 0 || a->trouble != 0) {
        flush(a);
    }
    if (a->beyond > 0) {
        arm(a, AUDIT_RETRY_MS);
    }
}

static bool allow_refusal(struct audit *a, const struct audit_record *r)
{
    uint64_t now = env_now_ms(a->env), user = r->who + (r->outcome == AUDIT_UNAUTHENTICATED);
    return audit_limit_allows(&a->users, user, user_refusals, now) &&
           audit_limit_take(&a->accounts, audit_key_with(0, r->account), account_refusals, now) &&
           audit_limit_take(&a->users, user, user_refusals, now);
}

/* Returns true if a line for which no reply waits is to be written, and counts it in its pool. */
static bool admit(struct audit *a, struct audit_record *r)
{
    bool refusal = r->outcome != AUDIT_DONE;
    struct fair_pool *pool = refusal ? &a->refusals : &a->events;
    struct tenant tenant = {.account = r->account, .user = r->user[0] != '\0' ? r->user : NULL};
    if (r->outcome == AUDIT_UNAUTHENTICATED) {
        tenant = (struct tenant){.account = "", .user = "(unauthenticated)"};
    }
    if (!fair_pool_admits(pool, &tenant, 1) || (refusal && !allow_refusal(a, r))) {
        pool->refusals++;
        return false;
    }
    r->pool = pool;
    r->share = fair_pool_take(pool, &tenant, 1);
    return true;
}

/* Queues an event's lines, as far as its caller may add them. A reply waits for the last one. */
static void queue_lines(struct audit *a, struct audit_record *r)
{
    struct audit_record *rest = r->next;
    list_add(&a->waiting, r);
    while (rest != NULL && (r->done != NULL || r->outcome == AUDIT_DONE) &&
           audit_limit_take(&a->content, r->who, user_content, env_now_ms(a->env)) &&
           (r->done != NULL || admit(a, rest))) {
        rest->done = r->done;
        rest->arg = r->arg;
        r->done = NULL;
        r = rest;
        rest = r->next;
        list_add(&a->waiting, r);
    }
    audit_record_free(rest);
}

static void pass_over(struct audit *a, uint64_t n)
{
    a->beyond += n;
    a->stats.suppressed += n;
    arm(a, AUDIT_RETRY_MS);
}

void audit_take(struct audit *a, struct audit_record *r)
{
    sluice_assert(!a->closing);
    a->stats.events++;
    a->stats.denied += r->outcome == AUDIT_DENIED;
    a->stats.unauthenticated += r->outcome == AUDIT_UNAUTHENTICATED;
    if (r->done == NULL && !admit(a, r)) {
        audit_record_free(r);
        pass_over(a, 1);
        return;
    }
    bool awaited = r->done != NULL;
    queue_lines(a, r);
    if (awaited) {
        flush(a);
    } else {
        arm(a, AUDIT_SOON_MS);
    }
}

void audit_add(struct audit *a, const struct audit_count *c)
{
    uint64_t n = c->denied + c->unauthenticated + c->failed + c->sign_ins;
    a->stats.events += n;
    a->stats.denied += c->denied;
    a->stats.unauthenticated += c->unauthenticated;
    pass_over(a, n);
}

void audit_write(struct audit *a, const struct audit_event *e, void (*done)(void *arg, int status), void *arg)
{
    struct audit_record *r = audit_record_make(env_wall_ms(a->env), a->node, e, NULL);
    r->done = done;
    r->arg = arg;
    audit_take(a, r);
}

bool audit_usable(const struct audit *a, char why[ERR_MAX])
{
    if (a != NULL && a->trouble != 0) {
        return err_fail(why, "the node's audit log cannot be written: %s", strerror(-a->trouble));
    }
    return true;
}

bool audit_usable_to_free(const struct audit *a) { return a->trouble == -ENOSPC && a->spare; }

void audit_stats(const struct audit *a, struct audit_stats *out) { *out = a->stats; }

/* ---- life ---- */

int audit_open(struct audit **out, const struct audit_options *o, char err[256])
{
    struct audit_files *files;
    int rc = audit_files_open(&files, o, err);
    if (rc != 0) {
        return rc;
    }
    if (audit_files_trouble(files)[0] != '\0') {
        log_error(o->log, "the audit log was modified while the node was stopped",
                  "reason=\"%s\" todo=\"sluice audit verify %s\"", audit_files_trouble(files),
                  o->folder);
    }
    struct audit *a = xcalloc(1, sizeof *a);
    *a = (struct audit){.env = o->env, .log = o->log, .node = o->node, .files = files, .spare = audit_files_spare(files), .stats = {.bytes = audit_files_bytes(files)}};
    list_init(&a->waiting);
    list_init(&a->writing);
    fair_pool_init(&a->refusals, o->pools, "audit_refusals", AUDIT_WAITING_MAX);
    fair_pool_init(&a->events, o->pools, "audit_events", AUDIT_CHANGES_MAX);
    if (env_timer_init(a->env, &a->timer, timer_over) != 0) {
        snprintf(err, 256, "cannot create a timer for the audit log");
        audit_files_close(files);
        free(a);
        return -ENOMEM;
    }
    *out = a;
    return 0;
}

void audit_close(struct audit *a, void (*done)(void *arg), void *arg)
{
    tell_beyond(a);
    a->closing = true;
    fair_pool_deinit(&a->refusals);
    fair_pool_deinit(&a->events);
    audit_limit_deinit(&a->users);
    audit_limit_deinit(&a->accounts);
    audit_limit_deinit(&a->content);
    a->close_done = done;
    a->close_arg = arg;
    env_timer_close(&a->timer);
    if (a->busy) {
        return;
    }
    if (a->waiting.n > 0) {
        flush(a);
    } else {
        close_now(a);
    }
}
