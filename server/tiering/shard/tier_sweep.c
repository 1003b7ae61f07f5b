/* tier_sweep.c: a leader deletes the objects of its shard whose records have all expired (T5, T6).
 *
 * It finds them by listing, so it also deletes uploads that never reached the manifest. A lane
 * lists one shard after another and chooses the objects. It then checks that the cluster owns the
 * store (T11), and deletes those of all shards with one request. */
#include "proto/base.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_floors.h"

enum {
    LIST_NAMES = 200,
    PASSES_PER_HOUR = 6,
    /* Objects outlive their trim by an hour, for reads in flight and replicas that lag. Scaled time
     * does not make those any faster. */
    GRACE_MIN_MS = 2 * SHARD_STALE_MS
};

static void continue_sweep(struct lane_tier *t);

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
    struct shard *s;
    LIST_FOREACH(s, &t->lane->shards, others)
    {
        if (s->tier != NULL) {
            s->tier->chosen_to = 0;
        }
    }
}

/* The next review repeats the pass without this shard. */
void tier_sweep_stop(struct shard *s)
{
    struct lane_tier *t = s->lane->tier;
    if (t->sweeping == s || s->tier->chosen_to != 0) {
        s->tier->chosen_to = 0;
        t->sweep_at_ms = 0;
        end_sweep(t);
    }
}

/* Takes over the request. */
static void submit(struct lane_tier *t, struct object_request *r, object_done_cb done)
{
    if (t->lane->store->writable) {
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
        t->sweep_singly = true;
        t->sweep_at_ms = 0;
        end_sweep(t);
        return false;
    }
    return true;
}

static void deleted(struct object_request *r)
{
    struct lane_tier *t = r->user;
    if (succeeded(t, r)) {
        t->lane->metrics.store_deleted_total += r->n_entries;
        struct shard *s;
        LIST_FOREACH(s, &t->lane->shards, others)
        {
            if (s->tier != NULL && s->tier->chosen_to != 0) {
                s->tier->swept = s->tier->chosen_to;
                s->tier->chosen_to = 0;
            }
        }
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
static size_t choose_expired(struct lane_tier *t, struct object_request *list, uint64_t *kept_to)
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
        if (ref.to > first && (*kept_to == 0 || ref.to < *kept_to)) {
            *kept_to = ref.to;
        }
        if (ref.from >= first) {
            t->sweep_after[0] = '\0';
        } else if (ref.to <= first && ref.owner <= t->lane->store->owner) {
            list->entries[n++] = list->entries[i];
        }
    }
    return n;
}

static void add_to_deletion(struct lane_tier *t, const struct object_request *list, size_t n)
{
    if (t->sweep_deletion == NULL) {
        t->sweep_deletion = object_request_new(OBJECT_DELETE, list->name);
    }
    struct object_request *d = t->sweep_deletion;
    d->entries = xrealloc(d->entries, (d->n_entries + n) * sizeof *d->entries);
    memcpy(d->entries + d->n_entries, list->entries, n * sizeof *d->entries);
    d->n_entries += n;
}

static void objects_listed(struct object_request *r)
{
    struct lane_tier *t = r->user;
    if (succeeded(t, r)) {
        struct shard_tier *shard = t->sweeping->tier;
        size_t n = choose_expired(t, r, &shard->kept_to);
        if (n > 0) {
            add_to_deletion(t, r, n);
        }
        if (t->sweep_after[0] == '\0') {
            *(t->sweep_deletion != NULL ? &shard->chosen_to : &shard->swept) = shard->sweep_to;
            t->sweeping = NULL;
        }
        continue_sweep(t);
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

/* A quiet shard is trimmed several times within one extent. It lists again when that extent has
 * expired, or else after some hours, to find uploads that completed late. */
static bool is_sweep_due(const struct shard *s, uint64_t now)
{
    const struct shard_tier *t = s->tier;
    if (t == NULL || t->sweep_to <= max_u64(t->swept, t->chosen_to) || !tier_may_write(s)) {
        return false;
    }
    return t->sweep_to >= t->kept_to || t->swept < t->listed_to ||
           now - t->sweep_began_ms >= 2 * (tier_upload_age_ms(s) - tier_hour_ms(s->lane));
}

static struct shard *find_next_shard(const struct lane_tier *t, uint64_t now)
{
    struct shard *s, *next = NULL;
    LIST_FOREACH(s, &t->lane->shards, others)
    {
        if (is_sweep_due(s, now) &&
            (next == NULL || s->tier->sweep_began_ms < next->tier->sweep_began_ms)) {
            next = s;
        }
    }
    return next;
}

static void continue_sweep(struct lane_tier *t)
{
    uint64_t now = env_now_ms(t->lane->env);
    struct shard *next = t->sweeping != NULL ? t->sweeping : find_next_shard(t, now);
    const struct object_request *d = t->sweep_deletion;
    if (d != NULL &&
        (next == NULL || t->sweep_singly || d->n_entries + LIST_NAMES > OBJECT_LIST_MAX)) {
        submit(t, store_owners_request(t->lane->store->owner), owners_listed);
        return;
    }
    if (next == NULL) {
        t->sweep_singly = false;
        return;
    }
    if (t->sweeping == NULL) {
        next->tier->sweep_began_ms = now;
        next->tier->listed_to = next->tier->sweep_to;
        next->tier->kept_to = 0;
        t->sweeping = next;
        t->sweep_after[0] = '\0';
        t->sweep_at_ms = now + tier_hour_ms(t->lane) / PASSES_PER_HOUR;
    }
    list_objects(t);
}

void tier_sweep_next(struct lane_tier *t)
{
    if (t->sweep_request == NULL && env_now_ms(t->lane->env) >= t->sweep_at_ms) {
        continue_sweep(t);
    }
}
