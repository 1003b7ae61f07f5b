/* firehose_function.h: resolves the LambdaArn of a processor. */
#ifndef SLUICE_FIREHOSE_FUNCTION_H
#define SLUICE_FIREHOSE_FUNCTION_H

#include "server/aws/endpoint/call.h"

/* Shortens an ARN to NAME or NAME:QUALIFIER. Returns false if the call has failed or will be rerun
 * with a fresh map. */
bool firehose_resolve_function(struct call *c, struct aws_text *arn);

#endif
