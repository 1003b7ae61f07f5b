/* call_channel.h: finds the Kinesis channel that a call names. The channel with the ARN
 * "arn:aws:kinesis:REGION:ACCOUNT:channel/ID" is the delivery "channel.ID". */
#ifndef SLUICE_AWS_CALL_CHANNEL_H
#define SLUICE_AWS_CALL_CHANNEL_H

#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call_jobs.h"

#define CHANNEL_JOB_PREFIX "channel."

/* Writes the name of the delivery for a new channel. The id is the channel's name; a long one is
 * truncated and followed by a hash. */
void channel_format_job_name(struct aws_text channel, char out[JOB_NAME_MAX + 1]);
/* Returns the id of a job, or NULL if it is not a channel to S3. Accepts NULL. */
const char *channel_get_id(const Sluice__JobInfo *job);
void call_format_channel_arn(const struct call *c, const char *id, char out[AWS_ARN_SIZE]);

/* Returns the input's ChannelARN or ResourceARN. */
struct aws_text call_get_channel_arn(const struct call *c);
/* Returns true if the call is a tag operation whose ResourceARN has the form of a channel's. */
bool call_tags_channel(const struct call *c);
/* Returns the channel that ChannelARN or ResourceARN names, allocated in the call's arena. Returns
 * NULL, without failing the call, if c->account has no such channel. */
const Sluice__JobInfo *call_find_channel(struct call *c);
/* Returns the channel's tags in the call's arena, or NULL if the call has been failed. */
const struct map_resource *call_get_channel_tags(struct call *c, const Sluice__JobInfo *job);
/* Sets the resource that the call is authorized on. Returns false if the call has been failed. */
bool call_set_channel_resource(struct call *c, struct call_right *r);

#endif
