/* Finds the loopback address of a server's own name; see env_uv_alias.h. */
#include "storage/os/env_uv_alias.h"

#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "storage/os/env_uv_impl.h"

enum { HOSTS_ENTRY_SIZE = 4096, WARNING_SIZE = 512 };

static bool is_loopback_v4(struct in_addr address)
{
    return ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

static bool is_loopback(const union uv_address *a)
{
    return a->any.sa_family == AF_INET6 ? IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr)
                                        : is_loopback_v4(a->v4.sin_addr);
}

static bool is_wildcard(const union uv_address *a)
{
    return a->any.sa_family == AF_INET6 ? IN6_IS_ADDR_UNSPECIFIED(&a->v6.sin6_addr)
                                        : a->v4.sin_addr.s_addr == htonl(INADDR_ANY);
}

static bool entry_has_name(const struct hostent *entry, const char *name)
{
    bool found = strcasecmp(entry->h_name, name) == 0;
    for (char **alias = entry->h_aliases; *alias != NULL && !found; alias++) {
        found = strcasecmp(*alias, name) == 0;
    }
    return found;
}

/* Returns the first loopback address that the hosts file assigns to the name, or INADDR_ANY. */
static struct in_addr find_loopback(const char *name)
{
    struct in_addr found = {htonl(INADDR_ANY)};
    struct hostent entry, *result;
    char buffer[HOSTS_ENTRY_SIZE];
    int error;
    sethostent(0);
    while (gethostent_r(&entry, buffer, sizeof buffer, &result, &error) == 0 && result != NULL) {
        if (entry.h_addrtype != AF_INET || !entry_has_name(&entry, name)) {
            continue;
        }
        struct in_addr address;
        memcpy(&address, entry.h_addr_list[0], sizeof address);
        if (is_loopback_v4(address)) {
            found = address;
            break;
        }
    }
    endhostent();
    return found;
}

void env_uv_alias_enable(struct env *env, const char *host, const char *name)
{
    struct uv_alias *alias = &env_uv_of(env)->alias;
    snprintf(alias->host, sizeof alias->host, "%s", host);
    if (name != NULL && strcasecmp(name, "localhost") != 0) {
        alias->address = find_loopback(name);
    }
    char machine[HOST_NAME_MAX + 1] = "";
    if (!is_loopback_v4(alias->address) && gethostname(machine, HOST_NAME_MAX) == 0) {
        /* Nothing shows that clients use this name, so 127.0.0.1 is left to other programs. */
        struct in_addr address = find_loopback(machine);
        if (address.s_addr != htonl(INADDR_LOOPBACK)) {
            alias->address = address;
        }
    }
}

/* Warns once if a name that is meant for other machines leads only to this one. */
static void warn_if_local_only(struct env_uv *e, const char *host, const struct uv_addresses *at)
{
    struct uv_addresses literal;
    bool local_only = !e->alias.warned && !env_uv_address_known(host, &literal);
    for (unsigned i = 0; i < at->n; i++) {
        local_only = local_only && is_loopback(&at->v[i]);
    }
    if (local_only) {
        char line[WARNING_SIZE];
        snprintf(line, sizeof line,
                 "other machines cannot connect to %.255s, because it resolves to a loopback "
                 "address here: listen on this machine's IP address instead",
                 host);
        env_warn(&e->env, line);
        e->alias.warned = true;
    }
}

bool env_uv_alias_select(struct env_uv *e, const char *host, const struct uv_addresses *at,
                         union uv_address *out)
{
    if (e->alias.host[0] == '\0') {
        return false;
    }
    warn_if_local_only(e, host, at);
    bool needed = is_loopback_v4(e->alias.address) && strcmp(host, e->alias.host) == 0;
    for (unsigned i = 0; i < at->n; i++) {
        needed = needed && !is_loopback(&at->v[i]) && !is_wildcard(&at->v[i]);
    }
    *out = (union uv_address){.v4 = {.sin_family = AF_INET, .sin_addr = e->alias.address}};
    return needed;
}
