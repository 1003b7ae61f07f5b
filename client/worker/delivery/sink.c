/* sink.c: the table of sinks. */
#include "client/worker/delivery/sink.h"

#include <string.h>

#include "proto/base.h"

#define ADDRESS_OF(name) &sink_##name,
static const struct sink *const sinks[] = {JOB_DESTINATIONS(ADDRESS_OF)};

const struct sink *sink_find(Sluice__Connection__Kind kind)
{
    for (size_t i = 0; i < ARRAY_LEN(sinks); i++) {
        if (sinks[i]->kind == kind) {
            return sinks[i];
        }
    }
    return NULL;
}

const Sluice__Connection *sink_connection(const struct sink_options *o, const char *name)
{
    for (size_t i = 0; i < o->n_connections; i++) {
        if (strcmp(o->connections[i]->name, name) == 0) {
            return o->connections[i];
        }
    }
    return NULL;
}
