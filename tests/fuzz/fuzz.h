/* fuzz.h: what the harnesses share. */
#ifndef SLUICE_FUZZ_H
#define SLUICE_FUZZ_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A copy in memory of exactly that size, so that a read behind it is seen. free() it. */
static inline uint8_t *fuzz_copy(const uint8_t *data, size_t size)
{
    uint8_t *copy = malloc(size > 0 ? size : 1);
    if (size > 0) {
        memcpy(copy, data, size);
    }
    return copy;
}

/* Returns a NUL-terminated copy, which the caller frees. AddressSanitizer's strict string checks
 * reject strndup() of input that has no terminator. */
static inline char *fuzz_text(const void *data, size_t size)
{
    char *text = calloc(1, size + 1);
    if (size > 0) {
        memcpy(text, data, size);
    }
    return text;
}

#endif
