/* env_tls.h: TLS 1.3 as a filter of bytes, for both sides: ciphertext in, plain bytes out, and back. No sockets, no clock of its own: it stands between env_conn and a protocol.
 * Under a whole env_conn it lies by env_tls_conn.h.
 *
 * Nothing older than 1.3 (1.2 where a server allows it), no 0-RTT; AES-128-GCM first. Randomness and the time by which certificates are judged are OpenSSL's own, also in the simulator: a simulated run with TLS is not
 * replayed byte for byte. */
#ifndef SLUICE_ENV_TLS_H
#define SLUICE_ENV_TLS_H

#include <errno.h>

#include "storage/env.h"

#ifdef __cplusplus
extern "C" {
#endif

/* libtls exports these names too, and a program may link both libraries. */
#pragma redefine_extname tls_close sluice_tls_close
#pragma redefine_extname tls_error sluice_tls_error
#pragma redefine_extname tls_handshake sluice_tls_handshake
#pragma redefine_extname tls_read sluice_tls_read
#pragma redefine_extname tls_write sluice_tls_write

struct tls_context; /* certificate, key, authorities: shared by all connections, and by threads */
struct tls;         /* one connection */

/* Whom a certificate is for, by a URI in the subject's alternative names: "sluice:node:3" a node, "sluice:user:ACCOUNT:NAME" a user. A server's names hosts and addresses besides. */
enum tls_peer_kind { TLS_PEER_NONE, TLS_PEER_NODE, TLS_PEER_USER, TLS_PEER_SUBJECT }; /* NONE: no certificate, or one that names neither, or more than one */
struct tls_peer { enum tls_peer_kind kind; uint32_t node; char account[13], user[65];
                  uint64_t issued_ms; /* from TLS_ISSUED_COMMENT, or else notBefore */
                  const char *subject; /* of TLS_PEER_SUBJECT; NULL if it is unusable */ };
/* Starts a certificate's comment extension that has the time of issue, in ms since 1970. */
#define TLS_ISSUED_COMMENT "sluice-issued-ms:"

/* Paths of PEM files; NULL or "": none. */
struct tls_options {
    const char *certificate; /* this side's, then those between it and the root; a node's must be fit for servers and clients (extended key usage) */
    const char *key;         /* its private key, not encrypted */
    /* Authorities, and their revocation lists if there are any. A list that is out of date still counts; an authority without one has revoked nothing. */
    const char *authorities; /* of servers and nodes. A server without this asks for no certificate */
    const char *users;       /* of everybody else who comes to a server */
    bool system;             /* instead of authorities: those that the system trusts */
    const uint8_t *alpn;     /* the protocols that a server speaks, best first, each with its length in a byte before it ("\x02h2"); stays valid. NULL: none */
    unsigned alpn_len;
    bool strangers;          /* a server that takes who has no good certificate as one without (TLS_PEER_NONE), for browsers; it names its authorities to them */
    /* For a server that accepts no nodes: a certificate from `authorities` is a TLS_PEER_SUBJECT,
     * whatever URI it has. These authorities need not be roots. */
    bool subjects;
    bool old_clients;        /* a server that takes TLS 1.2, too, with suites that have forward secrecy and authenticate what they encrypt */
    void (*broken)(struct env_conn *c, const char *why); /* env_tls_conn.h alone: a connection ended by a fault of TLS, a refused certificate above all. On its loop; must not close it. May be NULL */
    uint64_t key_bytes;      /* sent before the keys of a connection are renewed; 0: 64 GiB */
};
/* Blocks: before serving, or on a job. 0, or -errno with the reason: a file that cannot be read, or does not hold what it should; a key that is another certificate's. */
int tls_context_open(struct env *env, struct tls_context **out, const struct tls_options *o, char err[256]);
/* Tells whether files have changed: SHA-256 of what they hold. NULL and "" are skipped; one that cannot be read counts as another content. Blocks. */
void tls_files_digest(struct env *env, const char *const *paths, unsigned n, uint8_t out[32]);
/* Returns 0 if a file of CA certificates can be read with all its revocation lists, and otherwise
 * -errno with the reason. tls_context_open() accepts a file of users or subjects with an unusable
 * list, but then rejects all of its certificates. Blocks. */
int tls_check_ca_file(struct env *env, const char *path, char err[256]);
struct tls_context *tls_context_ref(struct tls_context *c); /* any thread */
void tls_context_unref(struct tls_context *c);              /* any thread; NULL is nothing */
/* Connections that are opened from now on have the certificate, key and authorities of `newer`; those that are open keep theirs, but are judged by the new authorities and lists (tls_still()). Any thread; newer stays the caller's. */
void tls_context_renew(struct tls_context *c, struct tls_context *newer);
/* While env's wall clock is corrected, makes c validate certificates by its current reading instead
 * of the system clock. Call it regularly. Any thread; c may be NULL. */
void tls_context_correct_time(struct tls_context *c, struct env *env);
/* Gives c, which has no certificate, the one of `old` with its key: so that authorities and revocation lists can be renewed without it. Any thread. 0 or -EINVAL. */
int tls_context_keep(struct tls_context *c, struct tls_context *old, char err[256]);
/* Before anything renews it. The context's own certificate: whom it names, and when it ends (seconds since 1970). 0, or -EINVAL with the reason why the context's authorities would not take it from another node; ended_too: whatever the date is. */
int tls_context_self(struct tls_context *c, struct tls_peer *who, bool ended_too, int64_t *ends_s, char err[256]);

/* NULL if memory is short. Keeps a reference to the context. */
struct tls *tls_open(struct tls_context *c);
/* The client's side: the server must prove to be `host`, a name or a literal address. The first output is there at once. */
struct tls *tls_open_to(struct tls_context *c, const char *host);
enum { TLS_ANY_NODE = -1 };
/* The same, but it must be that node of the cluster, wherever it is; or any of its nodes. */
struct tls *tls_open_to_node(struct tls_context *c, int64_t node);
void tls_close(struct tls *t);

#define TLS_ENDED (-EPIPE) /* the peer ended the connection orderly */
/* Ciphertext that arrived; stays valid until tls_read() has told that it needs more, or an error, or tls_keep(). */
void tls_give(struct tls *t, const void *p, size_t n);
/* Copies what was given and is not used up, so that its memory may go. */
void tls_keep(struct tls *t);
/* 1: the handshake is over; 0: more of the peer's bytes are needed; negative: broken. Look for output afterwards. tls_read() does this too. */
int tls_handshake(struct tls *t);
/* Plain bytes: > 0; 0: all that was given is used up; TLS_ENDED; another negative: broken (tls_error()). Look for output afterwards. */
ssize_t tls_read(struct tls *t, void *buf, size_t n);
/* tls_read() has something to work on. */
bool tls_pending(const struct tls *t);
/* The handshake is over: tls_write() is allowed. */
bool tls_ready(const struct tls *t);
/* Encrypts all of it to the output, in records of 16 KiB. 0 or -EPROTO. */
int tls_write(struct tls *t, const void *p, size_t n);
enum { TLS_RECORD_BYTES = 16 << 10 };
/* Says to the peer that nothing more comes. */
void tls_end(struct tls *t);
size_t tls_output_bytes(const struct tls *t);
/* Makes room at once for what n plain bytes become. */
void tls_output_expect(struct tls *t, size_t n);
/* The output so far becomes the caller's: free(). NULL if there is none. */
void *tls_output_take(struct tls *t, size_t *n);

/* After the handshake. */
const struct tls_peer *tls_peer(const struct tls *t);
/* 32 bytes that the two ends of this very connection know and nobody else (RFC 9266, tls-exporter). False, and zeros, before. */
bool tls_binding(const struct tls *t, uint8_t out[32]);
/* The other side's certificate still counts: it is judged again when the context was renewed since, or when it has ended by now_s (since 1970). A node's does not end
 * an open connection by its date: those of all nodes often have the same, and the whole cluster would be cut apart at once. False: tls_error() says why. Cheap to ask for each piece of data. */
bool tls_still(struct tls *t, int64_t now_s);
/* The protocol that was agreed on equals name? */
bool tls_alpn_is(const struct tls *t, const char *name);
/* Why it broke; "" if it did not. */
const char *tls_error(const struct tls *t);
/* To whom the context's options say. */
void tls_tell_broken(const struct tls *t, struct env_conn *c);

#ifdef __cplusplus
}
#endif
#endif
