/* firehose_impl.h: what the operations of Firehose share, beside the call itself (server/aws/endpoint/call.h).
 *
 * A delivery stream is a job of kind DELIVERY. Its definition comes from the lane's map; changes are native requests to the
 * controller. What a call says of its destination is kept as AWS's JSON beside the job's settings, so that descriptions have
 * all that was said, also what means nothing here, such as roles. */
#ifndef SLUICE_FIREHOSE_IMPL_H
#define SLUICE_FIREHOSE_IMPL_H

#include "server/aws/endpoint/call_jobs.h"

enum { FIREHOSE_ARN_SIZE = 512, FIREHOSE_ADDRESS_MAX = 1024 };

/* ---- names (firehose_lookup.c) ---- */

/* By the member DeliveryStreamName; in the call's arena. NULL: answered, or the operation runs once more with a fresh map. */
const Sluice__JobInfo *firehose_delivery(struct call *c);
/* The stream that takes the delivery's direct puts; NULL: it reads another stream, or is not ready. */
const struct map_stream *firehose_direct(const struct call *c, const Sluice__JobInfo *job);
void firehose_arn(const struct call *c, const char *name, char out[FIREHOSE_ARN_SIZE]);
/* What came of a native request in AWS's words. */
void firehose_error(struct call *c, const struct sluice_result *r);
/* The usual end: an empty answer, or the error. */
void firehose_changed(struct call *c, const struct sluice_result *r);
/* The input's Tags in the arena. False: answered. */
bool firehose_tags(struct call *c, Sluice__Tag ***tags, size_t *n);
/* Puts the job's kind, name and account into a change. */
void firehose_job(const struct call *c, Sluice__JobInfo *job, char *name);

/* ---- destinations (firehose_tree.c) ----
 * The configuration of a destination as AWS has it: a tree of values (aws_value.h). */

struct destination {
    enum aws_member_id member; /* AWS_M_ExtendedS3DestinationConfiguration, or its like */
    const struct aws_value *v;
    const struct aws_value *source; /* KinesisStreamSourceConfiguration; NULL: direct puts */
    bool encrypted; /* direct puts are to be called so. By which key, their stream knows */
};
/* The one that a CreateDeliveryStream gives. False: answered; none, several, or one that we do not have. */
bool destination_given(struct call *c, const struct aws_value *input, struct destination *out);
/* What UpdateDestination makes of it. False: answered. */
bool destination_updated(struct call *c, struct destination *d);
/* The whole input of a CreateDeliveryStream that would make such a delivery, without secrets: JSON in the arena. False: answered. */
bool destination_pack(struct call *c, const char *name, const struct destination *d,
                      ProtobufCBinaryData *out);
/* The same from a job, whoever made it. NULL: answered. */
const struct aws_value *destination_unpack(struct call *c, const Sluice__JobInfo *job);

/* ---- settings (firehose_settings.c) ---- */

/* A delivery, and the address with its secret that came with it, if one did. Lies in the arena. */
struct firehose_settings {
    Sluice__Delivery delivery;
    Sluice__Connection connection; /* kind ANY: none came */
};
/* From a destination. NULL: answered. */
struct firehose_settings *firehose_settings(struct call *c, const struct destination *d);
/* The other way, for deliveries that were made natively: the input of a CreateDeliveryStream as JSON. */
void firehose_write_native(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job);

/* ---- a function for each operation ---- */
#define X(name) void firehose_##name(struct call *c);
AWS_FIREHOSE_OPERATIONS(X)
#undef X

#endif
