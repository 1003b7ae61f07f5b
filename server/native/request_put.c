/* request_put.c: FRAME_PUT: one batch for one shard. */
#include <string.h>

#include "server/native/connection.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"
#include "proto/unpack.h"

void request_put(struct request *r, const struct frame *f)
{
    Sluice__Put *m = sluice__put__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL || m->stream_id.len != 16) {
        if (m != NULL) {
            sluice__put__free_unpacked(m, NULL);
        }
        request_error(r, SLUICE_E_PROTOCOL, "malformed Put", 0, 0);
        return;
    }
    memcpy(r->stream_id, m->stream_id.data, 16);
    r->shard = m->shard;
    r->u.put.from = m->from;
    r->u.put.pipelined = m->pipelined;
    r->u.put.kafka_bytes = m->kafka_bytes;
    r->u.put.largest_record = m->largest_record;
    r->u.put.kib = m->kib;
    r->u.put.put_units = m->put_units;
    sluice__put__free_unpacked(m, NULL);
    if (r->payload_len < BATCH_HEADER_SIZE) {
        request_error(r, SLUICE_E_INVALID, "the batch is missing", 0, 0);
        return;
    }
    request_to_shard(r, shard_put);
}
