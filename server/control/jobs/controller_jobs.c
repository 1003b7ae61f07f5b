/* controller_jobs.c: requests that change jobs, the tasks that workers run for users.
 *
 * A job is one object in the job state (state/access_state.h). A change validates the current
 * object and proposes a replacement; if another change commits first, it is recomputed.
 * reconciler_jobs.c creates and deletes the jobs' hidden streams to match the objects. */
#include "proto/feature_levels.h"
#include "server/control/jobs/delivery_marks.h"
#include "server/control/jobs/job_backup.h"
#include "server/control/jobs/job_binding.h"
#include "server/control/jobs/job_connections.h"
#include "server/control/controller_pools.h"
#include "server/control/jobs/job_letters.h"
#include "server/control/jobs/job_recipients.h"
#include "server/control/jobs/job_releases.h"
#include "server/control/jobs/job_sources.h"
#include "server/control/jobs/job_views.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/jobs/own_connection.h"
#include "server/control/jobs/registries.h"
#include "server/control/keys/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/jobs/descriptor.h"
#include "proto/jobs/archives.h"
#include "proto/message.h"
#include "proto/seqno.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/keys/environment.h"
#include "server/keys/keys.h"
#include "server/keys/query_tables.h"
#include "server/state/map_resource.h"
#include "server/lane/lane.h"
#include "server/lane/presence.h"
#include "server/tiering/store/store_role.h"

enum { DRAIN_BUFFER_MS = 1000, TABLE_SEAL_BYTES = KEYRING_BLOB + 4 };

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define TEXT(s) ((char *)(uintptr_t)(s))
static const char empty_string[] = "";

struct job_change {
    struct call *call;
    const Sluice__JobChange *m;
    const struct access_object *before;
    struct controller_entry e;
    uint8_t *body;
    struct own_connection own;  /* used if the request supplies a connection */
    ProtobufCBinaryData sealed; /* a function's encrypted environment */
    Sluice__Query *query;       /* a copy with encrypted tables, or NULL */
    ProtobufCMessage *settings; /* a copy with the sources' formats, or NULL */
    void *source_ids;           /* see job_sources_record() */
    bool unchanged; /* the job is already in the requested state, so nothing is proposed */
    char err[ERR_MAX];
};

static unsigned count_jobs(const struct access_state *s)
{
    return access_state_jobs_end(s) - access_state_position(s, ACCESS_JOB, "", "");
}

/* Encodes the job's next version into the log entry, without name and account, which the object
 * itself has. */
static int encode_job(struct job_change *x, Sluice__JobInfo next)
{
    next.name = next.account = TEXT(empty_string);
    next.ready = false;
    next.trouble = TEXT(empty_string);
    next.updated_ms = controller_time(x->call->c);
    next.version++;
    int most = next.releases != NULL ? RELEASES_JOB_SIZE_MAX
                                     : (int)job_descriptor_find((int)x->m->job->kind)->size_max;
    if (sluice__job_info__get_packed_size(&next) > (size_t)most) {
        next.released_query = NULL; /* it must not make a change fail */
    }
    size_t n = sluice__job_info__get_packed_size(&next);
    /* A query at the limit still fits after its tables were encrypted. */
    size_t overhead = next.query != NULL ? next.query->n_tables * TABLE_SEAL_BYTES : 0;
    if (n > (size_t)most + overhead && !job_change_revokes(x->m)) {
        return err_code(SLUICE_E_TOO_LARGE, x->err,
                        "the settings%s and tags have %zu bytes; the limit is %d",
                        next.releases != NULL ? ", versions" : "", n, most);
    }
    x->body = xmalloc(n);
    sluice__job_info__pack(&next, x->body);
    x->e.access.body = x->body;
    x->e.access.n = (uint32_t)n;
    return SLUICE_E_OK;
}

/* Replaces a function's environment variables by their sealed form, so that the log never has them
 * in plaintext. */
static int seal_environment(struct job_change *x, Sluice__Function *f)
{
    struct controller *c = x->call->c;
    const char *err = NULL;
    int code = f->n_environment > 0 ? controller_keys_missing(c, &err) : SLUICE_E_OK;
    if (code == SLUICE_E_OK) {
        code = environment_seal(keys_keyring(c->o.keys), c->o.env, x->m->account, x->e.access.name,
                                f, &x->sealed);
    }
    f->environment_sealed = x->sealed;
    f->environment = NULL;
    f->n_environment = 0;
    return code == SLUICE_E_OK || code == SLUICE_E_NOT_READY
               ? code
               : err_code(code, x->err, "cannot encrypt the environment variables%s%s",
                          err != NULL ? ": " : "", err != NULL ? err : "");
}

