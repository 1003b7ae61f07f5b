/* store_regions.c: see store_regions.h. */
#include "server/tiering/store/store_regions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/str.h"

#define REGION_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

bool store_region_is_valid(const char *name)
{
    size_t len = strspn(name, REGION_CHARACTERS);
    return len > 0 && len <= STORE_REGION_MAX && name[len] == '\0';
}

bool store_region_is_refused(const char *code)
{
    return strcmp(code, "AuthorizationHeaderMalformed") == 0 ||
           strcmp(code, "PermanentRedirect") == 0 || strcmp(code, "InvalidRegion") == 0 ||
           strcmp(code, "InvalidRegionName") == 0 ||
           strcmp(code, "IllegalLocationConstraintException") == 0;
}

static void add_region(struct store_regions *r, const char *name)
{
    if (name == NULL || !store_region_is_valid(name)) {
        return;
    }
    for (unsigned i = 0; i < r->n; i++) {
        if (strcmp(r->names[i], name) == 0) {
            return;
        }
    }
    snprintf(r->names[r->n++], sizeof r->names[0], "%s", name);
}

static void add_region_of_address(struct store_regions *r, const char *address)
{
    if (!str_skip_prefix(&address, "https://s3.") &&
        !str_skip_prefix(&address, "https://{bucket}.s3.")) {
        return;
    }
    size_t len = strspn(address, REGION_CHARACTERS);
    if (len <= STORE_REGION_MAX && str_has_prefix(address + len, ".amazonaws.com")) {
        char name[STORE_REGION_MAX + 1];
        snprintf(name, sizeof name, "%.*s", (int)len, address);
        add_region(r, name);
    }
}

void store_regions_guess(struct store_regions *out, const char *address, const char *node_region)
{
    out->n = 0;
    add_region_of_address(out, address != NULL ? address : "");
    add_region(out, getenv("AWS_REGION"));
    add_region(out, getenv("AWS_DEFAULT_REGION"));
    add_region(out, "us-east-1");
    add_region(out, node_region);
}
