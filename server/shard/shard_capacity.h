/* shard_capacity.h: the token buckets of a shard's throughput limits.
 *
 * A provisioned shard has the cluster's rates, and saves one second of them. An on-demand shard
 * saves `saved-capacity-s` seconds, and starts with all of them. While splits cannot help Kafka
 * producers, its rates are its share of what the stream's maximum of shards would provide.
 *
 * Kafka's puts are never refused, because a retry could reorder them. They overdraw the limit on
 * bytes, and their front slows the producer down. Meanwhile, other puts keep half of the rate.
 *
 * All of this follows from the map and the settings, so a new leader needs no state. */
#ifndef SLUICE_SHARD_CAPACITY_H
#define SLUICE_SHARD_CAPACITY_H

#include <stdbool.h>
#include <stdint.h>

#include "server/quota.h"
#include "server/shard/debt_shares.h"

struct put;
struct request;
struct shard;
struct shard_batches;

/* All zero before the first use, and after a change of the settings. */
struct shard_capacity {
    struct quota bytes, records;                           /* for puts */
    struct quota read_calls, read_payload, position_calls; /* for reads with `shared` */
    struct quota reserve; /* the bytes that other puts may use while `overdrawn` */
    bool overdrawn;       /* a Kafka put has overdrawn `bytes`, which has admitted no other since */
    struct debt_shares shares; /* of the debt of `bytes` */
    bool on_demand;
    uint64_t map_version;
    uint64_t raised_until_ms; /* see map_scaling_raised_until_ms() */
    uint32_t percent;         /* the rates in effect, relative to the settings */
    uint32_t quota_shards;    /* see shard_quota_raised_share(); valid until `quota_due_ms` */
    uint64_t quota_due_ms;
};

/* Returns the time until the write limits admit the put, or 0 if they do now. A put from a Kafka
 * front counts only by its bytes. */
uint64_t shard_capacity_put_wait_ms(struct shard *s, const struct put *put);
/* Replies THROTTLED and returns true if a put with that time to wait must not be stored now. */
bool shard_capacity_refuses_put(struct shard *s, struct request *r, uint64_t wait_ms);
/* Counts a put, which the heat already includes, as throttled. */
void shard_capacity_count_throttled(struct shard *s, const struct put *put);
/* Charges an accepted put, even if that overdraws the limits. */
void shard_capacity_charge_put(struct shard *s, const struct put *put);
/* Returns the time until the limit on bytes has made up for the puts of this Kafka put's sender. */
uint32_t shard_capacity_debt_ms(struct shard *s, const struct put *put);

/* These take the bucket of a registered consumer, all zero at first, or NULL for shared readers. */

/* Returns the time until the limit on bytes admits a read, or 0 if it does now. */
uint64_t shard_capacity_read_wait_ms(struct shard *s, struct quota *consumer);
/* Charges a read of the records from `offset` on. Records that arrived while the limits were raised
 * are free afterwards, so that readers can finish their backlog. */
void shard_capacity_charge_read(struct shard *s, struct quota *consumer,
                                const struct shard_batches *b, uint64_t offset);

/* Brings the shard's own buckets up to date. Call it before using one of them directly. */
void shard_capacity_refresh(struct shard *s);
/* Frees its memory, and makes it all zero. */
void shard_capacity_reset(struct shard_capacity *c);

#endif
