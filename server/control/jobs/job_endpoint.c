/* See job_endpoint.h. */
#include "server/control/jobs/job_endpoint.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/util/str.h"

enum { PATTERN_SIZE = 640 };

/* Returns the host and port of a URL, without the default port of https. */
static struct text_span get_server(struct text_span url)
{
    const char *scheme_end = memmem(url.p, url.n, "://", 3);
    const char *host = scheme_end != NULL ? scheme_end + 3 : url.p;
    size_t n = url.n - (size_t)(host - url.p);
    const char *path = memchr(host, '/', n);
    n = path != NULL ? (size_t)(path - host) : n;
    return (struct text_span){host, n > 4 && memcmp(host + n - 4, ":443", 4) == 0 ? n - 4 : n};
}

static bool is_same_endpoint(struct text_span url, const char *address)
{
    struct text_span a = get_server(url),
                     b = get_server((struct text_span){address, strlen(address)});
    bool needs_tls = url.n > 6 && strncasecmp(url.p, "https:", 6) == 0;
    return a.n == b.n && strncasecmp(a.p, b.p, a.n) == 0 &&
           (!needs_tls || str_has_prefix(address, "https:"));
}

struct arn_parts {
    char region[64], account[16], resource[512];
};

static bool split_arn(struct text_span arn, struct arn_parts *out)
{
    char text[PATTERN_SIZE];
    snprintf(text, sizeof text, "%.*s", (int)arn.n, arn.p);
    return sscanf(text, "arn:%*[^:]:%*[^:]:%63[^:]:%15[^:]:%511s", out->region, out->account,
                  out->resource) == 3;
}

/* An ARN can contradict only an address of AWS, such as search-NAME-ID.REGION.es.amazonaws.com. */
static bool is_other_domain(struct text_span arn, const char *address)
{
    struct arn_parts parts;
    const char *host = address, *name = parts.resource;
    if (strstr(address, ".es.amazonaws.com") == NULL || !split_arn(arn, &parts) ||
        !(str_skip_prefix(&host, "https://search-") || str_skip_prefix(&host, "https://vpc-"))) {
        return false;
    }
    if (!str_skip_prefix(&name, "domain/") || !str_skip_prefix(&host, name) ||
        !str_skip_prefix(&host, "-")) {
        return true;
    }
    host += strcspn(host, "-.");
    return !str_skip_prefix(&host, ".") || !str_skip_prefix(&host, parts.region) || *host != '.';
}

/* The address of Glue's catalogs is glue.REGION.amazonaws.com. A warehouse is ACCOUNT or
 * ACCOUNT:CATALOG, and no warehouse selects the root catalog. */
static bool is_other_catalog(struct text_span arn, const Sluice__Connection *x)
{
    struct arn_parts parts;
    const char *host = x->address, *catalog = parts.resource, *warehouse = x->warehouse;
    if (strstr(host, ".amazonaws.com") == NULL || !str_skip_prefix(&host, "https://glue.") ||
        !split_arn(arn, &parts)) {
        return false;
    }
    if (!str_skip_prefix(&host, parts.region) || *host != '.' ||
        !str_skip_prefix(&catalog, "catalog") ||
        (warehouse[0] != '\0' && !str_skip_prefix(&warehouse, parts.account))) {
        return true;
    }
    return strcmp(catalog + (*catalog == '/'), warehouse + (*warehouse == ':')) != 0;
}

const char *job_endpoint_find_contradiction(const struct job_endpoint *e,
                                            const Sluice__Connection *x)
{
    if (e->cluster.n > 0 && !is_same_endpoint(e->cluster, x->address)) {
        return "ClusterEndpoint";
    }
    if (e->collection.n > 0 && !is_same_endpoint(e->collection, x->address)) {
        return "CollectionEndpoint";
    }
    return e->domain.n > 0 && is_other_domain(e->domain, x->address) ? "DomainARN"
           : e->catalog.n > 0 && is_other_catalog(e->catalog, x)     ? "CatalogARN"
                                                                     : NULL;
}
