/* record_extras.c: see record_extras.h. */
#include "proto/record_extras.h"

#include "proto/base.h"

enum { PACKED_TIMESTAMP = 1, PACKED_KEY = 2, PACKED_NULL_VALUE = 4, PACKED_ALL = 7 };
enum { AT_TIMESTAMP = 1, AT_KEY_LEN = 9, AT_HEADER_COUNT = 13 };

bool extras_key_matches(const struct batch_extras *x, const void *key, size_t key_len)
{
    if (x == NULL || x->key == NULL) {
        return true;
    }
    struct batch_record expected = {0};
    struct batch_extras unused = {0};
    char digest[BATCH_DIGEST_KEY];
    batch_set_kafka_key(&expected, &unused, x->key, x->key_len, digest);
    return expected.key_len == key_len && memcmp(expected.key, key, key_len) == 0;
}

const char *extras_check(const struct batch_extras *x, const void *key, size_t key_len,
                         size_t data_len)
{
    if (x == NULL) {
        return NULL;
    }
    if (x->null_value && data_len > 0) {
        return "a record with a null value cannot have data";
    }
    if ((x->key == NULL && x->key_len > 0) || !extras_key_matches(x, key, key_len)) {
        return "the partition key does not belong to the record's Kafka key";
    }
    if ((x->headers == NULL && x->headers_len > 0) || !batch_headers_ok(x)) {
        return "the record's headers are malformed";
    }
    return NULL;
}

struct batch_extras extras_copy_bytes(const struct batch_extras *x, uint8_t *out)
{
    if (x->key_len > 0) {
        // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a key with a length has bytes
        memcpy(out, x->key, x->key_len);
    }
    if (x->headers_len > 0) {
        memcpy(out + x->key_len, x->headers, x->headers_len);
    }
    struct batch_extras copy = *x;
    copy.key = x->key != NULL ? out : NULL;
    copy.headers = out + x->key_len;
    return copy;
}

static size_t copy_padding(const void *memory)
{
    return -(uintptr_t)memory % _Alignof(struct batch_extras);
}

const struct batch_extras *extras_copy_at(const void *memory)
{
    return (const void *)((const uint8_t *)memory + copy_padding(memory));
}

const struct batch_extras *extras_copy(const struct batch_extras *x, void *memory)
{
    if (x == NULL) {
        return NULL;
    }
    void *aligned = (uint8_t *)memory + copy_padding(memory);
    struct batch_extras *copy = aligned;
    *copy = extras_copy_bytes(x, (uint8_t *)(copy + 1));
    return copy;
}

void extras_pack(const struct batch_extras *x, void *out)
{
    if (x == NULL) {
        return;
    }
    uint8_t *p = out;
    p[0] = (x->has_timestamp ? PACKED_TIMESTAMP : 0) | (x->key != NULL ? PACKED_KEY : 0) |
           (x->null_value ? PACKED_NULL_VALUE : 0);
    put_u64(p + AT_TIMESTAMP, x->has_timestamp ? (uint64_t)x->timestamp_ms : 0);
    put_u32(p + AT_KEY_LEN, x->key_len);
    put_u32(p + AT_HEADER_COUNT, x->n_headers);
    extras_copy_bytes(x, p + EXTRAS_PACKED_FIXED);
}

bool extras_unpack(const void *packed, size_t n, struct batch_extras *x)
{
    const uint8_t *p = packed;
    *x = (struct batch_extras){0};
    if (n < EXTRAS_PACKED_FIXED || n > EXTRAS_PACKED_MAX || p[0] > PACKED_ALL) {
        return n == 0;
    }
    const uint8_t *bytes = p + EXTRAS_PACKED_FIXED;
    uint32_t len = (uint32_t)n - EXTRAS_PACKED_FIXED;
    uint32_t key_len = get_u32(p + AT_KEY_LEN);
    bool has_key = (p[0] & PACKED_KEY) != 0;
    if (key_len > (has_key ? len : 0)) {
        return false;
    }
    const struct batch_extras read = {.timestamp_ms = (int64_t)get_u64(p + AT_TIMESTAMP),
                                      .key = has_key ? bytes : NULL,
                                      .key_len = key_len,
                                      .headers = bytes + key_len,
                                      .headers_len = len - key_len,
                                      .n_headers = get_u32(p + AT_HEADER_COUNT),
                                      .has_timestamp = (p[0] & PACKED_TIMESTAMP) != 0,
                                      .null_value = (p[0] & PACKED_NULL_VALUE) != 0};
    if (!batch_headers_ok(&read)) {
        return false;
    }
    *x = read;
    return true;
}
