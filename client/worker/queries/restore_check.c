/* restore_check.c: see restore_check.h. */
#include "client/worker/queries/restore_check.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/consumer/consumer_host.h"
#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/jobs/resync_advice.h"
#include "proto/lease_counter.h"

/* A partition reuses its lost offsets, so the restore has lowered a fence that was ahead of it to
 * the last possible output of a record (shard_restore.c). */
static bool is_lowered(uint64_t position)
{
    const uint64_t last_output = (UINT64_C(1) << JOB_QUERY_OUTPUT_BITS) - 1;
    return (position & last_output) == last_output;
}

/* `end` is that of a source shard. A target that is deleted or denied fails later, if at all. */
static bool find_lost_outputs(struct query_shard *h, uint64_t end, bool *found, char err[ERR_MAX])
{
    unsigned targets;
    query_names_find(h->run->names, "", &targets);
    *found = false;
    for (unsigned i = 0; i < targets && !*found; i++) {
        uint64_t position = 0;
        int code = transform_get_written_position(h->consumer, i, &position, err);
        if (code != 0 && code != SLUICE_E_NOT_FOUND && code != SLUICE_E_DENIED) {
            return false;
        }
        *found = h->partition ? is_lowered(position) : position >> JOB_QUERY_OUTPUT_BITS > end;
    }
    err[0] = '\0';
    return true;
}

/* Only an acknowledgement after the first stop counts. The next restore drops the item. */
static bool is_acknowledged(const struct query_run *q)
{
    uint64_t version;
    char *stored = job_item_load(q->job, QUERY_RESTORE_KEY, &version);
    bool is_later =
        stored != NULL && version != 0 && q->acknowledged_ms > strtoull(stored, NULL, 10);
    if (stored != NULL && version == 0) {
        char text[24];
        snprintf(text, sizeof text, "%llu", (unsigned long long)q->acknowledged_ms);
        job_item_save(q->job, QUERY_RESTORE_KEY, text, 0); /* the next check retries a failure */
    }
    free(stored);
    return is_later;
}

static bool accept_loss(const struct query_run *q, char err[ERR_MAX])
{
    bool can_acknowledge = job_get_cluster_level(q->job) >= FEATURE_LEVEL_JOB_DEFAULTS;
    if (can_acknowledge && is_acknowledged(q)) {
        return true;
    }
    err_set(err,
            "its results include records that a restore has lost, or would count some twice. ");
    if (can_acknowledge) {
        err_append(err, "If you accept that, '%s' keeps the results. ",
                   job_format_command("query", "acknowledge", q->name, "").text);
    }
    err_append(
        err, "To compute them again, run '%s'",
        job_format_resync(SLUICE__JOB_KIND__QUERY, q->name, !job_source_never_expires(q->job))
            .text);
    return false;
}

bool query_check_restore(struct query_shard *h, char err[ERR_MAX])
{
    if (consumer_get_lease_counter(h->consumer) < LEASE_RESTORE_JUMP) {
        return true;
    }
    struct query_shard_info info = {0};
    if (!h->partition &&
        (!query_describe_shard(h->run, h->consumer, true, &info, err) || info.ended_ms == 0)) {
        return false;
    }
    bool found;
    return find_lost_outputs(h, info.ended_offset, &found, err) &&
           (!found || accept_loss(h->run, err));
}