/* Replaces a query by a copy whose reference tables are encrypted. */
static int seal_tables(struct job_change *x, Sluice__JobInfo *job)
{
    struct controller *c = x->call->c;
    if (c->map->level < FEATURE_LEVEL_SEALED_TABLES ||
        !query_tables_are_plain(c->map->keys, job->query)) {
        return SLUICE_E_OK;
    }
    const char *err = NULL;
    int code = controller_keys_missing(c, &err);
    if (code == SLUICE_E_OK) {
        job->query = x->query = message_clone(&job->query->base);
        code = query_tables_seal(keys_keyring(c->o.keys), c->o.env, x->m->account, x->e.access.name,
                                 job->query);
    }
    return code == SLUICE_E_OK || code == SLUICE_E_NOT_READY
               ? code
               : err_code(code, x->err, "cannot encrypt the reference tables: %s",
                          err != NULL ? err : sluice_error_text(code));
}

/* Validates and encodes a created or updated job, and makes the caller its owner. `before` is the
 * job being updated, or NULL. */
static int encode_job_as_owner(struct job_change *x, const Sluice__JobInfo *before,
                               Sluice__JobInfo next)
{
    int code = job_formats_copy(x->call, x->m->account, &next, &x->settings, x->err);
    if (code != SLUICE_E_OK) {
        return code;
    }
    if (before == NULL &&
        !delivery_marks_choose_mode(x->call->c->map, x->m->account, &next, x->err)) {
        return SLUICE_E_INVALID;
    }
    Sluice__Delivery delivery;
    if (x->m->connection != NULL) {
        code = own_connection_prepare(x->call, x->m, before, &x->own, x->err);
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
        code = job_releases_bind_layers(x->call, x->m->account, before, &function, x->err);
        code = code == SLUICE_E_OK ? seal_environment(x, &function) : code;
        if (code != SLUICE_E_OK) {
            return code;
        }
    }
    struct job_binding binding;
    code = job_binding_apply(x->call, x->m, before, &next, &binding, x->err);
    if (code == SLUICE_E_OK && next.function != NULL) {
        code = job_recipients_check_function(x->call, x->m->account, &next, before == NULL, x->err);
    }
    if (code != SLUICE_E_OK) {
        return code;
    }
    Sluice__StreamColumns table;
    if (x->m->job->table != NULL) {
        table = *x->m->job->table;
        table.base.n_unknown_fields = 0; /* a StreamDeclaration has further fields */
        table.view_version = next.version + 1;
        next.table = &table;
    }
    x->source_ids = job_sources_record(x->call->c->map, x->m->account, before, &next);
    next.strict_connections = true;
    char *former_inputs[JOB_FORMER_INPUTS_MAX];
    job_letters_carry_over(x->call->c->map, before, &next, former_inputs);
    delivery_marks_set(&next, before, x->call->c->map->level);
    next.strict_sources = x->call->c->map->level >= FEATURE_LEVEL_STRICT_SOURCES;
    const struct access_object *pending = x->own.changed ? &x->own.object : NULL;
    code = job_can_run(x->call, x->m->account, &next, pending, x->err);
    code = code == SLUICE_E_OK ? seal_tables(x, &next) : code;
    if (code == SLUICE_E_OK) {
        const struct rights r = call_rights(x->call);
        const struct caller *by = &x->call->caller;
        job_connections_grant(&r, by->kind == CALLER_USER ? by : NULL, x->m->account, &next);
        code = encode_job(x, next);
        sluice__connection_grants__free_unpacked(binding.owner.grants, NULL);
    }
    return code;
}

/* Returns the record timestamp that a start position of LATEST means now. */
static uint64_t latest_start_ms(struct controller *c)
{
    uint64_t now_ms = min_u64(controller_time(c), env_wall_ms(c->o.env));
    return clocks_latest_start(c->o.env, groups_links(c->o.groups), c->map, now_ms);
}

/* Returns true if a query that starts from the beginning gets JobInfo.kafka_output. */
static bool enables_kafka_output(const struct job_change *x)
{
    return (x->m->kafka_output || x->m->job->kafka_output) && x->m->job->query != NULL &&
           x->call->c->map->level >= JOB_KAFKA_OUTPUT_LEVEL;
}

