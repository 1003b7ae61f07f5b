/* See deleted_principals.h. */
#include "server/state/accounts/deleted_principals.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/unpack.h"
#include "server/policy/policy_retire.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/accounts/freed_names.h"
#include "server/state/key_draft.h"
#include "server/state/accounts/stream_quota.h"
#include "sluice.pb-c.h"

struct principal_filter {
    principal_is_deleted *is_deleted; /* its argument is this filter */
    const struct access_entry *deletion;
    const struct access_state *access, *earlier;
    uint64_t time_ms;
};

/* ---- which principals are deleted ---- */

#define NOT_CREATED UINT64_MAX

static uint64_t find_created_ms(const struct access_state *s, bool role, const char *account,
                                const char *name)
{
    const struct access_object *o =
        access_state_find(s, role ? ACCESS_ROLE : ACCESS_USER, account, name);
    Sluice__RoleInfo *r =
        o != NULL && role ? sluice__role_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    Sluice__UserInfo *u =
        o != NULL && !role ? sluice__user_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    uint64_t ms = r != NULL ? r->created_ms : u != NULL ? u->created_ms : NOT_CREATED;
    sluice__role_info__free_unpacked(r, NULL);
    sluice__user_info__free_unpacked(u, NULL);
    return ms;
}

static bool account_has(const struct access_state *s, enum access_type type, const char *account)
{
    return access_state_position(s, type, account, "") <
           access_state_position(s, type, account, "~");
}

static bool is_deleted_by_entry(const void *arg, bool role, const char *account, const char *name)
{
    const struct access_entry *e = ((const struct principal_filter *)arg)->deletion;
    return role == (e->type == ACCESS_ROLE) && strcmp(account, e->account) == 0 &&
           strcmp(name, e->name) == 0;
}

/* Policies that were copied from AWS keep the principals of accounts that are unknown here. */
static bool is_missing(const void *arg, bool role, const char *account, const char *name)
{
    const struct access_state *s = ((const struct principal_filter *)arg)->access;
    return access_state_find(s, role ? ACCESS_ROLE : ACCESS_USER, account, name) == NULL &&
           (account_has(s, ACCESS_USER, account) || account_has(s, ACCESS_POLICY, account) ||
            account_has(s, ACCESS_ROLE, account));
}

static bool is_replaced(const void *arg, bool role, const char *account, const char *name)
{
    const struct principal_filter *f = arg;
    uint64_t ms = find_created_ms(f->earlier, role, account, name);
    return ms != NOT_CREATED && ms != find_created_ms(f->access, role, account, name);
}

static bool is_missing_or_newer(const void *arg, bool role, const char *account, const char *name)
{
    const struct principal_filter *f = arg;
    return find_created_ms(f->access, role, account, name) > f->time_ms;
}

/* ---- where they are named ---- */

/* A fast test that excludes most of the state. */
static bool may_name_principal(const struct principal_filter *f, const void *data, size_t n)
{
    return f->deletion == NULL || memmem(data, n, "\\u", 2) != NULL ||
           memmem(data, n, f->deletion->name, strlen(f->deletion->name)) != NULL;
}

static bool retire_in_resource(const struct principal_filter *f, struct map_resource *r)
{
    if (r->policy == NULL || !may_name_principal(f, r->policy, strlen(r->policy))) {
        return false;
    }
    char *policy = xstrdup(r->policy);
    bool changed = policy_retire_principals(policy, f->is_deleted, f);
    if (changed) {
        struct map_resource old = *r;
        map_resource_make(r, old.tags, old.n_tags, policy);
        map_resource_unref(&old);
    }
    free(policy);
    return changed;
}

/* Returns true if the stream has changed. */
static bool retire_in_stream(const struct principal_filter *f, struct map_stream *s)
{
    bool changed = retire_in_resource(f, &s->resource);
    const char *role = strchr(s->creator, '/');
    if (s->creator[0] != '\0' &&
        f->is_deleted(f, role != NULL, s->account, role != NULL ? role + 1 : s->creator)) {
        s->creator[0] = '\0';
        changed = true;
    }
    for (unsigned i = 0; i < s->n_consumers; i++) {
        changed |= retire_in_resource(f, &s->consumers[i].resource);
    }
    return changed;
}

static void retire_in_keys(const struct principal_filter *f, struct controller_machine *m)
{
    struct key_draft d;
    bool changed = false;
    key_draft_begin(&d, m->keys);
    for (unsigned i = 0; i < d.n_keys; i++) {
        changed |= retire_in_resource(f, &d.keys[i].resource);
    }
    if (!changed) {
        key_draft_drop(&d);
        return;
    }
    d.version = m->index;
    struct cluster_keys *keys = key_draft_end(&d);
    cluster_keys_unref(m->keys);
    m->keys = keys;
}

