/* See own_connection.h. */
#include "server/control/jobs/jobs_impl.h"
#include "server/control/jobs/own_connection.h"

#include "proto/crc32c.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/state/access_state.h"

#define PREFIX "firehose."
enum { SUFFIX_MAX = JOB_NAME_MAX - (sizeof PREFIX - 1), HASH_LEN = 9 };

/* ---- names ---- */

bool own_connection_has_name(const char *name)
{
    return strncmp(name, PREFIX, sizeof PREFIX - 1) == 0;
}

/* Formats the name of a delivery's own connection. A name that does not fit is truncated and
 * followed by a hash of the full name. */
static void format_name(const char *delivery, char out[JOB_NAME_MAX + 1])
{
    size_t len = strlen(delivery);
    if (len <= SUFFIX_MAX) {
        snprintf(out, JOB_NAME_MAX + 1, PREFIX "%.*s", SUFFIX_MAX, delivery);
    } else {
        snprintf(out, JOB_NAME_MAX + 1, PREFIX "%.*s.%08x", SUFFIX_MAX - HASH_LEN, delivery,
                 (unsigned)crc32c(0, delivery, len));
    }
}

/* Returns true if the job is a delivery that has a connection of its own. Earlier versions cut
 * long names without adding a hash. */
static bool has_own_connection(const Sluice__JobInfo *job)
{
    if (job == NULL || job->delivery == NULL || job->delivery->aws.len == 0) {
        return false;
    }
    char name[JOB_NAME_MAX + 1], cut[JOB_NAME_MAX + 1];
    format_name(job->name, name);
    snprintf(cut, sizeof cut, PREFIX "%.*s", SUFFIX_MAX, job->name);
    return strcmp(job->delivery->connection, name) == 0 ||
           strcmp(job->delivery->connection, cut) == 0;
}

/* Returns true if any job but this delivery uses the connection, or may use it as the default. */
static bool is_shared(const struct cluster_map *map, const struct access_object *connection,
                      const Sluice__Connection *stored, const char *delivery)
{
    const struct access_object *own =
        job_find(map, connection->account, SLUICE__JOB_KIND__DELIVERY, delivery);
    return stored->by_default || connection_first_user(map, connection, own) != NULL;
}

static Sluice__Connection *read_connection(const struct access_object *o)
{
    return o != NULL ? sluice__connection__unpack(unpack_memory(), o->n, o->body) : NULL;
}

char *own_connection_read_secret(const struct cluster_map *map, const struct keyring *ring,
                                 const Sluice__JobInfo *job)
{
    const struct access_object *o = ring != NULL && has_own_connection(job)
                                        ? access_state_find(map->jobs, ACCESS_CONNECTION,
                                                            job->account, job->delivery->connection)
                                        : NULL;
    int code;
    Sluice__Connection *connection = o != NULL ? connection_shown(map, o, ring, &code) : NULL;
    if (connection == NULL) {
        return NULL;
    }
    char *secret = connection->kind == job->delivery->to ? xstrdup(connection->secret) : NULL;
    explicit_bzero(connection->secret, strlen(connection->secret));
    sluice__connection__free_unpacked(connection, NULL);
    return secret;
}

/* ---- storing ---- */

static bool is_unchanged(const Sluice__Connection *stored, const Sluice__Connection *given)
{
    return given->secret[0] == '\0' && stored->kind == given->kind &&
           strcmp(stored->address, given->address) == 0 && strcmp(stored->user, given->user) == 0;
}

/* Decides what an update does with the delivery's current connection. Returns true if it is kept,
 * either unchanged or to be updated in place, with its name in out->name. */
static bool keep_current(const struct call *call, const Sluice__JobChange *m,
                         const Sluice__JobInfo *before, struct own_connection *out)
{
    const struct cluster_map *map = call->c->map;
    const struct access_object *o =
        has_own_connection(before) ? access_state_find(map->jobs, ACCESS_CONNECTION, m->account,
                                                       before->delivery->connection)
                                   : NULL;
    Sluice__Connection *stored = read_connection(o);
    out->changed = stored == NULL || !is_unchanged(stored, m->connection);
    bool kept = !out->changed || (stored != NULL && !is_shared(map, o, stored, m->job->name));
    if (kept) {
        snprintf(out->name, sizeof out->name, "%.*s", JOB_NAME_MAX, o->name);
    }
    sluice__connection__free_unpacked(stored, NULL);
    return kept;
}

/* Checks that the connection name can be used. A connection of that name may remain from an
 * interrupted change or an earlier version; it may be replaced if it is unused and the caller
 * supplied it or could update it. */
