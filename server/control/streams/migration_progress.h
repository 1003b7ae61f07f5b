/* The progress of migrations, as their copiers report it in StreamDescribe. Only the controller's
 * leader keeps the reports, in its memory, so they cause no change of the map. */
#ifndef SLUICE_CONTROL_MIGRATION_PROGRESS_H
#define SLUICE_CONTROL_MIGRATION_PROGRESS_H

#include "server/control/controller_impl.h"

/* Stores a copier's report, if this node leads and the stream is migrating. */
void migration_progress_record(struct controller *c, const struct map_stream *s,
                               const Sluice__MigrationProgress *report);
/* Returns false unless this node leads and the stream is migrating. */
bool migration_progress_get(const struct controller *c, const struct map_stream *s,
                            Sluice__MigrationProgress *out);

#endif
