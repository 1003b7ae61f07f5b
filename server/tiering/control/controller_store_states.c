/* controller_store_states.c: a round's state objects, and its check for another writer.
 *
 * Below feature level 15 each round writes a state. From then on states only provide the keys for
 * the restore points, so two copies are written when those change, hourly, or if one is missing. */
#include "server/tiering/control/store_control_impl.h"

#include <stdio.h>

#include "server/keys/keys.h"
#include "server/tiering/control/store_rounds.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

enum { STATES_MAX = 500, CHECK_ROUNDS = 4, REWRITE_ROUNDS = 60 };

void store_rounds_rewrite_states(struct controller *c)
{
    c->store->rounds.states = (struct store_states){0};
}

static bool are_due(struct controller *c)
{
    const struct store_rounds *x = &c->store->rounds;
    const struct store_states *s = &x->states;
    return !x->with_point || s->copies[0].name[0] == '\0' ||
           s->keys_version != controller_fresh_map(c)->keys->version ||
           memcmp(s->backup_key, c->store->config.m->backup_key.data, sizeof s->backup_key) != 0 ||
           controller_now(c) - s->written_ms >= REWRITE_ROUNDS * backup_round_ms(c->settings);
}

/* ---- before writing ---- */

/* Returns false, and ends the round, if this cluster cannot have written the object (T11). */
static bool check_writer(struct controller *c, const struct backup_state_name *name)
{
    uint32_t owner = c->store->config.m->owner;
    if (name->owner > owner) {
        c->store->claim.next_ms = 0; /* the check of the claims fences the cluster */
    } else if (name->owner == owner && name->round > c->store->rounds.capture.round) {
        store_claim_fence(c, "the store has a newer backup than this cluster has written: a "
                             "copy of this cluster uses it, or this cluster runs from older "
                             "disks");
    } else {
        return true;
    }
    store_round_end(c, "another cluster writes to the store");
    return false;
}

/* Leaves only states in the listing. Returns false if the round has ended. */
static bool select_states(struct controller *c, struct object_request *listing)
{
    size_t n = 0;
    for (size_t i = 0; i < listing->n_entries; i++) {
        struct backup_state_name name;
        if (backup_state_name_parse(listing->entries[i].name, &name)) {
            if (!check_writer(c, &name)) {
                return false;
            }
            listing->entries[n++] = listing->entries[i];
        }
    }
    listing->n_entries = n;
    return true;
}

static bool is_current_copy(const struct store_states *s, const struct object_entry *e)
{
    for (unsigned i = 0; i < STATE_COPIES; i++) {
        if (strcmp(e->name, s->copies[i].name) == 0 && e->bytes == s->copies[i].bytes) {
            return true;
        }
    }
    return false;
}

/* Leaves only the states in the listing that the round will delete. */
static void select_old_states(struct controller *c, struct object_request *listing)
{
    struct store_rounds *x = &c->store->rounds;
    size_t found = 0, n = 0;
    for (size_t i = 0; i < listing->n_entries; i++) {
        found += is_current_copy(&x->states, &listing->entries[i]);
    }
    if (are_due(c) || (found < STATE_COPIES && !listing->truncated)) {
        store_rounds_rewrite_states(c);
    }
    for (size_t i = 0; i < listing->n_entries; i++) {
        if (!is_current_copy(&x->states, &listing->entries[i])) {
            listing->entries[n++] = listing->entries[i];
        }
    }
    listing->n_entries = n;
    x->states.check_round = n == 0 && !listing->truncated ? x->capture.round + CHECK_ROUNDS : 0;
}

static void list_newer(struct controller *c, const char *prefix, object_done_cb done)
{
    struct object_request *r = object_request_new(OBJECT_LIST, prefix);
    store_sequence_prefix(prefix, c->store->config.m->owner, c->store->rounds.capture.round + 1,
                          r->after);
    r->len = OBJECT_LIST_MAX;
    store_round_submit(c, r, done);
}

static void on_states_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_rounds *x = &c->store->rounds;
    if (!store_round_accept(r, "list " STORE_STATES)) {
        return;
    }
    bool is_first = x->old_states == NULL, truncated = r->truncated;
    bool ok = select_states(c, r);
    if (ok && is_first) {
        x->old_states = r;
    } else {
        object_request_free(r);
    }
    if (ok && is_first && truncated) { /* another cluster's states would be at the end */
        list_newer(c, STORE_STATES, on_states_listed);
    } else if (ok) {
        select_old_states(c, x->old_states);
        store_round_write(c);
    }
}

