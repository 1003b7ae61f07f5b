/* See deleted_resources.h. */
#include "server/state/usage/deleted_resources.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/lower_bound.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/history/history_evict.h"
#include "server/state/usage/usage_merge.h"

/* The dimensions that name a job. */
static const struct {
    const char *name_space, *dimension;
    Sluice__JobKind kind;
} job_dimensions[] = {
    {"AWS/Lambda", "FunctionName", SLUICE__JOB_KIND__FUNCTION},
    {"AWS/Lambda", "EventSourceMappingUUID", SLUICE__JOB_KIND__MAPPING},
    {"AWS/Firehose", "DeliveryStreamName", SLUICE__JOB_KIND__DELIVERY},
};

/* Returns NULL if the metric is of another namespace or lacks the dimension. */
static const char *find_dimension(const struct history_name *name, const char *name_space,
                                  const char *dimension)
{
    for (unsigned i = 0; i < name->n; i++) {
        if (strcmp(name->dimensions[i].name, dimension) == 0) {
            return strcmp(name->name_space, name_space) == 0 ? name->dimensions[i].value : NULL;
        }
    }
    return NULL;
}

static bool names_deleted_stream(const struct controller_machine *m,
                                 const struct history_name *name)
{
    const char *stream = find_dimension(name, "AWS/Kinesis", "StreamName");
    if (stream == NULL) {
        return false;
    }
    unsigned at =
        LOWER_BOUND(i, m->n_streams, map_stream_compare(m->streams[i], name->account, stream) < 0);
    if (at == m->n_streams || map_stream_compare(m->streams[at], name->account, stream) != 0) {
        return true;
    }
    const char *consumer = find_dimension(name, "AWS/Kinesis", "ConsumerName");
    return consumer != NULL &&
           cluster_map_consumer(m->streams[at], consumer, strlen(consumer)) == NULL;
}

static bool names_deleted_job(const struct controller_machine *m, const struct history_name *name)
{
    for (size_t i = 0; i < ARRAY_LEN(job_dimensions); i++) {
        const char *job =
            find_dimension(name, job_dimensions[i].name_space, job_dimensions[i].dimension);
        if (job != NULL) {
            char full[JOB_FULL_NAME_MAX + 1];
            snprintf(full, sizeof full, "%s:%s", job_noun(job_dimensions[i].kind), job);
            return access_state_find(m->jobs, ACCESS_JOB, name->account, full) == NULL;
        }
    }
    return false;
}

static void limit_history(struct controller_machine *m)
{
    struct metric_history *h = &m->chronicle;
    if (h->n <= DELETED_SERIES_MAX) {
        return;
    }
    bool *deleted = xcalloc(h->n, sizeof *deleted);
    uint32_t n = 0;
    for (uint32_t i = 0; i < h->n; i++) {
        char key[HISTORY_KEY_MAX + 1];
        struct history_name name;
        memcpy(key, h->v[i]->key, strlen(h->v[i]->key) + 1);
        deleted[i] = history_key_parse(&name, key) &&
                     (names_deleted_stream(m, &name) || names_deleted_job(m, &name));
        n += deleted[i];
    }
    if (n > DELETED_SERIES_MAX) {
        history_evict(h, deleted, n - DELETED_SERIES_MAX);
    }
    free(deleted);
}

void deleted_resources_limit(struct controller_machine *m, uint64_t previous_ms)
{
    if (m->level < FEATURE_LEVEL_DELETED_RESOURCES ||
        m->time_ms / HISTORY_MINUTE_MS == previous_ms / HISTORY_MINUTE_MS) {
        return;
    }
    if (m->usage != NULL) {
        usage_merge_deleted(m->usage);
    }
    limit_history(m);
}
