/* Aggregation in a publisher: records for a shard accumulate while the shard has batches pending.
 *
 * A consumer drops an aggregate if any of its records is outside the shard's range. So an aggregate
 * belongs to one shard, and after a reshard it is split and rebuilt for the new shards. A record
 * whose key is not UTF-8 is sent unaggregated, because consumers would compute a different hash
 * key. So is a record with extras, which an aggregate cannot hold. */
#include <stdlib.h>

#include "client/publisher/core_impl.h"
#include "proto/list.h"
#include "proto/utf8.h"

enum { SPARE_MAX = 64, AGGREGATE_OVERHEAD = 20 /* size of an empty aggregate: magic and MD5 */ };

/* ---- memory ---- */

static struct pack *pack_acquire(struct sluice_publisher_stream *s, struct queue *q)
{
    struct publisher_core *c = s->core;
    struct pack *pack = c->spare;
    if (pack != NULL) {
        c->spare = pack->next_spare;
        c->n_spare--;
    } else {
        pack = xcalloc(1, sizeof *pack);
        aggregate_builder_init(&pack->builder);
    }
    pack->stream = s;
    pack->queue = q;
    LIST_INSERT_HEAD(&s->packs, pack, others);
    q->pack = pack;
    return pack;
}

static void pack_free(struct pack *pack)
{
    aggregate_builder_deinit(&pack->builder);
    free(pack->entries);
    free(pack);
}

static void pack_release(struct publisher_core *c, struct pack *pack)
{
    if (c->n_spare == SPARE_MAX || c->closing) {
        pack_free(pack);
        return;
    }
    aggregate_builder_reset(&pack->builder);
    pack->next_spare = c->spare;
    c->spare = pack;
    c->n_spare++;
}

void pack_free_spare(struct publisher_core *c)
{
    while (c->spare != NULL) {
        struct pack *pack = c->spare;
        c->spare = pack->next_spare;
        pack_free(pack);
    }
    c->n_spare = 0;
}

static size_t pack_cost(const struct pack *pack)
{
    return aggregate_builder_size(&pack->builder) + pack->builder.n * sizeof *pack->entries;
}

/* Detaches an aggregate from its stream and queue, so that no more records are added. */
static void pack_finish(struct pack *pack)
{
    LIST_REMOVE(pack, others);
    pack->stream->core->packed_bytes -= pack_cost(pack);
    if (pack->queue != NULL) {
        pack->queue->pack = NULL;
    }
}

/* ---- outcomes ---- */

static void pack_done(const struct sluice_put_result *r, void *user)
{
    struct pack *pack = user;
    struct publisher_core *c = pack->stream->core;
    struct core_counts *n = c->counts;
    /* the batch has already counted the aggregate as one record */
    uint32_t more = pack->builder.n - 1;
    counts_add(r->code == 0                   ? &n->acked
               : r->outcome == SLUICE_UNKNOWN ? &n->unknown
                                              : &n->rejected[r->code % COUNTS_CODES],
               more);
    counts_add_latency(n, more, env_now_ns(c->client->env) - pack->created_ns);
    struct sluice_put_result one = *r;
    one.aggregated = true;
    for (uint32_t i = 0; i < pack->builder.n; i++) {
        one.sub_sequence = i;
        if (pack->entries[i].cb != NULL) {
            pack->entries[i].cb(&one, pack->entries[i].user);
        }
    }
    pack_release(c, pack);
}

static void pack_refuse(struct pack *pack, int code, const char *message)
{
    struct publisher_core *c = pack->stream->core;
    for (uint32_t i = 0; i < pack->builder.n; i++) {
        core_refuse(c, code, message, pack->entries[i].cb, pack->entries[i].user);
    }
    pack_release(c, pack);
}

void pack_refuse_all(struct sluice_publisher_stream *s, int code, const char *message)
{
    while (!LIST_EMPTY(&s->packs)) {
        struct pack *pack = LIST_FIRST(&s->packs);
        pack_finish(pack); // NOLINT(clang-analyzer-unix.Malloc): it unlinks the pack before a free
        pack_refuse(pack, code, message);
    }
}

/* ---- sending ---- */

static uint8_t *reserve_scratch(struct publisher_core *c, size_t n)
{
    if (n > c->scratch_size) {
        c->scratch = xrealloc(c->scratch, n);
        c->scratch_size = n;
    }
    return c->scratch;
}

