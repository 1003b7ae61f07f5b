/* firehose_builder.h: the state of a conversion from AWS's format to native settings. The first
 * error fails the call, and the remaining steps then have no effect. */
#ifndef SLUICE_FIREHOSE_BUILDER_H
#define SLUICE_FIREHOSE_BUILDER_H

#include "server/aws/firehose/firehose_impl.h"

struct delivery_builder {
    struct call *call;
    struct firehose_settings *out;
    bool failed; /* the call has been failed */
    /* scratch memory that builder_alloc() returns after a failure, so that callers need no
     * checks */
    _Alignas(16) uint8_t spare[1024];
};

/* Both allocate in the call's arena, and never return NULL. */
char *builder_copy_text(struct delivery_builder *b, struct aws_text t);
void *builder_alloc(struct delivery_builder *b, size_t n);
/* Fails the call with InvalidArgumentException. */
void builder_fail(struct delivery_builder *b, const char *err);

/* Applies the ProcessingConfiguration of the destination `v`, whose other settings are complete. */
void builder_apply_processors(struct delivery_builder *b, const struct aws_value *v);

#endif
