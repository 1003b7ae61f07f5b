/* controller_topics.h: the controller's handling of Kafka's topic settings and partitions. */
#ifndef SLUICE_CONTROLLER_TOPICS_H
#define SLUICE_CONTROLLER_TOPICS_H

#include "server/control/controller_impl.h"

/* ---- controller_topics.c ---- */

/* Validates a request's topic settings with its retention_hours. Returns 0, or an error code and
 * *err. */
int topic_settings_check(const Sluice__TopicSettings *t, uint32_t hours, const char **err);
/* Converts validated settings, which may be NULL. The result points into the message, and needs
 * topic_change_deinit(). */
struct topic_change topic_change_from_message(const Sluice__TopicSettings *t);
/* Describes a stream's settings. They point into the map and `configs`; call tags_free(). */
void topic_settings_describe(Sluice__TopicSettings *out, struct tag_infos *configs,
                             const struct map_stream *s);

/* Returns the stream that a request names, or NULL. An id that is not empty must match, too. */
const struct map_stream *controller_find_stream(struct controller *c, const char *account,
                                                const char *name, ProtobufCBinaryData id);

/* Returns true if lead_partitions() handles this request for the stream. */
bool reshard_is_of_partitions(const Sluice__StreamReshard *m, const struct map_stream *s);
void lead_partitions(struct call *call, const Sluice__StreamReshard *m, const struct map_stream *s);
/* Returns true if no partition waits for a shard, and no split is in progress. */
bool partitions_are_ready(const struct map_stream *s);

/* ---- reconciler_partitions.c ---- */

void reconcile_partitions(struct controller *c, const struct map_stream *s,
                          struct placement_node *nodes, unsigned n_nodes);

#endif
