/* index_format.h: the bytes of a segment's index file (README.md, "The on-disk index").
 *
 * The file is a function of the segment's directory alone. It does not record what is committed,
 * truncated or trimmed, so it is never stale and can always be rebuilt. All functions here are
 * pure, and the decoders accept any input. */
#ifndef SLUICE_INDEX_FORMAT_H
#define SLUICE_INDEX_FORMAT_H

#include "storage/journal/journal_format.h"

enum {
    INDEX_VERSION = 1,
    INDEX_HEADER_SIZE = 80,
    INDEX_RUN_SIZE = 88,
    INDEX_RUN_MAX = 1024 /* records of a run */
};

#define INDEX_MAGIC 0x5845444e49434c53ull /* "SLCINDEX" */

/* The segment that an index describes, and what recovery would learn from its blocks. */
struct index_segment {
    uint64_t number;
    uint64_t holes_round; /* of the hole map whose records were left out; 0: none */
    uint64_t next_seq, next_jseq, incarnation;
    uint32_t end;        /* of the segment's valid bytes */
    uint32_t footer_pos; /* 0: it has no footer */
    uint32_t n_records;  /* in its directory */
};

struct index_header {
    struct index_segment segment;
    uint32_t n_runs, n_others;
    uint32_t details_len;
};

/* Identifies the records of a run, with or without the index file: they are the group's records of
 * this kind whose jseq and position are both in range. */
struct index_ref {
    uint64_t segment, jseq;
    uint32_t jseq_span; /* last jseq minus the first */
    uint32_t pos_first, pos_last;
    uint32_t file_pos, file_len; /* of the run's details in the index file */
    uint16_t n_batches;
    uint8_t kind; /* JOURNAL_ENTRY or JOURNAL_BATCH */
};

/* Records of one group and kind with rising jseqs and positions. Entries have consecutive indexes.
 * The batches among them have consecutive offsets, and times that do not decrease. */
struct index_run {
    struct index_ref ref;
    uint64_t group, index;
    uint64_t offset, first_ms, last_ms; /* of its batches */
    uint32_t count, bytes;              /* records and bytes in its batches */
    uint32_t stored_bytes;              /* space that a copy takes, with headers and directories */
    uint16_t n;                         /* journal records */
};

static inline uint64_t index_run_last(const struct index_run *run)
{
    return run->index + run->n - 1;
}

static inline bool index_ref_equal(const struct index_ref *a, const struct index_ref *b)
{
    return a->segment == b->segment && a->pos_first == b->pos_first && a->pos_last == b->pos_last;
}

static inline bool index_ref_covers(const struct index_ref *ref, unsigned kind, uint64_t jseq,
                                    uint32_t pos)
{
    return kind == ref->kind && jseq >= ref->jseq && jseq - ref->jseq <= ref->jseq_span &&
           pos >= ref->pos_first && pos <= ref->pos_last;
}

/* Returns the length of the header and the two tables, which the header's checksum covers. */
static inline uint64_t index_tables_length(const struct index_header *h)
{
    return INDEX_HEADER_SIZE + (uint64_t)h->n_runs * INDEX_RUN_SIZE +
           (uint64_t)h->n_others * JF_DIRENT_SIZE;
}

/* Returns the most records that a run may have in a segment of this size. */
unsigned index_run_max(uint64_t segment_bytes);
/* Sorts a directory by group, kind and age. */
void index_sort(struct jf_dirent *dir, size_t n);
/* Builds an index file. Reorders and overwrites `dir`.
 * Returns the bytes, which the caller frees. */
uint8_t *index_encode(const struct index_segment *segment, uint64_t salt, struct jf_dirent *dir,
                      size_t n, size_t *len);

/* Decodes the header without verifying it, to learn index_tables_length(). Returns false for
 * another magic or version. */
bool index_header_decode(const uint8_t *buf, size_t len, struct index_header *h);
/* Decodes the header, and verifies it and both tables. Returns false if anything is invalid. */
bool index_tables_decode(const uint8_t *buf, size_t len, uint64_t salt, struct index_header *h);
/* These two decode row i of tables that index_tables_decode() accepted. */
void index_run_decode(const uint8_t *buf, const struct index_header *h, uint32_t i,
                      struct index_run *run);
void index_other_decode(const uint8_t *buf, const struct index_header *h, uint32_t i,
                        struct jf_dirent *d);

/* Decodes the ref->file_len bytes of a run's details into out[INDEX_RUN_MAX], without flags.
 * Returns the number of records, or 0 if the bytes are damaged or belong to another run. */
size_t index_details_decode(const uint8_t *buf, uint64_t salt, uint64_t group,
                            const struct index_ref *ref, struct jf_dirent *out);
/* Finds a run's records in a segment's directory instead, and writes them to out[INDEX_RUN_MAX].
 * Returns their number. */
size_t index_select(const struct jf_dirent *dir, size_t n, uint64_t group,
                    const struct index_ref *ref, struct jf_dirent *out);

#endif
