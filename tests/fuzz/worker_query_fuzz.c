/* Fuzzes the engine's replies to a worker and a partition's stored state. The first byte selects
 * outputs, a state piece, a checkpoint note or a snapshot's items. Parsed data must point into the
 * input, and outputs must be in record order. */
#include "fuzz.h"

#include "client/common/query_items.h"
#include "client/query/engine/engine.h"
#include "client/worker/queries/outputs.h"
#include "client/worker/queries/state.h"

static void fuzz_outputs(const uint8_t *copy, size_t size)
{
    const struct query_output_limits b = {.records = 5, .inputs = 2, .targets = 2, .partitions = 3};
    for (uint32_t n = 0; n < 6; n++) {
        struct query_outputs o;
        if (!query_outputs_read(copy, size, n, &b, &o)) {
            continue;
        }
        sluice_assert(o.n <= n); /* steps are not listed */
        for (uint32_t i = 0; i < o.n; i++) {
            const struct query_output *one = &o.v[i];
            sluice_assert(one->target != ENGINE_STEP && (o.n < n || one->step_ms == 0));
            const uint8_t *key = one->key, *data = one->data;
            sluice_assert(key >= copy && data == key + one->key_len &&
                          data + one->data_len <= copy + size);
            sluice_assert((one->record < 5 || one->record == SIZE_MAX) && one->target < 2);
            sluice_assert(one->target != ENGINE_HIDDEN || one->partition < 3);
            sluice_assert(one->target != ENGINE_STATUS ||
                          one->data_len >= sizeof(struct engine_status));
            if (one->target == ENGINE_REJECTED) {
                struct engine_rejection rejection;
                sluice_assert(one->data_len >= sizeof rejection);
                memcpy(&rejection, data, sizeof rejection);
                sluice_assert(rejection.input < 2);
            }
            sluice_assert(i == 0 || o.v[i - 1].record <= one->record);
        }
        query_outputs_free(&o);
    }
}

static void fuzz_piece(const uint8_t *copy, size_t size)
{
    struct query_piece p;
    uint8_t again[QUERY_PIECE_HEAD];
    if (query_piece_read(copy, size, &p)) {
        query_piece_write(&p, again);
        sluice_assert(p.number < p.of && memcmp(again, copy, sizeof again) == 0);
    }
}

static void fuzz_note(const uint8_t *copy, size_t size)
{
    struct query_note n;
    uint8_t again[QUERY_NOTE];
    if (query_note_read(copy, size, &n)) {
        query_note_write(&n, again);
        sluice_assert(size == sizeof again && memcmp(again, copy, size) == 0);
    }
}

static void fuzz_items(const uint8_t *copy, size_t size)
{
    const ProtobufCBinaryData value = {size, (uint8_t *)(uintptr_t)copy};
    sluice_assert(query_snapshots_parse(value, 0).n <= QUERY_SNAPSHOTS_MAX);
    json_t *pairs = query_pairs_parse(value);
    uint64_t pair[2];
    query_pairs_get(pairs, "s", query_shard_key(0, 0), pair);
    query_pairs_set(pairs, "s", query_shard_key(0, 0), pair);
    bool found = query_pairs_get(pairs, "s", query_shard_key(0, 0), pair);
    sluice_assert(found);
    json_decref(pairs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const readers[])(const uint8_t *copy, size_t size) = {fuzz_outputs, fuzz_piece,
                                                                        fuzz_note, fuzz_items};
    if (size > 0) {
        uint8_t *copy = fuzz_copy(data + 1, size - 1);
        readers[data[0] % ARRAY_LEN(readers)](copy, size - 1);
        free(copy);
    }
    return 0;
}
