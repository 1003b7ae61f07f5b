/* See addresses.h. */
#include "server/control/addresses.h"

#include <stdio.h>
#include <string.h>

#include "server/control/controller_impl.h"
#include "server/kafka_listeners.h"
#include "server/state/map/long_hosts.h"
#include "server/state/map/map_listeners.h"

static void add_message(struct listener_messages *memory, size_t *n, const char *name,
                        const char *security, const char *host, uint16_t port)
{
    Sluice__KafkaListener *m = &memory->items[*n];
    sluice__kafka_listener__init(m);
    m->name = (char *)(uintptr_t)name;
    m->security = (char *)(uintptr_t)security;
    m->host = (char *)(uintptr_t)host;
    m->port = port;
    memory->list[(*n)++] = m;
}

void addresses_fill_report(const struct controller *c, Sluice__Report *report,
                           struct listener_messages *memory)
{
    const struct kafka_listeners *own = c->o.node->kafka;
    report->kafka_listeners = memory->list;
    for (const struct kafka_listener *l = own->items; l < own->items + own->n; l++) {
        if (l->is_default) {
            report->kafka_host = (char *)(uintptr_t)l->host;
            report->kafka_port = l->port;
        } else {
            add_message(memory, &report->n_kafka_listeners, l->name, l->security, l->host, l->port);
        }
    }
}

void addresses_fill_node(const struct cluster_map *map, Sluice__NodeInfo *info,
                         struct listener_messages *memory)
{
    const struct map_listener_list *list = map_listeners_of(map->listeners, info->id);
    info->kafka_listeners = memory->list;
    for (const struct map_listener *l = list->items; l < list->items + list->n; l++) {
        add_message(memory, &info->n_kafka_listeners, l->name, l->security, l->host, l->port);
    }
}

/* ---- differences between a report and the map ---- */

static bool copy_text(char *to, size_t size, const char *from)
{
    return (size_t)snprintf(to, size, "%s", from) < size;
}

/* Returns true, and the entry, if the map lacks the address of the node's listener DEFAULT. */
static bool default_differs(const struct cluster_map *map, const struct map_node *n,
                            const Sluice__Report *m, struct map_node *out)
{
    const char *host = m->kafka_port == 0 ? "" : m->kafka_host[0] != '\0' ? m->kafka_host : n->host;
    *out = (struct map_node){.id = n->id, .kafka_port = (uint16_t)m->kafka_port};
    return map->level >= FEATURE_LEVEL_KAFKA && m->kafka_port <= UINT16_MAX &&
           (m->kafka_port != n->kafka_port || strcmp(host, n->kafka_host) != 0) &&
           host_fits_level(host, SHORT_KAFKA_HOST, map->level) &&
           copy_text(out->kafka_host, sizeof out->kafka_host, host);
}

/* Returns true, and the node's named listeners, if the map has others. */
static bool named_differ(const struct cluster_map *map, const struct map_node *n,
                         const Sluice__Report *m, struct map_listener_list *out)
{
    bool valid =
        map->level >= FEATURE_LEVEL_LISTENERS && m->n_kafka_listeners <= KAFKA_LISTENERS_MAX;
    for (out->n = 0; valid && out->n < m->n_kafka_listeners; out->n++) {
        const Sluice__KafkaListener *from = m->kafka_listeners[out->n];
        struct map_listener *to = &out->items[out->n];
        to->port = (uint16_t)from->port;
        valid =
            from->port <= UINT16_MAX && copy_text(to->name, sizeof to->name, from->name) &&
            copy_text(to->security, sizeof to->security, from->security) &&
            copy_text(to->host, sizeof to->host, from->host[0] != '\0' ? from->host : n->host) &&
            host_fits_level(to->host, SHORT_KAFKA_HOST, map->level);
    }
    return valid && !map_listener_list_equal(out, map_listeners_of(map->listeners, n->id));
}

/* Returns true, and the address, if the map can store it and has another one for the node. */
static bool is_new_address(const struct cluster_map *map, const struct map_node *n,
                           const char *text, struct address *out)
{
    return address_parse(text, out) && !address_equal(out, &n->address) &&
           host_fits_level(out->host, SHORT_NODE_HOST, map->level);
}

/* Copies a reported value, and returns true, if it fits and differs from the map's. An empty field
 * of a report or an entry changes nothing. */
static bool copy_if_new(char *to, size_t size, const char *reported, const char *known)
{
    return reported[0] != '\0' && strlen(reported) < size && strcmp(reported, known) != 0 &&
           copy_text(to, size, reported);
}