static void list_states(struct controller *c)
{
    struct object_request *r = object_request_new(OBJECT_LIST, STORE_STATES);
    r->len = STATES_MAX;
    store_round_submit(c, r, on_states_listed);
}

static void on_points_listed(struct object_request *r)
{
    struct controller *c = r->user;
    const struct store_rounds *x = &c->store->rounds;
    if (!store_round_accept(r, "list " STORE_POINTS)) {
        return;
    }
    bool ok = true;
    for (size_t i = 0; ok && i < r->n_entries; i++) {
        struct backup_point point;
        ok = !backup_point_parse(r->entries[i].name, &point) || check_writer(c, &point.name);
    }
    object_request_free(r);
    if (ok && (are_due(c) || x->capture.round >= x->states.check_round)) {
        list_states(c);
    } else if (ok) {
        store_round_write(c);
    }
}

void store_states_check(struct controller *c)
{
    c->store->rounds.phase = ROUND_LISTING;
    if (c->store->rounds.with_point) {
        list_newer(c, STORE_POINTS, on_points_listed);
    } else {
        list_states(c);
    }
}

/* ---- writing ---- */

int store_states_encode(struct controller *c)
{
    struct store_rounds *x = &c->store->rounds;
    const Sluice__StoreConfig *m = c->store->config.m;
    const struct backup_state_keys keys = {.parameters = m->backup_parameters.data,
                                           .public_key = m->backup_key.data,
                                           .root = keys_root(c->o.keys, x->round_map->keys->root),
                                           .ring = keys_keyring(c->o.keys),
                                           .env = c->o.env};
    struct backup_state_name name = x->point.name;
    if (x->states.copies[0].name[0] != '\0') {
        return SLUICE_E_OK;
    }
    if (keys.root == NULL) {
        return SLUICE_E_KEY_UNAVAILABLE;
    }
    x->next_states = (struct store_states){.keys_version = x->round_map->keys->version,
                                           .written_ms = controller_now(c)};
    memcpy(x->next_states.backup_key, m->backup_key.data, sizeof x->next_states.backup_key);
    if (!x->with_point) {
        struct round_object *o = &x->objects[x->n_objects++];
        backup_state_name_format(&name, o->name);
        return backup_state_encode(o->name, c->machine, &x->next, &keys, &o->bytes);
    }
    int code = SLUICE_E_OK;
    for (unsigned i = 0; code == SLUICE_E_OK && i < STATE_COPIES; i++) {
        struct round_object *o = &x->objects[x->n_objects++];
        code = backup_state_encode_copy(&name, c->machine, &x->next, &keys, &o->bytes);
        backup_state_name_format(&name, o->name);
        memcpy(x->next_states.copies[i].name, o->name, sizeof o->name);
        x->next_states.copies[i].bytes = o->bytes.len;
    }
    return code;
}

/* ---- after the commit ---- */

static void end_deletion(struct controller *c, bool more)
{
    struct store_rounds *x = &c->store->rounds;
    if (!more) { /* otherwise the next rounds delete the remaining states */
        x->pruned_keys_version = x->round_map->keys->version;
    }
    store_round_end(c, x->round_error);
}

static void on_deleted(struct object_request *r)
{
    struct controller *c = r->user;
    if (store_round_accept(r, "delete old states")) {
        object_request_free(r);
        end_deletion(c, c->store->rounds.old_states->truncated);
    }
}

static void on_owners_listed(struct object_request *r)
{
    struct controller *c = r->user;
    struct store_rounds *x = &c->store->rounds;
    if (!store_round_accept(r, "list the claims")) {
        return;
    }
    struct store_owners found;
    store_owners_evaluate(c->store->config.m, r, &found);
    object_request_free(r);
    if (store_owners_confirm(&found)) {
        struct object_request *deletion = object_request_new(OBJECT_DELETE, "");
        deletion->entries = x->old_states->entries;
        deletion->n_entries = x->old_states->n_entries;
        x->old_states->entries = NULL;
        store_round_submit(c, deletion, on_deleted);
    } else {
        c->store->claim.next_ms = 0; /* the check of the claims reports the reason */
        store_round_end(c, "the store does not confirm that this cluster owns it");
    }
}

void store_states_delete_old(struct controller *c)
{
    const struct object_request *old = c->store->rounds.old_states;
    if (old != NULL && old->n_entries > 0) {
        store_round_submit(c, store_owners_request(c->store->config.m->owner), on_owners_listed);
    } else {
        end_deletion(c, old == NULL || old->truncated);
    }
}
