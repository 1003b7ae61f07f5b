/* shard_inherit.c: before a shard opens, its leader copies the Kafka producers of the partition's
 * previous shard into the log (K5).
 *
 * A closed shard's producers never change, so any replica that has applied CLOSE can supply any
 * page. The log records the progress, and a new leader continues from there. */
#include <inttypes.h>

#include "proto/unpack.h"
#include "proto/util/cursor.h"
#include "server/shard/shard.h"
#include "server/state/map_partitions.h"
#include "sluice.pb-c.h"

enum { PAGE_TIMEOUT_MS = 1000, WARN_INTERVAL_MS = 10000 };

struct shard_inheritance {
    bool requesting;
    unsigned failures; /* selects the replica */
    uint64_t warned_ms;
    struct out_buffer page; /* the last one received; it follows `skip` of `total` producers */
    uint32_t skip, total;
};

/* Travels to the local replica's lane, to lane 0 if a peer is needed, and back. */
struct page_request {
    struct shard *successor; /* pinned, and used only on `home` */
    struct lane *home;
    uint64_t group;
    uint8_t stream_id[16];
    uint32_t shard, skip, peer; /* peer 0: no other node has a replica */
    struct out_buffer page;     /* empty after a failure */
};

void shard_send_producers(struct shard *s, struct request *r)
{
    if (!shard_request_ok(s, r)) {
        return;
    }
    if (!s->state.closed) {
        request_error(r, SLUICE_E_STALE, "this replica has not closed yet", 0, 0);
        return;
    }
    struct out_buffer page = {0};
    dedupe_page_encode(s->state.dedupe, r->u.producers.skip, s->state.next, &page);
    Sluice__ShardProducersReply reply = SLUICE__SHARD_PRODUCERS_REPLY__INIT;
    reply.page = (ProtobufCBinaryData){.data = page.data, .len = page.len};
    request_answer(r, FRAME_SHARD_PRODUCERS_REPLY, &reply);
    out_free(&page);
}

static void finish_request(struct lane *home, void *arg)
{
    (void)home;
    struct page_request *q = arg;
    struct shard *s = q->successor;
    struct shard_inheritance *x = s->inheritance; /* NULL if the shard has opened since */
    uint32_t total;
    if (x != NULL && dedupe_page_check(q->page.data, q->page.len, &total)) {
        x->requesting = false;
        x->skip = q->skip;
        x->total = total;
        x->page.len = 0;
        out_append(&x->page, q->page.data, q->page.len);
        shard_control_step(s);
    } else if (x != NULL) {
        x->requesting = false; /* the next tick retries */
        x->failures++;
    }
    out_free(&q->page);
    free(q);
    shard_unpin(s);
}

static void on_peer_reply(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    struct page_request *q = arg;
    Sluice__ShardProducersReply *reply =
        code == 0 && kind == FRAME_SHARD_PRODUCERS_REPLY
            ? sluice__shard_producers_reply__unpack(unpack_memory(), len, message)
            : NULL;
    if (reply != NULL) {
        out_append(&q->page, reply->page.data, reply->page.len);
        sluice__shard_producers_reply__free_unpacked(reply, NULL);
    }
    lane_run(q->home, finish_request, q);
}

static void query_peer(struct lane *zero, void *arg)
{
    struct page_request *q = arg;
    Sluice__ShardProducers m = SLUICE__SHARD_PRODUCERS__INIT;
    m.stream_id = (ProtobufCBinaryData){.data = q->stream_id, .len = sizeof q->stream_id};
    m.shard = q->shard;
    m.skip = q->skip;
    if (q->peer == 0 || node_ask(zero->node, q->peer, FRAME_SHARD_PRODUCERS, &m, PAGE_TIMEOUT_MS,
                                 on_peer_reply, q) != 0) {
        lane_run(q->home, finish_request, q);
    }
}

