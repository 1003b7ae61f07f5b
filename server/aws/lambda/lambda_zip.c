/* lambda_zip.c: checks a zip archive's central directory, so that a function does not get code that
 * no worker can unpack. Pure.
 *
 * Workers validate the archive again when they unpack it, because code can also arrive through the
 * native API. */
#include <string.h>

#include "proto/base.h"
#include "proto/function.h"
#include "server/aws/lambda/lambda_impl.h"

enum {
    END_SIZE = 22, /* size of the end-of-central-directory record, which a comment may follow */
    COMMENT_MAX = 65535,
    ENTRY_SIZE = 46, /* size of a central directory entry, without the name that follows it */
    ENCRYPTED = 1,
    /* this entry count marks a ZIP64 archive, which is left to the workers to check */
    ZIP64_ENTRIES = 0xffff
};

static const char corrupt_message[] =
    "Could not unzip uploaded file. Please check your file, then try to upload again.";

static const uint8_t *find_end(const uint8_t *p, size_t n)
{
    for (size_t back = END_SIZE; back <= n && back <= END_SIZE + COMMENT_MAX; back++) {
        if (memcmp(p + n - back, "PK\5\6", 4) == 0) {
            return p + n - back;
        }
    }
    return NULL;
}

const char *lambda_zip_check(const void *archive, size_t size, uint64_t *unpacked)
{
    const uint8_t *p = archive, *end = find_end(p, size);
    *unpacked = 0;
    if (size < 2 || end == NULL || memcmp(p, "PK", 2) != 0) {
        return corrupt_message;
    }
    unsigned entries = get_u16(end + 10);
    uint32_t directory = get_u32(end + 12);
    if (entries == ZIP64_ENTRIES) {
        return NULL;
    }
    if (directory > (size_t)(end - p)) {
        return corrupt_message;
    }
    const uint8_t *at = end - directory;
    for (unsigned i = 0; i < entries; i++) {
        size_t left = (size_t)(end - at);
        if (left < ENTRY_SIZE || memcmp(at, "PK\1\2", 4) != 0) {
            return corrupt_message;
        }
        size_t name = get_u16(at + 28),
               whole = ENTRY_SIZE + name + get_u16(at + 30) + get_u16(at + 32);
        if (left < whole) {
            return corrupt_message;
        }
        if ((get_u16(at + 8) & ENCRYPTED) != 0) {
            return "The archive is encrypted.";
        }
        if (!function_path_is_safe((const char *)at + ENTRY_SIZE, name)) {
            return "The archive contains a path outside its root directory.";
        }
        *unpacked += get_u32(at + 24);
        at += whole;
    }
    return entries == 0 ? "Uploaded file must be a non-empty zip"
           : *unpacked > FUNCTION_UNPACKED_MAX
               ? "Unzipped size must be smaller than 262144000 bytes"
               : NULL;
}
