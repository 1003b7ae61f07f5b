/* firehose_impl.h: declarations shared by the Firehose operations. The call itself is in
 * server/aws/endpoint/call.h.
 *
 * A delivery stream is a job of kind DELIVERY. Its definition is read from the lane's cluster map,
 * and changed by native requests to the controller. The destination's configuration is also stored
 * with the job as AWS's JSON, so that descriptions return everything that was supplied, including
 * members without effect here, such as roles. */
#ifndef SLUICE_FIREHOSE_IMPL_H
#define SLUICE_FIREHOSE_IMPL_H

#include "server/aws/endpoint/call_jobs.h"

enum { FIREHOSE_ARN_SIZE = 512 };
enum { FIREHOSE_SPLUNK_BUFFER_S = 60 }; /* the default; other destinations have the native one */

/* ---- names (firehose_lookup.c) ---- */

/* Returns the job named by DeliveryStreamName, allocated in the call's arena. Returns NULL if the
 * call has been failed or will be rerun with a fresh map. */
const Sluice__JobInfo *firehose_delivery(struct call *c);
/* Returns the hidden stream that receives the delivery's direct puts, or NULL if the delivery reads
 * a source stream or is not ready. */
const struct map_stream *firehose_direct_stream(const struct call *c, const Sluice__JobInfo *job);
void firehose_arn(const struct call *c, const char *name, char out[FIREHOSE_ARN_SIZE]);
/* Fails the call with the AWS exception that corresponds to a native error. */
void firehose_error(struct call *c, const struct sluice_result *r);
/* Completion callback for most changes: sends an empty response, or the error. */
void firehose_on_changed(struct call *c, const struct sluice_result *r);
/* Copies the request's Tags to the call's arena. Returns false if the call has been failed. */
bool firehose_tags(struct call *c, Sluice__Tag ***tags, size_t *n);

/* ---- destinations (firehose_tree.c) ----
 * A destination's configuration in AWS's format, as a tree of values (aws_value.h). */

struct firehose_destination {
    /* the request member that holds it, such as AWS_M_ExtendedS3DestinationConfiguration */
    enum aws_member_id member;
    const struct aws_value *v;
    const struct aws_value *source; /* KinesisStreamSourceConfiguration; NULL for direct puts */
    /* direct puts are reported as encrypted; the key is a setting of their hidden stream */
    bool encrypted;
    unsigned created_level; /* as in JobInfo; set before the conversion to native settings */
};
/* Extracts the destination from the input of a CreateDeliveryStream. Fails the call and returns
 * false if there is none, more than one, or an unsupported one. */
bool destination_parse(struct call *c, const struct aws_value *input,
                       struct firehose_destination *out);
/* Fails the call and returns false if a configuration or update in a request has members that
 * cannot be honored. Stored configurations may have them, because releases accepted them. */
bool destination_check_request(struct call *c, const struct aws_value *v);
/* Applies the call's UpdateDestination request to *d. Returns the request's member with the
 * update, or NULL if the call has been failed. */
const struct aws_value *destination_apply_update(struct call *c, struct firehose_destination *d);
/* Serializes the CreateDeliveryStream input that would create this delivery, without secrets, as
 * JSON in the call's arena. Returns false if the call has been failed. */
bool destination_pack(struct call *c, const char *name, const struct firehose_destination *d,
                      ProtobufCBinaryData *out);
/* Decodes a CreateDeliveryStream input from destination_pack() in place. If `text` is empty,
 * describes the job's native settings. Returns NULL if the call has been failed. */
const struct aws_value *destination_unpack(struct call *c, const Sluice__JobInfo *job,
                                           ProtobufCBinaryData text);

/* ---- endpoints (firehose_endpoint.c) ---- */

/* Fails the call and returns false if the configuration or update `v` names another server than
 * the one to which `d` would write. `stored` is NULL for a new delivery. */
bool destination_check_endpoint(struct call *c, const struct aws_value *v,
                                const Sluice__JobInfo *stored, const Sluice__Delivery *d);

/* ---- settings (firehose_settings.c) ---- */

/* Native settings of a delivery, and the connection (address and secret) that the request supplied
 * with it. Lives in the call's arena. */
struct firehose_settings {
    Sluice__Delivery delivery;
    Sluice__Connection connection; /* has kind ANY if the request supplied none */
};
/* Converts a destination to native settings. Returns NULL if the call has been failed. */
struct firehose_settings *firehose_settings(struct call *c, const struct firehose_destination *d);
enum { FIREHOSE_ROTATIONS = 5 };
/* AWS's names of the values of DeliveryIndex.Rotation */
extern const char *const firehose_rotations[FIREHOSE_ROTATIONS];
/* Returns why an option for the Parquet schema cannot be honored, or NULL. */
const char *firehose_schema_problem(const struct firehose_destination *d);
/* Returns the type of a processor that the destination has more than once, or NULL. */
const char *firehose_find_repeated_processor(const struct aws_value *destination);

/* ---- updates (firehose_update.c) ---- */

/* Returns a delivery's current configuration: the stored one, or the native description if there
 * is none or a native update has outdated it. Returns false if the call has been failed. */
bool destination_load(struct call *c, const Sluice__JobInfo *job, struct firehose_destination *d);
/* Makes `after` the stored settings with the differences between `before` and `after`. */
void firehose_settings_merge(const Sluice__Delivery *stored, const struct firehose_settings *before,
                             struct firehose_settings *after);

/* Writes the CreateDeliveryStream input, as JSON, that corresponds to a natively created
 * delivery. */
void firehose_write_native(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job);

/* ---- one function per operation ---- */
#define X(name) void firehose_##name(struct call *c);
AWS_FIREHOSE_OPERATIONS(X)
#undef X

#endif
