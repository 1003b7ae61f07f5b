/* request_shard_producers.c: SHARD_PRODUCERS, from the leader of a partition's next shard. */
#include "proto/base.h"
#include "proto/unpack.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

void request_shard_producers(struct request *r, const struct frame *f)
{
    Sluice__ShardProducers *m =
        sluice__shard_producers__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL || m->stream_id.len != sizeof r->stream_id) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed ShardProducers", 0, 0);
    } else {
        memcpy(r->stream_id, m->stream_id.data, sizeof r->stream_id);
        r->shard = m->shard;
        r->u.producers.skip = m->skip;
        request_to_shard(r, shard_send_producers);
    }
    sluice__shard_producers__free_unpacked(m, NULL);
}
