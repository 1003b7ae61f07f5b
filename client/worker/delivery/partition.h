/* partition.h: values of records by users' queries in jq's language, which sort them into objects.
 *
 * A query is a program that may never end, and libjq is not made for hostile ones. So they run in a process
 * of their own: without files, network or anything of the worker's memory and environment, and with bounds
 * for processor time and memory. It is this program itself (partition_run()). */
#ifndef SLUICE_DELIVERY_PARTITION_H
#define SLUICE_DELIVERY_PARTITION_H

#include <stdbool.h>
#include <stddef.h>

struct partition;

enum { PARTITION_QUERIES_MAX = 50, PARTITION_CPU_S = 1, PARTITION_MEMORY_MAX = 512 << 20 };
enum { PARTITION_VALUE_MAX = 1 << 20 }; /* bytes of a value that the process may return */

/* program: whose main() calls partition_run(); NULL: this one. Copies all texts. */
struct partition *partition_open(const char *const *queries, size_t n, const char *program);
void partition_close(struct partition *p);

/* Of one record. */
struct partition_values {
    char **v;  /* one for each query; NULL: there are none, and `why` says so */
    char *why; /* why it has none; NULL otherwise */
    bool
        broken; /* `why` is no fault of the record: the process cannot be started, or a query cannot be read */
};
/* Evaluates records in their order. One thread at a time. Free them by partition_values_free(). */
struct partition_text {
    const void *data;
    size_t len;
};
void partition_ask(struct partition *p, const struct partition_text *records, size_t n,
                   struct partition_values *out);
void partition_values_free(struct partition_values *v, size_t n, size_t queries);

/* The process's main(): reads queries and records from its standard input. Returns its exit status. */
int partition_run(void);

#endif
