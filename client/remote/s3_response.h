/* s3_response.h: parses S3's XML responses. Used by s3.c. */
#ifndef SLUICE_REMOTE_S3_RESPONSE_H
#define SLUICE_REMOTE_S3_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { S3_TOKEN_MAX = 2048, S3_KEY_MAX = 1024 };

struct s3_response {
    char root[64]; /* name of the root element; "" unless the parser accepted the whole body */
    bool has_etag, truncated;    /* a non-empty ETag; IsTruncated */
    char code[64], message[256]; /* Code and Message of an <Error>; "" if the response is not one */
    char upload[S3_TOKEN_MAX + 1]; /* UploadId; "" if absent */
    char next[S3_TOKEN_MAX + 1];   /* NextContinuationToken; "" if the listing is complete */
};

/* Parses a response body into *out. Unless each is NULL, calls it for the objects of a listing, in
 * order, until it returns false. Keys are URL-decoded if the response declares them encoded.
 * Returns false if the body is not XML or a value exceeds S3's limits. */
bool s3_response_parse(const void *p, size_t n, struct s3_response *out,
                       bool (*each)(void *user, const char *key, uint64_t bytes), void *user);

struct s3_content_range {
    uint64_t first, last, size; /* first <= last < size */
};
/* Parses "bytes FIRST-LAST/SIZE", the value of a Content-Range header. Returns false if it is
 * invalid. */
bool s3_content_range_parse(const char *p, size_t n, struct s3_content_range *out);

#endif
