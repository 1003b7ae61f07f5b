/* controller_jobs_read.c: lists and describes jobs, and gives workers their tasks. */
#include "server/access/job_role.h"
#include "server/access/tenant.h"
#include "server/control/jobs/job_binding.h"
#include "server/control/jobs/format_changes.h"
#include "server/control/jobs/job_connections.h"
#include "server/control/jobs/job_releases.h"
#include "server/control/jobs/job_sources.h"
#include "server/control/jobs/job_views.h"
#include "server/control/jobs/jobs_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/jobs/descriptor.h"
#include "proto/jobs/releases.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/keys/environment.h"
#include "server/keys/keys.h"
#include "server/keys/query_tables.h"
#include "server/state/access_state.h"
#include "server/state/map/map_view.h"
#include "server/tiering/store/store_role.h"

enum { LIST_MAX = 1000, LIST_BYTES = 2 << 20 };

/* ---- lookup ---- */

void job_full_name(Sluice__JobKind kind, const char *name, char out[JOB_FULL_NAME_MAX + 1])
{
    snprintf(out, JOB_FULL_NAME_MAX + 1, "%s:%.*s", job_noun(kind), JOB_NAME_MAX, name);
}

const struct access_object *job_find(const struct cluster_map *map, const char *account,
                                     Sluice__JobKind kind, const char *name)
{
    char full[JOB_FULL_NAME_MAX + 1];
    job_full_name(kind, name, full);
    bool fits = strlen(name) <= JOB_NAME_MAX; /* a truncated name could match another job */
    return map != NULL && fits ? access_state_find(map->jobs, ACCESS_JOB, account, full) : NULL;
}

static bool is_ready(const struct cluster_map *map, const char *account, const char *name)
{
    const struct map_stream *s = cluster_map_stream(map, account, name);
    return s != NULL && (s->status == STREAM_ACTIVE || s->status == STREAM_UPDATING);
}

bool job_is_ready(const struct cluster_map *map, const Sluice__JobInfo *job)
{
    bool has_table = job->table != NULL && is_ready(map, job->account, job->name) &&
                     map_stream_is_owned_view(cluster_map_stream(map, job->account, job->name));
    return !job_has_ended(job) && (job->table == NULL || has_table) &&
           is_ready(map, job->account, internal_job_items(job->kind, job->name).text) &&
           (!job_has_records(job) ||
            is_ready(map, job->account, internal_job_records(job->kind, job->name).text));
}

/* Returns a malloc'ed message if the job's owner is deleted or disabled, otherwise NULL. No worker
 * can act for such a job, so none could report the problem. */
static char *owner_error(const struct cluster_map *map, const Sluice__JobInfo *job)
{
    const Sluice__Caller *by = job->owner;
    if (!job_has_owner(job)) {
        return NULL;
    }
    char err[ERR_MAX];
    if (job_role_is_unbound(map, job->account, job, err)) {
        return xstrdup(err);
    }
    if (job_has_role(job) || by->session != NULL) {
        return job_binding_get_error(map, job);
    }
    const struct access_object *o =
        access_state_find(map->access, ACCESS_USER, by->account, by->user);
    Sluice__UserInfo *user =
        o != NULL ? sluice__user_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    bool inactive = user == NULL || user->disabled || by->kind == CALLER_NOBODY;
    sluice__user_info__free_unpacked(user, NULL);
    err_set(err,
            "its owner, user %.*s, was deleted or disabled. Update it as another user to transfer "
            "ownership",
            CALLER_USER_MAX, by->user);
    return inactive ? xstrdup(err) : NULL;
}

Sluice__JobInfo *job_read(const struct cluster_map *map, const struct access_object *o)
{
    Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
    if (job != NULL) {
        const char *name;
        job_split(o->name, &name);
        /* the stored body has neither name nor account; the object has them */
        job->name = xstrdup(name);
        job->account = xstrdup(o->account);
        job->ready = job_is_ready(map, job);
        char *error = owner_error(map, job);
        error = error != NULL ? error : job_view_get_error(map, job);
        char err[ERR_MAX];
        error = error == NULL && format_changes_stop_job(map, job, err) ? xstrdup(err) : error;
        job->trouble = error != NULL ? error : job->trouble;
    }
    return job;
}

