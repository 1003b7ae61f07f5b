/* call_roles.h: finds a job's roles in requests of Lambda, Firehose and Kinesis Data Analytics. */
#ifndef SLUICE_ENDPOINT_CALL_ROLES_H
#define SLUICE_ENDPOINT_CALL_ROLES_H

#include "server/aws/endpoint/call.h"

/* Sets job->role to the first role in the member `source` of the JSON `configuration`, and
 * job->output_role to the first one in the member `output`. An `output` of NULL means all other
 * members. Returns false if the call has failed. */
bool call_name_roles(struct call *c, Sluice__JobInfo *job, ProtobufCBinaryData configuration,
                     const char *source, const char *output);
/* Sets job->role from the member Role of a Lambda request, if it has one. Returns false if the call
 * has failed. */
bool call_name_function_role(struct call *c, Sluice__JobInfo *job);

#endif
