/* s3_regions.c: see s3_regions.h. */
#include "client/remote/s3_regions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/str.h"

#define REGION_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

bool s3_region_is_valid(const char *name)
{
    size_t len = strspn(name, REGION_CHARACTERS);
    return len > 0 && len <= S3_REGION_MAX && name[len] == '\0';
}

bool s3_region_is_refused(const char *code)
{
    return strcmp(code, "AuthorizationHeaderMalformed") == 0 ||
           strcmp(code, "PermanentRedirect") == 0 || strcmp(code, "InvalidRegion") == 0 ||
           strcmp(code, "InvalidRegionName") == 0 ||
           strcmp(code, "IllegalLocationConstraintException") == 0;
}

static void add_region(struct s3_regions *r, const char *name)
{
    if (name == NULL || !s3_region_is_valid(name)) {
        return;
    }
    for (unsigned i = 0; i < r->n; i++) {
        if (strcmp(r->names[i], name) == 0) {
            return;
        }
    }
    snprintf(r->names[r->n++], sizeof r->names[0], "%s", name);
}

static void add_region_of_address(struct s3_regions *r, const char *address)
{
    if (!str_skip_prefix(&address, "https://s3.") &&
        !str_skip_prefix(&address, "https://{bucket}.s3.")) {
        return;
    }
    size_t len = strspn(address, REGION_CHARACTERS);
    if (len <= S3_REGION_MAX && str_has_prefix(address + len, ".amazonaws.com")) {
        char name[S3_REGION_MAX + 1];
        snprintf(name, sizeof name, "%.*s", (int)len, address);
        add_region(r, name);
    }
}

void s3_regions_guess(struct s3_regions *out, const char *address, const char *node_region)
{
    out->n = 0;
    add_region_of_address(out, address != NULL ? address : "");
    add_region(out, getenv("AWS_REGION"));
    add_region(out, getenv("AWS_DEFAULT_REGION"));
    add_region(out, "us-east-1");
    add_region(out, node_region);
}
