/* manifest.c: see manifest.h. */
#include "server/tiering/shard/manifest.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/crypt.h"
#include "server/tiering/shard/replacement.h"
#include "server/tiering/store/store_claim.h"

enum { PAGE_VERSION = 1, PAGE_HEADER = 24, MANIFEST_HEADER = 20 };

static const uint8_t PAGE_MAGIC[8] = {'S', 'L', 'C', 'M', 'P', 'A', 'G', 'E'};
static const char PAGE_SUFFIX[] = ".page";

/* ---- references ---- */

void object_ref_encode(const struct object_ref *ref, uint8_t out[OBJECT_REF_SIZE])
{
    put_u64(out, ref->from);
    put_u64(out + 8, ref->to);
    put_u64(out + 16, ref->first_ms);
    put_u64(out + 24, ref->last_ms);
    put_u64(out + 32, ref->bytes);
    put_u64(out + 40, ref->checksum);
    put_u32(out + 48, ref->owner);
    put_u16(out + 52, ref->meta_len);
    out[54] = ref->level;
    out[55] = 0;
}

bool object_ref_decode(struct object_ref *ref, const uint8_t data[OBJECT_REF_SIZE])
{
    *ref = (struct object_ref){.from = get_u64(data),
                               .to = get_u64(data + 8),
                               .first_ms = get_u64(data + 16),
                               .last_ms = get_u64(data + 24),
                               .bytes = get_u64(data + 32),
                               .checksum = get_u64(data + 40),
                               .owner = get_u32(data + 48),
                               .meta_len = get_u16(data + 52),
                               .level = data[54]};
    return ref->from < ref->to && ref->first_ms <= ref->last_ms && ref->meta_len > 0 &&
           ref->level <= MANIFEST_LEVEL_MAX && data[55] == 0;
}

uint64_t object_ref_checksum(const uint8_t *meta, size_t len)
{
    uint8_t hash[CRYPT_HASH];
    crypt_hash(&(struct crypt_bytes){meta, len}, 1, hash);
    return get_u64(hash);
}

void object_ref_name(const struct object_ref *ref, char out[OBJECT_REF_NAME_MAX])
{
    snprintf(out, OBJECT_REF_NAME_MAX,
             "%016" PRIx64 "-%016" PRIx64 "-%08" PRIx32 "-%016" PRIx64 "%s", ref->from, ref->to,
             ref->owner, ref->checksum, ref->level > 0 ? PAGE_SUFFIX : "");
}

bool object_ref_parse_name(struct object_ref *ref, const char *name)
{
    static const unsigned digits[] = {16, 16, 8, 16};
    uint64_t fields[ARRAY_LEN(digits)];
    for (size_t i = 0; i < ARRAY_LEN(digits); i++) {
        if ((i > 0 && *name++ != '-') || !store_parse_hex(&name, digits[i], &fields[i])) {
            return false;
        }
    }
    *ref = (struct object_ref){
        .from = fields[0], .to = fields[1], .owner = (uint32_t)fields[2], .checksum = fields[3]};
    return ref->from < ref->to && (*name == '\0' || strcmp(name, PAGE_SUFFIX) == 0);
}

/* Decodes `n` references, and checks that they are in order and leave no gap. */
static bool decode_refs(struct object_ref *refs, uint32_t n, const uint8_t *data)
{
    for (size_t i = 0; i < n; i++) {
        if (!object_ref_decode(&refs[i], data + i * OBJECT_REF_SIZE) ||
            (i > 0 && (refs[i].from <= refs[i - 1].from || refs[i].from > refs[i - 1].to))) {
            return false;
        }
    }
    return true;
}

static void encode_refs(const struct object_ref *refs, uint32_t n, uint8_t *out)
{
    for (size_t i = 0; i < n; i++) {
        object_ref_encode(&refs[i], out + i * OBJECT_REF_SIZE);
    }
}

