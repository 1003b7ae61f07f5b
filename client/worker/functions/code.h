/* code.h: a cache of functions' unpacked code in a directory of the worker. Functions with the same
 * code share one copy.
 *
 * The cache has a size limit. Code that no process uses is evicted when space is needed, least
 * recently used first. The cache is emptied when the worker starts, because a crash may have left
 * partial files. */
#ifndef SLUICE_FUNCTION_CODE_H
#define SLUICE_FUNCTION_CODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/atomic_pool.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct code_cache;
struct code;

enum { CODE_FILES_MAX = 100000 };

/* Opens and empties the cache, creating its directory if necessary. Returns NULL and fills `err` on
 * failure. */
struct code_cache *code_cache_open(const char *directory, uint64_t max_bytes, char err[ERR_MAX]);
void code_cache_close(struct code_cache *c);

/* Archives that are unpacked in order into one directory. */
struct code_layers {
    size_t n;
    /* Like code_source.fetch, for archive i; also sets its size. */
    uint8_t *(*fetch)(void *user, size_t i, size_t *len, char err[ERR_MAX]);
    void *user;
};

struct code_source {
    const Sluice__FunctionCode *code;
    /* Fetches the archive and verifies its hash. Returns `code->size` bytes, which the caller
     * frees, or NULL with a message in `err`. */
    uint8_t *(*fetch)(void *user, char err[ERR_MAX]);
    void *user;
    const struct code_layers *layers; /* if not NULL, replaces `fetch`; `code` is only the key */
    struct tenant_key tenant;
};
/* Returns the bytes of the code that is in use, and therefore cannot be evicted. */
const struct atomic_pool *code_cache_get_pinned(const struct code_cache *c);
/* Returns a reference to the unpacked code, after fetching and unpacking it if it is not cached.
 * Concurrent callers for the same code wait. Returns NULL and fills `err` on failure.
 * Thread-safe. */
struct code *code_acquire(struct code_cache *c, const struct code_source *s, char err[ERR_MAX]);
const char *code_directory(const struct code *c);
/* Releases a reference from code_acquire(). `code` may be NULL. */
void code_release(struct code_cache *c, struct code *code);

/* Unpacks a zip archive into an empty directory, preserving the executable bit. Rejects names and
 * symbolic links that lead outside it. Returns false and fills `err` on failure, which may leave
 * some files behind. */
bool code_unpack(const void *archive, size_t len, const char *directory, uint64_t *bytes,
                 char err[ERR_MAX]);
/* Like code_unpack(). Later files and links replace earlier ones, and the limits apply to the
 * sum. */
bool code_unpack_layers(const struct code_layers *layers, const char *directory, uint64_t *bytes,
                        char err[ERR_MAX]);
/* Removes a directory recursively. */
void code_remove(const char *directory);

#endif
