/* kinesis_put.h: calls that put records (kinesis_put.c), and the producers that they share (kinesis_producers.c): one for each stream and caller. */
#ifndef SLUICE_KINESIS_PUT_H
#define SLUICE_KINESIS_PUT_H

#include "server/aws/kinesis/kinesis_impl.h"

struct stream_producer;
struct put_call;

/* Of a record: its explicit hash key until it is handed over, then what became of it. */
struct put_slot {
    struct put_call *put;
    int code;
    uint32_t shard;
    bool unknown, has_hash;
    bool splits;        /* it is an aggregate, whose user records are put one by one */
    bool stored;        /* at least one of them is stored */
    bool has_predicted; /* the response names the shard `predicted`; see kinesis_aggregates.c */
    uint32_t predicted;
    union {
        struct hash128 hash;
        struct { uint64_t offset, time_ms; };
    };
    uint64_t shard_created_s;
};

/* In the call's arena; holds the call. */
struct put_call {
    void (*answer)(struct put_call *p); /* when all records are completed; not if the peer is gone */
    struct call *call;
    const struct aws_value *records; /* in the request: not to be looked at once the call is gone */
    struct put_slot *slots;
    uint32_t n, next, pending;       /* records; the next to be handed over; handed over and not completed */
    uint32_t next_user_record;       /* of record `next`, if that is split */
    bool feeding;
    uint64_t bytes;                  /* keys and data of all */
    uint32_t blocks;                 /* distribution AUTO: they go to the shards in turn, in so many equal blocks */
    char stream[NAME_MAX_LEN + 1];
    uint8_t stream_id[16];
    uint64_t began_ms;
    bool kms;                        /* it has a KMS key */
    /* kinesis_producers.c */
    struct stream_producer *producer;
    TAILQ_ENTRY(put_call) others_waiting;
    bool waiting;                            /* for room */
    uint64_t waits_since_ms;
    const char *quota_error;                 /* in the call's arena; NULL: none */
};

/* Returns true if a storage quota has refused the record. p->quota_error then explains that. */
bool put_is_over_quota(const struct put_call *p, const struct put_slot *slot);

/* Puts n records (structures with Data and perhaps PartitionKey) after all checks. slots: in the call's arena, with explicit hash keys, else zero. Firehose uses it, too. */
void put_begin(struct call *c, const struct map_stream *s, const struct aws_value *records, struct put_slot *slots, uint32_t n, uint64_t bytes, void (*answer)(struct put_call *p));

/* Hands records over as far as the producer takes them. False: no room, the rest waits. True: all are handed over or refused; p may be gone. */
bool put_feed(struct put_call *p, struct sluice_producer *producer);
/* What is not handed over yet ends with this code: surely nothing happened to it. p may be gone afterwards. */
void put_give_up(struct put_call *p, int code);
/* Returns the reason for a record's error code, or NULL if the code's own text is all there is. */
const char *put_explain_error(const struct put_call *p, int code);

/* kinesis_aggregates.c: prepares a record's slot for a stream with distribution KAFKA. */
void put_slot_follow_partitions(struct put_slot *slot, const struct map_stream *s,
                                const struct sluice_record *r);
/* Puts the remaining user records of record p->next. Returns 0 or the producer's code; after
 * SLUICE_E_BUSY, the next call continues. */
int put_feed_aggregate(struct put_call *p, struct sluice_producer *producer,
                       const struct sluice_record *r, sluice_put_cb done);

/* Sets p->producer to the caller's producer for the stream, or to NULL if the lane is at a limit.
 * Returns false if the call has failed. */
bool put_producer_choose(struct put_call *p, const struct map_stream *s);
/* Has that producer take the call's records, now and as capacity allows. */
void put_producer_use(struct put_call *p);
/* The call does not wait for room any more. Fine on one that does not. */
void put_producer_unwait(struct put_call *p);
/* All the call's records are completed. */
void put_producer_leave(struct put_call *p);

#endif
