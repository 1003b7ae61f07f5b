/* batch_types.h: copies the types of decoded records, which a decoder may discard at any time, into
 * a batch's arena. Records with equal types share one copy. */
#ifndef SLUICE_DELIVERY_BATCH_TYPES_H
#define SLUICE_DELIVERY_BATCH_TYPES_H

#include "client/formats/formats.h"
#include "client/worker/delivery/batch.h"

enum { BATCH_TYPES_RECENT = 64 };

/* Zero-initialize it. It must not outlive the copies. */
struct batch_types {
    const struct format_column *recent[BATCH_TYPES_RECENT];
    size_t n_copies;
    /* the previous record's types */
    uint64_t version;
    const struct format_column *key, *value;
};

/* Sets the key_type and value_type of `out` to copies of the result's. */
void batch_types_copy(struct batch_types *types, struct batch *b,
                      const struct format_result *result, struct record_decoding *out);

#endif
