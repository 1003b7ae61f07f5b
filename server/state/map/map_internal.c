/* See map_internal.h. */
#include "server/state/map/map_internal.h"

#include <stdio.h>

#include "proto/job.h"
#include "proto/jobs/releases.h"
#include "proto/logs/log_target.h"
#include "proto/unpack.h"
#include "server/state/access_state.h"
#include "server/state/key_state.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_log_group.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/map_view.h"

const struct map_stream *map_internal_owner(const struct cluster_map *m, const char *account,
                                            const char *name)
{
    if (!internal_stream_is_of(name, INTERNAL_OF_LOG_GROUP)) {
        return map_copy_source(m, account, name);
    }
    const char *hash = internal_stream_key(name);
    return cluster_map_stream(m, account, internal_stream_name(INTERNAL_LOG_EVENTS, hash).text);
}

const char *map_stream_title(const struct cluster_map *m, const struct map_stream *s,
                             char out[STREAM_TITLE_MAX])
{
    const struct map_stream *source = map_copy_source(m, s->account, s->name);
    const struct map_stream *owner = map_internal_owner(m, s->account, s->name);
    if (source != NULL) {
        snprintf(out, STREAM_TITLE_MAX, "compacted copy of %.40s", source->name);
    } else if (owner != NULL) {
        snprintf(out, STREAM_TITLE_MAX, "log group %.50s", map_log_group_name(owner));
    } else {
        stream_title(s->name, out);
    }
    return out;
}

static Sluice__JobInfo *read_job(const struct cluster_map *m, const char *account,
                                 Sluice__JobKind kind, const char *name)
{
    char full[INTERNAL_NAME_SIZE];
    snprintf(full, sizeof full, "%s:%s", job_noun(kind), name);
    const struct access_object *o = access_state_find(m->jobs, ACCESS_JOB, account, full);
    return o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
}

/* Returns the first stream that the job reads, also through views, and that passes the test, or
 * NULL. */
static const struct map_stream *find_job_source(const struct cluster_map *m, const char *account,
                                                const char *name, const Sluice__JobInfo *job,
                                                source_test test)
{
    const struct internal_name direct = internal_stream_name(INTERNAL_DIRECT_PUTS, name);
    for (size_t i = 0; i < (job->query != NULL ? job->query->n_inputs : 1); i++) {
        const char *stream = job->query != NULL ? job->query->inputs[i]->stream : job->stream;
        bool reads_direct = job->delivery != NULL && stream[0] == '\0';
        const struct map_stream *s =
            cluster_map_stream(m, account, reads_direct ? direct.text : stream);
        s = map_view_find_origin(m, s, test);
        if (s != NULL) {
            return s;
        }
    }
    return NULL;
}

/* Returns the first source of a copy, a table or a job's stream that passes the test, or NULL. */
static const struct map_stream *find_source(const struct cluster_map *m, const char *account,
                                            const char *name, source_test test)
{
    const char *key;
    const struct internal_kind *kind = internal_stream_find(name, &key);
    if (kind != NULL && kind->owner != INTERNAL_OF_JOB) {
        return map_view_find_origin(m, map_copy_source(m, account, name), test);
    }
    key = kind != NULL ? key : name;
    Sluice__JobInfo *job =
        kind != NULL ? read_job(m, account, kind->job, key) : map_view_read_query(m, account, name);
    const struct map_stream *s = job != NULL ? find_job_source(m, account, key, job, test) : NULL;
    sluice__job_info__free_unpacked(job, NULL);
    return s;
}

static bool is_any(const struct cluster_map *m, const struct map_stream *s)
{
    (void)m;
    (void)s;
    return true;
}

bool map_stream_has_kms_key(const struct cluster_map *m, const struct map_stream *s)
{
    const struct cluster_key *key = s->key_name != NULL ? cluster_keys_find(m->keys, s->key) : NULL;
    return s->key_name != NULL && (key == NULL || !key->own);
}