static int create_job(struct job_change *x)
{
    const char *noun = job_noun(x->m->job->kind), *name = x->m->job->name;
    uint8_t id[16];
    if (x->before != NULL) {
        Sluice__JobInfo *existing =
            sluice__job_info__unpack(unpack_memory(), x->before->n, x->before->body);
        bool deleting = existing != NULL && existing->deleting;
        sluice__job_info__free_unpacked(existing, NULL);
        int code = deleting ? call_set_reason(x->call, SLUICE_REASON_OBSTRUCTED) : SLUICE_E_EXISTS;
        return err_code(code, x->err,
                        deleting ? "%s %s is still being deleted" : "%s %s already exists", noun,
                        name);
    }
    if (count_jobs(x->call->c->map->jobs) >= CLUSTER_JOBS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->err,
                        "the cluster is at its limit of %d jobs: delete one", CLUSTER_JOBS_MAX);
    }
    Sluice__JobInfo next = *x->m->job;
    env_random(x->call->c->o.env, id, sizeof id);
    next.id = (ProtobufCBinaryData){.len = sizeof id, .data = id};
    next.created_ms = controller_time(x->call->c);
    next.version = 0;
    next.n_skips = 0;
    next.releases = NULL;
    next.released_query = NULL;
    next.latest_ms = latest_start_ms(x->call->c);
    next.deleting = next.draining = false;
    next.kafka_output = enables_kafka_output(x);
    int code = job_view_authorize(x->call, x->m, NULL, x->err);
    return code == SLUICE_E_OK ? encode_job_as_owner(x, NULL, next) : code;
}

static int change_tags(struct job_change *x, Sluice__JobInfo *job)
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
        return err_code(SLUICE_E_LIMIT, x->err,
                        "the job would have %zu tags; the limit is %d: remove some first", n,
                        TAGS_MAX);
    }
    next.tags = tags;
    next.n_tags = n;
    return encode_job(x, next);
}

/* A query that no worker has run at level 15 has its previous settings nowhere else. */
static int encode_updated_query(struct job_change *x, const Sluice__JobInfo *job,
                                Sluice__JobInfo next)
{
    bool has_revisions = x->call->c->map->level >= QUERY_EDIT_LEVEL;
    if (job->query->partitions != 0 && next.query->partitions > job->query->partitions) {
        int code = job_check_added_partitions(x->call->c, job, next.query->partitions, x->err);
        if (code != SLUICE_E_OK) {
            return code;
        }
    }
    if (!has_revisions && next.query->partitions != job->query->partitions) {
        return err_code(SLUICE_E_INVALID, x->err,
                        "%s was created without grouping or joins, and can only gain them from "
                        "feature level %d; create a new query",
                        x->before->name, QUERY_EDIT_LEVEL);
    }
    if (!has_revisions || job->released_query != NULL || job->query->revision != 0) {
        return encode_job_as_owner(x, job, next);
    }
    Sluice__Query *released = next.released_query = message_clone(&job->query->base);
    for (size_t i = 0; i < released->n_tables; i++) {
        released->tables[i]->data.len = 0; /* the state has the rows */
    }
    released->aws.len = 0;
    int code = encode_job_as_owner(x, job, next);
    sluice__query__free_unpacked(released, NULL);
    return code;
}

