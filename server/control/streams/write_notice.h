/* write_notice.h: notifies the controller of Kafka writes, which pause a stream's automatic scaling
 * and continue idle partitions. */
#ifndef SLUICE_WRITE_NOTICE_H
#define SLUICE_WRITE_NOTICE_H

#include <stdbool.h>
#include <stdint.h>

struct caller;
struct cluster_map;
struct lane;
struct map_stream;

/* Scaling pauses for this long after a write. The controller adds a margin of one twelfth, so that
 * a busy stream needs one entry in five minutes. */
enum { SCALING_PAUSE_HOURS = 1, SCALING_PAUSE_MARGIN_PARTS = 12 };

/* Returns true if the controller records the time of the stream's Kafka writes. It pauses the
 * scaling of an on-demand stream, and keeps others from getting fewer shards. */
bool write_notice_is_recorded(const struct cluster_map *map, const struct map_stream *s);

/* Returns the end of the pause that a write needs. Keyed writes pause all scaling, because a new
 * partition moves keys. Others pause only merges, which their next write would undo. */
uint64_t write_notice_pause_end_ms(const struct map_stream *s, bool keyed);

/* Call this for every authorized write to an existing partition, also an idle one. It returns at
 * once unless the controller has to act. A lost notice is repeated with a later write. */
void write_notice_send(struct lane *l, const struct caller *caller, const struct map_stream *s,
                       uint32_t partition, bool keyed);

#endif