static bool retire_in_function(const struct principal_filter *f, Sluice__FunctionReleases *r)
{
    bool changed = false;
    for (size_t i = 0; r != NULL && i < r->n_permissions; i++) {
        changed |= policy_retire_arn(r->permissions[i]->principal, f->is_deleted, f);
    }
    return changed;
}

/* The author of a connection keeps the name, but gets the kind CALLER_NOBODY. */
static bool retire_author(const struct principal_filter *f, Sluice__Caller *author)
{
    if (author == NULL || author->kind == 0) {
        return false;
    }
    const char *role = strchr(author->user, '/');
    if (f->is_deleted(f, role != NULL, author->account, role != NULL ? role + 1 : author->user)) {
        author->kind = 0;
    }
    return author->kind == 0;
}

/* A job's owner is retired like an author. A session already refers to its role by id. */
static bool retire_in_job(const struct principal_filter *f, Sluice__JobInfo *job)
{
    bool of_user = job->owner != NULL && job->owner->user[0] != '\0' && job->owner->session == NULL;
    bool changed = of_user && retire_author(f, job->owner);
    return retire_in_function(f, job->releases) || changed;
}

static bool retire_in_message(const struct principal_filter *f, enum access_type type, void *m)
{
    switch (type) {
    case ACCESS_ROLE:
        return policy_retire_principals(((Sluice__RoleInfo *)m)->trust_policy, f->is_deleted, f);
    case ACCESS_JOB:
        return retire_in_job(f, m);
    default:
        return retire_author(f, ((Sluice__Connection *)m)->author);
    }
}

static uint8_t *pack_replacement(const ProtobufCMessage *m, const struct access_object *o,
                                 uint32_t *n)
{
    if (protobuf_c_message_get_packed_size(m) > o->n) {
        return NULL;
    }
    uint8_t *body = xmalloc(o->n);
    *n = (uint32_t)protobuf_c_message_pack(m, body);
    return body;
}

static uint8_t *retire_in_object(const void *filter, const struct access_object *o, uint32_t *n)
{
    static const ProtobufCMessageDescriptor *const types[] = {
        [ACCESS_CONNECTION] = &sluice__connection__descriptor,
        [ACCESS_JOB] = &sluice__job_info__descriptor,
        [ACCESS_ROLE] = &sluice__role_info__descriptor};
    if (o->type >= ARRAY_LEN(types) || types[o->type] == NULL ||
        !may_name_principal(filter, o->body, o->n)) {
        return NULL;
    }
    ProtobufCMessage *m = protobuf_c_message_unpack(types[o->type], unpack_memory(), o->n, o->body);
    uint8_t *body =
        m != NULL && retire_in_message(filter, o->type, m) ? pack_replacement(m, o, n) : NULL;
    protobuf_c_message_free_unpacked(m, NULL);
    return body;
}

static void retire_everywhere(struct controller_machine *m, struct principal_filter f)
{
    if (m->level < FEATURE_LEVEL_RETIRED_PRINCIPALS || m->access == NULL) {
        return;
    }
    f.access = m->access;
    for (unsigned i = 0; i < m->n_streams; i++) {
        if (retire_in_stream(&f, m->streams[i])) {
            machine_touch(m, m->streams[i]);
        }
    }
    retire_in_keys(&f, m);
    access_state_rewrite(&m->jobs, m->index, retire_in_object, &f);
    access_state_rewrite(&m->access, m->index, retire_in_object, &f); /* last: it frees f.access */
}

/* A user who is newer than a job's last change is not its owner, but reused the name before
 * deletions were recorded. Only the first user takes over a namesake's jobs, in a restore. */
static uint8_t *retire_reused_owner(const void *access, const struct access_object *o, uint32_t *n)
{
    Sluice__JobInfo *job =
        o->type == ACCESS_JOB ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    Sluice__Caller *owner = job != NULL ? job->owner : NULL;
    uint64_t created_ms = owner != NULL && owner->kind != 0 && strcmp(owner->user, FIRST_USER) != 0
                              ? find_created_ms(access, false, owner->account, owner->user)
                              : NOT_CREATED;
    uint8_t *body = NULL;
    if (created_ms != NOT_CREATED && created_ms > job->updated_ms) {
        owner->kind = 0;
        body = pack_replacement(&job->base, o, n);
    }
    sluice__job_info__free_unpacked(job, NULL);
    return body;
}

