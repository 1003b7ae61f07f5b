/* map_query.h: finds the streams that a continuous query writes, and what a recovery from the loss
 * of nodes has done to them. Pure. */
#ifndef SLUICE_MAP_QUERY_H
#define SLUICE_MAP_QUERY_H

#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

/* Calls `visit` with the name of each stream, or delivery's direct puts, that gets the query's
 * results. Nodes do not parse SQL, so a name in a comment or string can be among them. */
void map_query_visit_targets(const Sluice__JobInfo *job,
                             void (*visit)(void *user, const char *stream), void *user);
/* Returns when the query was created, or last resumed at a start position. A loss before that time
 * does not affect its state or results. */
uint64_t map_query_get_restart_ms(const Sluice__JobInfo *job);
/* Returns true if a source's records expire, so that `sluice query resync` needs --force. */
bool map_query_has_expiring_source(const struct cluster_map *m, const Sluice__JobInfo *job);

enum query_loss { QUERY_LOSS_NONE, QUERY_LOSS_RESULTS, QUERY_LOSS_STATE };
/* Returns the greatest loss that a recovery may have caused since the query's last restart. */
enum query_loss map_query_find_loss(const struct cluster_map *m, const Sluice__JobInfo *job);

#endif
