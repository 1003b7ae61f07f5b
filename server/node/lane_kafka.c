/* Opens and closes the Kafka front on a node's lanes. */
#include "server/kafka/front.h"
#include "server/node/node_impl.h"

static void ignore_connection(struct env_listener *listener)
{
    (void)listener;
}

int node_kafka_prepare(struct node_shared *n, char err[256])
{
    const struct settings *s = &n->settings;
    if (s->kafka[0] == '\0') {
        return 0;
    }
    char host[256];
    uint16_t port;
    const char *advertised = s->kafka_advertise[0] != '\0' ? s->kafka_advertise : s->kafka;
    node_split_address(advertised, host, &n->kafka_port);
    snprintf(n->kafka_host, sizeof n->kafka_host, "%.*s", KAFKA_HOST_MAX - 1,
             settings_wildcard(advertised) ? "" : host);

    /* The lanes share the port, and would not notice another process that does so too. */
    struct env_listener probe;
    node_split_address(s->kafka, host, &port);
    int code = env_listen(n->env, &probe, host, port, false, ignore_connection);
    if (code != 0) {
        snprintf(err, 256, "cannot listen on the Kafka address %.100s: %s", s->kafka,
                 env_net_error(code));
        return code;
    }
    env_listener_close(&probe);
    return 0;
}

static void open_front(struct lane *l, void *arg)
{
    (void)arg;
    if (l->stopping || l->closing || l->kafka != NULL) {
        return;
    }
    const char *address = l->node->settings.kafka;
    char host[256];
    uint16_t port;
    node_split_address(address, host, &port);
    int code = kafka_front_open(&l->kafka, l, host, port);
    if (code != 0) {
        log_error(&l->log, "cannot listen on the Kafka address", "lane=%u address=%s reason=\"%s\"",
                  l->number, address, env_net_error(code));
        env_fatal(l->env, 1, "cannot listen on the Kafka address");
    } else if (l->number == 0) {
        log_info(&l->log, "Kafka port open", "address=%s tls=%s", address,
                 l->node->tls != NULL ? "yes" : "no");
    }
}

void node_kafka_open(struct node_shared *n)
{
    for (unsigned i = 0; n->kafka_port != 0 && i < n->n_serving; i++) {
        lane_run(n->lanes[i], open_front, NULL);
    }
}

static void on_front_closed(struct lane *l)
{
    l->kafka = NULL;
    lane_close_step(l);
}

void lane_kafka_close(struct lane *l)
{
    if (l->kafka != NULL) {
        kafka_front_close(l->kafka, on_front_closed);
    }
}
