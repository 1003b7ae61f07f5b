/* salvage.h: `sluiced --salvage`, which writes what a stopped node holds into an object store, as a
 * backup that `sluice cluster restore` reads. It never changes the data directory. */
#ifndef SLUICE_SALVAGE_H
#define SLUICE_SALVAGE_H

#include "server/settings.h"
#include "storage/env.h"

struct salvage_options {
    const char *url;             /* NULL: the command line does not ask for a salvage */
    const char *passphrase_file; /* "-" is standard input */
    const char *address;         /* of the S3 server, or NULL */
    const char *ca_file;         /* with that server's CA certificates, or NULL */
    bool force;                  /* it does not wait for the store's owner to be silent */
    int (*run)(struct env *env); /* runs the loop until env_stop() */
};

/* Moves the options above out of the command line. Returns NULL, or a static usage error. */
const char *salvage_parse_options(struct salvage_options *o, int *argc, char **argv);

/* Prints its progress and result, and returns the exit status: 0, 1 after a failure, or
 * ENV_EXIT_DAMAGE if the backup was written but lacks records that are damaged on this node. */
int salvage_run(struct env *env, const struct settings *settings, const struct salvage_options *o);

#endif