static int update_job(struct job_change *x, const Sluice__JobInfo *job)
{
    const Sluice__JobInfo *m = x->m->job;
    Sluice__JobInfo next = *job;
    if (m->stream[0] != '\0' && strcmp(m->stream, job->stream) != 0) {
        return err_code(SLUICE_E_INVALID, x->err,
                        "%s reads %s; to read another source, create a new job", x->before->name,
                        job->stream[0] == '\0' ? "direct puts" : job->stream);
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
    bool allowed = !merges || d->merge_update(job, &next, x->err);
    releases_mark_modified(&next, controller_time(x->call->c));
    int code = !allowed                                   ? SLUICE_E_INVALID
               : job->query != NULL && next.query != NULL ? encode_updated_query(x, job, next)
                                                          : encode_job_as_owner(x, job, next);
    free(settings);
    return code;
}

static int change_releases(struct job_change *x, Sluice__JobInfo *job)
{
    bool selects_code =
        x->m->change == CHANGE(CREATE_ALIAS) || x->m->change == CHANGE(UPDATE_ALIAS);
    if (selects_code &&
        job_recipients_check_function(x->call, job->account, job, false, x->err) != SLUICE_E_OK) {
        return SLUICE_E_DENIED;
    }
    x->unchanged = x->m->change == CHANGE(PUBLISH) && releases_are_current(job);
    int code = job_releases_change(x->call, x->m, job, x->err);
    return code == SLUICE_E_OK ? encode_job(x, *job) : code;
}

static void replace_code(struct job_change *x, Sluice__JobInfo *job)
{
    const Sluice__Function *wanted = x->m->job->function;
    Sluice__Function *f = job->function;
    bool sets_architecture = wanted->architecture[0] != '\0';
    if (sets_architecture) {
        job_string_set(&f->architecture, wanted->architecture, strlen(wanted->architecture));
    }
    if (sets_architecture || !archive_equals(f->code, wanted->code)) {
        releases_mark_modified(job, controller_time(x->call->c));
    }
    sluice__function_code__free_unpacked(f->code, NULL);
    f->code = message_clone(&wanted->code->base);
}

static int set_code(struct job_change *x, Sluice__JobInfo *job)
{
    char err[ERR_MAX];
    if (!job_has_records(job)) {
        return err_code(SLUICE_E_INVALID, x->err, "%s is called over HTTP: it has no code",
                        x->before->name);
    }
    /* Uploading the first code is part of creating the function; later uploads need
     * UpdateFunctionCode. */
    if (job->function->code != NULL &&
        call_may_on_job(x->call, function_descriptor.permissions[JOB_OP_SET_CODE].action,
                        x->m->account, (int)job->kind, x->m->job->name, err) != 0) {
        return err_code(SLUICE_E_DENIED, x->err, "%s", err);
    }
    if (job_binding_check_role(x->call, job, x->err) != SLUICE_E_OK ||
        job_recipients_check_function(x->call, job->account, job, false, x->err) != SLUICE_E_OK) {
        return SLUICE_E_DENIED;
    }
    replace_code(x, job);
    if (job_releases_check_size(job->function, x->err) != SLUICE_E_OK) {
        return SLUICE_E_TOO_LARGE;
    }
    return x->m->publish ? change_releases(x, job) : encode_job(x, *job);
}

/* Sets how many processes may run the function, and whether it is paused. The owner stays. */
static int set_concurrency(struct job_change *x, const Sluice__JobInfo *job)
{
    Sluice__JobInfo next = *job;
    Sluice__Function function = *job->function;
    function.processes = x->m->job->function->processes;
    next.function = &function;
    next.paused = x->m->job->paused;
    return encode_job(x, next);
}

/* Adds a record to those that the job passes. The owner stays. */
static int add_skip(struct job_change *x, const Sluice__JobInfo *job)
{
    char sequence[SEQNO_TEXT_MAX];
    struct seqno number;
    seqno_parse(x->m->job->skips[0]->sequence_number, &number);
    seqno_format(&number, sequence);
    Sluice__JobRecord record = SLUICE__JOB_RECORD__INIT, *skips[JOB_SKIPS_MAX];
    record.sequence_number = sequence;
    record.sub_sequence_number = x->m->job->skips[0]->sub_sequence_number;
    Sluice__JobInfo next = *job;
    next.skips = skips;
    next.n_skips = 0;
    for (size_t i = job->n_skips - min_u64(job->n_skips, JOB_SKIPS_MAX - 1); i < job->n_skips;
         i++) {
        x->unchanged |= strcmp(job->skips[i]->sequence_number, sequence) == 0 &&
                        job->skips[i]->sub_sequence_number == record.sub_sequence_number;
        skips[next.n_skips++] = job->skips[i];
    }
    skips[next.n_skips++] = &record;
    return encode_job(x, next);
}

static bool calls_function(const void *function, const struct access_object *o,
                           Sluice__JobInfo *job)
{
    char name[JOB_NAME_MAX + 1];
    (void)o;
    return strcmp(job_function_name(job, name), function) == 0;
}

static bool can_be_invoked(const Sluice__JobInfo *job)
{
    return job_descriptor_find((int)job->kind)->permissions[JOB_OP_INVOKE].action != NULL;
}

static int encode_job_if_unused(struct job_change *x, Sluice__JobInfo next)
{
    const struct access_object *user =
        job_first(x->call->c->map, x->m->account, calls_function, x->m->job->name);
    return user == NULL ? encode_job(x, next)
                        : err_code(SLUICE_E_IN_USE, x->err,
                                   "%s is called by %s, which would get stuck: delete that job "
                                   "first, or use --force",
                                   x->before->name, user->name);
}

/* Resumes a job. For a query, the request may also set the start position, as AWS's
 * StartApplication does. The owner does not change. */
static int resume_job(struct job_change *x, const Sluice__JobInfo *job)
{
    const Sluice__Query *m = x->m->job->query;
    bool starts = m != NULL && m->start != NULL && job->query != NULL;
    Sluice__JobInfo next = *job;
    Sluice__Query query;
    Sluice__Position start;
    if (store_role_in_map(x->call->c->map) == STORE_ROLE_DRILL) {
        return err_code(SLUICE_E_REFUSED, x->err, "%s", store_role_explain(STORE_ROLE_DRILL));
    }
    next.paused = false;
    x->unchanged = !job->paused;
    if (starts) {
        char err[ERR_MAX];
        query = *job->query;
        start = *m->start;
        if (start.kind == SLUICE__POSITION__KIND__LATEST) {
            start.kind = SLUICE__POSITION__KIND__AT_TIME;
            start.time_ms = latest_start_ms(x->call->c);
        }
        /* Workers recognize a restart by another start, so the unused offset counts restarts. */
        start.offset = query.start != NULL ? query.start->offset + 1 : 1;
        query.start = &start;
        if (x->call->c->map->level >= FEATURE_LEVEL_RECOVERY) { /* map_query_get_restart_ms() */
            next.latest_ms = controller_time(x->call->c);
        }
        next.kafka_output = job->kafka_output || enables_kafka_output(x);
        next.query = &query;
        x->source_ids = job_sources_record(x->call->c->map, x->m->account, NULL, &next);
        query.n_tables = 0; /* they are unchanged, and their encrypted form may exceed the limit */
        if (!job_ok(&next, err)) {
            return err_code(SLUICE_E_INVALID, x->err, "%s", err);
        }
        query.n_tables = job->query->n_tables;
    }
    return encode_job(x, next);
}

/* Marks the job as being deleted. Unless that is forced, a delivery first writes its direct puts:
 * it keeps running, without waiting for its buffer to fill, until reconciler_jobs.c ends it. */
static int delete_job(struct job_change *x, const Sluice__JobInfo *job)
{
    Sluice__JobInfo next = *job;
    Sluice__Delivery delivery;
    next.deleting = true;
    next.draining = !x->m->force && job->delivery != NULL && job_has_records(job) && job->ready &&
                    controller_machine_level(x->call->c->machine) >= FEATURE_LEVEL_DELEGATION;
    if (next.draining) {
        delivery = *job->delivery;
        delivery.buffer_ms = DRAIN_BUFFER_MS;
        next.delivery = &delivery;
        next.paused = false;
    }
    return x->m->force || !can_be_invoked(x->m->job) ? encode_job(x, next)
                                                     : encode_job_if_unused(x, next);
}

static int change(struct job_change *x, Sluice__JobInfo *job)
{
    const Sluice__JobChange *m = x->m;
    Sluice__JobInfo next = *job;
    if (job->draining && m->change == CHANGE(DELETE) && m->force) {
        return delete_job(x, job);
    }
    if (job->draining && job->paused && m->change == CHANGE(RESUME)) {
        return resume_job(x, job); /* a restore has paused it */
    }
    if (job->deleting) {
        x->unchanged = m->change == CHANGE(DELETE);
        return x->unchanged
                   ? SLUICE_E_OK
                   : err_code(SLUICE_E_IN_USE, x->err, "%s is being deleted", x->before->name);
    }
    if (m->version != 0 && m->version != job->version) {
        return err_code(
            SLUICE_E_REFUSED, x->err,
            "%s was changed concurrently and now has version %llu: read it again and retry",
            x->before->name, (unsigned long long)job->version);
    }
    int code = job_view_authorize(x->call, m, job, x->err);
    if (code != SLUICE_E_OK) {
        return code;
    }
    switch (m->change) {
    case CHANGE(UPDATE):
        return update_job(x, job);
    case CHANGE(CODE):
        return set_code(x, job);
    case CHANGE(CONCURRENCY):
        return set_concurrency(x, job);
    case CHANGE(ENCRYPTION):
        next.encryption = m->job->encryption;
        return encode_job(x, next);
    case CHANGE(SKIP):
        return add_skip(x, job);
    case CHANGE(ACKNOWLEDGE):
        return encode_job(x, job_letters_acknowledge(x->call->c, next, m->job));
    case CHANGE(PAUSE):
        next.paused = true;
        x->unchanged = job->paused;
        return encode_job(x, next);
    case CHANGE(RESUME):
        return resume_job(x, job);
    case CHANGE(DELETE):
        return delete_job(x, job);
    case CHANGE(TAG):
        return change_tags(x, job);
    default:
        return change_releases(x, job);
    }
}

static int make_entry(struct job_change *x)
{
    const Sluice__JobInfo *job = x->m->job;
    struct access_entry *e = &x->e.access;
    e->type = ACCESS_JOB;
    snprintf(e->account, sizeof e->account, "%s", x->m->account);
    job_full_name(job->kind, job->name, e->name);
    x->before = job_find(x->call->c->map, x->m->account, job->kind, job->name);
    e->known = x->before != NULL ? x->before->index : 0;
    if (x->m->change == CHANGE(CREATE)) {
        return create_job(x);
    }
    if (x->before == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->err, "there is no %s %s", job_noun(job->kind),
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

static const char state_is_full[] =
    "the cluster is limited to 6 MiB of jobs and connections: delete some first";

static void on_applied(struct call *call, const struct controller_result *r)
{
    Sluice__JobChange *m = sluice__job_change__unpack(unpack_memory(), call->len, call->message);
    const struct cluster_map *map = call->c->map;
    const struct access_object *o = job_find(map, m->account, m->job->kind, m->job->name);
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, r->code == SLUICE_E_LIMIT ? state_is_full : NULL);
    } else {
        Sluice__JobReply reply = SLUICE__JOB_REPLY__INIT;
        Sluice__JobInfo *job = o != NULL ? job_read(map, o) : NULL;
        if (job != NULL && m->job->table != NULL && job_view_holds_reply(call, job)) {
            job_free(job);
            change_free(m);
            return;
        }
        if (job != NULL && (m->publish || m->change == CHANGE(PUBLISH))) {
            reply.published = releases_find_published(job, m->request_id);
        }
        if (job != NULL) {
            job_show_permitted(call, o, job, true);
        }
        reply.job = job != NULL ? job : m->job; /* the job has been deleted and already removed */
        reply.map_version = map->version;
        struct runtime_shortage shortage;
        if (job_lacks_runtime(call->c, m, &shortage)) {
            reply.warning = shortage.advice;
        }
        call_answer(call, FRAME_JOB_CHANGE_REPLY, &reply);
        job_free(job);
    }
    change_free(m);
}

/* Proposes the job's entry, together with the change of its own connection. */
static void propose_change(struct job_change *x)
{
    struct controller *c = x->call->c;
    if (!job_fits_its_streams(c, &x->e.access, x->call->reason)) {
        call_error(x->call, SLUICE_E_LIMIT, x->call->reason);
        return;
    }
    if (!state_shares_admit_call(x->call, &x->e) ||
        (x->own.changed && !state_shares_admit_call(x->call, &x->own.entry))) {
        return;
    }
    x->call->within_shares = true;
    int code = x->own.changed ? own_connection_propose(c, &x->own, &x->e) : SLUICE_E_OK;
    if (code == SLUICE_E_LIMIT) {
        call_error(x->call, code, state_is_full);
    } else if (code != SLUICE_E_OK) {
        call_retry(x->call, code);
    } else if (call_propose(x->call, &x->e, on_applied)) {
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
    struct job_change x = {.call = call, .m = m, .e = {.kind = CONTROLLER_JOB}};
    struct controller_result known = {0};
    memcpy(x.e.request_id, m->request_id.data, 16);
    int code = SLUICE_E_OK;
    if (controller_machine_known_request(c->machine, m->request_id.data, &known)) {
        on_applied(call, &known);
    } else if ((code = make_entry(&x)) == SLUICE_E_NOT_READY) {
        call_retry(call, code);
    } else if (code != SLUICE_E_OK) {
        call_error(call, code, x.err[0] != '\0' ? x.err : NULL);
    } else if (x.unchanged) {
        on_applied(call, &known);
    } else if (job_admit_runtime(call, x.m, x.before) && !job_change_awaits_backup(call, m)) {
        propose_change(&x);
    }
    free(x.body);
    free(x.source_ids);
    free(x.own.body);
    free(x.sealed.data);
    sluice__query__free_unpacked(x.query, NULL);
    protobuf_c_message_free_unpacked(x.settings, NULL);
    change_free(m);
}
