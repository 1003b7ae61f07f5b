/* function_archive.c: see function.h. */
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/function.h"

_Static_assert(FUNCTION_ARCHIVE_MAX % FUNCTION_PART_BYTES == 0, "the last part has a place, too");

bool function_path_is_safe(const char *name, size_t n)
{
    if (n == 0 || name[0] == '/') {
        return false;
    }
    for (size_t at = 0; at < n;) {
        const char *slash = memchr(name + at, '/', n - at);
        size_t part = slash != NULL ? (size_t)(slash - name) - at : n - at;
        if (part == 2 && memcmp(name + at, "..", 2) == 0) {
            return false;
        }
        at += part + 1;
    }
    return true;
}

void function_hash(const void *archive, size_t size, uint8_t out[FUNCTION_HASH])
{
    int ok = EVP_Digest(archive, size, out, NULL, EVP_sha256(), NULL);
    sluice_assert(ok == 1);
}

size_t function_part_write(const void *archive, size_t size, size_t at,
                           uint8_t out[FUNCTION_PART_MAX])
{
    sluice_assert(at % FUNCTION_PART_BYTES == 0);
    if (at >= size) {
        return 0;
    }
    size_t n = min_u64(size - at, FUNCTION_PART_BYTES);
    for (unsigned i = 0; i < FUNCTION_PART_HEAD; i++) {
        out[i] = (uint8_t)((uint64_t)at >> (56 - 8 * i));
    }
    memcpy(out + FUNCTION_PART_HEAD, (const uint8_t *)archive + at, n);
    return FUNCTION_PART_HEAD + n;
}

bool function_archive_init(struct function_archive *a, const Sluice__FunctionCode *code)
{
    *a = (struct function_archive){.size = code->size, .missing = code->size};
    if (code->size == 0 || code->size > FUNCTION_ARCHIVE_MAX || code->sha256.len != FUNCTION_HASH) {
        return false;
    }
    memcpy(a->hash, code->sha256.data, FUNCTION_HASH);
    a->data = xmalloc(a->size);
    return true;
}

void function_archive_deinit(struct function_archive *a)
{
    free(a->data);
    a->data = NULL;
}

bool function_archive_add(struct function_archive *a, const void *key, size_t key_len,
                          const void *data, size_t len)
{
    const uint8_t *p = data;
    uint64_t at = 0;
    if (a->missing == 0 || key_len != FUNCTION_HASH || memcmp(key, a->hash, FUNCTION_HASH) != 0 ||
        len <= FUNCTION_PART_HEAD) {
        return false;
    }
    for (unsigned i = 0; i < FUNCTION_PART_HEAD; i++) {
        at = at << 8 | p[i];
    }
    size_t n = len - FUNCTION_PART_HEAD, part = at / FUNCTION_PART_BYTES;
    if (at >= a->size || at % FUNCTION_PART_BYTES != 0 || a->received[part] ||
        n != min_u64(a->size - at, FUNCTION_PART_BYTES)) {
        return false;
    }
    memcpy(a->data + at, p + FUNCTION_PART_HEAD, n);
    a->received[part] = true;
    a->missing -= n;
    uint8_t hash[FUNCTION_HASH];
    if (a->missing > 0) {
        return false;
    }
    function_hash(a->data, a->size, hash);
    if (memcmp(hash, a->hash, sizeof hash) == 0) {
        return true;
    }
    memset(a->received, 0, sizeof a->received);
    a->missing = a->size;
    return false;
}
