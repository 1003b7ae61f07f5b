/* unpack.h: the records of stored batches, for those who deliver them: the reader, `sluice tail`, `sluice bench push`. */
#ifndef SLUICE_UNPACK_H
#define SLUICE_UNPACK_H

#include "client/sluice.h"

/* The further kinds of batches that unpack_batch() decodes: enum batch_accepts. */
#define UNPACK_ACCEPTS (BATCH_ACCEPTS_SPARSE | BATCH_ACCEPTS_ZSTD)

/* Memory that is used again from batch to batch. Starts as zeroes. */
struct unpacker {
    void *scratch;
    size_t scratch_size;
    struct batch_record *v;
    uint32_t cap;
    struct batch_extras *extras;
    uint64_t end; /* the offset after the last batch, which may end with absent offsets */
};
void unpacker_free(struct unpacker *u);
/* The records of the batch at `data` with offsets in [from, until). The batch is whole and was checked before (as what a subscription or a fetch delivers): *len is its
 * length. Sets time_ms, n, v and extras of *out, valid until the next call.
 * The records of a sparse batch need not be consecutive, and there may be none.
 * 0, or SLUICE_E_MEMORY or SLUICE_E_CORRUPT and *why. */
int unpack_batch(struct unpacker *u, const uint8_t *data, uint64_t from, uint64_t until, struct sluice_records *out, uint32_t *len, const char **why);
/* Removes the first run of consecutive offsets from `rest`, and returns it. */
struct sluice_records unpack_take_run(struct sluice_records *rest);
/* Returns the extras of all records of a batch, which point into it. The caller frees the array.
 * Returns NULL if they are malformed. */
struct batch_extras *unpack_extras(const struct batch_header *h, const uint8_t *batch);

#endif
