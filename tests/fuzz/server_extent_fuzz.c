/* What a node reads from the object store. The first byte selects an extent, a page or a name. The
 * reference is derived from the input, so that the checksum does not end every run. */
#include "fuzz.h"

#include "server/shard/shard_losses.h"
#include "server/tiering/shard/object_scan.h"
#include "server/tiering/verify/verify_report.h"

static void read_extent(const uint8_t *p, size_t n)
{
    enum { INDEX_MIN = 76 };
    size_t len = n >= 4 ? get_u32(p + n - 4) : 0;
    if (len < INDEX_MIN || len > n) {
        return;
    }
    const uint8_t *index = p + n - len;
    struct extent_shard shard = {.shard = get_u32(index + 12)};
    memcpy(shard.stream_id, index + 16, sizeof shard.stream_id);
    struct object_ref ref = {.from = get_u64(index + 48),
                             .to = get_u64(index + 40),
                             .bytes = n - len,
                             .checksum = object_ref_checksum(index, len)};
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
    uint32_t count = extent_index_decode(&ref, &shard, index, len, blocks);
    for (uint32_t i = 0; i < count; i++) {
        sluice_assert((uint64_t)blocks[i].position + blocks[i].len <= ref.bytes);
        uint32_t batches = extent_block_verify(&blocks[i], &shard, p + blocks[i].position);
        sluice_assert(batches <= blocks[i].len / BATCH_HEADER_SIZE);
    }
}

static void read_page(const uint8_t *p, size_t n)
{
    enum { HEADER = 24 };
    if (n < HEADER + OBJECT_REF_SIZE) {
        return;
    }
    struct object_ref ref = {.from = get_u64(p + HEADER),
                             .to = get_u64(p + n - OBJECT_REF_SIZE + 8),
                             .checksum = object_ref_checksum(p, n),
                             .level = (uint8_t)(p[n - 2] + 1)};
    struct object_ref refs[MANIFEST_PAGE_REFS];
    uint32_t count = manifest_page_decode(&ref, p, n, refs);
    for (uint32_t i = 1; i < count; i++) {
        sluice_assert(refs[i - 1].from < refs[i].from && refs[i].from <= refs[i - 1].to);
    }
}

static void read_name(const uint8_t *p, size_t n)
{
    char *name = fuzz_text(p, n), again[OBJECT_REF_NAME_MAX];
    struct object_ref ref;
    if (object_ref_parse_name(&ref, name)) {
        object_ref_name(&ref, again);
        sluice_assert(strncmp(name, again, strlen(again)) == 0);
    }
    struct extent_shard shard;
    char whole[OBJECT_NAME_MAX];
    if (extent_name_parse(name, &shard, &ref)) {
        tier_object_name(&shard, &ref, whole);
        sluice_assert(strcmp(name, whole) == 0);
    }
    free(name);
}

/* A restore scans any bytes of a damaged object. */
static void scan_object(const uint8_t *p, size_t n)
{
    struct object_scan scan = {.key_id = (const uint8_t[16]){0}, .plain = true};
    object_scan_run(&scan, p, n);
    for (size_t i = 0; i < scan.n_runs; i++) {
        sluice_assert(scan.runs[i].position + scan.runs[i].len <= n);
    }
    for (size_t i = 0; i < scan.n_sections; i++) {
        sluice_assert(scan.sections[i].position + scan.sections[i].len <= n);
    }
    object_scan_clear(&scan);
    free(shard_losses_decode(&(struct cursor){.p = p, .left = n}));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const readers[])(const uint8_t *, size_t) = {read_extent, read_page, read_name};
    if (size > 0) {
        uint8_t *p = fuzz_copy(data + 1, size - 1);
        readers[data[0] % ARRAY_LEN(readers)](p, size - 1);
        scan_object(p, size - 1);
        free(p);
    }
    return 0;
}
