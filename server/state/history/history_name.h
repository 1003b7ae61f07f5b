/* history_name.h: CloudWatch-style metric names, and the string keys by which the metric history
 * sorts them.
 *
 *   key = account F namespace F (dimension name F dimension value F)* E metric F unit
 *
 * F is 0x1f and E is 0x1e; all strings are printable ASCII. Metrics with the same dimensions
 * therefore sort together. */
#ifndef SLUICE_STATE_HISTORY_NAME_H
#define SLUICE_STATE_HISTORY_NAME_H

#include <stdbool.h>
#include <stddef.h>

enum {
    HISTORY_KEY_MAX = 1500 /* key length in bytes, without the NUL */,
    HISTORY_DIMENSIONS_MAX = 30
};

struct history_dimension {
    const char *name, *value; /* in a filter, a NULL value matches any */
};
struct history_name {
    const char *account, *name_space, *metric, *unit;            /* unit is "" if there is none */
    struct history_dimension dimensions[HISTORY_DIMENSIONS_MAX]; /* sorted by name */
    unsigned n;
};

/* Sorts the name's dimensions and writes its key to `out`. Returns false if a string is not
 * printable ASCII or the key is too long. */
bool history_key_encode(struct history_name *name, char out[HISTORY_KEY_MAX + 1]);
/* Splits a key in place, so that *out points into it. Returns false if it is malformed. */
bool history_key_parse(struct history_name *out, char *key);

#endif
