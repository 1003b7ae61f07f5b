/* stream_replicas.h: changes a stream's replica count (server/state/map/replica_count.h). */
#ifndef SLUICE_CONTROL_STREAM_REPLICAS_H
#define SLUICE_CONTROL_STREAM_REPLICAS_H

#include "server/control/controller_impl.h"

/* ---- controller_replicas.c ---- */

/* These validate and serve a STREAM_UPDATE with `replicas`. */
int check_replicas(struct call *call, const Sluice__StreamUpdate *m, const char **err);
void lead_replicas(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s);
/* Records the wanted count in an entry that creates a stream, if the feature level allows it. The
 * entry must have its name. With `requested` 0, the stream wants the default. `spare` takes
 * precedence over `requested`. */
void replicas_record_wanted(const struct controller *c, struct controller_entry *e,
                            uint32_t requested, bool spare);
/* Fills in the wanted count and the progress of a change. */
void replicas_describe(const struct controller *c, const struct cluster_map *map,
                       const struct map_stream *s, Sluice__StreamInfo *info);
/* Returns true, and fills `note` with the cause and the remedy, if streams are under-replicated
 * because they cannot get the replicas that they want. */
bool replicas_status_note(const struct controller *c, const struct cluster_map *map,
                          char note[ERR_MAX]);
void replicas_add_stats(const struct controller *c, const struct cluster_map *map,
                        struct controller_stats *out);
/* Returns true, and fills `err` with the remedy, if a stream has more replicas than the other nodes
 * can hold. */
bool replicas_need_node(const struct controller *c, uint32_t node, char err[ERR_MAX]);
/* Writes the advice for lowering the stream's count to `nodes`, as an imperative. */
enum { REPLICAS_ADVICE_MAX = 352 };
const char *replicas_lowering_advice(const struct controller *c, const struct cluster_map *map,
                                     const struct map_stream *s, unsigned nodes,
                                     char advice[REPLICAS_ADVICE_MAX]);

/* ---- reconciler_replicas.c ---- */

/* Returns the number of nodes that accept replicas now. */
unsigned replicas_count_nodes_up(const struct controller *c, const struct cluster_map *map);
/* Raises the counts of streams as nodes become available, and lets internal streams follow. */
void reconcile_replica_counts(struct controller *c, const struct cluster_map *map);
/* Lets one replica leave a led shard that has too many, or lets a leaving one stay that is needed
 * after all. Returns true if it took a step. */
bool reconcile_surplus(struct controller *c, const struct map_shard *s, struct actual_group *a);

/* ---- reconciler_survivor.c ---- */

/* Returns true if the replica's node has reported its log as lost. `a` may be NULL. */
bool replicas_is_reported_lost(const struct actual_group *a, const struct map_replica *r);
/* Returns true if the shard would continue with its other replica after the loss of the one on
 * `node`. */
bool survivor_can_continue(const struct controller *c, const struct map_shard *s, uint32_t node);
/* Returns true if an order to continue alone may have been in flight at or after that time. */
bool survivor_was_ordered_since(const struct controller *c, uint64_t group, uint64_t since_ms);
/* Lets a shard without a leader continue, if it has lost one of two voters. */
void reconcile_survivor(struct controller *c, const struct map_shard *s);

#endif
