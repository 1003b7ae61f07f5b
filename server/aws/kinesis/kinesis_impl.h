/* kinesis_impl.h: what the operations of Kinesis share, beside the call itself (call.h): what inputs name, errors, the functions. */
#ifndef SLUICE_KINESIS_IMPL_H
#define SLUICE_KINESIS_IMPL_H

#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call.h"

/* ---- lookups in the lane's map (kinesis_lookup.c): what is found is valid in this turn ----
 * NULL or false: answered with the error that belongs to it; or, if this node may only not know it yet, the call waits for what the controller's leader knows, and
 * its operation runs once more from its beginning. So these come first in an operation. */
/* By StreamName or StreamARN. A stream that is being deleted is found too: see its status. */
const struct map_stream *call_stream(struct call *c);
/* The same, and it must be ACTIVE: else ResourceInUseException. */
const struct map_stream *call_active_stream(struct call *c);
/* A stream whose records may be written and read: ACTIVE or UPDATING; for others it is not there. */
bool stream_has_data(const struct map_stream *s);
const struct map_stream *call_data_stream(struct call *c);
/* Also UPDATING while shards for the warm throughput are still to come, though everything may be asked of the stream then. */
const char *stream_status_name(const struct call *c, const struct map_stream *s);
/* MiB/s of the warm throughput that the stream's open shards can take already. */
uint32_t stream_warm_now(const struct call *c, const struct map_stream *s);
/* A shard by the member's text; coming ones are not found. */
const struct map_shard *call_shard(struct call *c, const struct map_stream *s, struct aws_text id);
/* By ConsumerARN, or StreamARN and ConsumerName. */
bool call_consumer(struct call *c, const struct map_stream **s, const struct map_consumer **consumer);
/* By ResourceARN (or StreamName where the operation has that): a stream, or one of its consumers (*consumer else NULL). */
bool call_resource(struct call *c, const struct map_stream **s, const struct map_consumer **consumer);
void call_stream_arn(const struct call *c, const struct map_stream *s, char out[AWS_ARN_SIZE]);
void call_consumer_arn(const struct call *c, const struct map_stream *s, const struct map_consumer *consumer, char out[AWS_ARN_SIZE]);
/* "Stream S under account A not found." */
void call_no_stream(struct call *c, struct aws_text name);
/* call_dry_run() of a call that writes or reads the stream's records: its KMS key is looked at, too. */
bool call_dry_run_on(struct call *c, const struct map_stream *s);
/* A sequence number as an input gives it; false: none of ours. */
bool call_sequence_parse(struct aws_text text, struct seqno *out);
/* The stored key of a record that was put without PartitionKey: not UTF-8, so it is nobody's text. */
#define NO_PARTITION_KEY "\xff"
/* The text of a record's sequence number. */
void call_sequence(char text[SEQNO_TEXT_MAX], uint64_t created_s, uint32_t shard, uint64_t offset, uint64_t time_ms);

/* The exception for a stream whose KMS key cannot be used; NONE: the code says something else. */
enum aws_error kinesis_key_error(int code);
/* The error of a native request, in AWS's words. stream: its name as the call gave it, or NULL. */
void call_native_error(struct call *c, int code, const char *message, struct aws_text stream);
/* The usual done: an empty answer, or the error. */
void call_native_empty(struct call *c, const struct sluice_result *r);

/* ---- a function for each operation, in the file of its topic; the table is in kinesis_operations.c ---- */
#define X(name) void kinesis_##name(struct call *c);
AWS_KINESIS_OPERATIONS(X)
#undef X

#endif
