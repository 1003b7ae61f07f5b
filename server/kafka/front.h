/* A lane's Kafka listeners and their connections. All functions run on that lane.
 *
 * Shutdown has two steps: kafka_front_stop() when the lane starts to transfer its leaderships, and
 * kafka_front_close() when it closes its shards. */
#ifndef SLUICE_KAFKA_FRONT_H
#define SLUICE_KAFKA_FRONT_H

#include "server/kafka/metrics.h"

struct kafka_front;
struct kafka_listener;
struct lane;

/* Opens the node's listeners, whose ports all serving lanes share. Returns 0, or an error of
 * env_listen() and the listener in *failed. */
int kafka_front_open(struct kafka_front **out, struct lane *l,
                     const struct kafka_listener **failed);
/* Enforces the time limits. Call it once a second. */
void kafka_front_tick(struct kafka_front *f);
/* Closes the connections of users and access keys that are no longer enabled (K12). */
void kafka_front_check_access(struct kafka_front *f);
/* Closes all connections, so that their clients request new metadata. */
void kafka_front_disconnect(struct kafka_front *f, const char *reason);
void kafka_front_metrics(const struct kafka_front *f, struct kafka_metrics *out);

/* Stops accepting connections and requests. Produce requests in flight still get their responses,
 * so that their clients need not retry an unknown outcome. */
void kafka_front_stop(struct kafka_front *f);
/* Returns true after kafka_front_stop(), once those responses are sent or have taken too long. */
bool kafka_front_is_quiet(const struct kafka_front *f);
/* Closes all connections. `done` runs in a later callback, when the front has been freed. */
void kafka_front_close(struct kafka_front *f, void (*done)(struct lane *l));

#endif
