/* store_open.c: see store_open.h. */
#include "server/tiering/store/store_open.h"

#include "server/tiering/store/store_backends.h"

enum { INTERRUPT_MS = 2000 }; /* time for an interrupted put to end */

struct object_store *store_open(struct env *env, const struct settings *settings,
                                const struct store_options *options, char err[ERR_MAX])
{
    const char *url = options->url != NULL ? options->url : "";
    struct store_backend *backend = NULL;
    if (strncmp(url, "s3://", 5) == 0) {
        backend = store_s3_open(url + 5, options, settings->region, err);
    } else if (strncmp(url, "file:///", 8) == 0) {
        backend = store_directory_open(url + 7, settings->store_directory, err);
    } else {
        err_set(err, "the object store's URL must be s3://BUCKET/PREFIX or file:///PATH");
    }
    uint32_t timeout_ms =
        options->timeout_ms > 0 ? options->timeout_ms : OBJECT_TIMEOUT_MS - INTERRUPT_MS;
    return backend != NULL ? store_threads_open(env, backend, timeout_ms, err) : NULL;
}
