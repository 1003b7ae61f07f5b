/* See copy_trim.h. */
#include "server/compaction/copy_trim.h"

#include "server/partition/partition_link.h"
#include "server/shard/shard.h"

struct copy_trim {
    struct partition_link link;
    struct shard *shard;
    copy_trim_cb cb;
    void *user;
};

static void on_copy_trim_result(struct partition_link *link, const struct front_shard_result *r)
{
    struct copy_trim *x = container_of(link, struct copy_trim, link);
    x->cb(r->code, x->user);
    front_client_close(link->client);
    shard_unpin(x->shard);
    free(x);
}

bool copy_trim_start(struct shard *s, uint64_t offset, copy_trim_cb cb, void *user)
{
    struct lane *l = s->lane;
    const struct map_shard *source = cluster_map_shard_by_group(l->map, s->group_id);
    if (source == NULL || !source->has_base || source->stream->status == STREAM_DELETING ||
        map_stream_copy(l->map, source->stream) == NULL) {
        return false;
    }
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    struct front_client *client = front_client_open_for_lane(l, &node, source->stream->account);
    struct copy_trim *x = xmalloc(sizeof *x);
    *x = (struct copy_trim){partition_link_make(l, client, source->stream->id, source->partition),
                            s, cb, user};
    const struct map_shard *copy = partition_link_copy(&x->link);
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = shard_stream_id(copy);
    m.shard = copy->shard;
    m.group = copy->group;
    m.partition = source->partition;
    m.offset = source->base + offset;
    m.force = true; /* the shard's trim has passed the check of the backup */
    const struct front_shard_request request = {.kind = FRAME_COMPACTION_TRIM, .message = &m.base};
    shard_pin(s);
    partition_link_send(&x->link, &request, on_copy_trim_result);
    return true;
}
