/* Index files. The salt is 0, as in the golden file. Bit 0 of the first byte corrects the
 * checksums. With bit 1 the input is a directory instead, which must survive the round trip. */
#include "fuzz.h"

#include "proto/crc32c.h"
#include "storage/journal/index_format.h"

static struct jf_dirent records[INDEX_RUN_MAX], selected[INDEX_RUN_MAX];

static void decode_file(uint8_t *p, size_t n, bool reseal)
{
    struct index_header h;
    if (reseal && index_header_decode(p, n, &h) && index_tables_length(&h) <= n) {
        put_u32(p + 12, crc32c(jf_directory_crc(0, p, 12), p + 16, index_tables_length(&h) - 16));
    }
    if (!index_tables_decode(p, n, 0, &h)) {
        return;
    }
    for (uint32_t i = 0; i < h.n_others; i++) {
        index_other_decode(p, &h, i, records);
        sluice_assert((uint64_t)records->pos + records->len <= h.segment.end);
    }
    for (uint32_t i = 0; i < h.n_runs && index_tables_length(&h) + h.details_len <= n; i++) {
        struct index_run run;
        index_run_decode(p, &h, i, &run);
        sluice_assert(run.n >= 1 && run.n <= INDEX_RUN_MAX);
        uint8_t *details = fuzz_copy(p + run.ref.file_pos, run.ref.file_len);
        if (reseal && run.ref.file_len >= 4) {
            put_u32(details, jf_directory_crc(0, details + 4, run.ref.file_len - 4));
        }
        for (size_t k = index_details_decode(details, 0, run.group, &run.ref, records); k-- > 0;) {
            const struct jf_dirent *d = &records[k];
            sluice_assert(d->group == run.group &&
                          index_ref_covers(&run.ref, d->kind, d->jseq, d->pos));
        }
        free(details);
    }
}

static bool same_record(struct jf_dirent a, struct jf_dirent b)
{
    uint8_t x[JF_DIRENT_SIZE], y[JF_DIRENT_SIZE];
    a.flags = b.flags = 0;
    jf_dirent_encode(x, &a);
    jf_dirent_encode(y, &b);
    return memcmp(x, y, sizeof x) == 0;
}

/* Every run must decode to the records that a search of the directory finds for it. */
static void encode_directory(const uint8_t *p, size_t n)
{
    struct jf_dirent *dir = xcalloc(n + 1, sizeof *dir), *copy = xcalloc(n + 1, sizeof *copy);
    uint32_t end = JF_DATA;
    for (size_t i = 0; i < n; i++) {
        jf_dirent_decode(p + i * JF_DIRENT_SIZE, &dir[i]);
        dir[i].len %= 1 << 16;
        dir[i].pos = end + JF_RECORD_HEADER_SIZE;
        end += (uint32_t)jf_record_length(dir[i].len);
        copy[i] = dir[i];
    }
    size_t len;
    uint8_t *bytes = index_encode(&(struct index_segment){.end = end}, 0, copy, n, &len);
    struct index_header h;
    sluice_assert(index_tables_decode(bytes, len, 0, &h));
    for (uint32_t i = 0; i < h.n_runs; i++) {
        struct index_run run;
        index_run_decode(bytes, &h, i, &run);
        const uint8_t *details = bytes + run.ref.file_pos;
        sluice_assert(index_details_decode(details, 0, run.group, &run.ref, records) == run.n);
        sluice_assert(index_select(dir, n, run.group, &run.ref, selected) == run.n);
        for (size_t k = 0; k < run.n; k++) {
            sluice_assert(same_record(records[k], selected[k]));
        }
    }
    free(bytes);
    free(copy);
    free(dir);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    uint8_t *p = fuzz_copy(data + 1, size - 1);
    if (data[0] & 2) {
        encode_directory(p, min_u64((size - 1) / JF_DIRENT_SIZE, INDEX_RUN_MAX));
    } else {
        decode_file(p, size - 1, data[0] & 1);
    }
    free(p);
    return 0;
}
