/* aws_rest.h: requests to REST services. Finds the operation by method and path, and decodes its
 * input from path, query string, headers and body. */
#ifndef SLUICE_AWS_REST_H
#define SLUICE_AWS_REST_H

#include "server/aws/aws_decode.h"
#include "server/aws/aws_request.h"

/* Returns the operation that matches the request's method and path, or -1. Trailing slashes are
 * ignored. */
int aws_rest_find(const struct aws_request *r);

/* The two steps of aws_rest_decode(). The first decodes only the body, which is slow if it is
 * large, and leaves *root NULL on failure. The second adds path, query string and headers, and
 * validates the result. */
enum aws_decoded aws_rest_decode_body(enum aws_op op, void *body, size_t n, struct arena *arena,
                                      struct aws_value **root, const char **message);
enum aws_decoded aws_rest_decode_head(const struct aws_request *r, enum aws_op op,
                                      struct aws_text body, struct arena *arena,
                                      struct aws_value *root, const struct aws_value **value,
                                      const char **message);

/* Like aws_decode(), for an operation returned by aws_rest_find(). Values from the path, query
 * string and headers are copied to the arena; other values point into the body, which may be
 * empty. */
enum aws_decoded aws_rest_decode(const struct aws_request *r, enum aws_op op, void *body, size_t n,
                                 struct arena *arena, const struct aws_value **value,
                                 const char **message);

#endif
