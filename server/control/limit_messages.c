/* See limit_messages.h. */
#include "server/control/limit_messages.h"

#include <inttypes.h>

#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "server/state/map/map_compaction.h"

static const char *describe_upgrade(const struct controller *c)
{
    return c->map->level < FEATURE_LEVEL_LARGE_CLUSTERS
               ? "; the limit is higher from feature level 17"
               : "";
}

static bool fits_streams(const struct controller *c, uint64_t streams)
{
    return c->map->n_streams + streams <= cluster_stream_limit(c->map->level);
}

bool limit_fits_shards(const struct controller *c, uint64_t shards)
{
    return controller_machine_counted_shards(c->machine) + shards <=
           cluster_shard_limit(controller_machine_level(c->machine));
}

static const char *explain_streams(const struct controller *c, const char *action,
                                   char err[ERR_MAX])
{
    err_set(err,
            "%s: the cluster is limited to %u streams and has %u, including %u internal ones: "
            "delete streams, applications, jobs or log groups%s",
            action, cluster_stream_limit(c->map->level), c->map->n_streams, c->map->n_hidden,
            describe_upgrade(c));
    return err;
}

const char *limit_explain_shards(const struct controller *c, const char *action, char err[ERR_MAX])
{
    err_set(err,
            "%s: the cluster is limited to %u shards and has %" PRIu64 ", including closed ones: "
            "delete streams, or shorten their retention so that closed shards expire%s",
            action, cluster_shard_limit(c->map->level),
            controller_machine_counted_shards(c->machine), describe_upgrade(c));
    return err;
}

bool limit_fits(const struct controller *c, uint64_t streams, uint64_t shards, const char *action,
                char err[ERR_MAX])
{
    if (!fits_streams(c, streams)) {
        explain_streams(c, action, err);
        return false;
    }
    if (!limit_fits_shards(c, shards)) {
        limit_explain_shards(c, action, err);
        return false;
    }
    return true;
}

const char *limit_explain_restore(const struct controller *c, char err[ERR_MAX])
{
    err_set(err,
            "cannot restore: the cluster is limited to %u streams, %u shards and %d MiB of tags, "
            "policies and columns, and has %u streams and %" PRIu64 " shards: delete streams, or "
            "restore into another cluster%s",
            cluster_stream_limit(c->map->level), cluster_shard_limit(c->map->level),
            RESOURCES_BYTES_MAX >> 20, c->map->n_streams,
            controller_machine_counted_shards(c->machine), describe_upgrade(c));
    return err;
}

void limit_fail_metadata(struct call *call)
{
    err_set(call->reason,
            "the cluster is limited to %d MiB of tags, policies, columns and topic settings for "
            "all streams together: remove some that are no longer needed",
            RESOURCES_BYTES_MAX >> 20);
    call_error(call, call_set_reason(call, SLUICE_REASON_METADATA_FULL), call->reason);
}

const char *limit_explain_creation(const struct controller *c, const char *action,
                                   char err[ERR_MAX])
{
    return fits_streams(c, 1) ? limit_explain_shards(c, action, err)
                              : explain_streams(c, action, err);
}

void limit_fail_creation(struct call *call, int code)
{
    if (code == SLUICE_E_LIMIT) {
        limit_fail_metadata(call);
    } else if (code == SLUICE_E_TOO_LARGE) {
        call_error(call, code,
                   limit_explain_creation(call->c, "cannot create the stream", call->reason));
    } else {
        call_error(call, code, NULL);
    }
}

void limit_fail_update(struct call *call, int code)
{
    err_set(call->reason,
            "a stream is limited to %d stored topic settings, and all streams together to %d MiB "
            "of tags, policies, columns and topic settings: remove some first",
            TAGS_MAX, RESOURCES_BYTES_MAX >> 20);
    call_error(call, code, code == SLUICE_E_LIMIT ? call->reason : NULL);
}

/* ---- internal streams ---- */

/* Returns the shards that the compacted copy of a stream adds to the count. */
static uint64_t count_copy_shards(const struct controller *c, uint64_t partitions)
{
    return c->map->level >= FEATURE_LEVEL_PARTITIONED_COPIES
               ? 1
               : min_u64(partitions, COPY_SHARED_SHARDS_MAX);
}

static bool fits_internal_streams(const struct controller *c, const struct controller_entry *e,
                                  char err[ERR_MAX])
{
    const bool compacts = e->topic.cleanup > CLEANUP_DELETE + 1;
    if (e->kind == CONTROLLER_TOPIC_CHANGE) {
        const struct map_stream *s = cluster_map_stream_by_id(c->map, e->stream_id);
        return !compacts || s == NULL || s->settings.cleanup != CLEANUP_DELETE ||
               map_stream_copy(c->map, s) != NULL ||
               limit_fits(c, 1, count_copy_shards(c, s->n_partitions),
                          "cannot create the compacted copy", err);
    }
    if (internal_stream_is(e->name, INTERNAL_LOG_EVENTS)) {
        return limit_fits(c, 2, e->shards + 1, "cannot create the log group's two streams", err);
    }
    /* The state machine refuses a stream that does not fit by itself. */
    return !compacts || !fits_streams(c, 1) || !limit_fits_shards(c, e->shards) ||
           limit_fits(c, 2, e->shards + count_copy_shards(c, e->shards),
                      "cannot create the stream with its compacted copy", err);
}

bool limit_admit_call(struct call *call, const struct controller_entry *e)
{
    struct controller_result repeated;
    if ((e->kind != CONTROLLER_TOPIC_CREATE && e->kind != CONTROLLER_TOPIC_CHANGE) ||
        fits_internal_streams(call->c, e, call->reason) ||
        controller_machine_known_request(call->c->machine, e->request_id, &repeated)) {
        return true;
    }
    call_error(call, SLUICE_E_LIMIT, call->reason);
    return false;
}