const struct access_object *job_first(const struct cluster_map *map, const char *account,
                                      bool (*is)(const void *what, const struct access_object *o,
                                                 Sluice__JobInfo *job),
                                      const void *what)
{
    const struct access_state *s = map->jobs;
    const unsigned end = access_state_jobs_end(s);
    for (unsigned i = access_state_position(s, ACCESS_JOB, account, "");
         i < end && strcmp(s->objects[i].account, account) == 0; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
        bool found = job != NULL && !job_has_ended(job) && is(what, o, job);
        sluice__job_info__free_unpacked(job, NULL);
        if (found) {
            return o;
        }
    }
    return NULL;
}

/* ---- reading ---- */

/* Decrypts a function's environment if `secrets` is set, and always
 * removes the sealed form. Returns 0 or a key error. */
static int show_environment(const struct call *call, const struct access_object *o,
                            Sluice__Function *f, bool secrets)
{
    int code = SLUICE_E_OK;
    if (secrets) {
        Sluice__Function *opened =
            environment_open(keys_keyring(call->c->o.keys), o->account, o->name, f, &code);
        if (opened != NULL) { /* move the decrypted list into the job, whose own list is empty */
            f->environment = opened->environment;
            f->n_environment = opened->n_environment;
            opened->environment = NULL;
            opened->n_environment = 0;
        }
        environment_free(opened);
    }
    free(f->environment_sealed.data);
    f->environment_sealed = (ProtobufCBinaryData){0};
    return code;
}

/* Removes the statements of the policies that the caller may not read. */
static void hide_permissions(const struct call *call, Sluice__JobInfo *job)
{
    char checked[QUALIFIED_NAME_SIZE] = "", name[QUALIFIED_NAME_SIZE], err[ERR_MAX];
    bool allowed = false;
    for (size_t i = releases_get(job)->n_permissions; i-- > 0;) {
        Sluice__FunctionPermission *p = job->releases->permissions[i];
        if (strcmp(release_join_name(job->name, p->qualifier, name), checked) != 0) {
            memcpy(checked, name, sizeof checked);
            allowed = call_may_on_job(call, "lambda:GetPolicy", job->account, (int)job->kind, name,
                                      err) == SLUICE_E_OK;
        }
        if (!allowed) {
            job_field_remove(job_field_find(&job->base, "releases.permissions"), &p->base);
        }
    }
}

/* Prepares a job for a reply. Lists, which have no `secrets`, omit a function's releases. Only its
 * workers get the environments of published versions. Returns 0 or a key error. */
int job_show(const struct call *call, const struct access_object *o, Sluice__JobInfo *job,
             bool secrets)
{
    Sluice__Function *f;
    int code = query_tables_unseal(call->c->map->keys, keys_keyring(call->c->o.keys), o->account,
                                   o->name, job->query);
    if (!secrets || job->function == NULL) {
        job_field_clear(job_field_find(&job->base, "releases"));
    }
    if (call->kind != FRAME_JOB_TASK) {
        sluice__query__free_unpacked(job->released_query, NULL);
        job->released_query = NULL;
    }
    job_sources_clear(job);
    hide_permissions(call, job);
    for (size_t i = 0; (f = release_get_settings(job, i)) != NULL; i++) {
        int one = show_environment(call, o, f, secrets && (i == 0 || call->kind == FRAME_JOB_TASK));
        code = code != SLUICE_E_OK ? code : one;
    }
    return code;
}

void job_free(Sluice__JobInfo *job)
{
    Sluice__Function *f;
    for (size_t i = 0; job != NULL && (f = release_get_settings(job, i)) != NULL; i++) {
        environment_wipe(f);
    }
    sluice__job_info__free_unpacked(job, NULL);
}

bool jobs_known(const struct call *call)
{
    if (call->kind == FRAME_CONNECTION_LIST) {
        return connection_known(call);
    }
    const struct cluster_map *map = call->c->map;
    bool known = true;
    if (call->kind == FRAME_JOB_TASK) {
        Sluice__JobTask *m = sluice__job_task__unpack(unpack_memory(), call->len, call->message);
        const struct access_object *o = job_find(map, m->account, m->kind, m->name);
        Sluice__JobInfo *job = o != NULL ? job_read(map, o) : NULL;
        known = job != NULL && job->ready;
        job_free(job);
        sluice__job_task__free_unpacked(m, NULL);
    } else {
        Sluice__JobList *m = sluice__job_list__unpack(unpack_memory(), call->len, call->message);
        known = m->name[0] == '\0' || job_find(map, m->account, m->kind, m->name) != NULL;
        sluice__job_list__free_unpacked(m, NULL);
    }
    return known;
}

/* Removes settings and tags. A caller who may list jobs but not describe them sees only name, state
 * and source. */