static int check_name_is_free(const struct call *call, const Sluice__JobChange *m, const char *name,
                              char err[ERR_MAX])
{
    const struct cluster_map *map = call->c->map;
    const struct rights r = call_rights(call);
    const struct caller *caller = &call->caller;
    const struct access_object *o =
        access_state_find(map->jobs, ACCESS_CONNECTION, m->account, name);
    Sluice__Connection *stored = read_connection(o);
    int code = SLUICE_E_OK;
    if (stored != NULL) {
        const Sluice__Caller *author = stored->author;
        bool replaceable = (author != NULL && author->kind == CALLER_USER &&
                            strcmp(author->user, caller->user) == 0 &&
                            strcmp(author->account, caller->account) == 0) ||
                           rights_on_connection(&r, caller, "sluice:UpdateConnection", m->account,
                                                name, NULL) == 0;
        if (!replaceable || is_shared(map, o, stored, m->job->name)) {
            code = SLUICE_E_IN_USE;
            err_set(err,
                    "the delivery's address would be stored as connection %s, which belongs to "
                    "another job or user: change it with 'sluice connection update', or delete it",
                    name);
        }
    }
    sluice__connection__free_unpacked(stored, NULL);
    return code;
}

int own_connection_prepare(struct call *call, const Sluice__JobChange *m,
                           const Sluice__JobInfo *before, struct own_connection *out,
                           char err[ERR_MAX])
{
    bool in_place = keep_current(call, m, before, out);
    if (!out->changed) {
        return SLUICE_E_OK;
    }
    int code = SLUICE_E_OK;
    if (!in_place) {
        format_name(m->job->name, out->name);
        code = check_name_is_free(call, m, out->name, err);
    }
    Sluice__Connection wanted = SLUICE__CONNECTION__INIT;
    wanted.name = out->name;
    wanted.kind = m->connection->kind;
    wanted.address = m->connection->address;
    wanted.user = m->connection->user;
    wanted.secret = m->connection->secret;
    if (code == SLUICE_E_OK) {
        code = connection_prepare_entry(call, m->account, &wanted, in_place, &out->entry,
                                        &out->body, err);
    }
    if (code == SLUICE_E_OK) {
        const struct access_entry *e = &out->entry.access;
        out->object = (struct access_object){.type = e->type, .body = out->body, .n = e->n};
        memcpy(out->object.account, e->account, sizeof out->object.account);
        memcpy(out->object.name, e->name, sizeof out->object.name);
    }
    return code;
}

static void ignore_result(void *arg, int code, const struct controller_result *r)
{
    (void)arg;
    (void)code; /* the job's entry follows this one, and reports a loss of leadership */
    (void)r;
}

int own_connection_propose(struct controller *c, struct own_connection *own,
                           const struct controller_entry *job)
{
    int code = SLUICE_E_OK;
    uint64_t index = c->map->version + 1;
    struct access_state *first = access_state_apply(c->map->jobs, &own->entry.access, index, &code);
    if (first != NULL) {
        access_state_unref(access_state_apply(first, &job->access, index + 1, &code));
        access_state_unref(first);
    }
    return code == SLUICE_E_OK ? controller_propose(c, &own->entry, ignore_result, NULL) : code;
}

/* ---- deleting ---- */

static bool job_uses(const struct cluster_map *map, Sluice__JobInfo *job,
                     const struct access_object *connection)
{
    return !job_has_ended(job) && connection_is_used_by(map, connection, job);
}

void own_connection_release(struct controller *c, const struct controller_entry *job)
{
    const struct access_entry *e = &job->access;
    const struct access_state *jobs = c->map->jobs;
    const struct access_object *old = access_state_find(jobs, ACCESS_JOB, e->account, e->name);
    Sluice__JobInfo *before = old != NULL ? job_read(c->map, old) : NULL;
    if (has_own_connection(before)) {
        const char *name = before->delivery->connection;
        const struct access_object *o =
            access_state_find(jobs, ACCESS_CONNECTION, e->account, name);
        Sluice__Connection *stored = read_connection(o);
        Sluice__JobInfo *after = sluice__job_info__unpack(unpack_memory(), e->n, e->body);
        if (stored != NULL && after != NULL && !job_uses(c->map, after, o) &&
            !is_shared(c->map, o, stored, before->name)) {
            struct controller_entry removal = {
                .kind = CONTROLLER_JOB, .access = {.type = ACCESS_CONNECTION, .known = o->index}};
            memcpy(removal.access.account, o->account, sizeof removal.access.account);
            memcpy(removal.access.name, o->name, sizeof removal.access.name);
            controller_propose(c, &removal, ignore_result, NULL); /* a leftover is harmless */
        }
        sluice__job_info__free_unpacked(after, NULL);
        sluice__connection__free_unpacked(stored, NULL);
    }
    job_free(before);
}
