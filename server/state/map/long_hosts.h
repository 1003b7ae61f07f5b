/* long_hosts.h: which addresses need FEATURE_LEVEL_LONG_HOSTS. Older nodes stop at an entry or a
 * snapshot that has one. */
#ifndef SLUICE_STATE_LONG_HOSTS_H
#define SLUICE_STATE_LONG_HOSTS_H

#include <string.h>

#include "proto/feature_levels.h"
#include "server/state/cluster_map.h"

/* The most characters that lower levels can store. */
enum short_limit {
    SHORT_NODE_HOST = 63,
    SHORT_ENDPOINT = 71, /* map_node.kinesis and map_node.admin, with the port */
    SHORT_KAFKA_HOST = 159
};

#define LONG_HOSTS_TEXT "a host name of more than 63 characters needs feature level 16"

static inline bool host_fits_level(const char *host, enum short_limit limit, unsigned level)
{
    return level >= FEATURE_LEVEL_LONG_HOSTS || strlen(host) <= (size_t)limit;
}

/* Checks the fields that map_node_encode() writes. */
static inline bool map_node_has_long_host(const struct map_node *n)
{
    return strlen(n->host) > SHORT_NODE_HOST || strlen(n->kinesis) > SHORT_ENDPOINT ||
           strlen(n->admin) > SHORT_ENDPOINT;
}

#endif
