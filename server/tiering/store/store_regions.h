/* store_regions.h: the regions to try for a bucket whose region is not configured.
 *
 * In order, they are the one in an address of Amazon S3, AWS_REGION, AWS_DEFAULT_REGION, us-east-1
 * and the node's setting. The list always has us-east-1, the default of other S3 servers. */
#ifndef SLUICE_STORE_REGIONS_H
#define SLUICE_STORE_REGIONS_H

#include <stdbool.h>

enum { STORE_REGION_MAX = 64, STORE_REGIONS_MAX = 5 };

struct store_regions {
    char names[STORE_REGIONS_MAX][STORE_REGION_MAX + 1];
    unsigned n;
};

/* `address` may be NULL. Invalid and repeated names are left out. */
void store_regions_guess(struct store_regions *out, const char *address, const char *node_region);
/* Returns true if the name can be part of a host name. */
bool store_region_is_valid(const char *name);
/* Returns true if S3's error code means that the bucket is in another region. */
bool store_region_is_refused(const char *code);

#endif
