/* Entries and snapshots of a shard's machine. First byte: which; bit 7 puts the right checksum behind a snapshot. What
 * decodes encodes to the same bytes. */
#include "fuzz.h"

#include "proto/crc32c.h"
#include "server/shard/shard_entry.h"
#include "server/shard/shard_state.h"

/* Applied twice: as they are, and when each version is another one. */
static void items(const struct shard_entry *e)
{
    struct items *it = items_new();
    for (int i = 0; i < 2; i++) {
        uint64_t before = items_bytes(it);
        enum items_outcome outcome = items_apply(it, e->writes, e->writes_len, e->bytes_max);
        sluice_assert(outcome == ITEMS_DONE || items_bytes(it) == before);
        sluice_assert(items_bytes(it) <= e->bytes_max || items_bytes(it) <= before);
    }
    items_free(it);
}

static void entry(const uint8_t *p, size_t n)
{
    struct shard_entry e;
    memset(&e, 0, sizeof(e));
    if (!shard_entry_decode(&e, p, n)) {
        return;
    }
    if (e.kind == SHARD_ENTRY_ITEMS) {
        items(&e);
        return;
    }
    if (e.kind == SHARD_ENTRY_RESTORED) {
        struct shard_state s;
        shard_state_init(&s);
        sluice_assert((shard_state_entry(&s, &e) != 0) == s.opened);
        shard_state_deinit(&s);
        return;
    }
    if (e.kind == SHARD_ENTRY_PRODUCERS) {
        struct shard_state s;
        shard_state_init(&s);
        shard_state_entry(&s, &e);
        uint32_t count = dedupe_count(dedupe_kafka(s.dedupe));
        shard_state_entry(&s, &e);
        sluice_assert(dedupe_count(dedupe_kafka(s.dedupe)) == count);
        shard_state_deinit(&s);
        return;
    }
    uint8_t again[SHARD_ENTRY_MAX + TRANSACTIONAL_ID_MAX];
    size_t len = shard_entry_encode(&e, again);
    if (e.kind == SHARD_ENTRY_BEGIN) {
        memcpy(again + len, e.page, e.page_len);
        len += e.page_len;
    }
    struct shard_entry e2;
    memset(&e2, 0, sizeof(e2));
    sluice_assert(len == n);
    sluice_assert(shard_entry_decode(&e2, again, len));
    sluice_assert(e2.kind == e.kind && e2.time_ms == e.time_ms && e2.trim == e.trim);
}

static void snapshot(const uint8_t *p, size_t n)
{
    struct shard_state s;
    shard_state_init(&s);
    uint64_t first;
    uint64_t next;
    bool range = shard_snapshot_range(p, n, &first, &next);
    if (shard_snapshot_decode(&s, p, n)) {
        sluice_assert(range);
        sluice_assert(first == s.manifest.released && first >= s.first && next == s.next);
        sluice_assert(s.first <= s.next);
        uint32_t len;
        uint8_t *again = shard_snapshot_encode(&s, &len);
        struct shard_state s2;
        shard_state_init(&s2);
        sluice_assert(shard_snapshot_decode(&s2, again, len));
        sluice_assert(s2.next == s.next);
        sluice_assert((s.items == NULL) == (s2.items == NULL));
        sluice_assert(s.items == NULL || items_bytes(s.items) == items_bytes(s2.items));
        shard_state_deinit(&s2);
        free(again);
    }
    shard_state_deinit(&s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    size_t n = size - 1;
    uint8_t *p = fuzz_copy(data + 1, n);
    if (data[0] & 1) {
        entry(p, n);
    } else {
        if ((data[0] & 128) && n >= 12) {
            put_u32(p + 4, (uint32_t)n);
            put_u32(p + n - 4, crc32c(0, p, n - 4));
        }
        snapshot(p, n);
    }
    free(p);
    return 0;
}
