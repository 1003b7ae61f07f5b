/* env_uv_alias.h: keeps a server reachable under its own name from its own machine.
 *
 * Debian and other systems resolve a machine's own name to a loopback address such as 127.0.1.1.
 * A server that listens only on the machine's network address would then refuse the local clients
 * that use the name, including those that were redirected to it. */
#ifndef SLUICE_ENV_UV_ALIAS_H
#define SLUICE_ENV_UV_ALIAS_H

#include "storage/env.h"

/* Makes the listeners on `host` also accept connections at the loopback address that the hosts file
 * assigns to the server's name, if there is one. That name is `name`, which may be NULL, or else
 * the machine's host name. Only the loop `env`, which must be the first, accepts them. Call it
 * before env_listen(). It queries no name server. */
void env_uv_alias_enable(struct env *env, const char *host, const char *name);

#endif