static void pack_send_one(struct pack *pack)
{
    struct sluice_publisher_stream *s = pack->stream;
    struct publisher_core *c = s->core;
    struct queue *q = pack->queue;
    struct sluice_record r;
    struct batch_record only;
    int code;
    pack_finish(pack);
    if (aggregate_builder_only(&pack->builder, &only)) {
        r = (struct sluice_record){.key = only.key,
                                   .key_len = only.key_len,
                                   .data = only.data,
                                   .data_len = only.data_len,
                                   .hash = only.has_hash ? &only.hash : NULL};
        code = producer_add(s->producer, q, &r, NULL, &pack->first, pack->entries[0].cb,
                            pack->entries[0].user, pack->created_ns);
        if (code == 0) {
            pack_release(c, pack);
            return;
        }
    } else {
        size_t size = aggregate_builder_size(&pack->builder);
        uint8_t *bytes = reserve_scratch(c, size);
        aggregate_builder_write(&pack->builder, bytes);
        r = (struct sluice_record){
            .key = "a", .key_len = 1, .data = bytes, .data_len = size, .hash = &pack->first};
        code =
            producer_add(s->producer, q, &r, NULL, &pack->first, pack_done, pack, pack->created_ns);
    }
    if (code != 0) {
        pack_refuse(pack, code, "");
    }
}

void pack_send(struct sluice_publisher_stream *s, bool all)
{
    struct pack *pack, *next;
    LIST_FOREACH_SAFE(pack, &s->packs, others, next)
    {
        const struct queue *q = pack->queue;
        if (s->producer == NULL || s->producer->error != 0) {
            return; /* the core rejects them shortly */
        }
        if (all || (q->n_sent == 0 && q->unsent == NULL && q->open == NULL)) {
            pack_send_one(pack);
        }
    }
}

/* ---- gathering ---- */

static uint32_t pack_limit(const struct sluice_publisher_stream *s)
{
    return (uint32_t)min_u64(s->core->options.aggregate_bytes,
                             producer_record_max(s->producer) - 1);
}

/* Adds a record to q's aggregate, first sending the aggregate if it is full. The record must route
 * to q and fit an empty aggregate. Returns 0 or an error code. */
static int pack_add(struct sluice_publisher_stream *s, struct queue *q,
                    const struct batch_record *r, const struct hash128 *hash, sluice_put_cb cb,
                    void *user, uint64_t created_ns)
{
    struct pack *pack = q->pack;
    if (pack != NULL &&
        aggregate_builder_size(&pack->builder) + aggregate_record_size(r) > pack_limit(s)) {
        pack_send_one(pack);
        if (s->producer->error != 0) {
            return s->producer->error;
        }
        pack = NULL;
    }
    if (pack == NULL) {
        pack = pack_acquire(s, q);
        pack->first = *hash;
        pack->created_ns = created_ns;
        s->core->packed_bytes += pack_cost(pack);
    }
    if (pack->builder.n == pack->entries_cap) {
        pack->entries_cap = pack->entries_cap == 0 ? 16 : pack->entries_cap * 2;
        pack->entries = xrealloc(pack->entries, pack->entries_cap * sizeof *pack->entries);
    }
    size_t before = pack_cost(pack);
    pack->entries[pack->builder.n] = (struct done_entry){.cb = cb, .user = user};
    int code = aggregate_builder_add(&pack->builder, r);
    s->core->packed_bytes += pack_cost(pack) - before;
    if (pack->builder.n == 0) {
        pack_finish(pack);
        pack_release(s->core, pack);
    }
    return code;
}

static int put_unaggregated(struct sluice_publisher_stream *s, const struct batch_record *r,
                            const struct batch_extras *x, const struct hash128 *own,
                            sluice_put_cb cb, void *user, uint64_t created_ns)
{
    const struct sluice_record plain = {.key = r->key,
                                        .key_len = r->key_len,
                                        .data = r->data,
                                        .data_len = r->data_len,
                                        .hash = r->has_hash ? &r->hash : NULL};
    return producer_put(s->producer, &plain, x, own, cb, user, created_ns);
}