/* ---- changes ---- */

void manifest_deinit(struct shard_manifest *m)
{
    free(m->refs);
    *m = (struct shard_manifest){0};
}

static uint64_t end_of(const struct shard_manifest *m, uint32_t i)
{
    return i + 1 < m->n ? m->refs[i + 1].from : m->stored;
}

static void remove_refs(struct shard_manifest *m, uint32_t at, uint32_t count)
{
    if (count > 0) {
        m->n -= count;
        memmove(m->refs + at, m->refs + at + count, (m->n - at) * sizeof *m->refs);
    }
}

static void remove_refs_from(struct shard_manifest *m, uint64_t offset)
{
    while (m->n > 0 && m->refs[m->n - 1].from >= offset) {
        m->n--;
    }
}

void manifest_cap_times(struct shard_manifest *m, uint64_t time_ms)
{
    for (uint32_t i = 0; i < m->n; i++) {
        m->refs[i].first_ms = min_u64(m->refs[i].first_ms, time_ms);
        m->refs[i].last_ms = min_u64(m->refs[i].last_ms, time_ms);
    }
}

void manifest_add(struct shard_manifest *m, const struct object_ref *extent, uint64_t now_ms)
{
    /* `from` can be lower, because a trim can move `stored` into the middle of a batch. */
    if (extent->level != 0 || extent->from > m->stored || extent->to <= m->stored ||
        m->n == MANIFEST_REFS_MAX) {
        return;
    }
    remove_refs_from(m, extent->from);
    manifest_cap_times(m, extent->first_ms);
    m->refs = xrealloc(m->refs, (m->n + 1) * sizeof *m->refs);
    m->refs[m->n++] = *extent;
    m->stored = extent->to;
    manifest_cap_times(m, now_ms);
}

void manifest_trim(struct shard_manifest *m, uint64_t first)
{
    uint32_t expired = 0;
    while (expired < m->n && end_of(m, expired) <= first) {
        expired++;
    }
    remove_refs(m, 0, expired);
    m->released = max_u64(m->released, first);
    m->stored = max_u64(m->stored, first);
}

void manifest_retract(struct shard_manifest *m, uint64_t to, uint64_t first)
{
    m->stored = min_u64(m->stored, max_u64(to, m->released));
    remove_refs_from(m, m->stored);
    manifest_trim(m, first);
}

uint64_t manifest_bytes(const struct shard_manifest *m, uint64_t from, uint64_t to)
{
    double bytes = 0;
    for (uint32_t i = 0; i < m->n; i++) {
        const struct object_ref *ref = &m->refs[i];
        uint64_t begin = max_u64(from, ref->from), end = min_u64(to, end_of(m, i));
        if (begin < end) {
            bytes += (double)ref->bytes * (double)(end - begin) / (double)(ref->to - ref->from);
        }
    }
    return (uint64_t)bytes;
}

/* ---- pages ---- */

static bool have_one_level(const struct object_ref *refs, uint32_t n, unsigned level)
{
    for (uint32_t i = 0; i < n; i++) {
        if (refs[i].level != level) {
            return false;
        }
    }
    return true;
}

static bool can_page(const struct shard_manifest *m, uint32_t at, uint32_t count)
{
    return count >= 2 && count <= MANIFEST_PAGE_REFS && at + count <= m->n &&
           m->refs[at].level < MANIFEST_LEVEL_MAX &&
           have_one_level(m->refs + at, count, m->refs[at].level);
}

uint32_t manifest_find_page(const struct shard_manifest *m, uint32_t count)
{
    for (uint32_t at = 0; at + count <= m->n; at++) {
        if (m->refs[at].level == m->refs[at + count - 1].level && can_page(m, at, count)) {
            return at;
        }
    }
    return m->n;
}

