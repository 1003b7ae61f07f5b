/* request_fetch.c: FRAME_FETCH: records from an offset on, perhaps waiting for them. */
#include <string.h>

#include "proto/base.h"
#include "server/native/connection.h"
#include "server/native/unpack_buffer.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

void request_fetch(struct request *r, const struct frame *f)
{
    struct unpack_buffer buffer;
    Sluice__Fetch *m =
        sluice__fetch__unpack(unpack_buffer_begin(&buffer), f->message_len, f->message);
    if (m == NULL || m->stream_id.len != 16) {
        unpack_buffer_end(&buffer, m);
        request_error(r, SLUICE_E_PROTOCOL, "malformed Fetch", 0, 0);
        return;
    }
    memcpy(r->stream_id, m->stream_id.data, 16);
    r->shard = m->shard;
    r->accepts = m->accepts;
    r->log_only = m->log_only;
    r->uncommitted = m->uncommitted;
    struct fetch *fetch = &r->u.fetch; /* it is large, and already zeroed */
    fetch->offset = m->offset;
    fetch->previous_ms = m->previous_ms;
    fetch->min_end = m->min_end;
    fetch->max_bytes = m->max_bytes;
    fetch->max_records = m->max_records;
    fetch->wait_ms = (uint32_t)min_u64(m->wait_ms, SHARD_WAIT_MAX_MS);
    fetch->mode = m->mode;
    fetch->fresh = m->mode == SLUICE__READ_MODE__FRESH;
    fetch->shared = m->shared;
    fetch->continued = m->continued;
    fetch->from_horizon = m->from_horizon;
    fetch->other_zone = r->conn != NULL && r->conn->other_zone;
    unpack_buffer_end(&buffer, m);
    if (r->uncommitted && !r->from_front && !caller_may_all(r->caller)) {
        request_error(r, SLUICE_E_DENIED, "only Kafka consumers can read uncommitted records", 0,
                      0);
        return;
    }
    request_to_shard(r, shard_fetch);
}
