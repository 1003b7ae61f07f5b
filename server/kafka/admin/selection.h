/* The partitions that a request for a list names. A repeated one counts once, and an unknown one is
 * ignored, so the map limits the size of the response. Valid only in the current turn. */
#ifndef SLUICE_KAFKA_ADMIN_SELECTION_H
#define SLUICE_KAFKA_ADMIN_SELECTION_H

#include "server/kafka/call.h"

struct admin_selection {
    struct kafka_call *call;
    bool all;
    bool **partitions; /* by the stream's position in the map; NULL if none is selected */
};

/* `n_topics` is that of the request. A null array selects everything. */
struct admin_selection admin_selection_make(struct kafka_call *call, int32_t n_topics);
void admin_selection_add(struct admin_selection *x, const char *topic, const int32_t *partitions,
                         int32_t n);
/* Neither function checks permissions. */
bool admin_selection_has_topic(const struct admin_selection *x, const struct map_stream *s);
bool admin_selection_has(const struct admin_selection *x, const struct map_stream *s,
                         unsigned partition);

#endif
