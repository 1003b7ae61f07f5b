/* bucket.h: creates a bucket in a test's S3 (STORE_S3, STORE_KEY, STORE_SECRET). s3.h has no such
 * call because users create their own buckets. */
#ifndef SLUICE_STORES_BUCKET_H
#define SLUICE_STORES_BUCKET_H

#include <stdio.h>
#include <stdlib.h>

#include "client/remote/http.h"

static inline void make_bucket(const char *name)
{
    struct remote *r;
    struct remote_response a;
    const char *err = NULL;
    const struct remote_options o = {.address = getenv("STORE_S3"),
                                     .user = getenv("STORE_KEY"),
                                     .secret = getenv("STORE_SECRET"),
                                     .service = "s3"};
    char path[64];
    snprintf(path, sizeof path, "/%s", name);
    assert_int_equal(remote_open(&o, &r, &err), 0);
    assert_int_equal(remote_call(r, &(struct remote_request){.method = "PUT", .path = path}, &a),
                     0);
    assert_int_equal(a.status, 200);
    remote_response_free(&a);
    remote_close(r);
}

#endif
