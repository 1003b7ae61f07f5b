/* restore_image.h: builds the body of an ADOPT entry from a backup. Pure.
 *
 * An image is a controller's state without nodes. Its shards are already closed, have their
 * children, and are placed on the new cluster's nodes. */
#ifndef SLUICE_RESTORE_IMAGE_H
#define SLUICE_RESTORE_IMAGE_H

#include "server/placement/planner.h"
#include "server/state/restore/backup_entry.h"
#include "server/state/controller_machine.h"

/* Shard numbers jump by this for each restore, past any that the lost cluster can have used. */
enum { RESTORE_SHARD_JUMP = 10000 };
/* Kafka's offsets jump likewise. */
#define RESTORE_OFFSET_JUMP (1ull << 40)
/* The versions of the map, and the ids that are derived from them, jump with a whole cluster. */
#define RESTORE_INDEX_JUMP (1ull << 32)

/* The group of a shard that did not exist yet in the restore point. */
enum { RESTORE_NO_GROUP = 0 };

struct restore_options {
    const struct backup_table *table;
    /* Restore a child's records even if the end of its parent is missing. */
    bool allow_gaps;
    /* Otherwise this receives the entries of the children whose records are omitted, sorted. */
    struct backup_table *omitted;
    uint32_t attempts; /* restores that may have started from this backup, including this one */
    /* Numbers this restore among all of its store. A stream jumps once for each number since its
     * own last restore, and so passes every abandoned timeline. 0: it jumps `attempts` times. */
    uint64_t number;
    bool keep_shards;         /* for a copy (restore_copy.h) or after a handover */
    bool keep_offsets;        /* the stream is a result of restore_lineage_merge() */
    uint32_t replacing_below; /* the `limit` of that call */
    bool whole;               /* of the whole cluster */
    uint32_t level;           /* the new cluster's feature level */
    uint64_t now_ms;
    struct planner_cluster *planner; /* has at least one member */
};

/* Returns the highest restore number whose shard numbers or offsets the stream has reached. */
uint64_t restore_number_of_stream(const struct map_stream *s);
/* Returns the highest such number of the machine's streams. */
uint64_t restore_number_of_machine(const struct controller_machine *m);

/* Returns true if the restore of a whole cluster at this feature level removes the new cluster's
 * stream. Consumers that outlive the old cluster create such streams, which have no records. */
bool restore_discards_stream(const struct map_stream *s, unsigned level);

/* Returns an image with only this stream, which it takes over. */
struct controller_machine *restore_image_of_stream(struct map_stream *s);
/* Adds a stream with another name to such an image, which takes it over. */
void restore_image_add_stream(struct controller_machine *image, struct map_stream *s);
/* Turns a backup's machine into an image. Afterwards it can only be changed by the functions below,
 * encoded, turned into a map, or freed. Returns false if it exceeds the cluster's limits. */
bool restore_image_prepare(struct controller_machine *image, const struct restore_options *plan);

/* Ends each shard at `origin.end`, and gives the open ones a child, without any jump. */
void restore_image_roll(struct map_stream *s, uint64_t now_ms);

/* Lets an older cluster's machine hold an object store and a backup. */
void restore_image_raise_level(struct controller_machine *image);
/* Makes the map versions of the store's owner `owner` begin above those of all former owners. */
void restore_image_pass_versions(struct controller_machine *image, uint32_t owner);
/* Gives the image's keys the root and shares of `current`. `materials` has all of the image's
 * materials, in order, encrypted with that root. */
void restore_image_set_root(struct controller_machine *image, const struct cluster_keys *current,
                            const struct key_material *materials);
/* Gives the image the settings that the cluster adopts. With NULL, the cluster keeps its own. */
void restore_image_set_config(struct controller_machine *image, const uint8_t *bytes, uint32_t n);
/* Creates or replaces an object, or removes it if `n` is 0. Returns 0 or an error code. */
int restore_image_put(struct controller_machine *image, enum access_type type, const char *account,
                      const char *name, const void *body, size_t n);

#endif
