/* controller_jobs.c: changes of jobs: what workers run for users.
 *
 * A job is one object of the state of jobs (state/access_state.h). A change judges what is there and puts
 * another in its place; if somebody was quicker, it is made anew. The job's hidden streams are made and
 * deleted by reconciler_jobs.c, from what the objects say. */
#include "server/control/controller_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/filter/filter.h"
#include "proto/jobs/descriptor.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/control/own_connection.h"
#include "server/keys/environment.h"
#include "server/keys/keys.h"
#include "server/state/map_resource.h"

enum { JOBS_MAX = 2000 };

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define TEXT(s) ((char *)(uintptr_t)(s))
static const char no_text[] = "";

struct change {
    struct call *call;
    const Sluice__JobChange *m;
    const struct access_object *before;
    struct controller_entry e;
    uint8_t *body;
    struct own_connection own;  /* if the change brings a connection */
    ProtobufCBinaryData sealed; /* a function's environment */
    bool same;                  /* it is so already: nothing is to be written */
    char why[ERR_MAX];
};

static unsigned count_jobs(const struct access_state *s)
{
    return s != NULL ? s->n - access_state_position(s, ACCESS_JOB, "", "") : 0;
}

/* Puts the job into the entry, without what the object's name says. */
static int put(struct change *x, Sluice__JobInfo next)
{
    next.name = next.account = TEXT(no_text);
    next.ready = false;
    next.trouble = TEXT(no_text);
    next.updated_ms = controller_time(x->call->c);
    next.version++;
    size_t n = sluice__job_info__get_packed_size(&next);
    int most = (int)job_descriptor_find((int)x->m->job->kind)->size_max;
    if (n > (size_t)most) {
        return err_code(SLUICE_E_TOO_LARGE, x->why,
                        "the settings and tags have %zu bytes; %d are taken", n, most);
    }
    x->body = xmalloc(n);
    sluice__job_info__pack(&next, x->body);
    x->e.access.body = x->body;
    x->e.access.n = (uint32_t)n;
    return SLUICE_E_OK;
}

/* Of a function: its environment is only known to whom it concerns. */
static int seal_environment(struct change *x, Sluice__Function *f)
{
    struct controller *c = x->call->c;
    const char *why = NULL;
    int code = f->n_environment > 0 ? controller_keys_missing(c, &why) : SLUICE_E_OK;
    if (code == SLUICE_E_OK) {
        code = environment_seal(keys_keyring(c->o.keys), c->o.env, x->m->account, x->e.access.name,
                                f, &x->sealed);
    }
    f->environment_sealed = x->sealed;
    f->environment = NULL;
    f->n_environment = 0;
    return code == SLUICE_E_OK || code == SLUICE_E_NOT_READY
               ? code
               : err_code(code, x->why, "the environment cannot be sealed now%s%s",
                          why != NULL ? ": " : "", why != NULL ? why : "");
}

/* The caller becomes the job's owner. `before` is the job that is updated, or NULL. */
static int put_owned(struct change *x, const Sluice__JobInfo *before, Sluice__JobInfo next)
{
    Sluice__Delivery delivery;
    if (x->m->connection != NULL) {
        int code = own_connection_prepare(x->call, x->m, before, &x->own, x->why);
        if (code != SLUICE_E_OK) {
            return code;
        }
        delivery = *next.delivery;
        delivery.connection = x->own.name;
        next.delivery = &delivery;
    }
    Sluice__Function function;
    if (next.function != NULL) {
        function = *next.function;
        next.function = &function;
        int code = seal_environment(x, &function);
        if (code != SLUICE_E_OK) {
            return code;
        }
    }
    const struct caller *by = &x->call->caller;
    Sluice__Caller owner = SLUICE__CALLER__INIT;
    owner.kind = (uint32_t)by->kind;
    owner.account = TEXT(by->account);
    owner.user = TEXT(by->user);
    next.owner = &owner;
    next.strict_connections = true;
    const struct access_object *pending = x->own.changed ? &x->own.object : NULL;
    int code = job_can_run(x->call, x->m->account, &next, pending, x->why);
    return code == SLUICE_E_OK ? put(x, next) : code;
}