void addresses_update_node(struct controller *c, const struct map_node *n, const Sluice__Report *m)
{
    struct controller_entry e = {.kind = CONTROLLER_NODE_LIFE,
                                 .incarnation = m->incarnation,
                                 .life = LIFE_KEPT,
                                 .node = {.id = n->id}};
    bool moved = is_new_address(c->map, n, m->reach, &e.node.address);
    if (!moved) {
        e.node.host[0] = '\0';
    }
    size_t size = c->map->level >= FEATURE_LEVEL_LONG_HOSTS ? ADDRESS_TEXT_MAX : SHORT_ENDPOINT + 1;
    bool changed = moved || m->incarnation != n->incarnation;
    changed |= copy_if_new(e.node.zone, sizeof e.node.zone, m->zone, n->zone);
    changed |= copy_if_new(e.node.kinesis, size, m->kinesis, n->kinesis);
    changed |= copy_if_new(e.node.admin, size, m->admin, n->admin);
    if (changed && c->rec.proposals == 0 && reconciler_propose(c, &e) && moved) {
        log_info(c->o.log, "a node's address has changed", "peer=%u to=%s", e.node.id, m->reach);
    }
}

void addresses_receive_report(struct controller *c, const Sluice__Report *report)
{
    const struct map_node *n = cluster_map_node(c->map, report->node);
    struct map_node address;
    struct map_listener_list list;
    /* A proposal may replace the map, so both comparisons come first. */
    bool has_default = n != NULL && default_differs(c->map, n, report, &address);
    bool has_named = n != NULL && named_differ(c->map, n, report, &list);
    if (has_default) {
        reconciler_propose(
            c, &(struct controller_entry){.kind = CONTROLLER_NODE_KAFKA, .node = address});
    }
    if (has_named) {
        struct out_buffer out = {0};
        map_listener_list_encode(&list, &out);
        reconciler_propose(c, &(struct controller_entry){.kind = CONTROLLER_NODE_LISTENERS,
                                                         .node = {.id = report->node},
                                                         .image = out.data,
                                                         .image_len = (uint32_t)out.len});
        out_free(&out);
    }
}

bool addresses_are_published(const struct controller *c, const struct cluster_map *map)
{
    const struct map_node *n = cluster_map_node(map, c->self);
    if (n == NULL) {
        return false;
    }
    struct address own;
    if (is_new_address(map, n, controller_own_address(c), &own)) {
        return false;
    }
    Sluice__Report report = SLUICE__REPORT__INIT;
    struct listener_messages memory;
    struct map_node address;
    struct map_listener_list list;
    addresses_fill_report(c, &report, &memory);
    return !default_differs(map, n, &report, &address) && !named_differ(map, n, &report, &list);
}

/* ---- long host names ---- */

int addresses_check_level(struct controller *c, const struct map_node *n, char err[ERR_MAX])
{
    char reason[ERR_MAX] = "the level is about to rise";
    int code = map_node_has_long_host(n)
                   ? controller_level_missing(c, FEATURE_LEVEL_LONG_HOSTS, reason, sizeof reason)
                   : 0;
    return code != 0 ? err_code(code, err, LONG_HOSTS_TEXT " (%s)", reason) : 0;
}

static bool check_length(const char *host, enum short_limit limit, unsigned level,
                         char err[ERR_MAX])
{
    return host_fits_level(host, limit, level) ||
           err_fail(err,
                    "the cluster cannot record an address of more than %d characters below feature "
                    "level %d: finish the upgrade, or use a shorter name than %s",
                    (int)limit, FEATURE_LEVEL_LONG_HOSTS, host);
}

bool addresses_fit_level(const struct controller *c, unsigned level, char err[ERR_MAX])
{
    struct address own;
    bool fits = (!address_parse(controller_own_address(c), &own) ||
                 check_length(own.host, SHORT_NODE_HOST, level, err)) &&
                check_length(c->settings->kinesis, SHORT_ENDPOINT, level, err) &&
                check_length(c->settings->admin, SHORT_ENDPOINT, level, err);
    const struct kafka_listeners *kafka = c->o.node->kafka;
    for (unsigned i = 0; fits && i < kafka->n; i++) {
        fits = check_length(kafka->items[i].host, SHORT_KAFKA_HOST, level, err);
    }
    return fits;
}

static bool is_numeric_host(const char *host)
{
    return strchr(host, ':') != NULL || strspn(host, "0123456789.") == strlen(host);
}

/* A node that the setting `cluster` does not list was added under an address that another party
 * gave. If that address is numeric, the one on which the node listens now is newer. */
const char *controller_own_address(const struct controller *c)
{
    const struct map_node *own = c->map != NULL ? cluster_map_node(c->map, c->self) : NULL;
    struct address here;
    bool better = c->listed[0] == '\0' && own != NULL && is_numeric_host(own->host) &&
                  address_parse(c->settings->listen, &here) && is_numeric_host(here.host) &&
                  strcmp(here.host, "0.0.0.0") != 0 && strcmp(here.host, "::") != 0;
    return better ? c->settings->listen : c->listed;
}
