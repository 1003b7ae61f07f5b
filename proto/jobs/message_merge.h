/* message_merge.h: compares and merges the settings of jobs, field by field. Pure. */
#ifndef SLUICE_JOBS_MESSAGE_MERGE_H
#define SLUICE_JOBS_MESSAGE_MERGE_H

#include "proto/jobs/field.h"

/* Returns the size of one value of the type in an unpacked message. */
size_t message_value_size(ProtobufCType type);
/* Compares the same field of two messages. A field whose parent is absent has its default. */
bool job_field_equals(struct job_field a, struct job_field b);

/* Each field that `changed` has in common with `base` takes its value from `stored`. Afterwards
 * `changed` points into `stored`, so it must be a message that does not own its contents. */
void job_message_merge(const ProtobufCMessage *stored, const ProtobufCMessage *base,
                       ProtobufCMessage *changed);

#endif
