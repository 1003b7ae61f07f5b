/* restore_plan.c: stages and dependencies of the items of a backup. */
#include "client/cli/backup/restore_plan.h"

#include <stdlib.h>
#include <string.h>

#include "proto/iam.h"
#include "proto/jobs/archives.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/layer.h"
#include "proto/util/err.h"

#define TYPE(name) SLUICE__BACKUP_OBJECT__TYPE__##name

static bool equal(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

/* Returns the item's name, without the kind prefix if it is a job. */
static const char *short_name(const struct restore_step *s)
{
    const char *name = s->name;
    if (s->job != NULL) {
        job_split(s->name, &name);
    }
    return name;
}

/* ---- stages ---- */

static enum restore_stage job_stage(const Sluice__JobInfo *job)
{
    return job->deleting           ? RESTORE_NEVER
           : job->layer != NULL    ? RESTORE_LAYERS
           : job->function != NULL ? RESTORE_FUNCTIONS
           : job->delivery != NULL ? RESTORE_DELIVERIES
                                   : RESTORE_OTHER_JOBS;
}

/* Unpacks the body of an object and sets its stage. Returns false if it is malformed. */
static bool read_object(struct restore_step *s, const Sluice__BackupObject *o)
{
    switch (o->type) {
    case TYPE(POLICY):
    case TYPE(PROVIDER):
    case TYPE(SUBJECT):
        s->stage = RESTORE_POLICIES;
        return true;
    case TYPE(USER):
    case TYPE(ENDPOINT):
        s->stage = o->type == TYPE(USER) ? RESTORE_USERS : RESTORE_ENDPOINTS;
        s->user = sluice__user_info__unpack(NULL, o->body.len, o->body.data);
        return s->user != NULL;
    case TYPE(KAFKA_ACLS):
        s->stage = RESTORE_ACLS;
        return true;
    case TYPE(QUOTA):
        s->stage = RESTORE_QUOTAS;
        return true;
    case TYPE(ROLE):
        s->stage = RESTORE_ROLES;
        s->role = sluice__role_info__unpack(NULL, o->body.len, o->body.data);
        return s->role != NULL;
    case TYPE(CONNECTION):
        s->stage = RESTORE_CONNECTIONS;
        s->connection = sluice__connection__unpack(NULL, o->body.len, o->body.data);
        return s->connection != NULL;
    case TYPE(JOB):
        s->job = sluice__job_info__unpack(NULL, o->body.len, o->body.data);
        s->stage = s->job != NULL ? job_stage(s->job) : RESTORE_NEVER;
        return s->job != NULL;
    default:
        return true;
    }
}

/* Appends a step that owns the item. Returns false if the item is NULL or malformed. */
static bool add_step(struct restore_plan *p, Sluice__BackupItem *item)
{
    if (item == NULL) {
        return false;
    }
    struct restore_step *s = &p->steps[p->n++];
    s->item = item;
    s->kind = backup_kind(item, &s->name, &s->account);
    if (item->key != NULL) {
        s->stage = item->key->own ? RESTORE_NEVER : RESTORE_KEYS;
    } else if (item->stream != NULL) {
        s->stage = RESTORE_STREAMS;
        return item->stream->stream != NULL;
    } else if (item->account != NULL || item->config != NULL) {
        s->stage = RESTORE_ACCOUNTS;
    } else if (item->code != NULL) {
        s->stage = RESTORE_CODE;
    } else {
        s->stage = RESTORE_OTHER_JOBS; /* leave it to the cluster to reject an unknown item */
        return item->object == NULL || read_object(s, item->object);
    }
    return true;
}

static Sluice__BackupItem *make_missing_code(const struct restore_step *function, const char *name)
{
    Sluice__BackupItem *item = xmalloc(sizeof *item);
    sluice__backup_item__init(item);
    item->code = xmalloc(sizeof *item->code);
    sluice__backup_code__init(item->code);
    item->code->account = xstrdup(function->account);
    item->code->function = xstrdup(name);
    return item;
}

/* Adds a step for code that the backup lacks, and skips the code of a deleted function. */
static void plan_code(struct restore_plan *p, const struct restore_step *function, const char *name)
{
    const struct restore_step *code = restore_plan_find(p, "code", function->account, name);
    if (code != NULL && function->stage == RESTORE_NEVER) {
        p->steps[code - p->steps].stage = RESTORE_NEVER;
    } else if (code == NULL && function->stage != RESTORE_NEVER) {
        add_step(p, make_missing_code(function, name));
    }
}

bool restore_plan_init(struct restore_plan *p, const Sluice__BackupContent *content)
{
    size_t capacity = 3 * content->n_items + 1; /* a function may lack its code and its versions */
    *p = (struct restore_plan){.steps = xcalloc(capacity, sizeof *p->steps),
                               .failed = xcalloc(capacity, sizeof *p->failed)};
    for (size_t i = 0; i < content->n_items; i++) {
        const ProtobufCBinaryData *packed = &content->items[i];
        if (!add_step(p, sluice__backup_item__unpack(NULL, packed->len, packed->data))) {
            return false;
        }
    }
    p->n_stored = p->n;
    for (size_t i = 0; i < p->n_stored; i++) {
        const Sluice__JobInfo *job = p->steps[i].job;
        if (job != NULL && job->function != NULL && job->function->code != NULL) {
            plan_code(p, &p->steps[i], short_name(&p->steps[i]));
        }
        if (job != NULL && archives_get_bytes(job) > 0 &&
            (job->layer != NULL || releases_get(job)->n_versions > 0)) {
            plan_code(p, &p->steps[i], p->steps[i].name);
        }
    }
    return true;
}

void restore_plan_deinit(struct restore_plan *p)
{
    for (size_t i = 0; i < p->n; i++) {
        cli_free(p->steps[i].item);
        cli_free(p->steps[i].user);
        cli_free(p->steps[i].connection);
        cli_free(p->steps[i].job);
        cli_free(p->steps[i].role);
    }
    free(p->steps);
    free(p->failed);
    *p = (struct restore_plan){0};
}

const struct restore_step *restore_plan_find(const struct restore_plan *p, const char *kind,
                                             const char *account, const char *name)
{
    for (size_t i = 0; i < p->n; i++) {
        const struct restore_step *s = &p->steps[i];
        if (equal(s->name, name) && equal(s->account, account) && equal(s->kind, kind)) {
            return s;
        }
    }
    return NULL;
}

/* ---- ARNs of consumers ---- */

/* Returns the highest number that follows `prefix` and ends a JSON string in a policy, or 0. */
static uint64_t find_arn_seconds(const void *policy, size_t n, const char *prefix)
{
    char *plain = xmalloc(n + 1);
    size_t len = 0;
    for (size_t i = 0; i < n; i++) { /* JSON may escape a slash */
        plain[len] = ((const char *)policy)[i];
        len += plain[len] != '\\';
    }
    plain[len] = '\0';
    uint64_t highest = 0;
    for (char *at = strstr(plain, prefix); at != NULL; at = strstr(at, prefix)) {
        uint64_t seconds = strtoull(at + strlen(prefix), &at, 10);
        highest = *at == '"' && seconds <= UINT32_MAX ? max_u64(highest, seconds) : highest;
    }
    free(plain);
    return highest;
}

/* Returns the creation time (seconds) in the consumer's ARN, found in its resource policy or else
 * in user policies. Returns 0 if none names it. */
static uint64_t find_consumer_seconds(const struct restore_plan *p, const struct restore_step *s,
                                      const Sluice__BackupConsumer *c)
{
    char prefix[320];
    snprintf(prefix, sizeof prefix, "%s:stream/%s/consumer/%s:", s->account, s->name,
             c->consumer->name);
    const char *any_account = strstr(prefix, ":stream/");
    uint64_t own = find_arn_seconds(c->policy, strlen(c->policy), any_account), highest = 0;
    for (size_t i = 0; i < p->n && own == 0; i++) {
        if (p->steps[i].stage == RESTORE_POLICIES) {
            const ProtobufCBinaryData *body = &p->steps[i].item->object->body;
            bool same_account = equal(p->steps[i].account, s->account);
            highest = max_u64(highest, find_arn_seconds(body->data, body->len,
                                                        same_account ? any_account : prefix));
        }
    }
    return own != 0 ? own : highest;
}

void restore_plan_set_consumer_times(struct restore_plan *p, uint64_t default_ms)
{
    for (size_t i = 0; i < p->n; i++) {
        const Sluice__BackupStream *stream = p->steps[i].item->stream;
        for (size_t k = 0; stream != NULL && k < stream->n_consumers; k++) {
            Sluice__BackupConsumer *c = stream->consumers[k];
            if (c->consumer != NULL && c->consumer->created_ms == 0) {
                uint64_t seconds = find_consumer_seconds(p, &p->steps[i], c);
                c->consumer->created_ms = seconds != 0 ? seconds * 1000 : default_ms;
            }
        }
    }
}

/* ---- dependencies ---- */

static bool role_has_policy(const Sluice__RoleInfo *role, const char *policy)
{
    for (size_t i = 0; i <= role->n_attached; i++) {
        struct iam_name name;
        const char *arn = i < role->n_attached ? role->attached[i] : role->boundary;
        if (iam_name_parse(IAM_ON_POLICY, arn, &name) && equal(name.name, policy) &&
            !equal(name.account, IAM_AWS_ACCOUNT)) {
            return true;
        }
    }
    return false;
}

static bool has_policy(const Sluice__UserInfo *user, const char *policy)
{
    for (size_t i = 0; i < user->n_policies; i++) {
        if (equal(user->policies[i], policy)) {
            return true;
        }
    }
    return false;
}

static bool stream_uses_key(const Sluice__StreamInfo *s, const char *key_id)
{
    char hex[33], id[37];
    if (s->key_id.len != 16) {
        return false;
    }
    cli_hex(&s->key_id, hex);
    snprintf(id, sizeof id, "%.8s-%.4s-%.4s-%.4s-%.12s", hex, hex + 8, hex + 12, hex + 16,
             hex + 20);
    return equal(id, key_id);
}

/* Returns true if the job names the connection, or, with `by_default`, leaves the choice of a
 * connection of this kind to the cluster. */
static bool job_uses_connection(Sluice__JobInfo *job, const struct restore_step *connection,
                                bool by_default)
{
    struct job_need needs[JOB_NEEDS_MAX];
    size_t n = job_needs(job, needs);
    for (size_t i = 0; i < n; i++) {
        if (needs[i].kind == connection->connection->kind &&
            equal(*needs[i].name, by_default ? "" : connection->name)) {
            return true;
        }
    }
    return false;
}

/* Returns true if the job may use the other item. A query is assumed to use every stream and
 * delivery of its account. */
static bool job_uses(Sluice__JobInfo *job, const struct restore_step *other)
{
    const char *name = short_name(other);
    char function[JOB_NAME_MAX + 1];
    switch (other->stage) {
    case RESTORE_STREAMS:
        return equal(other->kind, "stream") && (job->query != NULL || job_reads(job, name) ||
                                                job_refers_to(job, JOB_WRITES_STREAM, name));
    case RESTORE_CONNECTIONS:
        return job_uses_connection(job, other, false) || job_uses_connection(job, other, true);
    case RESTORE_LAYERS:
        return layer_is_used_by(job, name, 0);
    case RESTORE_FUNCTIONS:
    case RESTORE_CODE:
        return equal(job_function_name(job, function), name);
    case RESTORE_DELIVERIES:
        return job->query != NULL || job_refers_to(job, JOB_WRITES_DELIVERY, name);
    default:
        return false;
    }
}

static bool step_depends_on(const struct restore_step *s, const struct restore_step *other)
{
    if (other->stage >= s->stage) {
        return false;
    }
    if (other->stage == RESTORE_ENDPOINTS) {
        return true;
    }
    if (equal(other->kind, "subject")) { /* a role must not admit a person who was disabled */
        return s->role != NULL && strstr(s->role->trust_policy, "Federated") != NULL;
    }
    if (other->stage == RESTORE_USERS) {
        const Sluice__Caller *owner = s->job != NULL ? s->job->owner : NULL;
        return owner != NULL && equal(owner->account, other->account) &&
               equal(owner->user, other->name);
    }
    if (!equal(s->account, other->account)) {
        return false;
    }
    if (other->stage == RESTORE_ACLS) {
        return equal(other->name, "*") || (s->user != NULL && equal(s->name, other->name));
    }
    if (s->role != NULL) {
        return other->stage == RESTORE_POLICIES && role_has_policy(s->role, other->name);
    }
    if (other->role != NULL) {
        const Sluice__Caller *owner = s->job != NULL ? s->job->owner : NULL;
        return owner != NULL && (owner->bound_role == other->role->id ||
                                 owner->bound_output_role == other->role->id);
    }
    if (s->user != NULL) {
        return other->stage == RESTORE_POLICIES && has_policy(s->user, other->name);
    }
    if (s->stage == RESTORE_STREAMS) {
        return other->stage == RESTORE_KEYS &&
               stream_uses_key(s->item->stream->stream, other->name);
    }
    if (s->stage == RESTORE_CODE) {
        return (other->job != NULL && equal(other->name, s->name)) ||
               (other->stage == RESTORE_FUNCTIONS && equal(short_name(other), s->name));
    }
    return s->job != NULL && job_uses(s->job, other);
}

static bool has_same_policies(const Sluice__UserInfo *a, const Sluice__UserInfo *b)
{
    bool same = a->n_policies == b->n_policies;
    for (size_t i = 0; i < a->n_policies && same; i++) {
        same = has_policy(b, a->policies[i]);
    }
    return same;
}

bool restore_plan_has_equivalent_user(const struct restore_plan *present,
                                      const struct restore_step *s)
{
    const struct restore_step *now =
        s->stage == RESTORE_USERS ? restore_plan_find(present, s->kind, s->account, s->name) : NULL;
    return now != NULL && has_same_policies(s->user, now->user) &&
           s->user->disabled == now->user->disabled &&
           s->user->name_freed_ms <= now->user->name_freed_ms && /* it limits certificates */
           s->user->n_keys + s->user->n_passwords == 0;
}

/* Checks that a job may be restored for its owner. A job runs with the permissions of the user who
 * has the owner's name. The new cluster's first user is never replaced, so it may own jobs only if
 * it has the same policies as in the backup. */
static bool check_owner(const struct restore_plan *p, const struct restore_plan *present,
                        const Sluice__Caller *owner, char reason[ERR_MAX])
{
    const struct restore_step *now =
        restore_plan_find(present, "user", owner->account, owner->user);
    const struct restore_step *then = restore_plan_find(p, "user", owner->account, owner->user);
    if (now == NULL || now->user->disabled ||
        (then != NULL && then->user->created_ms == now->user->created_ms)) {
        return true;
    }
    if (then == NULL || then->user->disabled) {
        err_set(reason,
                "its owner %s was deleted or disabled, but the cluster has a user with that name: "
                "disable that user",
                owner->user);
        return false;
    }
    if (has_same_policies(then->user, now->user)) {
        return true;
    }
    size_t len = (size_t)snprintf(reason, ERR_MAX,
                                  "its owner %.64s has different policies than in the backup: "
                                  "disable that user, or attach exactly these:",
                                  owner->user);
    for (size_t i = 0; i < then->user->n_policies && len < ERR_MAX; i++) {
        len += (size_t)snprintf(reason + len, ERR_MAX - len, " %s", then->user->policies[i]);
    }
    return false;
}

/* Refuses a job that an unrelated connection could serve as the default of its kind. */
static bool check_default_connections(const struct restore_plan *p,
                                      const struct restore_plan *present,
                                      const struct restore_step *s, char reason[ERR_MAX])
{
    for (size_t i = 0; i < present->n; i++) {
        const struct restore_step *c = &present->steps[i];
        if (c->connection != NULL && equal(c->account, s->account) &&
            job_uses_connection(s->job, c, true) &&
            restore_plan_find(p, c->kind, c->account, c->name) == NULL) {
            err_set(reason,
                    "it uses the default connection, and connection %s of the same kind is not "
                    "from the backup: delete that connection",
                    c->name);
            return false;
        }
    }
    return true;
}

void restore_plan_fail(struct restore_plan *p, const struct restore_step *s)
{
    sluice_assert(p->n_failed < p->n);
    p->failed[p->n_failed++] = s;
}

bool restore_plan_allows(const struct restore_plan *p, const struct restore_plan *present,
                         const struct restore_step *s, char reason[ERR_MAX])
{
    for (size_t i = 0; i < p->n_failed; i++) {
        if (step_depends_on(s, p->failed[i])) {
            err_set(reason, "it depends on %s %s, which was not restored", p->failed[i]->kind,
                    p->failed[i]->name);
            return false;
        }
    }
    if (s->job == NULL) {
        return true;
    }
    return (s->job->owner == NULL || check_owner(p, present, s->job->owner, reason)) &&
           check_default_connections(p, present, s, reason);
}
