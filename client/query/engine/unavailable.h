/* unavailable.h: completes the update of a PLAN_LATEST whose change event lacks some values. */
#ifndef SLUICE_QUERY_UNAVAILABLE_H
#define SLUICE_QUERY_UNAVAILABLE_H

#include "client/query/engine/engine_impl.h"

/* Returns the row `next` of the feed, with the previous values in the columns that it names as
 * unavailable. `previous` has the key's row, or is empty. The result may point into `cells`. */
struct block_row unavailable_fill(const struct engine *e, const struct engine_feed *f,
                                  const struct out_buffer *previous, const struct block_row *next,
                                  struct out_buffer *cells);

#endif
