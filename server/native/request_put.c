/* request_put.c: FRAME_PUT: one batch for one shard. */
#include <string.h>

#include "server/native/connection.h"
#include "server/native/unpack_buffer.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

void request_put(struct request *r, const struct frame *f)
{
    struct unpack_buffer buffer;
    Sluice__Put *m = sluice__put__unpack(unpack_buffer_begin(&buffer), f->message_len, f->message);
    if (m == NULL || m->stream_id.len != 16) {
        unpack_buffer_end(&buffer, m);
        request_error(r, SLUICE_E_PROTOCOL, "malformed Put", 0, 0);
        return;
    }
    memcpy(r->stream_id, m->stream_id.data, 16);
    r->shard = m->shard;
    r->u.put.from = m->from;
    r->u.put.pipelined = m->pipelined;
    r->u.put.migration = m->migration;
    r->u.put.kafka_bytes = m->kafka_bytes;
    r->u.put.kafka_sender = m->kafka_sender;
    for (size_t i = 0; i < DEBT_CLOSED_MAX; i++) {
        r->u.put.kafka_closed[i] = i < m->n_kafka_closed ? m->kafka_closed[i] : 0;
    }
    r->u.put.largest_record = m->largest_record;
    r->u.put.kib = m->kib;
    r->u.put.put_units = m->put_units;
    if (m->transaction != NULL) {
        r->message = xstrdup(m->transaction->transactional_id);
        r->u.put.kafka_producer = m->transaction->producer_id;
        r->u.put.joins_implicitly = m->transaction->implicit;
    }
    unpack_buffer_end(&buffer, m);
    if (r->payload_len < BATCH_HEADER_SIZE) {
        request_error(r, SLUICE_E_INVALID, "the batch is missing", 0, 0);
        return;
    }
    struct connection *c = r->conn;
    if (c != NULL && !c->front && !c->jobs) { /* those carry the puts of many clients */
        r->u.put.propose.may_wait = put_source_note(&c->put_source, env_now_ms(c->lane->env),
                                                    r->payload_len, c->bytes_open > r->payload_len,
                                                    groups_pace_ms(c->lane->groups));
    }
    request_to_shard(r, shard_put);
}
