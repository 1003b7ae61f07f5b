/* Keeps the generation with which a copy has continued after the loss of its majority.
 *
 * Lost generations may have trimmed the source past this one's end. Readers and reviews would take
 * that gap for a deletion, which expires the whole copy. Before it serves a request, the compactor
 * therefore extends each partition over the gap. It repeats that until a manifest is appended. */
#include "server/compaction/compactor_impl.h"

static void bridge_partition(struct compactor *c, const struct compactor_view *v);

static void on_shard_located(struct partition_link *link, const struct front_shard_result *r)
{
    struct compactor *c = compactor_of(link);
    const Sluice__PositionReply *reply = (const Sluice__PositionReply *)r->reply;
    if (r->code != 0) {
        compactor_retry_with_reason(c, "find the records that the recovered copy lacks", r->code,
                                    r->error);
        return;
    }
    struct copy_partition *p = &c->manifest.partitions[c->slot];
    if (reply->first_offset > 0 && c->survey.base + reply->first_offset > p->end) {
        p->end = c->survey.base + reply->first_offset;
        c->abandoned_plan = (struct copy_plan){0}; /* it has read records of the gap */
    }
    uint64_t end = reply->end_offset + reply->unstable;
    if (reply->first_offset < end && c->survey.base + end > p->end) {
        compactor_select(c, c->slot + 1); /* these records have yet to be copied */
    } else {
        c->next_shard++;
    }
    compactor_next(c, bridge_partition);
}

static void bridge_partition(struct compactor *c, const struct compactor_view *v)
{
    (void)v;
    for (; c->slot < c->manifest.n_partitions; compactor_select(c, c->slot + 1)) {
        const struct copy_partition *p = committed_partition(c);
        const struct map_shard *shard = partition_link_shard_from(&c->link, c->next_shard);
        if (shard != NULL && p->start < p->end) {
            Sluice__Position m = SLUICE__POSITION__INIT;
            m.stream_id = shard_stream_id(shard);
            m.shard = c->next_shard = shard->shard;
            m.kind = SLUICE__POSITION__KIND__LATEST;
            m.log_only = true;
            c->survey.base = shard->base;
            const struct front_shard_request request = {.kind = FRAME_POSITION, .message = &m.base};
            partition_link_send(&c->link, &request, on_shard_located);
            return;
        }
    }
    compaction_start_serving(c);
}

void compaction_bridge_gaps(struct compactor *c)
{
    compactor_select(c, 0);
    compactor_next(c, bridge_partition);
}
