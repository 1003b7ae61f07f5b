/* aws_gunzip.h: decompresses request bodies with Content-Encoding: gzip, which AWS SDKs use for
 * large requests. */
#ifndef SLUICE_AWS_GUNZIP_H
#define SLUICE_AWS_GUNZIP_H

#include <stddef.h>

/* Decompresses the n bytes at p. Returns a malloc'ed buffer of *out_n bytes, or NULL if the input
 * is not one complete gzip stream or expands to more than `max` bytes. */
char *aws_gunzip(const void *p, size_t n, size_t max, size_t *out_n);

#endif
