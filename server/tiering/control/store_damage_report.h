/* store_damage_report.h: collects the damage that shards report, for STORE_DESCRIBE. */
#ifndef SLUICE_STORE_DAMAGE_REPORT_H
#define SLUICE_STORE_DAMAGE_REPORT_H

#include "server/state/cluster_map.h"
#include "server/tiering/store/damage_list.h"
#include "sluice.pb-c.h"

struct backup_reader;
struct backup_table;

/* A zeroed report is empty. It owns its messages. */
struct damage_report {
    Sluice__StoreDamage **v;
    size_t n;
    size_t elsewhere; /* messages of other reports in the same reply, which share its limit */
};

void damage_report_deinit(struct damage_report *r);
/* Adds the items whose streams the map has. Accepts NULL. */
void damage_report_add_list(struct damage_report *r, const struct damage_list *list,
                            const struct cluster_map *map);
/* Adds a copy of the message. A full report ends with a message that says so. */
void damage_report_add(struct damage_report *r, const Sluice__StoreDamage *m);
/* Adds the states and restore points that the reader has passed over. */
void damage_report_add_skipped(struct damage_report *r, const struct backup_reader *reader);
/* Adds the copies that a point with this map and table has only in part. */
void damage_report_add_unfinished(struct damage_report *r, const struct cluster_map *map,
                                  const struct backup_table *table);
/* Adds the streams and users of a new cluster that its restore discards. They count as repaired,
 * because the backup loses nothing. */
void damage_report_add_discarded(struct damage_report *r, const struct cluster_map *map,
                                 const struct cluster_map *backup);
/* Sorts by stream, shard and offset, and removes what several replicas have reported. */
void damage_report_sort(struct damage_report *r);
/* Removes the messages that `other` has. Both are sorted. */
void damage_report_subtract(struct damage_report *r, const struct damage_report *other);

#endif
