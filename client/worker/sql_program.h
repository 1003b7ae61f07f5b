/* sql_program.h: the commands of `sluice-query` that run for a worker, and their limits.
 *
 * The worker and the launcher both use this table, so a command has the same arguments and limits
 * whichever of them starts it. */
#ifndef SLUICE_WORKER_SQL_PROGRAM_H
#define SLUICE_WORKER_SQL_PROGRAM_H

#include <stdint.h>

enum sql_kind {
    SQL_ENGINE,    /* a continuous query */
    SQL_STATEMENT, /* an interactive statement, including schema discovery */
    SQL_PLAN,      /* validation of a continuous query's SQL */
    SQL_CONVERT,   /* conversion of a delivery's batch to one Parquet object */
    SQL_KINDS
};

struct sql_program {
    const char *command;     /* first argument, and the name in a launch request */
    const char *confined;    /* second argument with the lockdown, or NULL */
    const char *unprotected; /* second argument without the lockdown, or NULL */
    uint32_t memory_mib_max; /* the largest memory limit that DuckDB may have */
    /* memory allowance for code, threads, buffers and the allocator's free lists */
    uint32_t overhead_mib;
    /* size limit of each in-memory file that the process writes; 0: it writes none */
    uint32_t file_mib_max;
    int nice;
};
extern const struct sql_program sql_programs[SQL_KINDS];

/* Looks up a program by its command name. Returns NULL if there is none. */
const struct sql_program *sql_program_find(const char *command);

/* Returns the memory limit of the whole process, given the limit of DuckDB. */
uint64_t sql_program_process_kib(const struct sql_program *p, uint64_t memory_kib);

/* Sets the limits and priorities of the calling process. Makes only system calls, so it may run
 * between clone() and execve(). Returns 0 or an errno. */
int sql_program_set_limits(const struct sql_program *p, uint64_t memory_kib);

#endif
