/* tier_sweep.c: a leader deletes the objects of its shard whose records have all expired (T5, T6).
 *
 * It finds them by listing, so it also deletes uploads that never reached the manifest. A lane
 * sweeps one shard at a time: list, choose, check that the cluster owns the store (T11), delete. */
#include "proto/base.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_floors.h"

enum {
    LIST_NAMES = 200,
    /* Objects outlive their trim by an hour, for reads in flight and replicas that lag. Scaled time
     * does not make those any faster. */
    GRACE_MIN_MS = 2 * SHARD_STALE_MS
};

static void list_objects(struct lane_tier *t);

void tier_sweep_set_floors(struct lane *l, const uint8_t *floors, size_t len)
{
    struct cursor c = backup_floors_open(floors, len);
    uint64_t group, offset;
    while (backup_floors_next(&c, &group, &offset)) {
        struct shard *s = shard_find(l, group);
        if (s != NULL && s->ready && s->phase == SHARD_RUNNING) {
            /* Later points may have the shard from its current start. */
            shard_tier(s)->backup.floor = min_u64(offset, s->state.first);
        }
    }
}

void tier_sweep_review(struct shard *s)
{
    struct shard_tier *t = shard_tier(s);
    uint64_t now = env_now_ms(s->lane->env);
    if (s != s->lane->tier->sweeping &&
        now - t->marked_ms >= max_u64(tier_hour_ms(s->lane), GRACE_MIN_MS)) {
        t->sweep_to = s->lane->store->backs_up ? min_u64(t->marked, t->backup.floor) : t->marked;
        t->marked = s->state.first;
        t->marked_ms = now;
    }
}

static void end_sweep(struct lane_tier *t)
{
    object_request_cancel(t->sweep_request);
    object_request_free(t->sweep_deletion);
    t->sweep_request = t->sweep_deletion = NULL;
    t->sweeping = NULL;
}

void tier_sweep_stop(struct shard *s)
{
    if (s->lane->tier->sweeping == s) {
        end_sweep(s->lane->tier);
    }
}

/* Takes over the request. */
static void submit(struct lane_tier *t, struct object_request *r, object_done_cb done)
{
    if (tier_may_write(t->sweeping)) {
        t->sweep_request = r;
        object_store_submit(t->lane->store->objects, r, done, t);
    } else {
        object_request_free(r);
        end_sweep(t);
    }
}

/* Ends the sweep if the request has failed. The next review starts it again. */
static bool succeeded(struct lane_tier *t, const struct object_request *r)
{
    t->sweep_request = NULL;
    if (r->status != 0) {
        tier_log_failure(t->lane, "cannot delete expired objects", r->name, r->error);
        end_sweep(t);
        return false;
    }
    return true;
}

static void continue_sweep(struct lane_tier *t)
{
    if (t->sweep_after[0] != '\0') {
        list_objects(t);
        return;
    }
    t->sweeping->tier->swept = t->sweeping->tier->sweep_to;
    end_sweep(t);
    tier_sweep_next(t);
}

static void deleted(struct object_request *r)
{
    struct lane_tier *t = r->user;
    if (succeeded(t, r)) {
        t->lane->metrics.store_deleted_total += r->n_entries;
        continue_sweep(t);
    }
    object_request_free(r);
}

static void owners_listed(struct object_request *r)
{
    struct lane_tier *t = r->user;
    if (succeeded(t, r) && lane_store_is_owner(t->lane, r)) {
        struct object_request *deletion = t->sweep_deletion;
        t->sweep_deletion = NULL;
        submit(t, deletion, deleted);
    } else {
        end_sweep(t);
    }
    object_request_free(r);
}

/* Moves the expired objects to the front of the listing, and returns their number. */
static size_t choose_expired(struct lane_tier *t, struct object_request *list)
{
    uint64_t first = min_u64(t->sweeping->tier->sweep_to, t->sweeping->state.first);
    size_t prefix = strlen(list->name), n = 0;
    t->sweep_after[0] = '\0';
    if (list->truncated) {
        memcpy(t->sweep_after, list->entries[list->n_entries - 1].name, sizeof t->sweep_after);
    }
    for (size_t i = 0; i < list->n_entries; i++) {
        const char *name = list->entries[i].name;
        struct object_ref ref;
        if (strncmp(name, list->name, prefix) != 0 || !object_ref_parse_name(&ref, name + prefix)) {
            continue;
        }
        if (ref.from >= first) {
            t->sweep_after[0] = '\0';
        } else if (ref.to <= first && ref.owner <= t->lane->store->owner) {
            list->entries[n++] = list->entries[i];
        }
    }
    return n;
}

static void objects_listed(struct object_request *r)
{
    struct lane_tier *t = r->user;
    if (succeeded(t, r)) {
        size_t n = choose_expired(t, r);
        if (n > 0) {
            t->sweep_deletion = object_request_new(OBJECT_DELETE, r->name);
            t->sweep_deletion->entries = r->entries;
            t->sweep_deletion->n_entries = n;
            r->entries = NULL;
            submit(t, store_owners_request(t->lane->store->owner), owners_listed);
        } else {
            continue_sweep(t);
        }
    }
    object_request_free(r);
}

static void list_objects(struct lane_tier *t)
{
    const struct shard_identity *identity = &t->sweeping->state.identity;
    char prefix[OBJECT_NAME_MAX];
    store_shard_prefix(identity->stream_id, identity->shard, prefix);
    struct object_request *r = object_request_new(OBJECT_LIST, prefix);
    memcpy(r->after, t->sweep_after, sizeof r->after);
    r->len = LIST_NAMES;
    submit(t, r, objects_listed);
}

void tier_sweep_next(struct lane_tier *t)
{
    struct shard *s, *next = NULL;
    if (t->sweeping != NULL) {
        return;
    }
    LIST_FOREACH(s, &t->lane->shards, others)
    {
        if (s->tier != NULL && s->tier->sweep_to > s->tier->swept && tier_may_write(s) &&
            (next == NULL || s->tier->sweep_began_ms < next->tier->sweep_began_ms)) {
            next = s;
        }
    }
    if (next != NULL) {
        next->tier->sweep_began_ms = env_now_ms(t->lane->env);
        t->sweeping = next;
        t->sweep_after[0] = '\0';
        list_objects(t);
    }
}
