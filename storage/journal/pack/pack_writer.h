/* pack_writer.h: writes the packed copy of a segment, syncs it, and compares what the disk returns
 * with the original. It works in blocking steps, on one thread at a time. */
#ifndef SLUICE_PACK_WRITER_H
#define SLUICE_PACK_WRITER_H

#include "storage/journal/pack/pack_file.h"

/* For journal_options.test_disable: packs segments without waiting to see whether they stay, so
 * that short simulations have packed ones. */
enum { JOURNAL_TEST_PACK_DELAY = 128 };

/* Zero it, then set the first three fields. */
struct pack_writer {
    struct pack_reader source;
    const char *path;         /* of the copy */
    struct pack_table *table; /* from pack_table_new(), with `end` set; the caller frees it */
    struct env_file *file;    /* out: the copy; the caller closes it */
    uint64_t file_size;       /* out: so far */
    uint64_t pos;             /* in the segment: the next byte to pack or to compare */
    struct out_buffer copies; /* second copies of the frames' metadata */
    struct pack_reader check;
    struct pack_range window; /* the bytes last read from the source */
};

/* Handles about `budget` bytes of the segment. Returns 0 when the copy is complete, -EAGAIN if more
 * steps are needed, -EBADMSG if either file is damaged, -EFBIG if the copy would be too large, or
 * another negative errno. */
int pack_writer_step(struct pack_writer *w, uint64_t budget);
void pack_writer_clear(struct pack_writer *w);

#endif
