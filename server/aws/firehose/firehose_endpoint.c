/* firehose_endpoint.c: compares the server that a request names with the default connection, to
 * which the records would go. No message quotes the connection, which the caller may not see. */
#include <string.h>

#include "proto/util/str.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/control/jobs/job_lookup.h"

enum { PATTERN_SIZE = 640 };

/* Returns the host and port of a URL, without the default port of https. */
static struct aws_text get_server(struct aws_text url)
{
    const char *scheme_end = memmem(url.p, url.n, "://", 3);
    const char *host = scheme_end != NULL ? scheme_end + 3 : url.p;
    size_t n = url.n - (size_t)(host - url.p);
    const char *path = memchr(host, '/', n);
    n = path != NULL ? (size_t)(path - host) : n;
    return (struct aws_text){host, n > 4 && memcmp(host + n - 4, ":443", 4) == 0 ? n - 4 : n};
}

static bool is_same_endpoint(struct aws_text url, const char *address)
{
    struct aws_text a = get_server(url),
                    b = get_server((struct aws_text){address, strlen(address)});
    bool needs_tls = url.n > 6 && strncasecmp(url.p, "https:", 6) == 0;
    return a.n == b.n && strncasecmp(a.p, b.p, a.n) == 0 &&
           (!needs_tls || str_has_prefix(address, "https:"));
}

struct arn_parts {
    char region[64], account[16], resource[512];
};

static bool split_arn(struct aws_text arn, struct arn_parts *out)
{
    char text[PATTERN_SIZE];
    snprintf(text, sizeof text, "%.*s", (int)arn.n, arn.p);
    return sscanf(text, "arn:%*[^:]:%*[^:]:%63[^:]:%15[^:]:%511s", out->region, out->account,
                  out->resource) == 3;
}

/* An ARN can contradict only an address of AWS, such as search-NAME-ID.REGION.es.amazonaws.com. */
static bool is_other_domain(struct aws_text arn, const char *address)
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
static bool is_other_catalog(struct aws_text arn, const Sluice__Connection *x)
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

/* Returns the member of the configuration that contradicts the connection, or NULL. */
static const char *find_contradiction(const struct aws_value *v, const Sluice__Connection *x)
{
    static const enum aws_member_id urls[] = {AWS_M_ClusterEndpoint, AWS_M_CollectionEndpoint};
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        struct aws_text url = aws_member_text(v, urls[i]);
        if (url.n > 0 && !is_same_endpoint(url, x->address)) {
            return aws_member_names[urls[i]];
        }
    }
    struct aws_text domain = aws_member_text(v, AWS_M_DomainARN);
    struct aws_text catalog =
        aws_member_text(aws_member(v, AWS_M_CatalogConfiguration), AWS_M_CatalogARN);
    return domain.n > 0 && is_other_domain(domain, x->address) ? "DomainARN"
           : catalog.n > 0 && is_other_catalog(catalog, x)     ? "CatalogARN"
                                                               : NULL;
}

bool destination_check_endpoint(struct call *c, const struct aws_value *v,
                                const Sluice__JobInfo *stored, const Sluice__Delivery *d)
{
    bool uses_default =
        d->to == SLUICE__CONNECTION__KIND__OPENSEARCH || d->to == SLUICE__CONNECTION__KIND__ICEBERG;
    Sluice__Connection *x =
        uses_default ? job_read_destination(c->k->lane->map, c->account, stored, d) : NULL;
    const char *member = x != NULL ? find_contradiction(v, x) : NULL;
    if (member != NULL) {
        call_fail(c, AWS_E_InvalidArgumentException,
                  "%s names another server or catalog than the connection '%s', which would "
                  "receive the records. Specify that of the connection, or choose another "
                  "connection with 'sluice connection update NAME --default'.",
                  member, x->name);
    }
    sluice__connection__free_unpacked(x, NULL);
    return member == NULL;
}
