/* job_endpoint.h: compares the server that Firehose's members name with a connection. Pure. */
#ifndef SLUICE_CONTROL_JOB_ENDPOINT_H
#define SLUICE_CONTROL_JOB_ENDPOINT_H

#include "proto/util/json_scan.h"
#include "sluice.pb-c.h"

/* ClusterEndpoint, CollectionEndpoint, DomainARN and CatalogARN. An absent member is empty. */
struct job_endpoint {
    struct text_span cluster, collection, domain, catalog;
};

/* Returns the name of a member that contradicts the connection, or NULL. */
const char *job_endpoint_find_contradiction(const struct job_endpoint *e,
                                            const Sluice__Connection *x);

#endif