uint8_t *manifest_page_encode(const struct shard_manifest *m, uint32_t at, uint32_t count,
                              uint64_t salt, struct object_ref *ref)
{
    const struct object_ref *refs = m->refs + at;
    size_t len = PAGE_HEADER + (size_t)count * OBJECT_REF_SIZE;
    uint8_t *page = xcalloc(1, len);
    memcpy(page, PAGE_MAGIC, sizeof PAGE_MAGIC);
    put_u16(page + 8, PAGE_VERSION);
    put_u16(page + 10, (uint16_t)count);
    put_u64(page + 16, salt);
    encode_refs(refs, count, page + PAGE_HEADER);
    *ref = (struct object_ref){.from = refs[0].from,
                               .to = refs[count - 1].to,
                               .first_ms = min_u64(refs[0].first_ms, refs[count - 1].last_ms),
                               .last_ms = refs[count - 1].last_ms,
                               .checksum = object_ref_checksum(page, len),
                               .meta_len = (uint16_t)len,
                               .level = (uint8_t)(refs[0].level + 1)};
    for (uint32_t i = 0; i < count; i++) {
        ref->bytes += refs[i].bytes;
    }
    return page;
}

void manifest_add_page(struct shard_manifest *m, const struct object_ref *page, uint64_t salt)
{
    uint32_t at = 0;
    while (at < m->n && m->refs[at].from != page->from) {
        at++;
    }
    uint32_t count = page->meta_len / OBJECT_REF_SIZE; /* the header is shorter than a reference */
    if (!can_page(m, at, count)) {
        return;
    }
    struct object_ref expected;
    free(manifest_page_encode(m, at, count, salt, &expected));
    if (expected.checksum == page->checksum) {
        expected.owner = page->owner;
        m->refs[at] = expected;
        remove_refs(m, at + 1, count - 1);
    }
}

uint32_t manifest_page_decode(const struct object_ref *ref, const uint8_t *data, size_t len,
                              struct object_ref refs[MANIFEST_PAGE_REFS])
{
    if (len < PAGE_HEADER || ref->level == 0 || !object_meta_matches(ref, data, len) ||
        memcmp(data, PAGE_MAGIC, sizeof PAGE_MAGIC) != 0) {
        return 0;
    }
    uint32_t n = get_u16(data + 10);
    bool ok =
        n > 0 && n <= MANIFEST_PAGE_REFS && len == PAGE_HEADER + (size_t)n * OBJECT_REF_SIZE &&
        decode_refs(refs, n, data + PAGE_HEADER) && have_one_level(refs, n, ref->level - 1u) &&
        refs[0].from == ref->from && refs[n - 1].to == ref->to;
    return ok ? n : 0;
}

/* ---- snapshots ---- */

size_t manifest_encoded_size(const struct shard_manifest *m)
{
    return MANIFEST_HEADER + (size_t)m->n * OBJECT_REF_SIZE;
}

void manifest_encode(const struct shard_manifest *m, uint8_t *out)
{
    put_u64(out, m->released);
    put_u64(out + 8, m->stored);
    put_u32(out + 16, m->n);
    encode_refs(m->refs, m->n, out + MANIFEST_HEADER);
}

void manifest_decode(struct shard_manifest *m, struct cursor *c, uint64_t first, uint64_t next)
{
    m->released = cursor_u64(c);
    m->stored = cursor_u64(c);
    uint32_t n = cursor_u32(c);
    c->bad |= n == 0 || n > MANIFEST_REFS_MAX;
    const uint8_t *data = cursor_take(c, (size_t)n * OBJECT_REF_SIZE);
    if (data == NULL) {
        return;
    }
    m->refs = xcalloc(n, sizeof *m->refs);
    m->n = n;
    c->bad = !decode_refs(m->refs, n, data) || first > m->released || m->released > m->stored ||
             m->stored > next || m->refs[0].from > first || end_of(m, 0) <= first ||
             m->refs[n - 1].from >= m->stored || m->refs[n - 1].to < m->stored;
}
