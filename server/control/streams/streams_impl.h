/* Declarations that the files of this directory share. */
#ifndef SLUICE_CONTROL_STREAMS_IMPL_H
#define SLUICE_CONTROL_STREAMS_IMPL_H

#include "server/control/streams/streams.h"
#include "server/state/scaling/scaling_plan.h"

/* Chooses the nodes of the children of a new reshard. Returns false if too few nodes are usable.
 * The caller frees e->placement in either case. */
bool reshard_place(struct controller *c, const struct map_stream *s, struct controller_entry *e);

/* Returns true if `scaling-border` splits a shard in the middle of its range, whatever its load. */
bool scaling_at_middle(const struct controller *c);
/* Fills in the reported load of an open shard. */
void scaling_look_at(const struct controller *c, const struct map_shard *s,
                     struct scaling_shard *out);
/* Computes the scaling plan and its input. Returns false unless the stream is on demand. The caller
 * frees in->shards. */
bool scaling_look(struct controller *c, const struct map_stream *s, struct scaling_input *in,
                  struct scaling_plan *plan);

/* Notes how a shard count was requested, for scaling_partitions_max(). */
void scaling_note_target(struct controller *c, const Sluice__StreamReshard *m,
                         const struct map_stream *s);
/* Returns the number of Kafka partitions that the stream may get on the way to its target. */
uint32_t scaling_partitions_max(const struct controller *c, const struct map_stream *s);
/* Returns 0, or an error code and `err` if Kafka producers need more than `target` shards. */
int scaling_check_shrinking(struct controller *c, const struct map_stream *s, uint32_t target,
                            char err[ERR_MAX]);

#endif