static void retire_reused_owners(struct controller_machine *m)
{
    if (m->level >= FEATURE_LEVEL_REUSED_OWNERS) {
        access_state_rewrite(&m->jobs, m->index, retire_reused_owner, m->access);
    }
}

/* ---- when ---- */

/* Every version of `sluice cluster restore` deletes a policy with such a name as its last step. */
static bool is_restore_marker(const struct access_entry *e)
{
    static const char prefix[] = "restore-";
    const char *hash = e->name + strlen(prefix);
    return e->type == ACCESS_POLICY && strncmp(e->name, prefix, strlen(prefix)) == 0 &&
           strlen(hash) == 16 && strspn(hash, "0123456789abcdef") == 16;
}

/* A later user of the same name must not inherit the ACLs. */
static void delete_acls(struct controller_machine *m, struct access_entry deletion)
{
    deletion.type = ACCESS_KAFKA_ACLS;
    const struct access_object *o =
        access_state_find(m->access, deletion.type, deletion.account, deletion.name);
    deletion.known = o != NULL ? o->index : 0;
    int code;
    struct access_state *next = access_state_apply(m->access, &deletion, m->index, &code);
    if (next != NULL) {
        access_state_unref(m->access);
        m->access = next;
    }
}

void principals_retire_after_entry(struct controller_machine *m, const struct access_entry *e)
{
    if (e->n == 0 && e->type == ACCESS_USER && m->level >= FEATURE_LEVEL_FREED_NAMES) {
        freed_names_add(&m->access, e, m->time_ms);
        delete_acls(m, *e);
    }
    if (e->n == 0 && (e->type == ACCESS_USER || e->type == ACCESS_ROLE)) {
        machine_quota_forget(m, e);
        retire_everywhere(
            m, (struct principal_filter){.is_deleted = is_deleted_by_entry, .deletion = e});
    } else if (e->n == 0 && is_restore_marker(e)) {
        retire_everywhere(m, (struct principal_filter){.is_deleted = is_missing});
        retire_reused_owners(m);
    }
}

void principals_retire_after_upgrade(struct controller_machine *m, unsigned old_level)
{
    if (old_level < FEATURE_LEVEL_RETIRED_PRINCIPALS) {
        retire_everywhere(m, (struct principal_filter){.is_deleted = is_missing});
    }
    if (old_level < FEATURE_LEVEL_REUSED_OWNERS) {
        retire_reused_owners(m);
    }
}

/* The deletion of a user also ends their certificates, by the time at which the name was freed. */
static void free_later_names(struct controller_machine *m, const struct principal_filter *f,
                             uint64_t now_ms)
{
    for (unsigned i = 0; i < f->earlier->n; i++) {
        const struct access_object *o = &f->earlier->objects[i];
        struct access_entry e = {0};
        int code;
        if (o->type == ACCESS_USER &&
            access_state_find(m->access, ACCESS_USER, o->account, o->name) == NULL) {
            memcpy(e.account, o->account, sizeof e.account);
            memcpy(e.name, o->name, sizeof e.name);
            freed_names_add(&m->access, &e, now_ms);
        }
        uint8_t *body =
            o->type == ACCESS_FREED_NAMES ? freed_names_merge(m->access, o->body, o->n, &e) : NULL;
        struct access_state *next =
            body != NULL ? access_state_apply(m->access, &e, m->access->version, &code) : NULL;
        if (next != NULL) {
            access_state_unref(m->access);
            m->access = next;
        }
        free(body);
    }
}

void principals_retire_later(struct controller_machine *m, const struct cluster_map *newest,
                             uint64_t now_ms)
{
    const struct principal_filter f = {
        .is_deleted = is_replaced, .access = m->access, .earlier = newest->access};
    if (m->keys != NULL) {
        retire_in_keys(&f, m);
    }
    if (m->access != NULL && newest->access != NULL) {
        free_later_names(m, &f, now_ms);
    }
}

void principals_retire_between(struct map_stream *s, const struct cluster_map *earlier,
                               const struct cluster_map *map)
{
    const struct principal_filter f = {
        .is_deleted = is_replaced, .access = map->access, .earlier = earlier->access};
    if (map->level >= FEATURE_LEVEL_RETIRED_PRINCIPALS) {
        retire_in_stream(&f, s);
    }
}

void principals_retire_since(struct map_stream *s, uint64_t time_ms, const struct cluster_map *map)
{
    const struct principal_filter f = {
        .is_deleted = is_missing_or_newer, .access = map->access, .time_ms = time_ms};
    if (map->level >= FEATURE_LEVEL_RETIRED_PRINCIPALS && map->access != NULL) {
        retire_in_stream(&f, s);
    }
}
