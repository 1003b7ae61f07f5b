/* sink.c: the table of sinks. */
#include "client/worker/delivery/sink.h"

#include <string.h>

#include "proto/base.h"
#include "proto/util/array.h"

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
    size_t i = ARRAY_INDEX_OF(o->connections, o->n_connections, ->name, name);
    return i < o->n_connections ? o->connections[i] : NULL;
}

struct job_command sink_format_resync(const struct sink_batch *b)
{
    return job_format_resync(SLUICE__JOB_KIND__DELIVERY, b->job, !b->never_expires);
}