static void query_local_replica(struct lane *l, void *arg)
{
    struct page_request *q = arg;
    const struct shard *replica = shard_find(l, q->group);
    if (replica != NULL && replica->state.closed) {
        dedupe_page_encode(replica->state.dedupe, q->skip, replica->state.next, &q->page);
        lane_run(q->home, finish_request, q);
    } else {
        lane_run(l->node->lanes[0], query_peer, q);
    }
}

static uint32_t choose_peer(const struct shard *s, const struct map_shard *previous)
{
    for (unsigned i = 0; i < previous->n_replicas; i++) {
        uint32_t node =
            previous->replicas[(s->inheritance->failures + i) % previous->n_replicas].node;
        if (node != s->lane->node->identity.node_id) {
            return node;
        }
    }
    return 0;
}

static void request_page(struct shard *s, const struct map_shard *previous, uint32_t skip)
{
    struct shard_inheritance *x = s->inheritance;
    uint64_t now_ms = env_now_ms(s->lane->env);
    if (x->failures > 0 && now_ms - x->warned_ms >= WARN_INTERVAL_MS) {
        x->warned_ms = now_ms;
        log_warn(&s->lane->log,
                 "a new shard cannot open until a replica of its predecessor is reachable",
                 "stream=%s predecessor=%" PRIu32 " group=%" PRIu64, previous->stream->name,
                 previous->shard, s->group_id);
    }
    struct page_request *q = xmalloc(sizeof *q);
    *q = (struct page_request){.successor = s,
                               .home = s->lane,
                               .group = previous->group,
                               .shard = previous->shard,
                               .skip = skip,
                               .peer = choose_peer(s, previous)};
    memcpy(q->stream_id, previous->stream->id, sizeof q->stream_id);
    x->requesting = true;
    shard_pin(s);
    lane_run(lane_for_group(s->lane, q->group), query_local_replica, q);
}

static enum dedupe_kafka_status predecessor_status(const struct map_shard *previous)
{
    if (previous != NULL && previous->kafka_producers != DEDUPE_KAFKA_NONE) {
        return (enum dedupe_kafka_status)previous->kafka_producers;
    }
    /* A backup has no producers, and a restore ends shards without their report. */
    return previous == NULL || previous->origin.restored ? DEDUPE_KAFKA_FORGOTTEN
                                                         : DEDUPE_KAFKA_NONE;
}

bool shard_inherit_step(struct shard *s, const struct map_shard *m, struct shard_entry *e)
{
    if (!map_shard_has_predecessor(m)) {
        return true;
    }
    const struct map_shard *previous = map_shard_predecessor(m);
    enum dedupe_kafka_status status = predecessor_status(previous);
    if (status == DEDUPE_KAFKA_NONE) {
        return true;
    }
    if (s->inheritance == NULL) {
        s->inheritance = xcalloc(1, sizeof *s->inheritance);
        s->inheritance->warned_ms = env_now_ms(s->lane->env);
    }
    struct shard_inheritance *x = s->inheritance;
    const struct dedupe *table = dedupe_kafka(s->state.dedupe);
    uint32_t copied = table != NULL ? dedupe_count(table) : 0;
    if (status == DEDUPE_KAFKA_FORGOTTEN) {
        if (table != NULL && dedupe_forgotten(table) > 0) {
            return true;
        }
        x->page.len = 0;
        dedupe_page_encode_forgotten(copied, &x->page);
    } else if (x->page.len > 0 && table != NULL && copied >= x->total) {
        return true;
    } else if (x->page.len == 0 || x->skip != copied) {
        if (!x->requesting) {
            request_page(s, previous, copied);
        }
        return false;
    }
    e->page = x->page.data;
    e->page_len = x->page.len;
    return false;
}

void shard_inherit_stop(struct shard *s)
{
    if (s->inheritance != NULL) {
        out_free(&s->inheritance->page);
        free(s->inheritance);
        s->inheritance = NULL;
    }
}
