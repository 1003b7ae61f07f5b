/* M9: copies the offsets of one group, if it would continue exactly where it has stopped. */
#ifndef SLUICE_MIGRATE_GROUP_MOVE_H
#define SLUICE_MIGRATE_GROUP_MOVE_H

#include "client/cli/migrate/migrate.h"

struct group_counts {
    unsigned copied, kept, omitted; /* offsets */
};

/* Sets no offset until all have passed their checks. Returns like the requests of migrate.h. */
int group_move(struct migration *m, const char *name, struct group_counts *counts,
               char err[ERR_MAX]);

#endif
