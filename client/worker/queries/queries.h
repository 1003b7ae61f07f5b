/* queries.h: what all continuous queries of this worker share. */
#ifndef SLUICE_WORKER_QUERIES_H
#define SLUICE_WORKER_QUERIES_H

#include <stdbool.h>
#include <stdint.h>

struct queries_options {
    bool off;            /* none run here */
    uint64_t memory_kib; /* of all engines together */
    uint32_t answer_ms;  /* of a statement, for a portion of records */
};
/* Before the first query. The options stay. */
void queries_open(const struct queries_options *o);

#endif
