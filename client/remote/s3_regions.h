/* s3_regions.h: the regions to try for a bucket whose region is not configured.
 *
 * In order, they are the one in an address of Amazon S3, AWS_REGION, AWS_DEFAULT_REGION, us-east-1
 * and the node's setting. The list always has us-east-1, the default of other S3 servers. */
#ifndef SLUICE_REMOTE_S3_REGIONS_H
#define SLUICE_REMOTE_S3_REGIONS_H

#include <stdbool.h>

enum { S3_REGION_MAX = 64, S3_REGIONS_MAX = 5 };

struct s3_regions {
    char names[S3_REGIONS_MAX][S3_REGION_MAX + 1];
    unsigned n;
};

/* `address` may be NULL. Invalid and repeated names are left out. */
void s3_regions_guess(struct s3_regions *out, const char *address, const char *node_region);
/* Returns true if the name can be part of a host name. */
bool s3_region_is_valid(const char *name);
/* Returns true if S3's error code means that the bucket is in another region. */
bool s3_region_is_refused(const char *code);

#endif
