/* Distinguishes a peer that has moved from a copy of its disk on another machine. */
#ifndef SLUICE_LINKS_MOVE_H
#define SLUICE_LINKS_MOVE_H

#include "raft/links.h"

/* Call it when a later incarnation of a known disk connects from `from`. Returns true during the
 * first two seconds if the node has never had that address. A copy would fence the original, which
 * this lane may not have reached yet. The delay lets the original connect first. */
bool links_delay_move(struct links *l, uint32_t node, uint64_t incarnation,
                      const struct address *from);

#endif
