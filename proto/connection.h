/* connection.h: how a connection is secured. Nodes, workers and the command line share these
 * rules. The functions are pure, except where a comment says that they change the connection.
 *
 * The address or `ca` decides whether TLS is used, and the field `tls` whether the server is then
 * verified. A stored connection with `tls` UNSET is a "legacy" connection: a version without the
 * field stored it. It behaves as in that version, and gets a warning where that is unsafe. */
#ifndef SLUICE_PROTO_CONNECTION_H
#define SLUICE_PROTO_CONNECTION_H

#include "proto/job.h"
#include "proto/util/err.h"

/* How a connection is secured, in order of increasing protection. */
enum connection_security {
    CONNECTION_PLAIN,      /* no TLS */
    CONNECTION_OPTIONAL,   /* TLS if the database offers it; the server is not verified */
    CONNECTION_UNVERIFIED, /* TLS; the server is not verified */
    CONNECTION_CHAIN_ONLY, /* legacy sslmode=verify-ca: the host name is not verified */
    CONNECTION_VERIFIED    /* TLS; certificate chain and host name are verified */
};
enum connection_security connection_get_security(const Sluice__Connection *c);
/* Returns true if the field `tls_by_default` decides whether the connection requires TLS: it is
 * for a database on another machine, and has neither an sslmode nor CA certificates. */
bool connection_follows_tls_default(const Sluice__Connection *c);

/* Returns the sslmode that libpq must use for a database connection. */
const char *connection_get_sslmode(const Sluice__Connection *c);

/* Returns the value of `tls` to store for `request`, which is never UNSET for a new connection or
 * another server. `stored` is NULL for a new connection. */
Sluice__Connection__Tls connection_choose_tls(const Sluice__Connection *stored,
                                              const Sluice__Connection *request);

/* Returns why a change from `stored` to `next` must come with the secret: a server that could not
 * receive the secret before, or not in that form, could receive it afterwards. Returns NULL if the
 * stored secret may be kept. */
const char *connection_needs_secret(const Sluice__Connection *stored,
                                    const Sluice__Connection *next);

/* Applies the security checks from which legacy connections are exempt. Returns false and fills
 * `err` if `c` is invalid. The message does not quote the address, which may contain a password. */
bool connection_check_security(const Sluice__Connection *c, char err[ERR_MAX]);

/* connection_format_warning() writes the warning for a legacy connection, with the commands that
 * resolve it. It returns false and writes "" if there is none. `has_secret` is true if the
 * connection has a secret, which `c` may omit. */
enum { CONNECTION_WARNING_MAX = 400 };
bool connection_format_warning(const Sluice__Connection *c, bool has_secret,
                               char out[CONNECTION_WARNING_MAX]);

/* Prepares an unpacked, stored connection for a reply: sets its warning and masks a password in
 * its address. For a worker the address also gets the effective sslmode, so that a worker which
 * does not know the field `tls` verifies the server or fails. `c` must have its name and
 * still have `sealed`; it owns the new strings. */
void connection_prepare_reply(Sluice__Connection *c, bool for_worker);

/* Returns the task's connection with this name, or NULL. */
const Sluice__Connection *connection_of_task(const Sluice__JobTaskReply *task, const char *name);

#endif
