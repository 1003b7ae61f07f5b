/* manifest_check.h: compares a restored shard's manifest with the listing of its objects.
 *
 * It reads the pages, but no extent that is listed with the right size. Other listed objects take
 * the place of a lost page or extent, and can continue a manifest that is outdated or empty. */
#ifndef SLUICE_MANIFEST_CHECK_H
#define SLUICE_MANIFEST_CHECK_H

#include "server/shard/shard_losses.h"
#include "server/tiering/shard/extent.h"
#include "server/tiering/shard/restore_io.h"

struct listed_object {
    struct object_ref ref; /* as far as the name shows it; a page has level 1 */
    uint64_t size;
    bool used;  /* by the check, so it replaces nothing else */
    bool tried; /* for the caller */
};

/* Consecutive records, and their extent or the reason why they have none. */
struct checked_range {
    uint64_t from, to;
    struct object_ref ref; /* of a gap: the lost extent or page; its `to` is 0 if that is unknown */
    bool gap, missing;
};

/* Zeroed, except for the request. */
struct manifest_check {
    /* The request. */
    struct extent_shard shard;
    struct shard_manifest *manifest; /* changed when the check is complete */
    uint64_t first;                  /* UINT64_MAX is replaced by the first listed offset, if any */
    uint64_t extend_to, end_ms;      /* listed objects continue the manifest up to this offset */
    bool replace_extents;
    struct shard_losses **losses; /* receives the objects that were replaced */

    /* The result. */
    struct listed_object *listed; /* sorted by first offset */
    size_t n_listed;
    struct checked_range *ranges; /* in order from `first` */
    size_t n_ranges;

    struct manifest_walk *walk; /* private */
};

/* Returns true once the check is complete. Otherwise repeat the call as for restore_io_get(). */
bool manifest_check_step(struct manifest_check *c, struct restore_io *io);
/* Describes a gap, except for its outcome. The object's name is empty if it is unknown. */
struct shard_loss manifest_check_describe(const struct manifest_check *c,
                                          const struct checked_range *gap);
void manifest_check_deinit(struct manifest_check *c);

/* Appends a reference that counts from `from`, and that no object has, so that readers fail. */
void manifest_append_absent(struct shard_manifest *m, uint64_t from, uint64_t to, uint64_t time_ms,
                            uint64_t random);

#endif
