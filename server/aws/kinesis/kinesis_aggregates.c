/* kinesis_aggregates.c: puts the records of the Kinesis Producer Library (KPL) to a stream with
 * distribution KAFKA.
 *
 * The KPL groups records by hash range, and states each one's MD5 as an explicit hash key. Such a
 * hash key is no choice of the user, so it is ignored, and aggregates are split into their user
 * records. The KPL sends a record again if the response names a shard that it did not predict, so
 * the response names the shard of the hash range. */
#include "client/lib/aggregate.h"
#include "server/aws/kinesis/kinesis_put.h"

static bool is_hash_of_key(const struct hash128 *hash, const void *key, size_t key_len)
{
    struct hash128 own;
    hash_key_of(key, key_len, &own);
    return hash_compare(hash, &own) == 0;
}

/* Returns true if the data is an aggregate whose user records can all be stored on their own. */
static bool can_split(const struct sluice_record *r)
{
    struct aggregate_reader reader = {0};
    struct batch_record user;
    bool valid = aggregate_open(&reader, r->data, r->data_len);
    while (valid && aggregate_next(&reader, &user)) {
        valid = user.key_len > 0 && user.key_len <= BATCH_KEY_MAX;
    }
    aggregate_reader_deinit(&reader);
    return valid;
}

void put_slot_follow_partitions(struct put_slot *slot, const struct map_stream *s,
                                const struct sluice_record *r)
{
    slot->splits = can_split(r);
    if (!slot->splits && !(slot->has_hash && is_hash_of_key(&slot->hash, r->key, r->key_len))) {
        return;
    }
    if (!slot->has_hash) {
        hash_key_of(r->key, r->key_len, &slot->hash);
    }
    const struct map_shard *predicted = cluster_map_route(s, &slot->hash);
    slot->has_hash = false;
    slot->has_predicted = predicted != NULL;
    slot->predicted = predicted != NULL ? predicted->shard : 0;
}

int put_feed_aggregate(struct put_call *p, struct sluice_producer *producer,
                       const struct sluice_record *r, sluice_put_cb done)
{
    struct aggregate_reader reader = {0};
    struct batch_record user;
    bool opened = aggregate_open(&reader, r->data, r->data_len);
    sluice_assert(opened);
    int code = 0;
    for (uint32_t i = 0; code == 0 && aggregate_next(&reader, &user); i++) {
        if (i < p->next_user_record) {
            continue;
        }
        bool chosen = user.has_hash && !is_hash_of_key(&user.hash, user.key, user.key_len);
        const struct sluice_record one = {.key = user.key,
                                          .key_len = user.key_len,
                                          .data = user.data,
                                          .data_len = user.data_len,
                                          .hash = chosen ? &user.hash : NULL};
        p->pending++;
        code = sluice_producer_put(producer, &one, done, &p->slots[p->next]);
        p->pending -= code != 0;
        p->next_user_record += code == 0;
    }
    aggregate_reader_deinit(&reader);
    p->next_user_record = code == SLUICE_E_BUSY ? p->next_user_record : 0;
    return code;
}
