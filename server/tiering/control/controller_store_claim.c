/* controller_store_claim.c: the leader checks and renews the cluster's claim to the store (T11).
 *
 * Every step begins with a listing of the claims, so a new leader needs no state. Depending on the
 * listing, the leader fences the cluster, writes the newest claim, deletes its older claims, or
 * commits a new token. */
#include "server/tiering/control/store_control_impl.h"

#include <errno.h>
#include <inttypes.h>

#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

enum { BUSY_RETRY_MS = 1000, FAILURE_RETRY_MS = 30000 };

static void submit_request(struct controller *c, struct object_request *r, object_done_cb done)
{
    c->store->claim.request = r;
    object_store_submit(c->store->objects, r, done, c);
}

static void record_failure(struct controller *c, const char *operation, const char *reason)
{
    struct store_claiming *claim = &c->store->claim;
    bool first = claim->error[0] == '\0';
    char quoted[ERR_MAX];
    err_set(claim->error, "cannot %s: %s", operation, reason);
    claim->next_ms = controller_now(c) + min_u64(store_control_interval_ms(c), FAILURE_RETRY_MS);
    if (first) {
        log_warn(c->o.log, "cannot confirm that this cluster owns the object store",
                 "reason=\"%s\"", log_quoted(quoted, sizeof quoted, claim->error));
    }
}

static void record_success(struct controller *c)
{
    struct store_claiming *claim = &c->store->claim;
    uint64_t now = controller_now(c);
    claim->error[0] = '\0';
    claim->next_ms = claim->renew_ms > now ? claim->renew_ms : now + store_control_interval_ms(c);
}

static void on_fenced(void *arg, int code, const struct controller_result *r)
{
    struct controller *c = arg;
    (void)r;
    if (code == SLUICE_E_OK && !c->closing) {
        const char *reason = store_control_config(c)->fenced;
        log_error(c->o.log, "this cluster has stopped writing to the object store", "reason=\"%s\"",
                  reason);
        controller_audit(c, "sluice:FenceStore", "*", reason);
    }
}

/* The commit proves that the configuration was current, so a deposed leader fences nothing. */
void store_claim_fence(struct controller *c, const char *reason)
{
    Sluice__StoreConfig next = *c->store->config.m;
    next.fenced = (char *)(uintptr_t)reason;
    store_control_propose(c, STORE_CONFIG_NAME, &next, on_fenced);
}

static void propose_fence(struct controller *c, const Sluice__StoreConfig *m,
                          const struct store_claim *rival)
{
    char reason[ERR_MAX];
    if (rival->owner > m->owner) {
        err_set(reason, "another cluster has taken the store over as owner %" PRIu32, rival->owner);
    } else {
        err_set(reason,
                "the store has claim %" PRIu64 " of owner %" PRIu32 ", which this cluster did not "
                "write: a copy of this cluster uses it, or this cluster runs from older disks",
                rival->serial, rival->owner);
    }
    store_claim_fence(c, reason);
    c->store->claim.error[0] = '\0';
    c->store->claim.next_ms = controller_now(c) + BUSY_RETRY_MS;
}

/* store_control_config() restarts the checks when the entry is applied. */
static void propose_token(struct controller *c, const Sluice__StoreConfig *m)
{
    uint64_t tokens[STORE_TOKENS_MAX];
    size_t kept = min_u64(m->n_tokens, STORE_TOKENS_MAX - 1);
    memcpy(tokens, m->tokens + m->n_tokens - kept, kept * sizeof *tokens);
    tokens[kept] = env_random_u64(c->o.env);
    Sluice__StoreConfig next = *m;
    next.tokens = tokens;
    next.n_tokens = kept + 1;
    next.serial++;
    next.claimed_ms = controller_time(c);
    store_control_propose(c, STORE_CONFIG_NAME, &next, NULL);
    c->store->claim.next_ms = controller_now(c) + BUSY_RETRY_MS;
}

static void on_claim_written(struct object_request *r)
{
    struct controller *c = r->user;
    c->store->claim.request = NULL;
    c->store->claim.put_done = r->status == 0 || r->status == -EEXIST;
    if (!c->store->claim.put_done) {
        record_failure(c, "write the claim", r->error);
    }
    object_request_free(r);
}

static void write_claim(struct controller *c, const Sluice__StoreConfig *m)
{
    struct object_request *r = object_request_new(OBJECT_PUT, "");
    store_claim_name(m, r->name);
    r->data = store_claim_text(c->map->cluster_id, &r->len);
    submit_request(c, r, on_claim_written);
}

static void on_claims_deleted(struct object_request *r)
{
    struct controller *c = r->user;
    c->store->claim.request = NULL;
    if (r->status != 0) {
        record_failure(c, "delete old claims", r->error);
    } else if (r->n_entries == OBJECT_LIST_MAX) {
        c->store->claim.next_ms = controller_now(c) + BUSY_RETRY_MS; /* there may be more */
    } else {
        record_success(c);
    }
    object_request_free(r);
}

/* Deletes a batch of this owner's older claims. Returns false if there are none. */
static bool delete_old_claims(struct controller *c, const Sluice__StoreConfig *m,
                              struct object_request *listing)
{
    size_t n = 0;
    for (size_t i = 0; i < listing->n_entries && n < OBJECT_LIST_MAX; i++) {
        struct store_claim claim;
        if (store_claim_parse(listing->entries[i].name, &claim) && claim.owner == m->owner &&
            claim.serial < m->serial) {
            listing->entries[n++] = listing->entries[i];
        }
    }
    if (n > 0) {
        struct object_request *r = object_request_new(OBJECT_DELETE, "");
        r->entries = listing->entries;
        r->n_entries = n;
        listing->entries = NULL;
        submit_request(c, r, on_claims_deleted);
    }
    return n > 0;
}

static void act_on_listing(struct controller *c, const Sluice__StoreConfig *m,
                           struct object_request *listing)
{
    struct store_claiming *claim = &c->store->claim;
    struct store_owners found;
    store_owners_evaluate(m, listing, &found);
    bool after_put = claim->put_done;
    claim->put_done = false;
    claim->confirmed = found.has_newest;
    if (found.has_rival) {
        propose_fence(c, m, &found.rival);
    } else if (!found.complete) {
        record_failure(c, "list the claims", listing->error);
    } else if (!found.has_newest && after_put) {
        record_failure(c, "write the claim", "the store accepted it, but does not list it");
    } else if (!found.has_newest) {
        write_claim(c, m);
    } else if (!m->paused && delete_old_claims(c, m, listing)) {
        return;
    } else if (!m->paused && controller_now(c) >= claim->renew_ms) {
        claim->error[0] = '\0';
        propose_token(c, m);
    } else {
        record_success(c);
    }
}

static void on_claims_listed(struct object_request *r)
{
    struct controller *c = r->user;
    c->store->claim.request = NULL;
    const Sluice__StoreConfig *m = store_control_config(c);
    if (controller_ready(c) && c->store->objects != NULL && m->fenced[0] == '\0') {
        act_on_listing(c, m, r);
    }
    object_request_free(r);
}

void store_claim_tick(struct controller *c)
{
    const struct store_control *s = c->store;
    if (s->claim.request == NULL && controller_now(c) >= s->claim.next_ms &&
        s->config.m->fenced[0] == '\0') {
        submit_request(c, store_owners_request(s->config.m->owner), on_claims_listed);
    }
}

void store_claim_cancel(struct controller *c)
{
    struct store_claiming *claim = &c->store->claim;
    object_request_cancel(claim->request);
    claim->request = NULL;
    claim->next_ms = 0;
    claim->put_done = claim->confirmed = false;
}
