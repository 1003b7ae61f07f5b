/* deleted_principals.h: ends what policies grant to deleted users and roles, so that a new holder
 * of the name inherits nothing. Pure and deterministic. See server/policy/policy_retire.h.
 *
 * The functions change nothing below FEATURE_LEVEL_RETIRED_PRINCIPALS. */
#ifndef SLUICE_DELETED_PRINCIPALS_H
#define SLUICE_DELETED_PRINCIPALS_H

#include "server/state/controller_machine.h"

/* Completes an applied entry if it deleted a user or role, or ended the restore of a file. */
void principals_retire_after_entry(struct controller_machine *m, const struct access_entry *e);
/* Retires what earlier versions left, if the state has just risen from a level without this. */
void principals_retire_after_upgrade(struct controller_machine *m, unsigned old_level);
/* For a restore point, whose keys are those of the newest backup: treats the users and roles that
 * were created after the point as deleted. */
void principals_retire_later(struct controller_machine *m, const struct cluster_map *newest,
                             uint64_t now_ms);

/* The following are for a copy of a deleted stream, which no entry updates. */
/* Retires the principals of `earlier` that `map` does not have, or has recreated. */
void principals_retire_between(struct map_stream *s, const struct cluster_map *earlier,
                               const struct cluster_map *map);
/* Retires the principals that `map` does not have, or that were created after `time_ms`. */
void principals_retire_since(struct map_stream *s, uint64_t time_ms, const struct cluster_map *map);

#endif
