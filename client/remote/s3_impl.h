/* s3_impl.h: what the files of the S3 client share. */
#ifndef SLUICE_REMOTE_S3_IMPL_H
#define SLUICE_REMOTE_S3_IMPL_H

#include "client/remote/s3.h"
#include "client/remote/s3_response.h"

enum {
    S3_CHECKSUM_SIZE = 25,   /* an MD5 in base64, with its NUL */
    S3_ERROR_MAX = 64 << 10, /* maximum size of an error response */
    S3_LIST_MAX = 4 << 20    /* maximum size of a listing: 1,000 encoded keys of 1,024 characters */
};

/* Sends one request. Parses the response's body into *xml, unless it is a successful GET's. Returns
 * 0 if the status is 2xx and the body is no error, and the caller must then free the response `a`.
 * Otherwise returns a SLUICE_E_ code and fills err; a->status stays valid. */
int s3_call(struct s3 *s, const char *bucket, const char *key, struct remote_request *q,
            struct remote_response *a, struct s3_response *xml, struct s3_error *err);
void s3_set_error(struct s3_error *err, const char *code, const char *message);
/* Reports a response with status 2xx that does not prove success. Returns SLUICE_E_BUSY. */
int s3_fail_unconfirmed(struct s3_error *err, const char *what);
/* Returns the Content-MD5 header for the body. Its value is in `text`. */
struct remote_header s3_make_checksum(const void *body, size_t len, char text[S3_CHECKSUM_SIZE]);
/* Like s3_delete(). `cancel` may be NULL. */
int s3_delete_one(struct s3 *s, const char *bucket, const char *key, const atomic_bool *cancel,
                  struct s3_error *err);

#endif
