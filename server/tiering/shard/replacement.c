/* replacement.c: see replacement.h. */
#include "server/tiering/shard/replacement.h"

#include "proto/base.h"
#include "proto/crypt.h"

enum { ORIGINAL = 1, REPLACEMENT = 2 };
enum { VERSION_AT = 8, PAGE_SALT_AT = 16, INDEX_SALT_AT = 32, SALT_SIZE = 8 };

static size_t salt_position(const struct object_ref *ref)
{
    return ref->level > 0 ? PAGE_SALT_AT : INDEX_SALT_AT;
}

static uint64_t compute_salt(const struct object_ref *lost, const uint8_t *meta, size_t len)
{
    static const uint8_t zeros[SALT_SIZE];
    size_t at = salt_position(lost), after = at + SALT_SIZE;
    const struct crypt_bytes parts[] = {
        {meta, at}, {zeros, SALT_SIZE}, {meta + after, len - after}};
    uint8_t hash[CRYPT_HASH];
    crypt_hash(parts, ARRAY_LEN(parts), hash);
    return get_u64(hash) ^ lost->checksum;
}

bool object_meta_matches(const struct object_ref *ref, const uint8_t *meta, size_t len)
{
    if (len < salt_position(ref) + SALT_SIZE) {
        return false;
    }
    if (get_u16(meta + VERSION_AT) == REPLACEMENT) {
        return get_u64(meta + salt_position(ref)) == compute_salt(ref, meta, len);
    }
    return get_u16(meta + VERSION_AT) == ORIGINAL &&
           object_ref_checksum(meta, len) == ref->checksum;
}

void object_meta_make_replacement(const struct object_ref *lost, uint8_t *meta, size_t len)
{
    put_u16(meta + VERSION_AT, REPLACEMENT);
    put_u64(meta + salt_position(lost), compute_salt(lost, meta, len));
}
