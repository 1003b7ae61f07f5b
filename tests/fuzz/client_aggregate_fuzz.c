/* Fuzzes aggregated records. If the first byte is odd, the input is the bare message and is framed
 * with a valid checksum. Anything that parses must survive a write and read round trip. */
#include "fuzz.h"

#include "client/lib/aggregate.h"
#include "proto/md5.h"

static void assert_same_record(const struct batch_record *a, const struct batch_record *b)
{
    sluice_assert(a->key_len == b->key_len && memcmp(a->key, b->key, a->key_len) == 0);
    sluice_assert(a->data_len == b->data_len && memcmp(a->data, b->data, a->data_len) == 0);
    sluice_assert(a->has_hash == b->has_hash && hash_compare(&a->hash, &b->hash) == 0);
}

/* Rebuilds the aggregate and checks that it reads back unchanged. Skips records without a key,
 * which the builder rejects. */
static void check_round_trip(struct aggregate_reader *r)
{
    struct aggregate_builder b;
    struct batch_record was, is;
    aggregate_builder_init(&b);
    struct aggregate_reader first = *r;
    while (aggregate_next(r, &was)) {
        if (was.key_len > 0) {
            sluice_assert(aggregate_builder_add(&b, &was) == 0);
        }
    }
    sluice_assert(r->next == r->n);
    size_t len = aggregate_builder_size(&b);
    uint8_t *out = malloc(len);
    aggregate_builder_write(&b, out);
    struct aggregate_reader second = {0};
    sluice_assert(aggregate_open(&second, out, len) == (b.n > 0) && second.n == b.n);
    while (aggregate_next(&first, &was)) {
        if (was.key_len > 0) {
            sluice_assert(aggregate_next(&second, &is));
            assert_same_record(&was, &is);
        }
    }
    aggregate_reader_deinit(&second);
    aggregate_builder_deinit(&b);
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    uint8_t *copy;
    size_t len = size - 1;
    if ((data[0] & 1) != 0) {
        len += 20;
        copy = malloc(len);
        memcpy(copy, "\xf3\x89\x9a\xc2", 4);
        memcpy(copy + 4, data + 1, size - 1);
        md5(copy + 4, size - 1, copy + len - 16);
    } else {
        copy = fuzz_copy(data + 1, len);
    }
    struct aggregate_reader r = {0};
    if (aggregate_open(&r, copy, len)) {
        sluice_assert(r.n > 0);
        check_round_trip(&r);
    }
    aggregate_reader_deinit(&r);
    free(copy);
    return 0;
}