int pack_put(struct sluice_publisher_stream *s, const struct batch_record *r,
             const struct batch_extras *x, const struct hash128 *own, sluice_put_cb cb, void *user,
             uint64_t created_ns)
{
    struct sluice_producer *p = s->producer;
    bool keyed = r->key_len > 0 && r->key_len <= BATCH_KEY_MAX;
    if (s->core->options.aggregate_bytes == 0 || !p->open || p->error != 0 || !keyed) {
        return put_unaggregated(s, r, x, own, cb, user, created_ns);
    }
    if (p->stream->n_partitions > 0) { /* an aggregate would follow the hash ranges instead */
        pack_send(s, true);
        return put_unaggregated(s, r, x, own, cb, user, created_ns);
    }
    struct batch_record in = *r;
    if (producer_spreads(p)) {
        const struct sluice_record sizes = {.key_len = r->key_len, .data_len = r->data_len};
        int code = producer_turn(p, &sizes, x, &in.hash);
        if (code != 0) {
            return code;
        }
        in.has_hash = true;
    } else if (!r->has_hash && own != NULL) {
        in.hash = *own;
    } else if (!r->has_hash) {
        hash_key_of(r->key, r->key_len, &in.hash);
    }
    const struct hash128 hash = in.hash;
    struct queue *q = producer_route(p, &hash);
    if (x == NULL && utf8_valid((const char *)r->key, r->key_len) &&
        AGGREGATE_OVERHEAD + aggregate_record_size(&in) <= pack_limit(s)) {
        return pack_add(s, q, &in, &hash, cb, user, created_ns);
    }
    if (q->pack != NULL) { /* send the earlier records first, to preserve order */
        pack_send_one(q->pack);
    }
    return put_unaggregated(s, r, x, own, cb, user, created_ns);
}

/* ---- after a reshard ---- */

/* Adds each user record of `reader` to the aggregate of the shard that now covers its key. */
static void reroute_records(struct sluice_publisher_stream *s, struct aggregate_reader *reader,
                            const struct done_entry *entries, uint64_t created_ns)
{
    struct batch_record r;
    for (uint32_t i = 0; aggregate_next(reader, &r); i++) {
        struct hash128 hash;
        hash_keys_of(&r, 1, &hash);
        struct queue *q = producer_route(s->producer, &hash);
        int code = s->producer->error;
        if (code == 0) {
            code = pack_add(s, q, &r, &hash, entries[i].cb, entries[i].user, created_ns);
        }
        if (code != 0) {
            core_refuse(s->core, code, "", entries[i].cb, entries[i].user);
        }
    }
}

/* Returns true if all records of the aggregate still route to the same shard. */
static bool fits_one_shard(const struct sluice_producer *p, struct aggregate_reader *reader)
{
    struct aggregate_reader again = *reader;
    const struct queue *first = NULL;
    struct batch_record r;
    bool one = true;
    while (one && aggregate_next(&again, &r)) {
        struct hash128 hash;
        hash_keys_of(&r, 1, &hash);
        const struct queue *q = producer_route(p, &hash);
        one = first == NULL || q == first;
        first = q;
    }
    return one;
}

bool pack_recut(struct producer_hooks *h, const struct out_batch *b, uint32_t i,
                const struct batch_record *r)
{
    struct sluice_publisher_stream *s = container_of(h, struct sluice_publisher_stream, hooks);
    struct publisher_core *c = s->core;
    if (b->entries[i].cb != pack_done) {
        return false;
    }
    bool opened = aggregate_open(&c->reader, r->data, r->data_len);
    sluice_assert(opened); /* this file built the aggregate */
    if (fits_one_shard(s->producer, &c->reader)) {
        return false;
    }
    struct pack *old = b->entries[i].user, *pack, *next;
    reroute_records(s, &c->reader, old->entries, b->created_ns);
    /* Send immediately: later records of the old queue must follow these, and a flush may be
     * waiting for them. */
    LIST_FOREACH_SAFE(pack, &s->packs, others, next)
    {
        struct queue *q = pack->queue;
        if (q->state != QUEUE_CLOSED && s->producer->error == 0) {
            pack_send_one(pack);
            if (q->open != NULL) {
                producer_flush_follow(s->producer, q->open, b->flush_gen);
            }
        }
    }
    pack_release(c, old);
    return true;
}

void pack_closed(struct producer_hooks *h, struct queue *q)
{
    struct sluice_publisher_stream *s = container_of(h, struct sluice_publisher_stream, hooks);
    struct publisher_core *c = s->core;
    struct pack *old = q->pack;
    if (old == NULL) {
        return;
    }
    pack_finish(old);
    size_t size = aggregate_builder_size(&old->builder);
    uint8_t *bytes = xmalloc(size);
    aggregate_builder_write(&old->builder, bytes);
    bool opened = aggregate_open(&c->reader, bytes, size);
    sluice_assert(opened);
    reroute_records(s, &c->reader, old->entries, old->created_ns);
    free(bytes);
    pack_release(c, old);
}
