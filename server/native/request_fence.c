/* request_fence.c: FRAME_FENCE, which starts a new epoch of a fenced producer
 * (server/shard/fences.h). */
#include <string.h>

#include "proto/unpack.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

static const char *parse_fence(struct request *r, const Sluice__Fence *m)
{
    if (m == NULL || m->stream_id.len != 16 || m->application_id.len != 16 ||
        m->source_id.len != 16) {
        return "malformed Fence";
    }
    memcpy(r->stream_id, m->stream_id.data, 16);
    r->shard = m->shard;
    struct fence_epoch *e = &r->u.fence.epoch;
    memcpy(e->source.application, m->application_id.data, 16);
    memcpy(e->source.stream, m->source_id.data, 16);
    e->source.shard = m->source_shard;
    e->epoch = m->epoch;
    e->run = m->run;
    e->routing = (struct fence_routing){0};
    if (m->routing != NULL && m->routing->generation != 0) {
        e->routing = (struct fence_routing){.generation = m->routing->generation,
                                            .partitions = m->routing->partitions,
                                            .last_shard = m->routing->last_shard,
                                            .since = m->routing->since};
    }
    return e->epoch == 0 || e->run == 0 ? "epochs and runs must be at least 1" : NULL;
}

/* Authorizes the caller on the application that owns the fenced producer. Write access to the
 * target stream must not suffice to end that producer's epochs. */
static bool may_use_application(struct request *r)
{
    uint8_t target[16];
    memcpy(target, r->stream_id, sizeof target);
    memcpy(r->stream_id, r->u.fence.epoch.source.application, sizeof target);
    r->right = FRAME_APPLICATION_SYNC;
    bool allowed = caller_may_all(r->caller) || request_allowed(r);
    r->right = 0;
    memcpy(r->stream_id, target, sizeof target);
    return allowed;
}

void request_fence(struct request *r, const struct frame *f)
{
    Sluice__Fence *m = sluice__fence__unpack(unpack_memory(), f->message_len, f->message);
    const char *err = parse_fence(r, m);
    if (m != NULL) {
        sluice__fence__free_unpacked(m, NULL);
    }
    if (err != NULL) {
        request_error(r, SLUICE_E_PROTOCOL, err, 0, 0);
        return;
    }
    if (may_use_application(r)) {
        request_to_shard(r, shard_fence);
    }
}
