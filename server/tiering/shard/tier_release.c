/* tier_release.c: a leader decides which uploaded records the replicas may delete.
 *
 * It first reads each extent's index, and the pages above it, from the store again. If one is
 * missing or damaged, it retracts the manifest to that point, so that the upload is repeated. */
#include <inttypes.h>

#include "proto/base.h"
#include "server/tiering/shard/tier_impl.h"

enum {
    EXTENTS_PER_RELEASE = 256,
    URGENT_SHARE = 10 /* while a replica is short of space, each release takes this part */
};

static void retract(struct shard *s, const struct object_ref *lost)
{
    struct shard_tier *t = s->tier;
    t->retract_to = max_u64(lost->from, s->state.manifest.released);
    t->checked = min_u64(t->checked, t->retract_to);
    log_warn(&s->lane->log, "the object store has lost records; uploading them again",
             "group=%" PRIu64 " from=%" PRIu64, s->group_id, t->retract_to);
}

/* Checks the extent at t->checked. Returns TIER_READY if it can be released. */
static enum tier_status check_next_extent(struct shard *s)
{
    struct shard_tier *t = s->tier;
    struct tier_waiter *w = &t->release_waiter;
    struct tier_path path;
    enum tier_status status = tier_locate(s, t->checked, 0, w, &path);
    if (status == TIER_READY && path.end > t->check_to && !t->short_of_space) {
        return TIER_FAILED; /* its last records are not old enough */
    }
    if (status == TIER_READY) {
        status = tier_locate(s, t->checked, t->check_ms, w, &path);
    }
    if (status == TIER_READY) {
        status = tier_cache_meta(s, &path.ref, t->check_ms, w, &path.meta);
    }
    if (status == TIER_READY) {
        t->checked = path.end;
    } else if (status == TIER_FAILED && t->code == SLUICE_E_CORRUPT) {
        retract(s, &path.ref);
    }
    return status;
}

static void check_extents(struct tier_waiter *w)
{
    struct shard_tier *t = container_of(w, struct shard_tier, release_waiter);
    struct shard *s = t->shard;
    const struct shard_manifest *m = &s->state.manifest;
    enum tier_status status = TIER_READY;
    t->checked = max_u64(t->checked, m->released);
    while (status == TIER_READY && t->checks_left > 0 &&
           t->checked < min_u64(t->check_to, m->stored)) {
        status = check_next_extent(s);
        t->checks_left -= status == TIER_READY;
    }
    if (status != TIER_WAITS) {
        t->release_to = t->checked > m->released ? t->checked : 0;
        shard_control_step(s);
    }
}

/* Returns the offset up to which records need not stay on the replicas. */
static uint64_t release_limit(struct shard *s)
{
    const struct lane *l = s->lane;
    uint64_t released = s->state.manifest.released, limit = released;
    uint64_t local_ms = settings_expiry_ms(&l->settings, l->store->local_hours);
    uint64_t now = shard_expiry_time(s);
    if (now > local_ms && l->store->local_hours < s->state.settings.retention_hours) {
        limit = batch_log_older_than(s->batches, now - local_ms);
    }
    if (s->tier->short_of_space) {
        limit = max_u64(limit, released + (s->state.next - released) / URGENT_SHARE + 1);
    }
    return limit;
}

void tier_release_review(struct shard *s)
{
    struct shard_tier *t = shard_tier(s);
    const struct shard_manifest *m = &s->state.manifest;
    if (!tier_may_write(s) || t->release_waiter.waiting || m->released == m->stored) {
        return;
    }
    tier_release_stop(s);
    t->check_ms = env_now_ms(s->lane->env);
    t->checked = m->released;
    t->check_to = release_limit(s);
    t->checks_left = EXTENTS_PER_RELEASE;
    t->release_waiter.wake = check_extents;
    check_extents(&t->release_waiter);
}

bool tier_release_entry(struct shard *s, struct shard_entry *e)
{
    struct shard_tier *t = s->tier;
    if (t->release_to != 0) {
        e->kind = SHARD_ENTRY_RELEASE;
        e->offset = t->release_to;
        /* Reads do not filter released records by time, so what they hide now is trimmed. */
        e->trim = min_u64(shard_first_readable(s), shard_expired_to(s, shard_expiry_time(s)));
        t->release_to = 0;
        return true;
    }
    if (t->retract_to != UINT64_MAX) {
        e->kind = SHARD_ENTRY_RETRACT;
        e->offset = t->retract_to;
        t->retract_to = UINT64_MAX;
        s->lane->metrics.store_repairs_total++;
        return true;
    }
    return false;
}

void tier_release_stop(struct shard *s)
{
    tier_waiter_cancel(&s->tier->release_waiter);
    s->tier->release_to = 0;
    s->tier->retract_to = UINT64_MAX;
}
