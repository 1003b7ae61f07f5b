/* Recovery after the cluster was restored to an earlier state.
 *
 * A restore also sets the application's checkpoints and notes back, in step with the records. What
 * this instance has buffered, and what the program remembers, may belong to discarded records. So
 * it gives up all its leases without saving anything, and continues with new ones. */

#include "client/consumer/consumer_impl.h"

static uint64_t client_rewinds(const struct sluice_consumer *c)
{
    const struct sluice_client *client = c->client;
    return client->stats.rewinds + (client->owner != client ? client->owner->stats.rewinds : 0);
}

void consumer_rewind_open(struct sluice_consumer *c)
{
    c->rewinds = client_rewinds(c);
}

bool consumer_rewind_is_due(const struct sluice_consumer *c)
{
    return c->rewinds != client_rewinds(c);
}

static void abandon_lease(struct sluice_consumer *c, struct lease *l)
{
    c->abandoned = xrealloc(c->abandoned, (c->n_abandoned + 1) * sizeof *c->abandoned);
    struct abandoned_lease *a = &c->abandoned[c->n_abandoned++];
    *a = (struct abandoned_lease){
        .shard = l->shard.shard, .counter = l->counter, .has_resume = l->has_resume};
    memcpy(a->stream_id, l->stream_id, sizeof a->stream_id);
    sluice__checkpoint__init(&a->resume);
    a->resume.offset = l->resume_offset;
    a->resume.previous_ms = l->previous_ms;
    c->stats.lost++;
    consumer_lease_lose(l);
}

void consumer_rewind(struct sluice_consumer *c)
{
    c->rewinds = client_rewinds(c);
    c->stats.rewinds++;
    consumer_report_error(c, "the cluster was restored to an earlier state, or replaced: records "
                             "put after that state are missing from it, and all shards continue "
                             "from their stored checkpoints");
    struct lease *l;
    LIST_FOREACH(l, &c->leases, others)
    {
        if (!l->lost) {
            abandon_lease(c, l);
        }
    }
    consumer_sync_now(c);
}

static void on_resume_position(const struct sluice_result *r, void *user)
{
    struct lease *l = user;
    l->asking = false;
    if (consumer_request_done(l->consumer) && !l->gone && !l->lost) {
        l->has_resume = r->code == 0; /* otherwise the next holder tries again */
        l->resume_offset = l->has_resume ? ((const Sluice__PositionReply *)r->reply)->offset : 0;
        consumer_rewind(l->consumer);
    }
    consumer_lease_schedule(l);
}

void consumer_rewind_shard(struct lease *l)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof l->stream_id, l->stream_id};
    m.shard = l->shard.shard;
    m.kind = SLUICE__POSITION__KIND__AT_TIME;
    m.time_ms = l->source.previous_ms + 1;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    const struct sluice_call_options o = {.stream = l->shard.stream, .shard = l->shard.shard};
    consumer_source_close(l);
    l->asking =
        sluice_call(l->consumer->client, FRAME_POSITION, &m.base, &o, on_resume_position, l) == 0;
    l->consumer->calls += l->asking;
    sluice_assert(l->asking);
}

bool consumer_has_abandoned(const struct sluice_consumer *c, const Sluice__Lease *m)
{
    for (size_t i = 0; i < c->n_abandoned; i++) {
        const struct abandoned_lease *a = &c->abandoned[i];
        if (a->counter == m->counter && a->shard == m->id->shard &&
            memcmp(a->stream_id, m->id->stream_id.data, sizeof a->stream_id) == 0) {
            return true;
        }
    }
    return false;
}

void consumer_list_abandoned(struct sluice_consumer *c, Sluice__ApplicationSync__Held *held,
                             Sluice__LeaseId *ids)
{
    for (size_t i = 0; i < c->n_abandoned; i++) {
        struct abandoned_lease *a = &c->abandoned[i];
        sluice__lease_id__init(&ids[i]);
        ids[i].stream_id = (ProtobufCBinaryData){sizeof a->stream_id, a->stream_id};
        ids[i].shard = a->shard;
        sluice__application_sync__held__init(&held[i]);
        held[i].id = &ids[i];
        held[i].counter = a->counter;
        held[i].released = true;
        held[i].resume = a->has_resume ? &a->resume : NULL;
    }
    c->n_abandoned_sent = c->n_abandoned;
}

void consumer_forget_abandoned(struct sluice_consumer *c)
{
    if (c->n_abandoned_sent > 0) {
        c->n_abandoned -= c->n_abandoned_sent;
        memmove(c->abandoned, c->abandoned + c->n_abandoned_sent,
                c->n_abandoned * sizeof *c->abandoned);
        c->n_abandoned_sent = 0;
    }
}
