/* write_notice.h: notifies the controller of Kafka writes, which pause a stream's automatic scaling
 * and continue idle partitions. */
#ifndef SLUICE_WRITE_NOTICE_H
#define SLUICE_WRITE_NOTICE_H

#include <stdint.h>

struct caller;
struct lane;
struct map_stream;

/* Scaling pauses for this long after a write. The controller adds a margin of one twelfth, so that
 * a busy stream needs one entry in five minutes. */
enum { SCALING_PAUSE_HOURS = 1, SCALING_PAUSE_MARGIN_PARTS = 12 };

/* Call this for every authorized write to an existing partition, also an idle one. It returns at
 * once unless the controller has to act. A lost notice is repeated with a later write. */
void write_notice_send(struct lane *l, const struct caller *caller, const struct map_stream *s,
                       uint32_t partition);

#endif
