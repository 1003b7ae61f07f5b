/* kafka_addresses.c: see kafka_addresses.h. */
#include "client/cli/cluster/kafka_addresses.h"

static bool is_running(const Sluice__NodeInfo *n)
{
    return n->state == SLUICE__NODE_INFO__STATE__ALIVE ||
           n->state == SLUICE__NODE_INFO__STATE__DRAINING;
}

const char *kafka_address_text(const Sluice__NodeInfo *n, char text[KAFKA_ADDRESS_SIZE])
{
    bool ipv6 = strchr(n->kafka_host, ':') != NULL;
    text[0] = '\0';
    if (n->kafka_port != 0) {
        snprintf(text, KAFKA_ADDRESS_SIZE, ipv6 ? "[%s]:%u" : "%s:%u", n->kafka_host,
                 n->kafka_port);
    }
    return text;
}

bool kafka_addresses_exist(const Sluice__ClusterStatusReply *r)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (is_running(r->nodes[i]) && r->nodes[i]->kafka_port != 0) {
            return true;
        }
    }
    return false;
}

static void check_node(const Sluice__ClusterStatusReply *r, size_t index)
{
    const Sluice__NodeInfo *n = r->nodes[index];
    if (n->kafka_port == 0) {
        fprintf(stderr, "sluice: warning: node %u has no Kafka port; set 'kafka' on every node\n",
                n->id);
        return;
    }
    for (size_t i = 0; i < index; i++) {
        const Sluice__NodeInfo *other = r->nodes[i];
        if (is_running(other) && other->kafka_port == n->kafka_port &&
            strcmp(other->kafka_host, n->kafka_host) == 0) {
            fprintf(stderr,
                    "sluice: warning: nodes %u and %u advertise the same Kafka address; give each "
                    "node its own 'kafka-advertise'\n",
                    other->id, n->id);
            return;
        }
    }
}

void kafka_addresses_warn(const Sluice__ClusterStatusReply *r)
{
    if (!kafka_addresses_exist(r)) {
        return;
    }
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (is_running(r->nodes[i])) {
            check_node(r, i);
        }
    }
}
