/* env_tls_conn.h: TLS as a layer of env_conn (env.h): the owner writes and reads plain bytes as ever, and learns who the other side is (struct tls_peer, env_tls.h).
 *
 * What is written in one turn leaves at its end, in full records and few writes. `read` brings n == 0 only if the other side said that it ends; a connection that just stops is -ECONNRESET.
 * The handshake has no time limit of its own: the owner closes what takes too long. */
#ifndef SLUICE_ENV_TLS_CONN_H
#define SLUICE_ENV_TLS_CONN_H

#include "storage/env_tls.h"

/* Before env_accept(). The connection keeps a reference to the context. The handshake runs by itself; `read` brings what comes after it, or -EPROTO if it failed (tls_conn_error()). */
void tls_conn_accept(struct env_conn *c, struct tls_context *t);
/* Directly after env_accept(): this connection also accepts TLS 1.2, as with `old_clients`. */
void tls_conn_allow_tls12(struct env_conn *c);
/* Before env_connect(): `connected` comes after the handshake; -EPROTO if that failed. node not 0: the other side must be that node of the cluster, or any of its nodes (TLS_ANY_NODE); else its
 * certificate must name host, which stays valid until then (NULL: what is given to env_connect()). Whether the other side takes our certificate is known only when it says something: with
 * `connected` it may still refuse, and `read` then brings -EPROTO. */
void tls_conn_connect(struct env_conn *c, struct tls_context *t, const char *host, int64_t node);

/* Before env_connect(): returns the connection that carries the ciphertext, so that another layer
 * can be put below TLS. Returns `c` itself if it does not use TLS. */
struct env_conn *tls_conn_transport(struct env_conn *c);

/* Returns true if the connection uses TLS and its socket is connected, even in the handshake. */
bool tls_conn_reached(const struct env_conn *c);

/* From `connected` or the first `read` on. Also for connections without TLS: they prove nothing. */
const struct tls_peer *tls_conn_peer(const struct env_conn *c);
bool tls_conn_secure(const struct env_conn *c);
/* 32 bytes that the two ends of this very connection know and nobody else (RFC 9266, tls-exporter). Without TLS: false, and zeros. */
bool tls_conn_binding(const struct env_conn *c, uint8_t out[32]);
#define TLS_ERROR_ALERT "the other side refuses: " /* followed by OpenSSL's name of the alert */
#define TLS_ERROR_PLAINTEXT "the other side does not speak TLS"
const char *tls_conn_error(const struct env_conn *c); /* why it broke; "" if it did not, or not by TLS. Valid until `closed` */

#endif
