/* Simulated DNS: names that resolve to simulated hosts after a configurable delay, and addresses
 * that no host has any more.
 *
 * As in the real environment (env_uv_names.c), a lookup outlives the connection that started it,
 * and the previous result is used while a new lookup is slow. */
#include "env_sim_impl.h"

#include <stdlib.h>

#define SIM_FRESH_NS 1000000000u
#define SIM_STALE_AFTER_NS 300000000u

/* One loop's lookup of a name, and its cached result. */
struct sim_lookup {
    struct sim_lookup *next;
    const struct sim_loop *loop;
    uint64_t began, ends;
    bool known;
    struct sim_host *host; /* result of the previous lookup, if `known` */
};

struct sim_record {
    struct sim_record *next;
    char *name;
    struct sim_host *host; /* NULL if the name does not resolve */
    uint64_t lookup_ns;
    bool silent; /* a host's former address, where packets are dropped */
    struct sim_lookup *asked;
};

static struct sim_record *record_get(struct sim *s, const char *name, bool make)
{
    struct sim_record *r = s->records;
    while (r != NULL && strcmp(r->name, name) != 0) {
        r = r->next;
    }
    if (r == NULL && make) {
        r = sim_calloc(1, sizeof *r);
        r->name = sim_strdup(name);
        r->next = s->records;
        s->records = r;
    }
    return r;
}

void sim_name_point(struct sim *s, const char *name, struct sim_host *h, uint64_t lookup_ns)
{
    sluice_assert(sim_host_find(s, name) == NULL);
    struct sim_record *r = record_get(s, name, true);
    r->host = h;
    r->lookup_ns = lookup_ns;
    r->silent = false;
}

void sim_host_readdress(struct sim_host *h, const char *address)
{
    sluice_assert(h->proc == NULL && sim_host_find(h->sim, address) == NULL);
    record_get(h->sim, h->name, true)->silent = true;
    free(h->name);
    h->name = sim_strdup(address);
}

static struct sim_lookup *get_lookup(struct sim *s, struct sim_record *r,
                                     const struct sim_loop *loop)
{
    struct sim_lookup *a = r->asked;
    while (a != NULL && a->loop != loop) {
        a = a->next;
    }
    if (a != NULL && s->now < a->ends + SIM_FRESH_NS) {
        return a;
    }
    if (a == NULL) {
        a = sim_calloc(1, sizeof *a);
        a->loop = loop;
        a->next = r->asked;
        r->asked = a;
    } else {
        a->known = a->host != NULL;
    }
    a->began = s->now;
    a->ends = s->now + r->lookup_ns;
    return a;
}

struct sim_found sim_resolve(struct sim_loop *loop, const char *name)
{
    struct sim *s = loop->sim;
    if (strcmp(name, "127.0.0.1") == 0 || strcmp(name, "::1") == 0 ||
        strcmp(name, "localhost") == 0) {
        return (struct sim_found){.host = loop->proc->host, .at = s->now};
    }
    struct sim_host *h = sim_host_find(s, name);
    struct sim_record *r = h == NULL ? record_get(s, name, false) : NULL;
    if (r == NULL || r->silent) {
        return (struct sim_found){.host = h, .at = s->now, .silent = r != NULL};
    }
    struct sim_lookup *a = get_lookup(s, r, loop);
    uint64_t stale_at = max_u64(s->now, a->began + SIM_STALE_AFTER_NS);
    if (a->known && stale_at < a->ends) {
        return (struct sim_found){.host = a->host, .at = stale_at};
    }
    a->host = r->host;
    return (struct sim_found){.host = r->host, .at = max_u64(s->now, a->ends)};
}

void sim_names_close(struct sim *s)
{
    while (s->records != NULL) {
        struct sim_record *r = s->records;
        s->records = r->next;
        while (r->asked != NULL) {
            struct sim_lookup *a = r->asked;
            r->asked = a->next;
            free(a);
        }
        free(r->name);
        free(r);
    }
}
