/* Converts stored batches for a reader that does not decode their format. The results are dense
 * plain or LZ4 batches within the limits of every released client. The functions are pure. */
#ifndef SLUICE_BATCH_CONVERT_H
#define SLUICE_BATCH_CONVERT_H

#include "proto/batch.h"
#include "proto/util/cursor.h"

/* One reply. The caller sets the first group of fields, and frees out.data. */
struct batch_conversion {
    uint32_t accepts;  /* enum batch_accepts */
    bool lz4;          /* compresses the converted batches */
    bool strip_extras; /* removes the extras of converted batches */
    uint64_t horizon;  /* the records before it are deleted */
    uint64_t from;     /* the first record wanted */
    uint64_t limit;    /* no record from this offset on is wanted */
    size_t max_bytes;  /* before LZ4; only the first record may exceed it */

    struct out_buffer out;
    size_t used;          /* of max_bytes */
    uint64_t next_offset; /* after the last batch in `out` */
    bool partial;         /* `out` ends inside a stored batch */
    unsigned converted, stripped;
};

/* Returns true if the reader cannot get the batch as it is. A Kafka batch is also converted if its
 * start is deleted, so that those records are not sent. Without compression, where that is cheap,
 * it is converted if the reader starts inside it. The batch may be sealed. */
bool batch_needs_conversion(const struct batch_conversion *c, const void *batch);
/* Returns about how many bytes of max_bytes the batch takes, which may be sealed. A large Kafka
 * batch counts as the largest native one, since it is converted in parts. */
size_t batch_conversion_bytes(const struct batch_conversion *c, const void *batch);

/* Appends the unsealed batch of n bytes to c->out, converted if necessary. Returns 0,
 * SLUICE_E_CORRUPT or SLUICE_E_MEMORY. After an error or with c->partial, `out` and next_offset are
 * valid, but no further batch may be appended. */
int batch_convert(struct batch_conversion *c, const uint8_t *batch, size_t n);

#endif
