/* firehose_write.h: serializes a tree of request values (aws_value.h), omitting its secrets. */
#ifndef SLUICE_FIREHOSE_WRITE_H
#define SLUICE_FIREHOSE_WRITE_H

#include "server/aws/aws_writer.h"

enum firehose_purpose {
    FIREHOSE_FOR_STORAGE, /* output that will be decoded again as a request */
    /* output for a description, which renames some members and adds defaults for absent ones */
    FIREHOSE_FOR_DESCRIPTION
};
void firehose_write(struct aws_writer *w, const struct aws_value *v, enum firehose_purpose purpose);
/* Writes the description of a destination under `key`. `token` is Splunk's, or NULL. */
void firehose_write_destination(struct aws_writer *w, const char *key, const struct aws_value *v,
                                const char *token);

#endif
