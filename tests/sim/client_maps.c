/* client_maps.c: looks into the client library, whose types have the names of the nodes': what map of a stream does a client go by? */
#include "client/lib/client_impl.h"
#include "tests/sim/client_maps.h"

uint64_t client_map_version(const struct sluice_client *c)
{
    const struct stream *s = LIST_FIRST(&c->streams);
    return s != NULL ? s->map_version : 0;
}