static void hide_settings(Sluice__JobInfo *job)
{
    for (int kind = 1; kind <= JOB_STORED_KIND_COUNT; kind++) {
        job_field_clear(job_field_find(&job->base, job_descriptor_find(kind)->noun));
    }
    sluice__stream_columns__free_unpacked(job->table, NULL);
    job->table = NULL;
    for (size_t i = 0; i < job->n_tags; i++) {
        sluice__tag__free_unpacked(job->tags[i], NULL);
    }
    free(job->tags);
    job->tags = NULL;
    job->n_tags = 0;
}

void job_show_permitted(const struct call *call, const struct access_object *o,
                        Sluice__JobInfo *job, bool secrets)
{
    if (!call_may_describe_job(call, o->account, (int)job->kind, job->name)) {
        hide_settings(job);
    }
    job_show(call, o, job, secrets);
}

static uint32_t count_open_shards(const struct cluster_map *map, const char *account,
                                  const char *stream)
{
    const struct map_stream *s = cluster_map_stream(map, account, stream);
    uint32_t n = 0;
    for (unsigned i = 0; s != NULL && i < s->n_shards; i++) {
        n += !s->shards[i].coming && !s->shards[i].closed;
    }
    return n;
}

/* Returns the number of open shards that the job reads, which limits how many workers it uses. */
static uint32_t count_source_shards(const struct cluster_map *map, const struct access_object *o,
                                    const Sluice__JobInfo *job)
{
    const struct internal_name own = job_records_name(o->name);
    uint32_t n =
        count_open_shards(map, o->account, job->stream[0] != '\0' ? job->stream : own.text);
    for (size_t i = 0; job->query != NULL && i < job->query->n_inputs; i++) {
        n += count_open_shards(map, o->account, job->query->inputs[i]->stream);
    }
    return n;
}

_Static_assert((int)JOB_WORKER_LEVEL == (int)FEATURE_LEVEL, "workers of this version run all jobs");

static bool lists_kind(const Sluice__JobList *m, Sluice__JobKind kind)
{
    return m->kind != SLUICE__JOB_KIND__JOB_NONE ? kind == m->kind
                                                 : m->all_accounts || (int)kind <= JOB_KIND_COUNT;
}

static Sluice__WorkTenant *describe_tenant(const struct call *call, const struct access_object *o,
                                           const Sluice__JobInfo *job)
{
    const struct rights rights = call_rights(call);
    struct caller caller = {0};
    char unused[ERR_MAX];
    if (call->caller.kind == CALLER_ANYONE || rights.access == NULL || !job_has_owner(job) ||
        !job_role_resolve(&rights, o, job, &caller, unused)) {
        caller.kind = CALLER_NOBODY;
    }
    return tenant_describe(&rights, &caller);
}

/* Replies with one page of jobs, ordered by account, kind and name. The pagination cursor is
 * "ACCOUNT/KIND:NAME". */
static void reply_with_job_list(struct call *call, const Sluice__JobList *m)
{
    const struct cluster_map *map = call->c->map;
    const struct access_state *s = map->jobs;
    unsigned limit = m->limit == 0 || m->limit > LIST_MAX ? LIST_MAX : m->limit;
    Sluice__JobInfo **list = xcalloc(limit, sizeof *list);
    Sluice__JobListReply reply = SLUICE__JOB_LIST_REPLY__INIT;
    char at[16 + JOB_FULL_NAME_MAX], next[sizeof at] = "";
    size_t bytes = 0;
    reply.shards = xcalloc(limit, sizeof *reply.shards);
    reply.tenants = xcalloc(limit, sizeof *reply.tenants);
    reply.shared_connections = m->all_accounts && map->level >= FEATURE_LEVEL_DELEGATION;
    /* Workers of every release stop a job that their list lacks. */
    bool withheld = m->all_accounts && store_role_explain(store_role_in_map(map)) != NULL;
    const unsigned end = withheld ? 0 : access_state_jobs_end(s);
    for (unsigned i = access_state_position(s, ACCESS_JOB, "", ""); i < end; i++) {
        const struct access_object *o = &s->objects[i];
        const char *name;
        Sluice__JobKind kind = job_split(o->name, &name);
        snprintf(at, sizeof at, "%s/%.*s", o->account, JOB_FULL_NAME_MAX, o->name);
        if ((!m->all_accounts && strcmp(o->account, m->account) != 0) ||
            strcmp(at, m->after) <= 0 || !lists_kind(m, kind)) {
            continue;
        }
        if (reply.n_jobs == limit || bytes + o->n > LIST_BYTES) {
            reply.next = next;
            break;
        }
        Sluice__JobInfo *job = job_read(map, o);
        if (job == NULL || (m->all_accounts &&
                            !(job_releases_suit_worker(map, job, m->features) &&
                              job_connections_suit_worker(map, o->account, job, m->features)))) {
            job_free(job);
            continue;
        }
        if (m->all_accounts) {
            reply.shards[reply.n_shards++] = count_source_shards(map, o, job);
            reply.tenants[reply.n_tenants++] = describe_tenant(call, o, job);
            job_show(call, o, job, false);
        } else {
            job_show_permitted(call, o, job, false);
        }
        memcpy(next, at, sizeof next);
        bytes += o->n;
        list[reply.n_jobs++] = job;
    }
    reply.jobs = list;
    reply.map_version = map->version;
    reply.time_ms = m->all_accounts ? env_wall_ms(call->c->o.env) : 0;
    call_answer(call, FRAME_JOB_LIST_REPLY, &reply);
    for (size_t i = 0; i < reply.n_jobs; i++) {
        job_free(list[i]);
    }
    for (size_t i = 0; i < reply.n_tenants; i++) {
        sluice__work_tenant__free_unpacked(reply.tenants[i], NULL);
    }
    free(reply.tenants);
    free(reply.shards);
    free(list);
}

