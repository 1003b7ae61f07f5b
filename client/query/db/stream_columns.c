/* stream_columns.c: see stream_columns.h. */
#include "client/query/db/stream_columns.h"

const char *const stream_columns[STREAM_COLUMNS] = {"partition_key", "shard_id", "sequence_number",
                                                    "approximate_arrival_time", "data"};
