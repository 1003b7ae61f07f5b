/* takeover.h: imports read positions from the Kinesis Agent's SQLite checkpoint database. */
#ifndef SLUICE_AGENT_TAKEOVER_H
#define SLUICE_AGENT_TAKEOVER_H

#include "client/agent/retained.h"
#include "proto/util/err.h"

/* Returns true if the file at path is an SQLite database. */
bool takeover_possible(const char *path);
/* Loads the Kinesis Agent's read positions into flows that have no log files yet. Does not modify
 * the database. Returns the number of files imported, or -1 and fills err if the database is
 * unreadable. Files that no flow reads are counted in `retained`. */
int takeover_import(const char *path, struct flow *flows, size_t n,
                    struct retained_entries *retained, uint64_t now_ms, char err[ERR_MAX]);

#endif
