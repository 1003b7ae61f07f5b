/* function.h: the format of a function's code in its hidden stream, ">function:NAME". Shared by the
 * uploaders and readers of archives. No I/O.
 *
 *   record: key  = SHA-256 of the archive, 32 bytes
 *           data = offset in the archive, u64 big-endian | up to FUNCTION_PART_BYTES from there
 *
 * Each part begins at a multiple of FUNCTION_PART_BYTES, and all but the last are full. The parts
 * of an upload may be duplicated, in any order, and interleaved with those of other uploads. */
#ifndef SLUICE_PROTO_FUNCTION_H
#define SLUICE_PROTO_FUNCTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "sluice.pb-c.h"

enum {
    FUNCTION_HASH = 32,
    FUNCTION_PROCESSES_MAX = 1000,     /* maximum processes of one function on one worker */
    FUNCTION_ARCHIVE_MAX = 50 << 20,   /* maximum size of a zip archive, as in AWS Lambda */
    FUNCTION_UNPACKED_MAX = 250 << 20, /* maximum total size of an archive's unpacked files */
    FUNCTION_PART_BYTES = 512 << 10,
    FUNCTION_PART_HEAD = 8,
    FUNCTION_PART_MAX = FUNCTION_PART_HEAD + FUNCTION_PART_BYTES
};

enum { FUNCTION_DEFAULT_TIMEOUT_MS = 3000, FUNCTION_DEFAULT_MEMORY_MIB = 128 };
/* Return a function's timeout and memory, with Lambda's defaults for settings that are 0. */
static inline uint32_t function_timeout_ms(const Sluice__Function *f)
{
    return f->timeout_ms != 0 ? f->timeout_ms : FUNCTION_DEFAULT_TIMEOUT_MS;
}
static inline uint32_t function_memory_mib(const Sluice__Function *f)
{
    return f->memory_mib != 0 ? f->memory_mib : FUNCTION_DEFAULT_MEMORY_MIB;
}

/* Returns true if a file name from an archive stays inside the function's directory: it is not
 * empty, is relative, and has no ".." component. */
bool function_path_is_safe(const char *name, size_t n);

/* ---- writing ---- */

void function_hash(const void *archive, size_t size, uint8_t out[FUNCTION_HASH]);
/* Writes the record data for the part that begins at offset `at`. Returns its length, or 0 if `at`
 * is at or past the end of the archive. */
size_t function_part_write(const void *archive, size_t size, size_t at,
                           uint8_t out[FUNCTION_PART_MAX]);

/* ---- reading ---- */

/* An archive that is being reassembled from records. */
struct function_archive {
    uint8_t hash[FUNCTION_HASH];
    size_t size, missing; /* size of the archive, and bytes not received yet */
    /* malloc'ed buffer of `size` bytes, complete when `missing` is 0. The caller may take it and
     * set this to NULL */
    uint8_t *data;
    bool received[FUNCTION_ARCHIVE_MAX / FUNCTION_PART_BYTES]; /* which parts have been received */
};
/* Prepares to reassemble the archive that `code` describes. Returns false if its size or hash
 * length is invalid. */
bool function_archive_init(struct function_archive *a, const Sluice__FunctionCode *code);
void function_archive_deinit(struct function_archive *a);
/* Adds one record, ignoring those of other uploads. Returns true once the archive is complete and
 * has the right hash. If it is complete with a wrong hash, starts over, since a later upload may be
 * intact. */
bool function_archive_add(struct function_archive *a, const void *key, size_t key_len,
                          const void *data, size_t len);

#endif
