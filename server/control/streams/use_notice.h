/* use_notice.h: notifies the controller of Kafka's writes and reads, which pause a stream's
 * automatic scaling. Writes also continue idle partitions. */
#ifndef SLUICE_USE_NOTICE_H
#define SLUICE_USE_NOTICE_H

#include <stdbool.h>
#include <stdint.h>

struct caller;
struct cluster_map;
struct lane;
struct map_stream;
struct settings;

enum { SCALING_PAUSE_HOURS = 1 }; /* after a write */

/* Returns how long a read pauses scaling. */
uint64_t use_notice_read_pause_ms(const struct settings *settings);
/* Returns the least pause that a group needs. The controller grants twice as much. */
uint64_t use_notice_group_pause_ms(const struct settings *settings);
/* Returns what the controller adds to a pause, so that a busy stream needs few entries. */
uint64_t use_notice_margin_ms(const struct settings *settings);

/* Returns true if the controller records the time of the stream's use. It pauses the scaling of an
 * on-demand stream. Writes also keep other streams from getting fewer shards. */
bool use_notice_is_recorded(const struct cluster_map *map, const struct map_stream *s);

/* Returns the end of the pause that a write needs. Keyed writes pause all scaling, because a new
 * partition moves keys. Others pause only merges, which their next write would undo. */
uint64_t use_notice_write_pause_end_ms(const struct map_stream *s, bool keyed);

/* Call this for every authorized write to an existing partition, also an idle one. It returns at
 * once unless the controller has to act. A lost notice is repeated with a later write. */
void use_notice_report_write(struct lane *l, const struct caller *caller,
                             const struct map_stream *s, uint32_t partition, bool keyed);

/* Call this for every stream of an authorized Fetch. It returns at once, with the wall time at
 * which the stream needs the next call if the client is still reading, or UINT64_MAX. */
uint64_t use_notice_report_read(struct lane *l, const struct caller *caller,
                                const struct map_stream *s);

/* Returns true if a group that has offsets in the stream needs a notice to keep it paused. */
bool use_notice_group_is_due(const struct lane *l, const struct map_stream *s);
/* Sends that notice in the node's name, because the group may have no members. */
void use_notice_report_group(struct lane *l, const struct map_stream *s, const char *group);

#endif
