/* Chooses a replica in the client's zone for a read.
 *
 * Such a replica only ever delivers records. After any error the read is repeated in the usual way,
 * so a follower never decides that an offset has expired or does not exist. */
#ifndef SLUICE_CLIENT_ZONE_H
#define SLUICE_CLIENT_ZONE_H

#include "client/lib/client_impl.h"
#include "proto/zone.h"

enum { ZONE_PAUSES = 1024 };

struct client_zone {
    char name[ZONE_NAME_MAX + 2]; /* a truncated name must match no node */
    /* Indexed by a hash of stream and shard, because a stream's map may last for only one fetch.
     * A collision merely sends another shard's reads to its leader as well. */
    struct zone_pause {
        uint64_t until_ms;
        unsigned failures;
    } pauses[ZONE_PAUSES];
    bool is_unknown; /* no node of the latest map is in the zone */
    bool warning_pending;
    char warning[128]; /* empty until a read finds the zone unknown */
};

/* Like sluice_client_set_zone(), but treats a name that is too long as an unknown zone. */
void zone_set_name(struct sluice_client *c, const char *zone);
/* Sets the client's zone from SLUICE_ZONE (environment.c). */
void zone_read_environment(struct sluice_client *c);
/* Stores which nodes of a new map are in the client's zone. */
void zone_update_nodes(struct stream *s, const Sluice__StreamReply *reply);
/* Returns true if the stream's map has the node in the client's zone. */
bool zone_has_node(const struct stream *s, uint32_t node);
/* Use zone_choose(). */
struct node *zone_find_replica(struct stream *s, uint32_t shard, struct node *usual);

/* Returns a usable replica in the client's zone, or NULL. It prefers `usual`, the node that would
 * get the request otherwise, which may be NULL. */
static inline struct node *zone_choose(struct stream *s, uint32_t shard, struct node *usual)
{
    return s->client->owner->zone != NULL ? zone_find_replica(s, shard, usual) : NULL;
}

/* Reports an error of the replica `n`. Unless the request was at fault, zone_choose() returns NULL
 * for the shard for some seconds. */
void zone_report_failure(struct target *t, struct stream *s, uint32_t shard, struct node *n,
                         const struct answer *a);

#endif
