/* store_probe.h: tests that a store supports every operation that the cluster relies on.
 *
 * A node writes the objects probe/NONCE-NODE-a and -b. It deletes the first, and leaves the second
 * for other nodes to read. The caller deletes whatever remains. */
#ifndef SLUICE_STORE_PROBE_H
#define SLUICE_STORE_PROBE_H

#include "server/tiering/store/object_store.h"

enum { STORE_PROBE_OBJECTS = 2 }; /* per node */

struct store_probe_options {
    struct object_store *store; /* must stay open until the probe ends */
    uint64_t nonce;
    uint32_t node;   /* tests all operations under this node's names; 0: skips that */
    uint32_t writer; /* first reads the object that this node has left; 0: skips that */
    /* `error` is "" on success. The probe has already been freed. */
    void (*done)(void *arg, const char *error);
    void *arg;
};

struct store_probe;
/* Starts a probe. `done` is called later, unless the probe is cancelled. */
struct store_probe *store_probe_start(const struct store_probe_options *o);
/* Accepts NULL. */
void store_probe_cancel(struct store_probe *p);

/* Writes the name of one of a node's STORE_PROBE_OBJECTS objects. */
void store_probe_name(uint64_t nonce, uint32_t node, unsigned object, char out[OBJECT_NAME_MAX]);

#endif
