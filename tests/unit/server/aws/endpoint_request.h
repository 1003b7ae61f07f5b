/* An HTTP/1.1 request to the AWS endpoint of a node without authentication. */
#ifndef SLUICE_ENDPOINT_REQUEST_H
#define SLUICE_ENDPOINT_REQUEST_H

#include <stdio.h>
#include <string.h>

/* `operation` is one of Kinesis, or includes its service: "TrentService.Encrypt". The node closes
 * the connection after its response. Returns the length, as snprintf() does. */
static inline int endpoint_request(char *out, size_t size, const char *operation, const char *body)
{
    return snprintf(out, size,
                    "POST / HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n"
                    "Content-Type: application/x-amz-json-1.1\r\nX-Amz-Target: %s%s\r\n"
                    "X-Amz-Date: 20260101T000000Z\r\nAuthorization: AWS4-HMAC-SHA256 "
                    "Credential=any/20260101/us-east-1/kinesis/aws4_request, "
                    "SignedHeaders=host;x-amz-date, Signature=%064d\r\n"
                    "Content-Length: %zu\r\n\r\n%s",
                    strchr(operation, '.') != NULL ? "" : "Kinesis_20131202.", operation, 0,
                    strlen(body), body);
}

#endif
