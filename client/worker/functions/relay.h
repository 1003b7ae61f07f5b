/* relay.h: a port on 127.0.0.1 that forwards a function's connections to the AWS endpoint.
 *
 * An SDK knows one URL for as long as its process lives. The relay lets its retries reach another
 * node, and adds TLS, so that no SDK needs the cluster's CA. It copies bytes: it adds no identity,
 * and never repeats a request. It runs on the job's loop; call these functions from other
 * threads. */
#ifndef SLUICE_FUNCTIONS_RELAY_H
#define SLUICE_FUNCTIONS_RELAY_H

#include <stdint.h>

struct job;
struct endpoint_relay;

/* Creates a relay, which has no port until it is needed. */
struct endpoint_relay *relay_open(struct job *j);
/* Starts listening if necessary. Returns the port, or a negative errno. Thread-safe. */
int relay_listen(struct endpoint_relay *r);
/* Closes the port and all connections, waits for that, and frees the relay. Accepts NULL. */
void relay_close(struct endpoint_relay *r);
/* Returns the connections of all relays. */
const struct atomic_pool *relay_get_tunnels(void);

#endif