static void reply_not_found(struct call *call, Sluice__JobKind kind, const char *name)
{
    char err[ERR_MAX];
    err_set(err, "there is no %s %.*s", job_noun(kind), JOB_NAME_MAX, name);
    if (kind == SLUICE__JOB_KIND__FUNCTION && strchr(name, ':') != NULL) {
        err_append(err, "; this request takes the plain name, without a version or alias");
    }
    call_error(call, SLUICE_E_NOT_FOUND, err);
}

static void read_list(struct call *call)
{
    Sluice__JobList *m = sluice__job_list__unpack(unpack_memory(), call->len, call->message);
    if (m->known != 0 && call->c->map != NULL && m->known == call->c->map->version) {
        Sluice__JobListReply reply = SLUICE__JOB_LIST_REPLY__INIT;
        reply.unchanged = true;
        reply.map_version = m->known;
        reply.time_ms = m->all_accounts ? env_wall_ms(call->c->o.env) : 0;
        call_answer(call, FRAME_JOB_LIST_REPLY, &reply);
    } else if (m->name[0] == '\0') {
        reply_with_job_list(call, m);
    } else {
        const struct access_object *o = job_find(call->c->map, m->account, m->kind, m->name);
        Sluice__JobInfo *job = o != NULL ? job_read(call->c->map, o) : NULL;
        int code = job != NULL ? job_show(call, o, job, true) : SLUICE_E_NOT_FOUND;
        if (job == NULL) {
            reply_not_found(call, m->kind, m->name);
        } else if (code != SLUICE_E_OK) {
            call_error(call, code,
                       job->query != NULL
                           ? "this node cannot decrypt the query's reference tables"
                           : "this node cannot decrypt the function's environment variables");
        } else {
            Sluice__JobListReply reply = SLUICE__JOB_LIST_REPLY__INIT;
            reply.jobs = &job;
            reply.n_jobs = 1;
            reply.map_version = call->c->map->version;
            call_answer(call, FRAME_JOB_LIST_REPLY, &reply);
        }
        job_free(job);
    }
    sluice__job_list__free_unpacked(m, NULL);
}

int job_may_call(const struct call *call, const char *account, const Sluice__JobInfo *job,
                 char err[ERR_MAX])
{
    const char *function = job_function(job);
    const Sluice__JobKind kind = SLUICE__JOB_KIND__FUNCTION;
    if (function[0] == '\0') {
        return SLUICE_E_OK;
    }
    int code = job_binding_authorize_call(call, account, job, err);
    if (code != SLUICE_E_OK) {
        return code;
    }
    char name[JOB_NAME_MAX + 1];
    const char *qualifier = release_split_name(function, name);
    const struct access_object *o = job_find(call->c->map, account, kind, name);
    Sluice__JobInfo *found = o != NULL ? job_read(call->c->map, o) : NULL;
    bool exists = found != NULL && !found->deleting && release_exists(found, qualifier);
    job_free(found);
    if (!exists) {
        return err_code(SLUICE_E_NOT_FOUND, err, "there is no function %.*s", QUALIFIED_NAME_SIZE,
                        function);
    }
    return SLUICE_E_OK;
}

