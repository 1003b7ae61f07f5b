/* Extends the trim of a shard to its stream's compacted copy. */
#ifndef SLUICE_COPY_TRIM_H
#define SLUICE_COPY_TRIM_H

#include <stdbool.h>
#include <stdint.h>

struct shard;

typedef void (*copy_trim_cb)(int code, void *user);

/* Deletes the compacted records of the shard's partition that precede an offset of the shard. Call
 * it after the shard's own trim, because a pass can copy records until then. Returns false if there
 * is no copy. Otherwise it pins the shard until `cb` has run, in a later turn. */
bool copy_trim_start(struct shard *s, uint64_t offset, copy_trim_cb cb, void *user);

#endif
