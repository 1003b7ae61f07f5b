/* The message for data whose KMS key is unusable. Pure. */
#ifndef SLUICE_KEY_ERROR_H
#define SLUICE_KEY_ERROR_H

#include <stdint.h>

struct cluster_keys;

enum { KEY_ERROR_MAX = 160 };

/* Returns the result of cluster_key_usable() for a key. Unless that is 0, writes the key's state,
 * its id and the remedy to `out`. */
int key_error_describe(const struct cluster_keys *keys, const uint8_t id[16],
                       char out[KEY_ERROR_MAX]);

#endif
