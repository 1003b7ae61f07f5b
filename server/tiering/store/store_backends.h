/* store_backends.h: the backends behind store_open(). Opening one does no I/O. */
#ifndef SLUICE_STORE_BACKENDS_H
#define SLUICE_STORE_BACKENDS_H

#include "server/tiering/store/store_open.h"
#include "server/tiering/store/store_threads.h"

/* Both return NULL and fill `err` if their arguments are invalid. `location` is the URL after its
 * scheme and "://". `allowed` is the setting store-directory. */
struct store_backend *store_s3_open(const char *location, const struct store_options *o,
                                    const char *node_region, char err[ERR_MAX]);
struct store_backend *store_directory_open(const char *location, const char *allowed,
                                           char err[ERR_MAX]);

/* Calls visit() with each file from which the S3 backend may read the node's AWS credentials. */
void store_s3_visit_files(void (*visit)(void *user, const char *path), void *user);

/* Executes a listing in the directory `root`. Returns 0 or an errno. Part of the directory
 * backend. */
int store_directory_list(int root, struct object_request *r);

#endif
