/* env_tls_peek.h: looks at the certificate that a server shows, whoever it is: for commands that tell when it ends. */
#ifndef SLUICE_ENV_TLS_PEEK_H
#define SLUICE_ENV_TLS_PEEK_H

#include "storage/env.h"

/* address: host:port, [v6]:port. Blocks for timeout_s at most. 0 and *pem, the server's own certificate (free() it), or -EIO with the reason. Nothing is verified. */
int tls_peek(struct env *env, const char *address, unsigned timeout_s, char **pem, char err[256]);

#endif
