/* tiering_read.c: reads all retained records of one replica, on the path that fetches take. */
#include "proto/base.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"
#include "tests/sim/tiering.h"

enum { READ_BYTES = 1 << 20 };

struct replica_read {
    struct shard_batches batches;
    uint64_t group, offset, end;
    node_debug_batch cb;
    void *arg;
};

static void finish_read(struct replica_read *r, int code)
{
    if (r->batches.shard != NULL) {
        shard_batches_end(&r->batches);
        shard_unpin(r->batches.shard);
    }
    r->cb(r->arg, r->group, r->offset, NULL, 0, code);
    free(r);
}

static void read_next(struct shard_batches *b)
{
    struct replica_read *r = container_of(b, struct replica_read, batches);
    if (b->shard->phase != SHARD_RUNNING) {
        finish_read(r, SLUICE_E_SHUTTING_DOWN);
    } else if (r->offset >= r->end) {
        finish_read(r, 0);
    } else {
        enum shard_batches_begun begun =
            shard_batches_read(b, UINT64_MAX, r->offset, READ_BYTES, r->end);
        sluice_assert(begun != SHARD_BATCHES_NO_MEMORY);
    }
}

static void read_refused(struct shard_batches *b, int code, const char *why)
{
    (void)why;
    finish_read(container_of(b, struct replica_read, batches), code);
}

static void read_done(struct shard_batches *b)
{
    struct replica_read *r = container_of(b, struct replica_read, batches);
    const char *why;
    int code = shard_batches_code(b, &why);
    if (code != 0) {
        finish_read(r, code);
        return;
    }
    for (unsigned i = 0; i < b->read->n; i++) {
        const uint8_t *batch = b->read->iov[i].iov_base, *end = batch + b->read->iov[i].iov_len;
        for (; batch < end; batch += get_u32(batch + 4)) {
            r->cb(r->arg, r->group, get_u64(batch + 16), batch, get_u32(batch + 4), 0);
        }
    }
    r->offset = b->read->read.next_offset;
    shard_batches_end(b);
    read_next(b);
}

static void begin_read(struct lane *l, void *arg)
{
    struct replica_read *r = arg;
    struct shard *s = l->closing ? NULL : shard_find(l, r->group);
    if (s == NULL || s->phase != SHARD_RUNNING) {
        finish_read(r, SLUICE_E_NOT_FOUND);
        return;
    }
    shard_pin(s);
    r->batches = (struct shard_batches){
        .shard = s, .room = read_next, .refused = read_refused, .done = read_done};
    r->offset = s->state.first;
    r->end = s->state.next;
    read_next(&r->batches);
}

void tiering_read_replica(struct node *n, uint64_t group, node_debug_batch cb, void *arg)
{
    struct replica_read *r = xmalloc(sizeof *r);
    *r = (struct replica_read){.group = group, .cb = cb, .arg = arg};
    lane_run(lane_for_group(n->shared.lanes[0], group), begin_read, r);
}
