/* kinesis_get.h: what GetShardIterator (kinesis_iterator.c), GetRecords (kinesis_get.c) and SubscribeToShard (kinesis_subscribe.c) share. */
#ifndef SLUICE_KINESIS_GET_H
#define SLUICE_KINESIS_GET_H

#include "server/aws/kinesis/kinesis_impl.h"

/* Seals it, issued now. False: answered. */
bool call_iterator_seal(struct call *c, struct aws_iterator *it, char out[AWS_ITERATOR_SIZE]);
/* The error of a read of a shard: its limits in AWS's words; others as call_native_error(). */
void call_read_error(struct call *c, int code, const char *message, uint32_t shard, const char *stream);

/* The settings of a stream that decide how its records are shown. */
struct record_style {
    bool kms; /* the stream has a KMS key now; what it had when the record came is not kept */
    bool key_is_optional; /* distribution AUTO, the only one in which Kinesis omits PartitionKey */
};
struct record_style kinesis_record_style(const struct kinesis *k, const uint8_t stream_id[16]);

/* What the records of a batch have in common in answers and events. */
struct record_place {
    uint32_t shard;
    uint64_t created_s, time_ms;
    struct record_style style;
    struct aws_object_prefix prefix; /* initially empty; encoded for the first record */
    size_t sequence_at;              /* position of the sequence number in `prefix` */
};

/* A record, and the key "ChildShards" with its list. Data of 512 bytes and more is only referred to in CBOR (aws_writer.h). */
void kinesis_write_record(struct aws_writer *w, struct record_place *at,
                          const struct batch_record *r);
void kinesis_write_children(struct aws_writer *w, const struct map_stream *s, const uint32_t *children, size_t n);
/* Does this map know all children of a shard that ended? If it lags behind, the end is told later: an end without children is taken for a deleted stream. */
bool kinesis_children_known(const struct map_stream *s, const uint32_t *children, size_t n);

/* Responds to GetRecords with an iterator at the first record that was put after a restore. */
void kinesis_resume_rewound(struct call *c, const struct aws_iterator *it, const char *stream);

/* Returns Fetch.previous_ms for a position at or just after a sequence number. */
static inline uint64_t kinesis_sequence_previous_ms(const struct seqno *q)
{
    return seqno_is_place(q) || q->offset == SEQNO_OFFSET_MAX ? 0 : q->time_s * 1000 + 999;
}

#endif
