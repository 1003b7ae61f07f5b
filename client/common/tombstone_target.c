/* tombstone_target.c: see tombstone_target.h. */
#include "client/common/tombstone_target.h"

#include <string.h>

#include "client/common/record_key.h"
#include "proto/base.h"
#include "proto/util/str.h"

bool shard_info_has_hash(const Sluice__ShardInfo *shard, const struct hash128 *hash)
{
    const ProtobufCBinaryData first = shard->hash_first, last = shard->hash_last;
    return str_compare_bytes(first.data, first.len, hash->b, sizeof hash->b) <= 0 &&
           str_compare_bytes(hash->b, sizeof hash->b, last.data, last.len) <= 0;
}

bool tombstone_needs_search(const Sluice__StreamInfo *s)
{
    /* With distribution auto, a key has no partition. */
    return !s->spread && (s->n_shards > 1 || record_keys_are_decoded(s->formats));
}

static const Sluice__ShardInfo *find_open_shard(const Sluice__StreamInfo *s,
                                                const struct hash128 *hash)
{
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->open && shard_info_has_hash(s->shards[i], hash)) {
            return s->shards[i];
        }
    }
    return NULL;
}

static struct hash128 get_first_hash(const Sluice__ShardInfo *shard)
{
    struct hash128 hash = {0};
    memcpy(hash.b, shard->hash_first.data, min_u64(shard->hash_first.len, sizeof hash.b));
    return hash;
}

/* Chooses the shard that continues a record's key: by the key's hash if that has placed the record,
 * and otherwise by its partition. An idle partition is continued by its merged shard.
 *
 * A key that a split has moved gets no delete record in its former partition. Readers of sibling
 * shards have no order, so that record could delete a later value of the key. */
static struct tombstone_target choose_target(const Sluice__StreamInfo *s, uint32_t shard,
                                             const struct batch_record *r)
{
    struct tombstone_target target = {0};
    const Sluice__ShardInfo *holder = NULL;
    for (size_t i = 0; i < s->n_shards; i++) {
        holder = s->shards[i]->shard == shard ? s->shards[i] : holder;
    }
    sluice_assert(holder != NULL);
    hash_key_of(r->key, r->key_len, &target.hash);
    target.is_hashed =
        !s->by_partition && !r->has_hash && shard_info_has_hash(holder, &target.hash);
    if (!target.is_hashed) {
        target.hash = r->has_hash ? r->hash : get_first_hash(holder);
    }
    for (size_t i = 0; !target.is_hashed && s->partitions > 0 && i < s->n_shards; i++) {
        const Sluice__ShardInfo *x = s->shards[i];
        if (x->open && x->partition == holder->partition && !shard_info_has_hash(x, &target.hash)) {
            target.hash = get_first_hash(x);
        }
    }
    target.shard = find_open_shard(s, &target.hash);
    return target;
}

static struct text_span copy_key(struct arena *arena, const void *p, size_t n)
{
    char *copy = p != NULL ? arena_alloc(arena, n + 1) : NULL;
    return (struct text_span){copy != NULL ? memcpy(copy, p, n) : NULL, n};
}

void tombstone_target_add(struct tombstone_target **list, struct arena *arena,
                          const Sluice__StreamInfo *s, const struct tombstone_match *match)
{
    const struct batch_record *r = match->record;
    const struct batch_extras *x = match->extras;
    if (batch_key_is_null(r->key, r->key_len)) {
        return;
    }
    struct tombstone_target target = choose_target(s, match->shard, r);
    for (const struct tombstone_target *e = *list; e != NULL; e = e->next) {
        if (e->shard == target.shard &&
            str_compare_bytes(e->key.p, e->key.n, r->key, r->key_len) == 0) {
            return;
        }
    }
    target.key = copy_key(arena, r->key, r->key_len);
    target.kafka_key = x != NULL ? copy_key(arena, x->key, x->key_len) : (struct text_span){0};
    target.next = *list;
    *list = memcpy(arena_alloc(arena, sizeof target), &target, sizeof target);
}

void tombstone_target_apply(const struct tombstone_target *target, struct sluice_record *r,
                            struct batch_extras *x)
{
    r->key = target->key.p;
    r->key_len = target->key.n;
    r->hash = target->is_hashed ? NULL : &target->hash;
    x->key = (const uint8_t *)target->kafka_key.p;
    x->key_len = (uint32_t)target->kafka_key.n;
}
