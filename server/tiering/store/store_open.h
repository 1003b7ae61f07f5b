/* store_open.h: opens the object store that a URL names. */
#ifndef SLUICE_STORE_OPEN_H
#define SLUICE_STORE_OPEN_H

#include "server/settings.h"
#include "storage/env.h"
#include "server/tiering/store/object_store.h"

/* A string that is NULL or "" is unset. */
struct store_options {
    const char *url; /* s3://BUCKET[/PREFIX] or file:///PATH */
    /* The rest is for S3, and has the meaning of a connection's fields. Without `user` the node
     * uses the standard credential chain, and without `address` Amazon S3. s3_regions.h says
     * what happens without `region`. */
    const char *address, *user, *secret, *region, *ca;
    bool no_verify;
    uint32_t timeout_ms; /* without progress; 0 selects one just below OBJECT_TIMEOUT_MS */
    uint32_t retry_ms;   /* the first delay after a transient error; 0 selects the default */
};

/* Checks and copies the options, without any I/O. A directory must lie under the setting
 * store-directory. Returns NULL with the reason in `err` if the options are invalid. */
struct object_store *store_open(struct env *env, const struct settings *settings,
                                const struct store_options *options, char err[ERR_MAX]);

#endif