static int create(struct change *x)
{
    const char *noun = job_noun(x->m->job->kind), *name = x->m->job->name;
    uint8_t id[16];
    if (x->before != NULL) {
        Sluice__JobInfo *there =
            sluice__job_info__unpack(unpack_memory(), x->before->n, x->before->body);
        bool deleting = there != NULL && there->deleting;
        sluice__job_info__free_unpacked(there, NULL);
        return err_code(SLUICE_E_EXISTS, x->why,
                        deleting ? "%s %s is still being deleted" : "there is a %s %s already",
                        noun, name);
    }
    if (count_jobs(x->call->c->map->jobs) >= JOBS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->why, "the cluster has %d jobs, which is the most",
                        JOBS_MAX);
    }
    Sluice__JobInfo next = *x->m->job;
    env_random(x->call->c->o.env, id, sizeof id);
    next.id = (ProtobufCBinaryData){.len = sizeof id, .data = id};
    next.created_ms = controller_time(x->call->c);
    next.version = 0;
    next.deleting = false;
    return put_owned(x, NULL, next);
}

static int tag(struct change *x, Sluice__JobInfo *job)
{
    Sluice__JobInfo next = *job;
    Sluice__Tag *tags[2 * TAGS_MAX];
    size_t n = 0;
    for (size_t i = 0; i < job->n_tags && i < TAGS_MAX; i++) {
        bool stays = true;
        for (size_t k = 0; k < x->m->n_untag && stays; k++) {
            stays = strcmp(job->tags[i]->key, x->m->untag[k]) != 0;
        }
        for (size_t k = 0; k < x->m->job->n_tags && stays; k++) {
            stays = strcmp(job->tags[i]->key, x->m->job->tags[k]->key) != 0;
        }
        if (stays) {
            tags[n++] = job->tags[i];
        }
    }
    for (size_t k = 0; k < x->m->job->n_tags; k++) {
        tags[n++] = x->m->job->tags[k];
    }
    if (n > TAGS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->why, "it would have %zu tags; %d are taken", n,
                        TAGS_MAX);
    }
    next.tags = tags;
    next.n_tags = n;
    return put(x, next);
}

static int update(struct change *x, const Sluice__JobInfo *job)
{
    const Sluice__JobInfo *m = x->m->job;
    Sluice__JobInfo next = *job;
    if (m->stream[0] != '\0' && strcmp(m->stream, job->stream) != 0) {
        return err_code(SLUICE_E_INVALID, x->why, "%s reads %s; another source needs another job",
                        x->before->name, job->stream[0] == '\0' ? "direct puts" : job->stream);
    }
    const struct job_descriptor *d = job_descriptor_find((int)m->kind);
    for (int kind = 1; kind <= JOB_KIND_COUNT; kind++) {
        *job_settings_member(job_descriptor_find(kind), &next) = NULL;
    }
    /* merge_update() gets a shallow copy of the request's settings. */
    const ProtobufCMessage *requested = *job_settings_member(d, x->m->job);
    ProtobufCMessage *settings = xmalloc(requested->descriptor->sizeof_message);
    memcpy(settings, requested, requested->descriptor->sizeof_message);
    *job_settings_member(d, &next) = settings;
    bool merges = d->merge_update != NULL && job_get_descriptor(job) == d;
    bool allowed = !merges || d->merge_update(job, &next, x->why);
    int code = allowed ? put_owned(x, job, next) : SLUICE_E_INVALID;
    free(settings);
    return code;
}

static int set_code(struct change *x, const Sluice__JobInfo *job)
{
    Sluice__JobInfo next = *job;
    Sluice__Function function = *job->function;
    char why[ERR_MAX];
    if (!job_has_records(job)) {
        return err_code(SLUICE_E_INVALID, x->why, "%s is called over HTTP: it has no code",
                        x->before->name);
    }
    /* The first code is a part of making a function. */
    if (function.code != NULL &&
        call_may_on_job(x->call, function_descriptor.permissions[JOB_OP_SET_CODE].action,
                        x->m->account, (int)job->kind, x->m->job->name, why) != 0) {
        return err_code(SLUICE_E_DENIED, x->why, "%s", why);
    }
    function.code = x->m->job->function->code;
    next.function = &function;
    return put(x, next);
}

/* Sets how many processes may run the function, and whether it is paused. The owner stays. */
static int set_concurrency(struct change *x, const Sluice__JobInfo *job)
{
    Sluice__JobInfo next = *job;
    Sluice__Function function = *job->function;
    function.processes = x->m->job->function->processes;
    next.function = &function;
    next.paused = x->m->job->paused;
    return put(x, next);
}

static bool calls(const void *function, const struct access_object *o, Sluice__JobInfo *job)
{
    (void)o;
    return strcmp(job_function(job), function) == 0;
}