/* Replaces LATEST by the time of the job's creation, because a worker may start much later. */
static void resolve_start(Sluice__JobInfo *job)
{
    Sluice__Position *start = job->delivery != NULL  ? job->delivery->start
                              : job->mapping != NULL ? job->mapping->start
                                                     : NULL;
    if (start != NULL && start->kind == SLUICE__POSITION__KIND__LATEST) {
        start->kind = SLUICE__POSITION__KIND__AT_TIME;
        start->time_ms = job_latest_ms(job);
    }
}

/* Replies to a worker with the job and its connections. Apart from
 * own_connection_read_secret(), this is the only place where connection secrets leave a node. */
static void reply_with_task(struct call *call, const struct access_object *o, Sluice__JobInfo *job)
{
    const struct cluster_map *map = call->c->map;
    Sluice__JobTaskReply reply = SLUICE__JOB_TASK_REPLY__INIT;
    struct job_connections connections = {.n = 0};
    struct job_need needs[JOB_NEEDS_MAX];
    struct keyring *ring = keys_keyring(call->c->o.keys);
    size_t n = job_needs(job, needs);
    char err[ERR_MAX] = "";
    int code = ring != NULL || n == 0 ? SLUICE_E_OK : SLUICE_E_KEY_UNAVAILABLE;
    code = code == SLUICE_E_OK ? job_show(call, o, job, true) : code;
    code = code == SLUICE_E_OK ? job_may_call(call, o->account, job, err) : code;
    code = code == SLUICE_E_OK && format_changes_stop_job(map, job, err) ? SLUICE_E_REFUSED : code;
    if (code == SLUICE_E_OK) {
        const struct job_connections_options options = {.account = o->account, .keyring = ring};
        code = job_connections_open(call, job, &options, &connections, err);
    }
    for (size_t i = 0; i < n && code == SLUICE_E_OK; i++) {
        if ((*needs[i].name)[0] == '\0') {
            /* an empty string is not allocated, so there is nothing to free */
            *needs[i].name = xstrdup(connections.v[i]->name);
        }
    }
    struct function_access access;
    if (code == SLUICE_E_OK && job->function != NULL) {
        code = function_access_open(call, job, &access);
        reply.access = &access.message;
    }
    reply.connections = connections.v;
    reply.n_connections = connections.n;
    if (code != SLUICE_E_OK) {
        call_error(call, code, err[0] != '\0' ? err : NULL);
    } else {
        resolve_start(job);
        job_releases_locate_layers(map, job);
        reply.job = job;
        reply.map_version = map->version;
        reply.feature_level = map->level;
        reply.region = (char *)(uintptr_t)call->c->settings->region;
        call_answer(call, FRAME_JOB_TASK_REPLY, &reply);
    }
    if (reply.access != NULL) {
        function_access_close(&access);
    }
    job_connections_free(&connections);
}

static void read_task(struct call *call)
{
    Sluice__JobTask *m = sluice__job_task__unpack(unpack_memory(), call->len, call->message);
    const struct access_object *o = job_find(call->c->map, m->account, m->kind, m->name);
    Sluice__JobInfo *job = o != NULL ? job_read(call->c->map, o) : NULL;
    const char *withheld = store_role_explain(store_role_in_map(call->c->map));
    if (o != NULL &&
        (strcmp(call->caller.job, o->name) != 0 || strcmp(call->caller.account, o->account) != 0)) {
        call_error(
            call, SLUICE_E_DENIED,
            "a job's secrets are available only to a worker connection that acts for the job");
    } else if (job == NULL || job_has_ended(job)) {
        reply_not_found(call, m->kind, m->name);
    } else if (!job_releases_suit_worker(call->c->map, job, m->features) ||
               !job_connections_suit_worker(call->c->map, o->account, job, m->features)) {
        call_error(call, SLUICE_E_NOT_SUPPORTED,
                   "this worker is too old for the job's settings: upgrade it");
    } else if (withheld != NULL) {
        call_error(call, SLUICE_E_REFUSED, withheld);
    } else if (!job->ready) {
        call_error(call, SLUICE_E_NOT_READY, "the job's hidden streams are being created");
    } else {
        reply_with_task(call, o, job);
    }
    job_free(job);
    sluice__job_task__free_unpacked(m, NULL);
}

void read_jobs(struct call *call)
{
    if (call->c->map == NULL) {
        call_error(call, SLUICE_E_NOT_READY, "this node has not received the cluster map yet");
    } else if (call->kind == FRAME_CONNECTION_LIST) {
        read_connections(call);
    } else if (call->kind == FRAME_JOB_TASK) {
        read_task(call);
    } else {
        read_list(call);
    }
}
