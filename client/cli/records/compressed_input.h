/* compressed_input.h: recognizes compressed input of `put`, which has no lines. */
#ifndef SLUICE_CLI_COMPRESSED_INPUT_H
#define SLUICE_CLI_COMPRESSED_INPUT_H

#include <stddef.h>

/* Examines the first block of the input. Returns why it is refused, or NULL if it is not
 * compressed. */
const char *compressed_input_get_refusal(const char *block, size_t n);

#endif
