/* kafka_addresses.c: see kafka_addresses.h. */
#include "client/cli/cluster/kafka_addresses.h"

#define DEFAULT_LISTENER "DEFAULT"

enum { ADDRESS_SIZE = 272 };

static bool is_running(const Sluice__NodeInfo *n)
{
    return n->state == SLUICE__NODE_INFO__STATE__ALIVE ||
           n->state == SLUICE__NODE_INFO__STATE__DRAINING;
}

/* Returns the node's listener of that name. Its port is 0 if there is none. */
static Sluice__KafkaListener find_listener(const Sluice__NodeInfo *n, const char *name)
{
    Sluice__KafkaListener l = SLUICE__KAFKA_LISTENER__INIT;
    if (strcmp(name, DEFAULT_LISTENER) == 0) {
        l.host = n->kafka_host;
        l.port = n->kafka_port;
    }
    for (size_t i = 0; i < n->n_kafka_listeners; i++) {
        if (strcmp(n->kafka_listeners[i]->name, name) == 0) {
            l = *n->kafka_listeners[i];
        }
    }
    return l;
}

static const char *format_address(const char *host, uint32_t port, char text[ADDRESS_SIZE])
{
    snprintf(text, ADDRESS_SIZE, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
    return text;
}

const char *kafka_addresses_text(const Sluice__NodeInfo *n, char text[KAFKA_ADDRESSES_SIZE])
{
    char address[ADDRESS_SIZE];
    text[0] = '\0';
    if (n->kafka_port != 0) {
        format_address(n->kafka_host, n->kafka_port, text);
    }
    for (size_t i = 0; i < n->n_kafka_listeners; i++) {
        const Sluice__KafkaListener *l = n->kafka_listeners[i];
        size_t len = strlen(text);
        snprintf(text + len, KAFKA_ADDRESSES_SIZE - len, "%s%s://%s", len > 0 ? "," : "", l->name,
                 format_address(l->host, l->port, address));
    }
    return text[0] != '\0' ? text : "-";
}

json_t *kafka_addresses_add_json(json_t *object, const Sluice__NodeInfo *n)
{
    char address[ADDRESS_SIZE];
    if (n->kafka_port != 0) {
        json_object_set_new(object, "kafka",
                            json_string(format_address(n->kafka_host, n->kafka_port, address)));
    }
    if (n->n_kafka_listeners == 0) {
        return object;
    }
    json_t *listeners = json_array();
    for (size_t i = 0; i < n->n_kafka_listeners; i++) {
        const Sluice__KafkaListener *l = n->kafka_listeners[i];
        json_array_append_new(listeners,
                              json_pack("{s:s, s:s, s:s}", "name", l->name, "security", l->security,
                                        "address", format_address(l->host, l->port, address)));
    }
    json_object_set_new(object, "kafka_listeners", listeners);
    return object;
}

bool kafka_addresses_exist(const Sluice__ClusterStatusReply *r)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        if (is_running(n) && (n->kafka_port != 0 || n->n_kafka_listeners > 0)) {
            return true;
        }
    }
    return false;
}

/* ---- warnings ---- */

/* Returns the position of the first running node with the listener, or the number of nodes. */
static size_t find_first_node(const Sluice__ClusterStatusReply *r, const char *name)
{
    size_t i = 0;
    while (i < r->n_nodes &&
           (!is_running(r->nodes[i]) || find_listener(r->nodes[i], name).port == 0)) {
        i++;
    }
    return i;
}

static void warn_of_missing(const Sluice__NodeInfo *n, const char *name)
{
    if (strcmp(name, DEFAULT_LISTENER) == 0) {
        fprintf(stderr, "sluice: warning: node %u has no Kafka port; set 'kafka' on every node\n",
                n->id);
    } else {
        fprintf(stderr,
                "sluice: warning: node %u has no Kafka listener %s; add it to 'kafka-listeners' on "
                "every node\n",
                n->id, name);
    }
}

static void warn_of_shared_address(const Sluice__ClusterStatusReply *r, size_t index,
                                   const char *name)
{
    const Sluice__KafkaListener own = find_listener(r->nodes[index], name);
    bool is_default = strcmp(name, DEFAULT_LISTENER) == 0;
    for (size_t i = 0; i < index; i++) {
        const Sluice__KafkaListener other = find_listener(r->nodes[i], name);
        if (is_running(r->nodes[i]) && other.port == own.port &&
            strcmp(other.host, own.host) == 0) {
            fprintf(stderr,
                    "sluice: warning: nodes %u and %u advertise the same Kafka address%s%s; give "
                    "each node its own '%s'\n",
                    r->nodes[i]->id, r->nodes[index]->id, is_default ? "" : " on listener ",
                    is_default ? "" : name,
                    is_default ? "kafka-advertise" : "kafka-advertised-listeners");
            return;
        }
    }
}

/* `first` is the first running node with the listener. */
static void check_listener(const Sluice__ClusterStatusReply *r, const Sluice__NodeInfo *first,
                           const char *name)
{
    const char *security = find_listener(first, name).security;
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        const Sluice__KafkaListener l = find_listener(n, name);
        if (!is_running(n)) {
            continue;
        }
        if (l.port == 0) {
            warn_of_missing(n, name);
            continue;
        }
        warn_of_shared_address(r, i, name);
        if (strcmp(l.security, security) != 0) {
            fprintf(stderr,
                    "sluice: warning: Kafka listener %s uses %s on node %u, but %s on node %u; "
                    "use the same 'kafka-listener-security' on every node\n",
                    name, security, first->id, l.security, n->id);
        }
    }
}

void kafka_addresses_warn(const Sluice__ClusterStatusReply *r)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        const Sluice__NodeInfo *n = r->nodes[i];
        if (find_first_node(r, DEFAULT_LISTENER) == i) {
            check_listener(r, n, DEFAULT_LISTENER);
        }
        for (size_t k = 0; k < n->n_kafka_listeners; k++) {
            if (find_first_node(r, n->kafka_listeners[k]->name) == i) {
                check_listener(r, n, n->kafka_listeners[k]->name);
            }
        }
    }
}