static bool can_be_invoked(const Sluice__JobInfo *job)
{
    return job_descriptor_find((int)job->kind)->permissions[JOB_OP_INVOKE].action != NULL;
}

static int put_unused(struct change *x, Sluice__JobInfo next)
{
    const struct access_object *user =
        job_first(x->call->c->map, x->m->account, calls, x->m->job->name);
    return user == NULL
               ? put(x, next)
               : err_code(SLUICE_E_IN_USE, x->why,
                          "%s is called by %s, which would get stuck: delete that first, or use "
                          "--force",
                          x->before->name, user->name);
}

/* Whoever resumes a query may say where it begins, as AWS's StartApplication does. Its owner stays. */
static int resume(struct change *x, const Sluice__JobInfo *job)
{
    const Sluice__Query *m = x->m->job->query;
    bool starts = m != NULL && m->start != NULL && job->query != NULL;
    Sluice__JobInfo next = *job;
    Sluice__Query query;
    next.paused = false;
    x->same = !job->paused;
    if (starts) {
        char why[ERR_MAX];
        query = *job->query;
        query.start = m->start;
        next.query = &query;
        if (!job_ok(&next, why)) {
            return err_code(SLUICE_E_INVALID, x->why, "%s", why);
        }
    }
    return put(x, next);
}

static int change(struct change *x, Sluice__JobInfo *job)
{
    const Sluice__JobChange *m = x->m;
    Sluice__JobInfo next = *job;
    if (job->deleting) {
        x->same = m->change == CHANGE(DELETE);
        return x->same ? SLUICE_E_OK
                       : err_code(SLUICE_E_IN_USE, x->why, "%s is being deleted", x->before->name);
    }
    if (m->version != 0 && m->version != job->version) {
        return err_code(SLUICE_E_REFUSED, x->why,
                        "%s has version %llu by now: look at it again, then change it",
                        x->before->name, (unsigned long long)job->version);
    }
    switch (m->change) {
    case CHANGE(UPDATE):
        return update(x, job);
    case CHANGE(CODE):
        return set_code(x, job);
    case CHANGE(CONCURRENCY):
        return set_concurrency(x, job);
    case CHANGE(ENCRYPTION):
        next.encryption = m->job->encryption;
        return put(x, next);
    case CHANGE(PAUSE):
        next.paused = true;
        x->same = job->paused;
        return put(x, next);
    case CHANGE(RESUME):
        return resume(x, job);
    case CHANGE(DELETE):
        next.deleting = true;
        return m->force || !can_be_invoked(m->job) ? put(x, next) : put_unused(x, next);
    default:
        return tag(x, job);
    }
}

static int make_entry(struct change *x)
{
    const Sluice__JobInfo *job = x->m->job;
    struct access_entry *e = &x->e.access;
    e->type = ACCESS_JOB;
    snprintf(e->account, sizeof e->account, "%s", x->m->account);
    job_full_name(job->kind, job->name, e->name);
    x->before = job_find(x->call->c->map, x->m->account, job->kind, job->name);
    e->known = x->before != NULL ? x->before->index : 0;
    if (x->m->change == CHANGE(CREATE)) {
        return create(x);
    }
    if (x->before == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "there is no %s %s", job_noun(job->kind),
                        job->name);
    }
    Sluice__JobInfo *now = job_read(x->call->c->map, x->before);
    int code = now != NULL ? change(x, now) : SLUICE_E_CORRUPT;
    job_free(now);
    return code;
}

/* Wipes the secrets in the message, then frees it. */
static void change_free(Sluice__JobChange *m)
{
    if (m->job->function != NULL) {
        environment_wipe(m->job->function);
    }
    if (m->connection != NULL) {
        explicit_bzero(m->connection->secret, strlen(m->connection->secret));
    }
    sluice__job_change__free_unpacked(m, NULL);
}

static const char state_is_full[] = "the cluster keeps at most 6 MiB of jobs and connections";

static void applied(struct call *call, const struct controller_result *r)
{
    Sluice__JobChange *m = sluice__job_change__unpack(unpack_memory(), call->len, call->message);
    const struct cluster_map *map = call->c->map;
    const struct access_object *o = job_find(map, m->account, m->job->kind, m->job->name);
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, r->code == SLUICE_E_LIMIT ? state_is_full : NULL);
    } else {
        Sluice__JobReply reply = SLUICE__JOB_REPLY__INIT;
        Sluice__JobInfo *job = o != NULL ? job_read(map, o) : NULL;
        if (job != NULL) {
            job_show_permitted(call, o, job, true);
        }
        reply.job = job != NULL ? job : m->job; /* deleted, and gone already */
        reply.map_version = map->version;
        call_answer(call, FRAME_JOB_CHANGE_REPLY, &reply);
        job_free(job);
    }
    change_free(m);
}

