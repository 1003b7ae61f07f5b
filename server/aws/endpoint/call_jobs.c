/* call_jobs.c: see call_jobs.h. */
#include "server/aws/endpoint/call_jobs.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/application/job_status.h"
#include "server/keys/query_tables.h"
#include "server/keys/seal.h"
#include "server/state/access_state.h"

static void *arena_pb_alloc(void *arena, size_t n)
{
    return arena_alloc(arena, n);
}
static void arena_pb_free(void *arena, void *p)
{
    (void)arena;
    (void)p;
}

const Sluice__JobInfo *call_job_read(struct arena *arena, const struct access_object *o)
{
    ProtobufCAllocator memory = {
        .alloc = arena_pb_alloc, .free = arena_pb_free, .allocator_data = arena};
    const char *name;
    job_split(o->name, &name);
    size_t n = strlen(name) + 1;
    Sluice__JobInfo *job = sluice__job_info__unpack(&memory, o->n, o->body);
    char *copy = job != NULL ? arena_alloc(arena, n + sizeof o->account) : NULL;
    if (copy == NULL) {
        return NULL;
    }
    /* The stored body lacks name and account. Copy them from the object, because its map may be
     * freed in a later turn of the event loop. */
    memcpy(copy, name, n);
    memcpy(copy + n, o->account, sizeof o->account);
    job->name = copy;
    job->account = copy + n;
    return job;
}

const Sluice__JobInfo *call_job(struct call *c, Sluice__JobKind kind, struct aws_text name)
{
    char full[JOB_FULL_NAME_MAX + 1];
    int n = snprintf(full, sizeof full, "%s:%.*s", job_noun(kind),
                     (int)min_u64(name.n, sizeof full), name.p);
    const struct access_object *o =
        (size_t)n < sizeof full
            ? access_state_find(c->k->lane->map->jobs, ACCESS_JOB, c->account, full)
            : NULL;
    const struct lane *l = c->k->lane;
    const Sluice__JobInfo *job = o != NULL ? call_job_read(&c->arena, o) : NULL;
    if (job != NULL) { /* after a failure, the empty table makes any update invalid */
        query_tables_unseal(l->map->keys, sealer_keys(l->sealer), o->account, o->name, job->query);
    }
    return job;
}

unsigned call_jobs_from(const struct call *c, Sluice__JobKind kind, const char *name)
{
    char from[JOB_FULL_NAME_MAX + 1];
    snprintf(from, sizeof from, "%s:%s", job_noun(kind), name);
    return access_state_position(c->k->lane->map->jobs, ACCESS_JOB, c->account, from);
}

const struct access_object *call_jobs_next(const struct call *c, Sluice__JobKind kind, unsigned *at)
{
    const struct access_state *all = c->k->lane->map->jobs;
    const struct access_object *o = all != NULL && *at < all->n ? &all->objects[*at] : NULL;
    const char *name;
    if (o == NULL || strcmp(o->account, c->account) != 0 || job_split(o->name, &name) != kind) {
        return NULL;
    }
    (*at)++;
    return o;
}

struct status_call {
    struct call *call; /* held */
    void (*done)(struct call *c, Sluice__JobStatus *const *statuses);
};

static void on_statuses(void *arg, int code, const Sluice__JobStatusReply *reply)
{
    (void)code; /* the statuses of a busy node are UNKNOWN, and the definitions are still valid */
    const struct status_call *s = arg;
    struct call *c = s->call;
    if (!c->gone && !c->answered) {
        s->done(c, reply->statuses);
    }
    call_release(c);
}

void call_job_statuses(struct call *c, const Sluice__JobInfo *const *jobs, size_t n,
                       void (*done)(struct call *c, Sluice__JobStatus *const *statuses))
{
    struct status_call *s = call_room(c, sizeof *s);
    char **names = s != NULL ? call_room(c, (n + 1) * sizeof *names) : NULL;
    if (names == NULL) {
        return;
    }
    Sluice__JobStatusQuery query = SLUICE__JOB_STATUS_QUERY__INIT;
    query.account = c->account;
    query.names = names;
    for (; query.n_names < n; query.n_names++) {
        query.kind = jobs[query.n_names]->kind;
        names[query.n_names] = jobs[query.n_names]->name;
    }
    *s = (struct status_call){.call = c, .done = done};
    call_hold(c);
    job_status_request(c->k->lane, &c->caller, &query, on_statuses, s);
}

void call_job_init(const struct call *c, Sluice__JobInfo *job, Sluice__JobKind kind,
                   const char *name)
{
    sluice__job_info__init(job);
    job->kind = kind;
    job->name = (char *)(uintptr_t)name;
    job->account = (char *)(uintptr_t)c->account;
}

Sluice__JobChange call_job_change(const struct call *c, Sluice__JobChange__Change change,
                                  Sluice__JobInfo *job, Sluice__JobKind kind, const char *name)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    call_job_init(c, job, kind, name);
    m.change = change;
    m.job = job;
    return m;
}

void call_job_change_tags(struct call *c, const Sluice__JobInfo *job,
                          const struct job_tag_change *tags,
                          void (*done)(struct call *c, const struct sluice_result *r))
{
    if (job == NULL) {
        return;
    }
    Sluice__JobInfo which;
    Sluice__JobChange m =
        call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__TAG, &which, job->kind, job->name);
    which.tags = tags->add;
    which.n_tags = tags->n_add;
    m.untag = tags->remove;
    m.n_untag = tags->n_remove;
    call_native(c, FRAME_JOB_CHANGE, &m.base, done);
}

enum aws_error call_job_error(int code)
{
    switch (code) {
    case SLUICE_E_CONFLICT:
        return AWS_E_ConcurrentModificationException;
    case SLUICE_E_EXISTS:
    case SLUICE_E_IN_USE:
    case SLUICE_E_NOT_ACTIVE:
        return AWS_E_ResourceInUseException;
    case SLUICE_E_LIMIT:
        return AWS_E_LimitExceededException;
    case SLUICE_E_DENIED:
        return AWS_E_AccessDeniedException;
    case SLUICE_E_INVALID:
    case SLUICE_E_TOO_LARGE:
        return AWS_E_InvalidArgumentException;
    default: /* SDKs retry both; InternalFailure means that the change may have been applied */
        return sluice_error_outcome(code) == SLUICE_REJECTED ? AWS_E_ServiceUnavailableException
                                                             : AWS_E_InternalFailure;
    }
}

bool call_finish_writer(struct call *c, struct aws_writer *w, enum aws_error too_long,
                        ProtobufCBinaryData *out)
{
    const struct iovec *iov;
    unsigned n;
    size_t bytes;
    bool ok = aws_writer_end(w, &iov, &n, &bytes) == 0;
    if (!ok) {
        call_fail(c, too_long, "The configuration is longer than %zu bytes.", w->limit);
    }
    uint8_t *p = ok ? call_room(c, bytes + 1) : NULL;
    if (p != NULL) {
        *out = (ProtobufCBinaryData){.data = p, .len = bytes};
        for (unsigned i = 0; i < n; i++) {
            memcpy(p, iov[i].iov_base, iov[i].iov_len);
            p += iov[i].iov_len;
        }
    }
    aws_writer_deinit(w);
    return p != NULL;
}
