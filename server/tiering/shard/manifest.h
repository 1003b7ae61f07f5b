/* manifest.h: the part of a shard's state that locates its records in the object store. Pure.
 *
 * The manifest is a list of references in offset order. A reference of level 0 names an extent
 * (extent.h). A higher one names a page, an immutable object with references one level down. A
 * reference counts from its `from` up to the next one's, or up to the end of whatever contains it,
 * which can be before its own `to`.
 *
 *   reference = u64 from | u64 to | u64 first_ms | u64 last_ms | u64 bytes | u64 checksum
 *               | u32 owner | u16 meta_len | u8 level | u8 0
 *   page      = "SLCMPAGE" | u16 version = 1 | u16 n | u32 0 | u64 salt | n references
 *   manifest  = u64 released | u64 stored | u32 n | n references */
#ifndef SLUICE_MANIFEST_H
#define SLUICE_MANIFEST_H

#include "proto/util/cursor.h"

enum {
    OBJECT_REF_SIZE = 56,
    MANIFEST_PAGE_REFS = 64, /* also the maximum */
    MANIFEST_REFS_MAX = 1024,
    MANIFEST_LEVEL_MAX = 32,
    OBJECT_REF_NAME_MAX = 65 /* including the NUL */
};

struct object_ref {
    uint64_t from, to;          /* offsets of the records, [from, to) */
    uint64_t first_ms, last_ms; /* times of the first and last batch; never above a later one's */
    uint64_t bytes;             /* size of the batches */
    uint64_t checksum;          /* of the object's metadata: an extent's index, or a whole page */
    uint32_t owner;             /* number of the cluster that wrote the object */
    uint16_t meta_len;          /* size of the metadata, which is at the object's end */
    uint8_t level;
};

void object_ref_encode(const struct object_ref *ref, uint8_t out[OBJECT_REF_SIZE]);
bool object_ref_decode(struct object_ref *ref, const uint8_t data[OBJECT_REF_SIZE]);
uint64_t object_ref_checksum(const uint8_t *meta, size_t len);
/* Writes the object's name within its shard's prefix: FROM-TO-OWNER-CHECKSUM[.page]. */
void object_ref_name(const struct object_ref *ref, char out[OBJECT_REF_NAME_MAX]);
/* Sets `from`, `to`, `owner` and `checksum`. Returns false if this is no such name. */
bool object_ref_parse_name(struct object_ref *ref, const char *name);

/* Zeroed, it is the manifest of a new shard. The shard's `first` <= released <= stored <= its
 * `next`, and the references cover [first, stored). */
struct shard_manifest {
    uint64_t released; /* replicas no longer have the records below this offset */
    uint64_t stored;   /* the store has the records below this offset */
    struct object_ref *refs;
    uint32_t n;
};

void manifest_deinit(struct shard_manifest *m);
/* Appends an extent if it continues the manifest. `now_ms` is the log's time. */
void manifest_add(struct shard_manifest *m, const struct object_ref *extent, uint64_t now_ms);
/* Forgets what lies below the shard's new first offset. */
void manifest_trim(struct shard_manifest *m, uint64_t first);
/* Lowers `stored` to `to`, but not below `released`, so that the records are uploaded again. */
void manifest_retract(struct shard_manifest *m, uint64_t to, uint64_t first);
/* Lowers all later times to `time_ms`, to which the log's time was set back. */
void manifest_cap_times(struct shard_manifest *m, uint64_t time_ms);
/* Returns the approximate size of the stored batches in [from, to). */
uint64_t manifest_bytes(const struct shard_manifest *m, uint64_t from, uint64_t to);

/* Returns the index of the first of `count` consecutive references of one level, or m->n. */
uint32_t manifest_find_page(const struct shard_manifest *m, uint32_t count);
/* Encodes `count` references from index `at` as a page, and describes it in *ref, except for the
 * owner. The caller frees the result, which has ref->meta_len bytes. */
uint8_t *manifest_page_encode(const struct shard_manifest *m, uint32_t at, uint32_t count,
                              uint64_t salt, struct object_ref *ref);
/* Replaces references by the page, if it holds exactly these. */
void manifest_add_page(struct shard_manifest *m, const struct object_ref *page, uint64_t salt);
/* Decodes the page that `ref` names, and returns the number of its references, or 0 if the data is
 * not that page. */
uint32_t manifest_page_decode(const struct object_ref *ref, const uint8_t *data, size_t len,
                              struct object_ref refs[MANIFEST_PAGE_REFS]);

size_t manifest_encoded_size(const struct shard_manifest *m);
void manifest_encode(const struct shard_manifest *m, uint8_t *out);
/* Decodes the manifest, which is not empty, of a shard with the offsets [first, next). */
void manifest_decode(struct shard_manifest *m, struct cursor *c, uint64_t first, uint64_t next);

#endif
