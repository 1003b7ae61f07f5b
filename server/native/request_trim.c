/* request_trim.c: FRAME_DIRECT_TRIM, with which a delivery discards direct puts that it has
 * delivered (server/shard/shard_direct.c), and FRAME_STREAM_TRIM (shard_trim.c). */
#include <string.h>

#include "proto/unpack.h"
#include "server/access/acting.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

void request_trim(struct request *r, const struct frame *f)
{
    Sluice__DirectTrim *m =
        sluice__direct_trim__unpack(unpack_memory(), f->message_len, f->message);
    bool ok = m != NULL && m->stream_id.len == 16;
    if (ok) {
        memcpy(r->stream_id, m->stream_id.data, 16);
        r->shard = m->shard;
        r->u.trim.offset = m->offset;
        r->u.trim.state_bytes = m->state_bytes;
    }
    sluice__direct_trim__free_unpacked(m, NULL);
    const struct cluster_map *map = r->at->map;
    const struct map_stream *s =
        ok && map != NULL ? cluster_map_stream_by_id(map, r->stream_id) : NULL;
    if (!ok) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed DirectTrim", 0, 0);
    } else if (s != NULL && !acting_owns_stream(r->caller, s->account, s->name)) {
        /* No policy can allow this: only the job's worker knows what has been delivered. */
        request_error(r, SLUICE_E_DENIED,
                      "only a worker that acts for the delivery may trim its records", 0, 0);
    } else {
        request_to_shard(r, shard_direct_trim);
    }
}

void request_stream_trim(struct request *r, const struct frame *f)
{
    Sluice__StreamTrim *m =
        sluice__stream_trim__unpack(unpack_memory(), f->message_len, f->message);
    bool ok = m != NULL && m->stream_id.len == sizeof r->stream_id;
    if (ok) {
        memcpy(r->stream_id, m->stream_id.data, sizeof r->stream_id);
        r->shard = m->shard;
        r->u.cut.offset = m->offset;
        r->u.cut.group = m->group;
        r->u.cut.to_end = m->to_end;
        r->u.cut.compacted = m->compacted;
        r->u.cut.force = m->force;
    }
    sluice__stream_trim__free_unpacked(m, NULL);
    if (ok) {
        request_to_shard(r, shard_trim);
    } else {
        request_error(r, SLUICE_E_PROTOCOL, "malformed StreamTrim", 0, 0);
    }
}
