/* function.h: how a function's code lies in its hidden stream, ">function:NAME". Shared by whoever uploads an
 * archive and whoever reads it. Pure.
 *
 *   record: key  = SHA-256 of the archive, 32 bytes
 *           data = place in the archive, u64 big-endian | up to FUNCTION_PART_BYTES bytes from there on
 *
 * Each part begins at a multiple of FUNCTION_PART_BYTES, and all but the last are full. The parts of an upload
 * may come twice, in any order, and between those of other uploads. */
#ifndef SLUICE_PROTO_FUNCTION_H
#define SLUICE_PROTO_FUNCTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "sluice.pb-c.h"

enum {
    FUNCTION_HASH = 32,
    FUNCTION_PROCESSES_MAX = 1000,     /* of a function, on one worker */
    FUNCTION_ARCHIVE_MAX = 50 << 20,   /* of a zip archive, as AWS has it */
    FUNCTION_UNPACKED_MAX = 250 << 20, /* and of its files */
    FUNCTION_PART_BYTES = 512 << 10,
    FUNCTION_PART_HEAD = 8,
    FUNCTION_PART_MAX = FUNCTION_PART_HEAD + FUNCTION_PART_BYTES
};

enum { FUNCTION_DEFAULT_TIMEOUT_MS = 3000, FUNCTION_DEFAULT_MEMORY_MIB = 128 };
/* What holds for a function that says nothing of it: Lambda's defaults. */
static inline uint32_t function_timeout_ms(const Sluice__Function *f)
{
    return f->timeout_ms != 0 ? f->timeout_ms : FUNCTION_DEFAULT_TIMEOUT_MS;
}
static inline uint32_t function_memory_mib(const Sluice__Function *f)
{
    return f->memory_mib != 0 ? f->memory_mib : FUNCTION_DEFAULT_MEMORY_MIB;
}

/* Does a file of that name in an archive lie in the function's folder? It has a name, which is relative and without "..". */
bool function_path_stays(const char *name, size_t n);

/* ---- writing ---- */

void function_hash(const void *archive, size_t size, uint8_t out[FUNCTION_HASH]);
/* The data of the record for the part that begins at `at`. Returns its length; 0: the archive ends before. */
size_t function_part_write(const void *archive, size_t size, size_t at,
                           uint8_t out[FUNCTION_PART_MAX]);

/* ---- reading ---- */

/* An archive that comes together from records. */
struct function_archive {
    uint8_t hash[FUNCTION_HASH];
    size_t size, missing; /* bytes */
    uint8_t
        *data; /* malloc'ed, `size` bytes: whole when nothing is missing. May be taken (set NULL) */
    bool there[FUNCTION_ARCHIVE_MAX / FUNCTION_PART_BYTES]; /* by parts */
};
/* False: no code has that size or hash. */
bool function_archive_init(struct function_archive *a, const Sluice__FunctionCode *code);
void function_archive_deinit(struct function_archive *a);
/* Takes one record; those of other uploads are passed over. True: it is whole, and has the right hash. If all
 * parts are there and the hash is wrong, it begins anew: a later upload may be right. */
bool function_archive_take(struct function_archive *a, const void *key, size_t key_len,
                           const void *data, size_t len);

#endif
