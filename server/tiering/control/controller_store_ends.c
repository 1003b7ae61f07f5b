/* controller_store_ends.c: determines without a new round whether the backup has all records of a
 * stream, by comparing each shard's end with that in the last committed round. A deletion checks
 * again once the shards have closed, so a record that arrives in between is not lost. */
#include "server/tiering/control/store_guard_impl.h"

#include <stdlib.h>

#include "server/lane/node_call.h"

enum { POSITION_TIMEOUT_MS = 2000 };

struct saved_ends {
    struct controller *c;
    uint8_t stream_id[16];
    uint32_t shard; /* the lowest one that is still to be compared */
    uint64_t end;   /* of the queried shard, in the backup */
    struct front_shard_call *call;
    enum saved_ends_result result;
};

static void query_next_end(struct saved_ends *x);

static void on_shard_end(const struct front_shard_result *r, void *user)
{
    struct saved_ends *x = user;
    if (r->code == 0 && ((const Sluice__PositionReply *)r->reply)->end_offset == x->end) {
        query_next_end(x);
    } else {
        x->result = ENDS_UNSAVED;
    }
}

static void query_next_end(struct saved_ends *x)
{
    struct lane *l = x->c->o.node->lanes[0];
    const struct map_stream *s = cluster_map_stream_by_id(x->c->map, x->stream_id);
    unsigned i = 0;
    while (s != NULL && i < s->n_shards && (s->shards[i].shard < x->shard || s->shards[i].closed)) {
        i++;
    }
    if (s == NULL || l->stopping || i == s->n_shards) {
        x->result = s != NULL && i == s->n_shards ? ENDS_SAVED : ENDS_UNSAVED;
        return;
    }
    const struct backup_entry *e = store_guard_entry(x->c, &s->shards[i]);
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof x->stream_id, x->stream_id};
    m.shard = s->shards[i].shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    m.log_only = m.uncommitted = true;
    x->shard = m.shard + 1;
    x->end = e != NULL ? e->end : s->shards[i].origin.end;
    const struct front_shard_request request = {
        .kind = FRAME_POSITION, .message = &m.base, .timeout_ms = POSITION_TIMEOUT_MS};
    node_call_free(l, x->call);
    x->call = node_call(l, &request, POSITION_TIMEOUT_MS, on_shard_end, x);
}

struct saved_ends *saved_ends_start(struct controller *c, const struct map_stream *stream)
{
    struct saved_ends *x = xmalloc(sizeof *x);
    *x = (struct saved_ends){.c = c, .result = ENDS_PENDING};
    memcpy(x->stream_id, stream->id, sizeof x->stream_id);
    query_next_end(x);
    return x;
}

enum saved_ends_result saved_ends_get_result(const struct saved_ends *x)
{
    return x != NULL ? x->result : ENDS_UNSAVED;
}

void saved_ends_free(struct saved_ends *x)
{
    if (x != NULL) {
        node_call_free(x->c->o.node->lanes[0], x->call);
        free(x);
    }
}
