/* registry.h: a client for the read API of Confluent's schema registry. Every call opens its own
 * connection and blocks. `cancel` may be NULL. */
#ifndef SLUICE_WORKER_REGISTRY_H
#define SLUICE_WORKER_REGISTRY_H

#include <stdatomic.h>

#include "proto/record_formats.h"

struct registry_lookup {
    const Sluice__Connection *connection;
    const char *subject; /* its latest version is wanted; NULL: `id` is */
    uint32_t id;
    const atomic_bool *cancel;
};

/* Fetches a schema with all of its references. With SCHEMA_FOUND the caller frees *out. Otherwise
 * `err` has the reason, which names the connection. */
enum schema_result registry_fetch(const struct registry_lookup *lookup, Sluice__Schema **out,
                                  char err[ERR_MAX]);

/* Returns true if the server is a registry that accepts the credentials. Fills `message` in either
 * case. */
bool registry_test(const Sluice__Connection *connection, const atomic_bool *cancel,
                   char message[ERR_MAX]);

#endif
