/* compacted.h: detects that a read omits compacted records, because the nodes serve them only to
 * Kafka clients. */
#ifndef SLUICE_CLIENT_COMPACTED_H
#define SLUICE_CLIENT_COMPACTED_H

#include "client/lib/client_impl.h"
#include "proto/compaction.h"

/* Returns the warning for a read that begins at this reply's position, or NULL. */
static inline const char *compacted_get_warning(const struct stream *s,
                                                enum sluice_position_kind start,
                                                const Sluice__PositionReply *at)
{
    bool hidden = s->hides_compacted && !at->reads_copy && start != SLUICE_LATEST &&
                  at->offset > 0 && at->offset == at->first_offset;
    return hidden ? COMPACTED_HIDDEN_WARNING : at->orphaned > 0 ? COMPACTED_ORPHANS_WARNING : NULL;
}

#endif