const struct map_stream *map_internal_key_source(const struct cluster_map *m, const char *account,
                                                 const char *name)
{
    const struct internal_kind *kind = internal_stream_find(name, NULL);
    if (kind != NULL && kind->key != INTERNAL_KEY_OF_SOURCE) {
        return NULL;
    }
    const struct map_stream *s = find_source(m, account, name, map_stream_has_kms_key);
    return s != NULL ? s : find_source(m, account, name, is_any);
}

/* Returns true if `s` stores what any version of the function prints. */
static bool stores_output(const struct cluster_map *m, const struct map_stream *s,
                          const char *function)
{
    if (internal_stream_is(s->name, INTERNAL_FUNCTION_ITEMS)) {
        return strcmp(internal_stream_key(s->name), function) == 0;
    }
    Sluice__JobInfo *job = read_job(m, s->account, SLUICE__JOB_KIND__FUNCTION, function);
    const Sluice__Function *f;
    bool stores = false;
    for (size_t i = 0; job != NULL && !stores && (f = release_get_settings(job, i)) != NULL; i++) {
        struct log_target target;
        log_target_of_function(function, f, &target);
        stores = strcmp(target.group, map_log_group_name(s)) == 0;
    }
    sluice__job_info__free_unpacked(job, NULL);
    return stores;
}

static const struct map_stream *find_locked_source_of_callers(const struct cluster_map *m,
                                                              const struct map_stream *s)
{
    const struct map_stream *source = NULL;
    const unsigned end = access_state_jobs_end(m->jobs);
    for (unsigned i = access_state_position(m->jobs, ACCESS_JOB, s->account, "");
         source == NULL && i < end && strcmp(m->jobs->objects[i].account, s->account) == 0; i++) {
        const struct access_object *o = &m->jobs->objects[i];
        Sluice__JobInfo *job = sluice__job_info__unpack(unpack_memory(), o->n, o->body);
        char function[JOB_NAME_MAX + 1];
        if (job != NULL && job_function_name(job, function)[0] != '\0') {
            const char *name;
            job_split(o->name, &name);
            source = find_job_source(m, s->account, name, job, map_stream_has_unusable_key);
            source = source != NULL && stores_output(m, s, function) ? source : NULL;
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
    return source;
}

const struct map_stream *map_internal_locked_source(const struct cluster_map *m,
                                                    const struct map_stream *s)
{
    const struct internal_kind *kind = internal_stream_find(s->name, NULL);
    bool derived = kind != NULL ? kind->derived || kind->type == INTERNAL_COMPACTED_COPY
                                : map_stream_is_owned_view(s);
    /* The search for a job's sources is slow, and usually unnecessary. */
    if (!derived || m->n_unusable == 0) {
        return NULL;
    }
    uint8_t key[16];
    if (map_origins_find_unusable_key(m, s, key)) {
        return s;
    }
    bool has_output = kind != NULL &&
                      (kind->type == INTERNAL_FUNCTION_ITEMS || kind->type == INTERNAL_LOG_EVENTS);
    return has_output ? find_locked_source_of_callers(m, s)
                      : find_source(m, s->account, s->name, map_stream_has_unusable_key);
}

bool map_has_transactions(const struct cluster_map *m)
{
    for (unsigned i = 0; i < m->n_streams; i++) {
        if (internal_stream_is(cluster_map_at(m, i)->name, INTERNAL_KAFKA_TRANSACTIONS)) {
            return true;
        }
    }
    return false;
}

bool map_stream_may_have_transactions(const struct cluster_map *m, const struct map_stream *s)
{
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS && !map_stream_hidden(s); slot++) {
        char key[16];
        snprintf(key, sizeof key, "%u", slot);
        const struct internal_name name = internal_stream_name(INTERNAL_KAFKA_TRANSACTIONS, key);
        if (cluster_map_stream(m, s->account, name.text) != NULL) {
            return true;
        }
    }
    return false;
}
