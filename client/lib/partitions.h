/* partitions.h: distribution KAFKA, which sends a key to the same shard as Kafka's Java client.
 *
 * A record gets an explicit hash key at the very start of its partition's shard. The lower child of
 * a split continues the partition, so a record that must move stays in its partition, in order. */
#ifndef SLUICE_CLIENT_PARTITIONS_H
#define SLUICE_CLIENT_PARTITIONS_H

#include "client/sluice.h"

struct env_timer;
struct stream;

enum { PARTITION_NONE = -1, PARTITIONS_MAX = 1 << 20 };

/* Returns Kafka's hash of a key. Its lower 31 bits, modulo the count, are the key's partition. */
uint32_t partitions_murmur2(const void *key, size_t n);

/* Returns the one of n partitions to which every writer sends this record, or PARTITION_NONE if it
 * follows the hash ranges: it has an explicit hash key, or is an aggregate. `x` may be NULL.
 * *number is the hash to use for a null key, and becomes the record's number for hash_within(). */
int32_t partitions_choose(const struct sluice_record *r, const struct batch_extras *x, uint32_t n,
                          uint32_t *number);
/* Returns how often a writer must fetch the stream's map to notice added partitions. */
uint64_t partitions_poll_ms(const struct stream *s);

/* Sets the stream's table of partitions, after its shards were taken from `info`. */
void partitions_update(struct stream *s, const Sluice__StreamInfo *info);

/* Computes the record's hash key, and points r->hash to it if it must be stored. Returns 0;
 * SLUICE_E_BUSY if the record must wait for a newer shard map; or SLUICE_E_NOT_READY after the
 * delivery timeout. */
int partitions_route(struct sluice_producer *p, struct sluice_record *r,
                     const struct batch_extras *x, struct hash128 *hash);

/* Starts to poll the map if the producer's stream has distribution KAFKA. */
void partitions_follow(struct sluice_producer *p);
/* The callback of the producer's map_timer. */
void partitions_poll(struct env_timer *t);

/* For nodes, which learn of changes first: in the map with this version, keys are distributed over
 * n partitions, or by hash range if n is 0. Puts wait until the producer's map agrees. */
void partitions_expect(struct sluice_producer *p, uint32_t n, uint64_t map_version);

#endif
