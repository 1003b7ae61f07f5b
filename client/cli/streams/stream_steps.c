/* stream_steps.c: see stream_steps.h. */
#include "client/cli/streams/stream_steps.h"

#include "client/cli/streams/stream_loss.h"
#include "proto/feature_levels.h"

#define CLEANUP(name) SLUICE__TOPIC_SETTINGS__CLEANUP__##name
#define UNCHANGED "nothing was changed, because "

static bool selects_compaction(const Sluice__TopicSettings *t, bool otherwise)
{
    return t == NULL || t->cleanup == CLEANUP(SAME) ? otherwise : t->cleanup != CLEANUP(DELETE);
}

/* A gap in the shards' numbers means that a shard may have expired. */
static bool is_unused(struct cli *c, Sluice__StreamInfo *s)
{
    cli_ask_ends(c, s);
    bool unused = s->n_shards > 0;
    for (size_t i = 0; i < s->n_shards && unused; i++) {
        const Sluice__ShardInfo *shard = s->shards[i];
        unused = shard->shard == i && shard->end_offset == 0 && shard->unstable == 0;
    }
    return unused;
}

bool stream_steps_may_move_keys(struct cli *c, const char *stream)
{
    Sluice__StreamReply *r;
    if (cli_is_forced(c) || !cli_open(c) || stream_loss_describe(c, stream, &r) != 0) {
        return cli_is_forced(c);
    }
    bool unused = selects_compaction(r->stream->topic, false) && is_unused(c, r->stream);
    cli_free(r);
    return unused;
}

static int check_replicas(const Sluice__StreamReply *r, uint32_t replicas)
{
    unsigned nodes = 0;
    for (size_t i = 0; i < r->n_nodes; i++) {
        nodes += r->nodes[i]->state == SLUICE__NODE_INFO__STATE__ALIVE ||
                 r->nodes[i]->state == SLUICE__NODE_INFO__STATE__DEAD;
    }
    return replicas <= nodes || replicas <= r->stream->replicas
               ? CLI_DONE
               : cli_error(UNCHANGED "only %u node%s can hold the %u replicas: add nodes first",
                           nodes, nodes == 1 ? "" : "s", replicas);
}

static int check_shards(struct cli *c, const Sluice__StreamUpdate *m, const Sluice__StreamReply *r,
                        uint32_t target)
{
    Sluice__StreamInfo *s = r->stream;
    bool by_partition = m->distribution != 0
                            ? m->distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA
                            : s->by_partition;
    uint32_t count = by_partition ? s->partitions : s->shard_count;
    if (m->mode != 0 ? m->mode == SLUICE__STREAM_UPDATE__MODE__ON_DEMAND : s->on_demand) {
        return cli_error(UNCHANGED "the cluster manages the shards of an on-demand stream");
    }
    if (by_partition ? target < count : target > 2 * count || 2 * target < count) {
        return cli_error(UNCHANGED "the shard count must be %s the current %u",
                         by_partition ? "at least" : "between half and twice", count);
    }
    bool needs_force = r->feature_level >= FEATURE_LEVEL_SAFE_DEFAULTS && target != count &&
                       selects_compaction(m->topic, selects_compaction(s->topic, false));
    return !needs_force || cli_is_forced(c) || is_unused(c, s)
               ? CLI_DONE
               : cli_error(UNCHANGED "other shards move keys, so deleted keys can return in a "
                                     "compacted stream. To accept that, use --force");
}

int stream_steps_check(struct cli *c, const struct stream_steps *steps)
{
    Sluice__StreamReply *r;
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    if (stream_loss_describe(c, steps->settings->name, &r) != 0) {
        return CLI_DONE; /* the first request reports a missing stream */
    }
    int status = check_replicas(r, steps->replicas);
    if (status == CLI_DONE && steps->shards != 0) {
        status = check_shards(c, steps->settings, r, steps->shards);
    }
    cli_free(r);
    return status;
}
