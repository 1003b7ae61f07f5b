/* lockdown.h: what the engine's process gives up before it reads a word of its users'.
 *
 * Their SQL is a stranger's program, and DuckDB is large. Whoever takes the process over by a fault in it finds the
 * records that it was given, and a pipe to a worker that checks what comes out of it:
 *
 *   files   Landlock: none can be opened, made or changed
 *   calls   seccomp: memory, threads, clocks, and what is open already. No sockets, programs, foreign processes or
 *           signals to them, and no memory that can be written and then run
 *   rights  root becomes a user that no other process has; no_new_privs
 *   limits  of memory (by whoever starts it), of threads where the user is its own; no core dumps
 *
 * Builds with a sanitizer (SLUICE_SANITIZED) have no lockdown: what they add to the program does all that. */
#ifndef SLUICE_QUERY_LOCKDOWN_H
#define SLUICE_QUERY_LOCKDOWN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

/* Once, while the process has one thread; those that it starts later are locked up as well. All libraries must be loaded.
 * False: `why` names what this machine cannot give; the process must not go on, as only a part of it holds. */
bool lockdown_enter(char why[ERR_MAX]);

/* The same for a process that reads streams itself: it may also look up names, and connect by TCP; from Linux 6.7 on to these
 * ports alone, those of the nodes. */
bool lockdown_enter_connected(const uint16_t *ports, size_t n, char why[ERR_MAX]);

/* Confines a Parquet conversion like lockdown_enter(), but lets it use the in-memory files that it
 * has open, also by their paths. A conversion runs only Sluice's own SQL, so it does not fail on a
 * kernel without Landlock. */
bool lockdown_enter_converting(char why[ERR_MAX]);

/* Ends the process some seconds after the other end of its standard input has gone: a statement may be running for hours,
 * for nobody. Starts a thread, so it comes after lockdown_enter(). */
void lockdown_end_with_caller(void);

#endif
