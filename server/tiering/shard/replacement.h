/* replacement.h: an extent or page that is written again under the name of a lost one. Pure.
 *
 * Keeping the name repairs every manifest and restore point that has it. The name contains the
 * checksum of the lost metadata, whose random salt is unknown. A replacement therefore has version
 * 2, and as its salt that checksum XOR the checksum of its own metadata with a salt of 0. It needs
 * feature level 15. */
#ifndef SLUICE_REPLACEMENT_H
#define SLUICE_REPLACEMENT_H

#include "server/tiering/shard/extent.h"

/* Returns true if this is the index or page that `ref` names, or a replacement for it. */
bool object_meta_matches(const struct object_ref *ref, const uint8_t *meta, size_t len);
/* Turns an index or page into a replacement for that of `lost`. */
void object_meta_make_replacement(const struct object_ref *lost, uint8_t *meta, size_t len);

#endif