/* Proposes the job's entry, together with the change of its own connection. */
static void propose(struct change *x)
{
    struct controller *c = x->call->c;
    int code = x->own.changed ? own_connection_propose(c, &x->own, &x->e) : SLUICE_E_OK;
    if (code == SLUICE_E_LIMIT) {
        call_error(x->call, code, state_is_full);
    } else if (code != SLUICE_E_OK) {
        call_retry(x->call, code);
    } else if (call_propose(x->call, &x->e, applied)) {
        own_connection_release(c, &x->e);
    }
}

void lead_job(struct call *call)
{
    struct controller *c = call->c;
    if (controller_proposing(c, CONTROLLER_JOB) || call_has_earlier(call)) {
        call_wait(call);
        return;
    }
    controller_fresh_map(c);
    Sluice__JobChange *m = sluice__job_change__unpack(unpack_memory(), call->len, call->message);
    struct change x = {.call = call, .m = m, .e = {.kind = CONTROLLER_JOB}};
    struct controller_result known = {0};
    memcpy(x.e.request_id, m->request_id.data, 16);
    int code = SLUICE_E_OK;
    if (controller_machine_known_request(c->machine, m->request_id.data, &known)) {
        applied(call, &known);
    } else if ((code = make_entry(&x)) == SLUICE_E_NOT_READY) {
        call_retry(call, code);
    } else if (code != SLUICE_E_OK) {
        call_error(call, code, x.why[0] != '\0' ? x.why : NULL);
    } else if (x.same) {
        applied(call, &known);
    } else {
        propose(&x);
    }
    free(x.body);
    free(x.own.body);
    free(x.sealed.data);
    change_free(m);
}

/* ---- checks on the node that has the client ---- */

static bool filters_ok(const Sluice__Mapping *m, char why[ERR_MAX])
{
    struct filter *f = m->n_filters > 0 ? filter_open(m->filters, m->n_filters, why) : NULL;
    filter_close(f);
    return f != NULL || m->n_filters == 0;
}

/* Validates the connection that a change brings with it. */
static int check_own_connection(struct call *call, const Sluice__JobChange *m, const char **why)
{
    bool whole = m->change == CHANGE(CREATE) || m->change == CHANGE(UPDATE);
    const Sluice__Delivery *d = m->job->delivery;
    if (!whole || m->job->kind != SLUICE__JOB_KIND__DELIVERY || d->to != m->connection->kind) {
        *why = "only a delivery that is created or updated brings a connection, to its destination";
    } else if (strlen(m->connection->secret) > KEYRING_PLAIN_MAX) {
        *why = "a secret has at most 4096 bytes";
    } else if (connection_ok(m->connection, call->reason)) {
        return SLUICE_E_OK;
    }
    return SLUICE_E_INVALID;
}

int check_job(struct call *call, const Sluice__JobChange *m, const char **why)
{
    const Sluice__JobInfo *job = m->job;
    bool whole = m->change == CHANGE(CREATE) || m->change == CHANGE(UPDATE);
    call->level = job != NULL ? job_get_feature_level(job) : 0;
    if (m->connection != NULL || m->change > CHANGE(CODE)) {
        call->level = (unsigned)max_u64(call->level, FEATURE_LEVEL_DELEGATION);
    }
    *why = call->reason;
    if (!job_change_ok(m, call->reason)) {
        return SLUICE_E_INVALID;
    } else if (!stream_name_ok(job->name) || strlen(job->name) > JOB_NAME_MAX) {
        *why = "a job's name has 1 to 64 characters of a-z A-Z 0-9 _ . -";
    } else if (job->stream[0] != '\0' && !stream_name_ok(job->stream)) {
        *why = "a stream's name has 1 to 128 characters of a-z A-Z 0-9 _ . -";
    } else if (m->connection != NULL && check_own_connection(call, m, why) != SLUICE_E_OK) {
        return SLUICE_E_INVALID;
    } else if (whole && job->mapping != NULL && !filters_ok(job->mapping, call->reason)) {
        return SLUICE_E_INVALID;
    } else {
        int code = check_untags(m->untag, m->n_untag, why);
        return code == SLUICE_E_OK ? check_tags(job->tags, job->n_tags, why) : code;
    }
    return SLUICE_E_INVALID;
}
