/* object_scan.h: finds the intact batches and the sections of an extent or tail without its index
 * or catalog. Every batch has its own checksums, stream, shard and offset. Pure. */
#ifndef SLUICE_OBJECT_SCAN_H
#define SLUICE_OBJECT_SCAN_H

#include "server/tiering/shard/extent.h"

/* Consecutive intact batches of one shard, without placeholders. */
struct scanned_run {
    struct extent_shard shard;
    uint64_t from, to;
    uint32_t position, len;
};

/* Bytes that begin like a section. Only decrypting them shows whether they are one, and whose. */
struct scanned_section {
    uint32_t position, len;
};

struct object_scan {
    /* The request. */
    const uint8_t *key_id; /* 16 bytes: the key that encrypts sections */
    bool plain;            /* also accept batches that are not sealed, which anyone could forge */
    /* The result. */
    struct scanned_run *runs;
    size_t n_runs;
    struct scanned_section *sections;
    size_t n_sections;
    bool damaged;
};

/* The result must be empty. */
void object_scan_run(struct object_scan *scan, const uint8_t *data, size_t len);
/* Empties the result. */
void object_scan_clear(struct object_scan *scan);
bool extent_shard_equal(const struct extent_shard *a, const struct extent_shard *b);

#endif
