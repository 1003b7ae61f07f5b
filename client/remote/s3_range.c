/* s3_range.c: reads a part of an object. See s3.h. */
#include <inttypes.h>
#include <stdio.h>

#include "client/remote/s3_impl.h"
#include "proto/base.h"
#include "proto/error.h"

/* Returns true if the response holds exactly the requested bytes, and sets *size to the object's
 * size. A store may return the whole object instead of a range that covers it. */
static bool is_requested_range(const struct s3_range *r, const struct remote_response *a,
                               size_t len, uint64_t *size)
{
    size_t n;
    if (remote_response_header(a, "etag", &n) == NULL) {
        return false;
    }
    if (a->status == 200) {
        *size = len;
        return r->offset == 0 && len <= r->len &&
               (remote_response_header(a, "content-length", &n) != NULL ||
                remote_response_header(a, "transfer-encoding", &n) != NULL);
    }
    const char *header = remote_response_header(a, "content-range", &n);
    struct s3_content_range got;
    if (a->status != 206 || header == NULL || !s3_content_range_parse(header, n, &got)) {
        return false;
    }
    *size = got.size;
    return got.first == r->offset && got.last - got.first + 1 == len &&
           len == min_u64(r->len, got.size - got.first);
}

int s3_get_range(struct s3 *s, const struct s3_range *r, struct s3_part *out, struct s3_error *err)
{
    *out = (struct s3_part){0};
    if (r->len == 0 || r->offset > INT64_MAX || r->len > INT64_MAX - r->offset) {
        s3_set_error(err, "InvalidArgument", "the range is empty or too large");
        return SLUICE_E_INVALID;
    }
    char range[64];
    snprintf(range, sizeof range, "bytes=%" PRIu64 "-%" PRIu64, r->offset, r->offset + r->len - 1);
    const struct remote_header header = {"Range", range};
    struct remote_request q = {.method = "GET",
                               .headers = &header,
                               .n_headers = 1,
                               .response_max = max_u64(r->len, S3_ERROR_MAX),
                               .sink = r->sink,
                               .cancel = r->cancel};
    struct remote_response a;
    struct s3_response xml;
    int e = s3_call(s, r->bucket, r->key, &q, &a, &xml, err);
    if (e != 0 && a.status == 416) {
        *err = (struct s3_error){.code = ""};
        return 0;
    }
    if (e != 0 && e != SLUICE_E_TOO_LARGE) {
        return e;
    }
    uint64_t size = 0;
    size_t len = r->sink != NULL ? a.streamed : a.body_len;
    if (e != 0 || !is_requested_range(r, &a, len, &size)) {
        remote_response_free(&a);
        return s3_fail_unconfirmed(err, "is not the requested range of an object");
    }
    *out = (struct s3_part){.data = a.body, .len = len, .object_size = size};
    a.body = NULL;
    remote_response_free(&a);
    return 0;
}
