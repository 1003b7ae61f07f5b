/* restore_copy.h: turns the image of one stream (restore_image.h) into that of a copy with another
 * name and id. Pure.
 *
 * No client has seen an offset of the copy, so its shards stay open and no number jumps. */
#ifndef SLUICE_RESTORE_COPY_H
#define SLUICE_RESTORE_COPY_H

#include "server/state/restore/backup_entry.h"
#include "server/state/controller_machine.h"

struct restore_copy {
    const char *name;
    const char *creator; /* "": the copy counts only for its account */
    uint8_t id[16], compacted_id[16], request_id[16];
    /* The source's newest version, whose tags and key replace those in the backup. */
    const struct map_stream *newest;
    const char *policy;          /* NULL: none */
    struct map_resource configs; /* the source's, with the copy's origins (map_origins.h) */
    uint64_t now_ms;
};

/* Returns the stream of an image that has only one besides its compacted copy. */
struct map_stream *restore_copy_source(const struct controller_machine *image);
/* The image was prepared with `keep_shards`. The entries of `omitted` get the new ids too. */
void restore_copy_apply(struct controller_machine *image, const struct restore_copy *copy,
                        struct backup_table *omitted);

/* Returns true if the shard belongs to a copy that is not complete yet. */
static inline bool map_shard_is_being_copied(const struct map_shard *shard)
{
    return shard->origin.is_copy && shard->stream->status == STREAM_CREATING;
}

#endif
