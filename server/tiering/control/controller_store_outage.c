/* controller_store_outage.c: decides whether the store is down, or only slow.
 *
 * A round can take minutes, and so can its failure. While a demand for one is unserved, the leader
 * therefore reads the store's marker every few seconds. */
#include "server/tiering/control/store_guard_impl.h"

#include <errno.h>

enum {
    PROBE_MS = 4000,
    OUTAGE_MS = 20000,
    FAILED_ROUNDS = 3,
    RECOVERY_MS = 2000, /* enough for a store that has just recovered */
    MARKER_BYTES = 1
};

const char *store_guard_outage(const struct controller *c, const struct guard_demand *d)
{
    const struct store_guard *g = c->store->guard;
    const struct store_rounds *rounds = &c->store->rounds;
    uint64_t now = controller_now(c);
    if (g->unserved_ms == 0 || now < g->unserved_ms + OUTAGE_MS ||
        now < d->began_ms + RECOVERY_MS) {
        return NULL;
    }
    if (now < g->answered_ms + OUTAGE_MS &&
        rounds->failures < g->earlier_failures + FAILED_ROUNDS) {
        return NULL;
    }
    return rounds->error[0] != '\0' ? rounds->error : "the store does not respond";
}

static void on_probed(struct object_request *r)
{
    struct controller *c = r->user;
    c->store->guard->probe = NULL;
    if (r->status == 0 || r->status == -ENOENT) {
        c->store->guard->answered_ms = controller_now(c);
    }
    object_request_free(r);
}

void store_outage_cancel(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    object_request_cancel(g->probe);
    g->probe = NULL;
    g->unserved_ms = 0;
}

void store_outage_tick(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    const Sluice__StoreConfig *m = c->store->config.m;
    uint64_t now = controller_now(c);
    unsigned failures = c->store->rounds.failures;
    if (m == NULL || !store_config_is_writable(m)) {
        store_outage_cancel(c);
    }
    if (g->unserved_ms == 0 || failures < g->earlier_failures) {
        g->earlier_failures = failures;
    }
    if (g->unserved_ms != 0 && g->probe == NULL && c->store->objects != NULL &&
        now >= max_u64(g->unserved_ms, g->probed_ms) + PROBE_MS) {
        g->probed_ms = now;
        g->probe = object_request_new(OBJECT_GET, OBJECT_STORE_MARKER);
        g->probe->len = MARKER_BYTES;
        object_store_submit(c->store->objects, g->probe, on_probed, c);
    }
}
