/* node_tls.h: a node's certificates in use: which TLS lies under which connection, by the settings tls, tls-* and kinesis-tls-*.
 *
 *   native port, links, calls to other nodes   the node's certificate; who comes shows one, too: a node must, a user may
 *   Kinesis endpoint                           kinesis-tls-cert, else the node's; asks for none; takes TLS 1.2, too
 *   Kafka listeners                            kafka-tls-cert, else the node's
 *   admin port                                 the node's; asks for none; plain text as well on a loopback address
 *
 * The files are read at the start, on SIGHUP, and when their contents change: struct node's contexts are renewed in place, for connections that are opened from then on; open ones end if the new authorities and lists do not take
 * the other side's certificate. What cannot be used is
 * logged, and the old ones stay. */
#ifndef SLUICE_NODE_TLS_H
#define SLUICE_NODE_TLS_H

#include <stdbool.h>
#include <stdint.h>

struct env_conn;
struct node;
struct node_tls;
struct tls_context;

/* Makes node.tls, kinesis_tls and admin_tls as far as the settings want them. 0 or SLUICE_E_INVALID with the reason. Blocks: before anything listens. */
int node_tls_open(struct node *n, char err[256]);
/* Returns true if the files are being read. It then calls done() when that has ended. */
bool node_tls_wait_for_job(struct node *n, void (*done)(void *node));
/* No lane uses them any more. Also after node_tls_open() failed. */
void node_tls_close(struct node *n);
/* Before env_connect() to that node of the cluster, on any lane. arg: the node that calls (as links and peer_client have it). */
void node_tls_connect(void *arg, struct env_conn *c, uint32_t node);
/* Returns the context for Kafka listener i, or NULL. It is valid until node_tls_close(). */
struct tls_context *node_tls_of_listener(const struct node *n, unsigned i);
/* Seconds until the node's certificate ends; 0: it has, or there is none. */
uint64_t node_tls_left_s(const struct node *n);
/* Returns true if the node has a certificate, and it has expired. */
bool node_tls_expired(const struct node *n);
/* Returns why a file's revocation lists cannot all be read, or NULL. */
const char *node_tls_get_list_error(const struct node *n);

#endif
