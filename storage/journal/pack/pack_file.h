/* pack_file.h: reads a packed segment file as if it were the original (PACKING.md). The functions
 * block, and may run on any thread. All file reads are aligned, so the file may be direct. */
#ifndef SLUICE_PACK_FILE_H
#define SLUICE_PACK_FILE_H

#include "storage/env.h"
#include "storage/journal/pack/pack_frame.h"

enum {
    JF_VERSION_PACKED = 2,           /* in the segment's header */
    PACK_FRAME_BYTES_MIN = 256 << 10 /* of the segment, in each frame but the last */
};

struct pack_frame_ref {
    uint32_t pos, first_record; /* in the segment */
    uint32_t file_pos;          /* of the metadata, which the data follows */
    uint32_t copy_pos;          /* of the metadata's second copy; the next one gives its length */
};

/* Immutable once it is in use. One allocation. */
struct pack_table {
    uint64_t salt, position, size; /* from the segment's header */
    uint32_t end;                  /* of the original's valid bytes */
    uint32_t n_frames;
    uint8_t footer[JF_BLOCK_HEADER_SIZE]; /* its header, or zeros */
    struct pack_frame_ref frames[];       /* n_frames + 1; the last has the ends */
};

/* Returns an empty table with capacity for all frames of the segment. */
struct pack_table *pack_table_new(uint64_t salt, uint64_t position, uint64_t size);
size_t pack_table_length(const struct pack_table *t);
void pack_table_encode(const struct pack_table *t, struct out_buffer *out);
/* Decodes pack_table_length() bytes. Returns false, leaving `t` empty, if they are invalid. */
bool pack_table_decode(struct pack_table *t, const uint8_t *bytes);

/* Belongs to one thread at a time. `file` and `table` may change between calls. */
struct pack_reader {
    struct env *env;
    struct env_file *file;
    const struct pack_table *table; /* NULL: the file is not packed */
    bool check_copies;              /* also read second copies that are not needed */
    bool degraded;                  /* out: a copy of some metadata is bad */
    uint64_t decoded;               /* out: counts the frames that were decoded */
    struct pack_frame *frame;       /* the last one used */
};

/* Fills an empty table from r->file. It stays empty if both copies are damaged. Returns 0, or -EIO
 * if the disk fails. */
int pack_read_table(struct pack_reader *r, struct pack_table *t);
/* Like env_file_pread() on the original, from JF_DATA on. Lost bytes read as zeros. */
ssize_t pack_read(struct pack_reader *r, void *buf, size_t n, uint64_t pos);
void pack_reader_clear(struct pack_reader *r);

#endif
