/* parquet_object.h: converts JSON records to an Apache Parquet object.
 *
 * DuckDB does the conversion, in a sluice-query process that is started for each object, which
 * takes about 0.1 s. At most PARQUET_PROCESSES_MAX run at the same time. */
#ifndef SLUICE_DELIVERY_PARQUET_OBJECT_H
#define SLUICE_DELIVERY_PARQUET_OBJECT_H

#include <stdbool.h>

#include "client/worker/delivery/sink.h"

enum { PARQUET_PROCESSES_MAX = 2 };

struct parquet;
struct parquet *parquet_open(const Sluice__DeliveryObjects *o);
void parquet_close(struct parquet *p);

/* Converts records to one Parquet object in *data, which the caller frees. Refuses records that are
 * not JSON objects or whose values do not fit the columns; *data is NULL if none remains. Returns
 * false with the batch's error message set if the conversion must be retried. Thread-safe. */
bool parquet_convert(struct parquet *p, struct sink_batch *b, struct sink_record *const *records,
                     size_t n, uint8_t **data, size_t *len);

#endif
