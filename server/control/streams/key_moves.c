/* key_moves.c: see key_moves.h. */
#include "server/control/streams/key_moves.h"

#include "proto/util/err.h"
#include "server/state/accounts/stream_quota.h"
#include "server/state/reshard_plan.h"
#include "server/state/scaling/scaling_plan.h"

static int refuse_if_compacted(struct call *call, const struct map_stream *s, const char *change)
{
    if (s->settings.cleanup == CLEANUP_DELETE ||
        call->c->map->level < FEATURE_LEVEL_SAFE_DEFAULTS) {
        return SLUICE_E_OK;
    }
    return err_code(call_set_reason(call, SLUICE_REASON_LOSS), call->reason,
                    "cannot change the %s of stream %.64s: it is compacted, and keys that move "
                    "leave their values behind, so deleted keys can return. To accept that, use "
                    "--force",
                    change, s->name);
}

int key_moves_check_reshard(struct call *call, const Sluice__StreamReshard *m,
                            const struct map_stream *s)
{
    bool is_count = m->kind == SLUICE__STREAM_RESHARD__KIND__COUNT;
    bool moves =
        m->kind == SLUICE__STREAM_RESHARD__KIND__PARTITIONS || (is_count && s->by_partition)
            ? m->target > s->n_partitions
            : !is_count || !reshard_is_even(s, m->target, call->c->map->level);
    /* A migration follows the partitions of its source. */
    return moves && !m->force && !m->migration ? refuse_if_compacted(call, s, "shards")
                                               : SLUICE_E_OK;
}

static bool changes_distribution(const Sluice__StreamUpdate *m, const struct map_stream *s)
{
    Sluice__StreamUpdate__Distribution current =
        s->by_partition ? SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA
        : s->spread     ? SLUICE__STREAM_UPDATE__DISTRIBUTION__AUTO
                        : SLUICE__STREAM_UPDATE__DISTRIBUTION__BY_KEYS;
    return m->distribution != 0 && m->distribution != current && s->n_partitions > 1;
}

static bool changes_shards(const struct controller *c, const Sluice__StreamUpdate *m,
                           const struct map_stream *s)
{
    if (m->mode != 0 ? m->mode != SLUICE__STREAM_UPDATE__MODE__ON_DEMAND : !s->on_demand) {
        return false;
    }
    uint32_t max = m->set_max_shards ? m->max_shards
                   : s->on_demand    ? 0
                                     : map_scaling_limits(s->scaling).max_shards;
    uint64_t warm_shards = scaling_warm_shards(settings_write_limits(c->settings), m->warm_mibps);
    return (max != 0 && max < s->n_open) || (m->warm && warm_shards > stream_quota_shards(s));
}

static bool selects_compaction(const Sluice__TopicSettings *t, bool otherwise)
{
    return t == NULL || t->cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__SAME
               ? otherwise
               : t->cleanup != SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE;
}

static int check_spread(struct call *call, bool spreads, bool compacts)
{
    return !spreads || !compacts
               ? SLUICE_E_OK
               : err_code(SLUICE_E_INVALID, call->reason,
                          "a compacted stream cannot have distribution auto, which keeps no key in "
                          "one shard, so deleted keys would return: use distribution keys");
}

int key_moves_check_creation(struct call *call, const Sluice__StreamCreate *m)
{
    return check_spread(call, m->spread, selects_compaction(m->topic, false));
}

int key_moves_check_update(struct call *call, const Sluice__StreamUpdate *m,
                           const struct map_stream *s)
{
    bool compacts = s->settings.cleanup != CLEANUP_DELETE;
    bool spreads = m->distribution != 0
                       ? m->distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__AUTO
                       : s->spread && m->mode != SLUICE__STREAM_UPDATE__MODE__PROVISIONED;
    /* A stream that an earlier release gave both settings can still be updated. */
    if (!(s->spread && compacts) &&
        check_spread(call, spreads, selects_compaction(m->topic, compacts)) != SLUICE_E_OK) {
        return SLUICE_E_INVALID;
    }
    const char *change = changes_distribution(m, s)      ? "distribution"
                         : changes_shards(call->c, m, s) ? "shards"
                                                         : NULL;
    return change != NULL && !m->force ? refuse_if_compacted(call, s, change) : SLUICE_E_OK;
}
