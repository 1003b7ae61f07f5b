/* endpoint_list.c: see endpoint_list.h. */
#include "client/common/endpoint_list.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

#include "client/sluice.h"
#include "proto/util/address.h"

struct endpoint_search {
    const char *list;
    struct address wanted;
    bool found;
};

static struct address normalize_endpoint(const char *host, uint16_t port)
{
    struct address a = address_make(host, port);
    struct in6_addr v6;
    size_t n = strlen(a.host);
    if (n > 1 && a.host[n - 1] == '.') {
        a.host[n - 1] = '\0';
    }
    if (inet_pton(AF_INET6, a.host, &v6) == 1) {
        inet_ntop(AF_INET6, &v6, a.host, sizeof a.host);
    }
    bool is_localhost = strcmp(a.host, "127.0.0.1") == 0 || strcmp(a.host, "::1") == 0;
    return is_localhost ? address_make("localhost", port) : a;
}

static void compare_endpoint(void *arg, const char *host, uint16_t port)
{
    struct endpoint_search *s = arg;
    const struct address a = normalize_endpoint(host, port);
    s->found = s->found || (a.port == s->wanted.port && strcasecmp(a.host, s->wanted.host) == 0);
}

static void search_endpoint(void *arg, const char *host, uint16_t port)
{
    struct endpoint_search *s = arg;
    s->wanted = normalize_endpoint(host, port);
    sluice_endpoints_each(s->list, compare_endpoint, s);
}

bool endpoint_lists_overlap(const char *a, const char *b)
{
    struct endpoint_search search = {.list = b};
    sluice_endpoints_each(a, search_endpoint, &search);
    return search.found;
}
