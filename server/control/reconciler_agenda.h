/* Chooses the streams for which a pass of the reconciler runs its steps.
 *
 * A stream joins the agenda when it changes in the map, or when one of its shards is reported. It
 * stays until it is at rest. A change in a node's condition puts all streams on it. The others take
 * turns in a sweep, which covers a small cluster every second, for what only time brings about. */
#ifndef SLUICE_RECONCILER_AGENDA_H
#define SLUICE_RECONCILER_AGENDA_H

#include <stdbool.h>
#include <stdint.h>

struct cluster_map;
struct controller;
struct map_stream;

typedef void agenda_step(struct controller *c, const struct cluster_map *map,
                         const struct map_stream *s);

/* Puts the stream of this group on the agenda. */
void agenda_add(struct controller *c, uint64_t group);
/* Forgets what was deleted, and calls `step` in the order of the streams. Returns the number of
 * shards that it visited. Sets *unwell if one of them lacks a leader or a replica. */
uint64_t agenda_run(struct controller *c, struct cluster_map *map, agenda_step *step, bool *unwell);
/* The next pass, if any, visits all streams. */
void agenda_reset(struct controller *c);

#endif
