/* Checks with the controller's leader that this node's map is current for one stream (K6). */
#ifndef SLUICE_MAP_CONFIRM_H
#define SLUICE_MAP_CONFIRM_H

#include <stdint.h>

struct caller;
struct map_confirm;
struct lane;

struct map_question {
    const struct caller *caller; /* needs permission to describe the stream */
    const char *account;
    const char *name; /* NULL selects the stream by `id` */
    const uint8_t *id;
};

/* The code is 0 if the lane's map has the stream with its current settings, partitions and shards,
 * and NOT_FOUND if the stream does not exist or is being deleted. Other codes confirm nothing. */
typedef void (*map_confirm_cb)(int code, void *user);

/* Copies the question. `cb` runs once in a later turn, and the handle is freed by then. */
struct map_confirm *map_confirm_start(struct lane *l, const struct map_question *q,
                                      map_confirm_cb cb, void *user);
/* Frees a handle whose callback has not run yet. NULL is allowed. */
void map_confirm_cancel(struct map_confirm *c);

#endif
