/* controller_store_prune.c: after a round is committed, deletes the older states (T10) and the
 * tails that no restore needs (T6). */
#include "server/tiering/control/store_control_impl.h"

#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

/* A tail outlives the last state that needs it by 60 rounds, for restores that are in progress. */
enum { KEEP_ROUNDS = 2 * BACKUP_CHAIN_ROUNDS, TAILS_PAGE = 500 };

static void list_tails(struct controller *c);

static bool is_needed(const struct backup_table *t, uint64_t round)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct backup_entry *e = &t->v[i];
        if (e->section.len > 0 && e->oldest_round <= round && round <= e->section.round) {
            return true;
        }
    }
    return false;
}

/* Returns false, and frees the request, if the round cannot go on. */
static bool accept_response(struct object_request *r, const char *operation)
{
    struct controller *c = r->user;
    bool running = store_round_resume(c), ok = running && r->status == 0;
    if (running && !ok) {
        char err[ERR_MAX];
        err_set(err, "cannot %s: %s", operation, r->error);
        store_round_end(c, err);
    }
    if (!ok) {
        object_request_free(r);
    }
    return ok;
}

static void continue_or_end(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    if (!x->old_states->truncated) { /* otherwise the next rounds delete the remaining states */
        x->pruned_keys_version = x->round_map->keys->version;
    }
    if (x->tails_after[0] != '\0') {
        list_tails(c);
    } else {
        store_round_end(c, x->round_error);
    }
}

static void on_deleted(struct object_request *r)
{
    if (accept_response(r, "delete old states and tails")) {
        continue_or_end(r->user);
        object_request_free(r);
    }
}

static void on_owners_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_rounds *x = &c->store->rounds;
    if (!accept_response(r, "list the claims")) {
        return;
    }
    struct store_owners found;
    store_owners_evaluate(c->store->config.m, r, &found);
    object_request_free(r);
    if (store_owners_confirm(&found)) {
        store_round_submit(c, x->deletion, on_deleted);
        x->deletion = NULL;
    } else {
        c->store->claim.next_ms = 0; /* the check of the claims reports the reason */
        store_round_end(c, "the store does not confirm that this cluster owns it");
    }
}

static void choose_tails(struct store_rounds *x, const struct object_request *listing,
                         struct object_request *deletion)
{
    bool more = listing->truncated, needed = false;
    uint64_t checked = UINT64_MAX;
    for (size_t i = 0; i < listing->n_entries; i++) {
        const struct object_entry *e = &listing->entries[i];
        uint64_t round;
        memcpy(x->tails_after, e->name, sizeof x->tails_after);
        if (!tail_name_parse(e->name, &round)) {
            continue;
        }
        if (x->capture.round - min_u64(x->capture.round, round) < KEEP_ROUNDS) {
            more = false;
            break;
        }
        needed = round == checked ? needed : is_needed(&x->catalog.table, round);
        checked = round;
        if (!needed) {
            deletion->entries[deletion->n_entries++] = *e;
        }
    }
    if (!more) {
        x->tails_after[0] = '\0';
    }
}

static void on_tails_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_rounds *x = &c->store->rounds;
    if (!accept_response(r, "list the tails")) {
        return;
    }
    struct object_request *deletion = object_request_new(OBJECT_DELETE, "");
    deletion->entries = xcalloc(x->old_states->n_entries + TAILS_PAGE, sizeof *deletion->entries);
    for (; x->old_states->n_entries > 0; x->old_states->n_entries--) {
        deletion->entries[deletion->n_entries++] =
            x->old_states->entries[x->old_states->n_entries - 1];
    }
    choose_tails(x, r, deletion);
    object_request_free(r);
    if (deletion->n_entries > 0) {
        x->deletion = deletion;
        store_round_submit(c, store_owners_request(c->store->config.m->owner), on_owners_listed);
    } else {
        object_request_free(deletion);
        continue_or_end(c);
    }
}

static void list_tails(struct controller *c)
{
    struct object_request *r = object_request_new(OBJECT_LIST, STORE_TAILS);
    memcpy(r->after, c->store->rounds.tails_after, sizeof r->after);
    r->len = TAILS_PAGE;
    store_round_submit(c, r, on_tails_listed);
}

void store_prune_start(struct controller *c)
{
    c->store->rounds.tails_after[0] = '\0';
    list_tails(c);
}
