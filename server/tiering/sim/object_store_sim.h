/* object_store_sim.h: the simulator's object store. It keeps its objects in memory, is shared by
 * all simulated nodes, and injects faults from its own seed.
 *
 *     struct object_sim *store = object_sim_new(sim, seed);
 *     settings->test_store_open = object_sim_open;
 *     settings->test_store_arg = object_sim_client(store, node);
 *
 * A request takes effect at an event of the world, and completes at a later timer of its loop. It
 * therefore also takes effect after a cancellation or a crash of its process. */
#ifndef SLUICE_OBJECT_STORE_SIM_H
#define SLUICE_OBJECT_STORE_SIM_H

#include "storage/sim/env_sim.h"
#include "server/tiering/store/object_store.h"

enum { OBJECT_SIM_CLIENTS = 128, OBJECT_SIM_ALL = OBJECT_SIM_CLIENTS };
enum { OBJECT_SIM_ALWAYS = 1000000, OBJECT_SIM_OPS = OBJECT_DELETE + 1 };

/* Probabilities are per million requests. A zeroed struct is a healthy store. */
struct object_sim_faults {
    unsigned ops;              /* bits 1 << enum object_op that the faults apply to; 0: all */
    const char *prefix;        /* the faults apply to names that start with it; NULL: all */
    struct sim_range delay_ns; /* each way; zero: 1 to 10 ms */
    bool deny;                 /* -EACCES */
    unsigned hang_ppm;         /* no effect, and -EIO after OBJECT_TIMEOUT_MS */
    unsigned fail_before_ppm;  /* no effect, and -EIO */
    unsigned fail_after_ppm;   /* takes effect, and -EIO */
    unsigned late_ppm;         /* -EIO, and takes effect after late_ns */
    struct sim_range late_ns;
    unsigned drop_ppm;   /* a put or deletion is acknowledged without effect */
    unsigned change_ppm; /* a put stores, or a get returns, data with one bit flipped */
    bool overwrite;      /* a put replaces an existing object */
    bool ignore_ranges;  /* a get starts at offset 0 */
    bool ignore_after;   /* a list starts at the first name */
};

struct object_sim_stats {
    uint64_t requests[OBJECT_SIM_OPS]; /* submitted, by enum object_op */
    uint64_t put_bytes, get_bytes;
    /* Puts whose name existed with other bytes, not counting damage from faults or tests. The
     * store refuses them, but rule T2 requires that there are none. */
    uint64_t overwrites;
    char overwritten[OBJECT_NAME_MAX]; /* the name of the latest one */
};

struct object_sim;
struct object_sim *object_sim_new(struct sim *sim, uint64_t seed);
/* Call it after sim_close(). */
void object_sim_free(struct object_sim *s);

/* Returns the argument of object_sim_open() for a client number below OBJECT_SIM_CLIENTS. */
void *object_sim_client(struct object_sim *s, unsigned client);
struct object_store *object_sim_open(struct env *env, void *client);

/* Replaces the faults of one client or of OBJECT_SIM_ALL, for requests submitted from now on. NULL
 * removes them. `faults->prefix` must stay valid. */
void object_sim_set_faults(struct object_sim *s, unsigned client,
                           const struct object_sim_faults *faults);
const struct object_sim_stats *object_sim_stats(const struct object_sim *s);
/* Shows each request to `meter` when it is submitted. Listings then have full pages, so that the
 * requests are those that a real store would charge for. */
void object_sim_set_meter(struct object_sim *s, void (*meter)(const struct object_request *r));

/* ---- direct access for tests, without delays or faults ---- */

/* Copies the first `max` objects whose names start with `prefix`, and returns the number of all
 * such objects. `out` may be NULL if `max` is 0. */
size_t object_sim_list(const struct object_sim *s, const char *prefix, struct object_entry *out,
                       size_t max);
/* Returns the object's bytes, which the test may modify, or NULL if there is no such object. */
uint8_t *object_sim_read(struct object_sim *s, const char *name, size_t *len);
/* Creates or replaces an object. */
void object_sim_write(struct object_sim *s, const char *name, const void *data, size_t len);
/* These return false if an object is missing. */
bool object_sim_delete(struct object_sim *s, const char *name);
bool object_sim_shorten(struct object_sim *s, const char *name, size_t len);

#endif
