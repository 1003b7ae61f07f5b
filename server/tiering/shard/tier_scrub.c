/* tier_scrub.c: a leader checks that the store still has the shard's objects, and repairs them.
 *
 * A daily pass reads the manifest's pages, and looks for each extent in a listing. It reads an
 * extent only if that is not listed with its size, or belongs to the day's share, which moves on
 * from pass to pass. What cannot be repaired remains a finding, and is checked again until it is
 * intact or has expired. */
#include "server/tiering/shard/tier_scrub.h"

#include <errno.h>

#include "proto/base.h"
#include "server/tiering/shard/tier_impl.h"

enum {
    REQUESTS_PER_S = 2, /* of a node */
    PASS_HOURS = 24,
    OUTAGE_PAUSE_MS = 30000,
    STEPS_PER_TURN = 256,
    FINDINGS_MAX = 64, /* of a shard; its next pass finds further missing objects again */
    /* The daily share of a node. It is divided among all replicas, and only leaders use theirs. */
    SHARE_READS = 15000,
    SHARE_GIB = 48
};

static uint64_t now_ms(const struct shard *s)
{
    return env_now_ms(s->lane->env);
}

static uint64_t recheck_time(const struct shard *s)
{
    return now_ms(s) + tier_hour_ms(s->lane) / 2;
}

/* Returns the offset up to which the store's objects are needed. */
static uint64_t needed_end(const struct shard *s)
{
    const struct shard_manifest *m = &s->state.manifest;
    return lane_store_includes(s->lane, s->state.identity.stream_id) ? m->stored : m->released;
}

/* ---- findings ---- */

static struct scrub_finding *find_finding(const struct shard_scrub *x, uint64_t offset)
{
    for (unsigned i = 0; i < x->n_findings; i++) {
        if (x->findings[i].from <= offset && offset < x->findings[i].to) {
            return &x->findings[i];
        }
    }
    return NULL;
}

bool tier_scrub_has_finding(const struct shard *s, uint64_t from, uint64_t to)
{
    const struct shard_scrub *x = &s->tier->scrub;
    for (unsigned i = 0; i < x->n_findings; i++) {
        if (x->findings[i].from < to && from < x->findings[i].to) {
            return true;
        }
    }
    return false;
}

static struct scrub_finding *find_due_finding(const struct shard *s)
{
    const struct shard_scrub *x = &s->tier->scrub;
    struct scrub_finding *due = NULL;
    for (unsigned i = 0; i < x->n_findings; i++) {
        if (x->findings[i].due_ms <= (due != NULL ? due->due_ms : now_ms(s))) {
            due = &x->findings[i];
        }
    }
    return due;
}

/* Removes the findings that begin in [from, to), and those whose records are no longer stored. */
static void remove_findings(struct shard *s, uint64_t from, uint64_t to)
{
    struct shard_scrub *x = &s->tier->scrub;
    unsigned kept = 0;
    for (unsigned i = 0; i < x->n_findings; i++) {
        struct scrub_finding f = x->findings[i];
        f.from = max_u64(f.from, s->state.first);
        f.to = min_u64(f.to, needed_end(s));
        if (f.from < f.to && (f.from < from || f.from >= to)) {
            x->findings[kept++] = f;
        }
    }
    x->n_findings = kept;
}

static void add_finding(struct shard *s, const struct scrub_finding *f)
{
    struct shard_scrub *x = &s->tier->scrub;
    if (x->n_findings < FINDINGS_MAX) {
        x->findings = xrealloc(x->findings, (x->n_findings + 1) * sizeof *x->findings);
        x->findings[x->n_findings++] = *f;
    } else {
        x->due_ms = min_u64(x->due_ms, recheck_time(s));
    }
}

static void leave_queue(struct shard *s)
{
    if (s->tier->scrub.queued) {
        TAILQ_REMOVE(&s->lane->tier->scrub.queue, s->tier, scrub.queue);
        s->tier->scrub.queued = false;
    }
}

void tier_scrub_suspect(struct shard *s, uint64_t from, uint64_t to, bool urgent)
{
    from = max_u64(from, s->state.first);
    if (!s->ready || s->phase != SHARD_RUNNING || from >= min_u64(to, needed_end(s))) {
        return;
    }
    struct shard_scrub *x = &shard_tier(s)->scrub;
    struct scrub_finding *known = find_finding(x, from);
    if (known == NULL) {
        add_finding(s, &(struct scrub_finding){.from = from, .to = to});
    } else if (urgent) {
        known->due_ms = 0;
    } else {
        return;
    }
    leave_queue(s);
    TAILQ_INSERT_HEAD(&s->lane->tier->scrub.queue, s->tier, scrub.queue);
    x->queued = true;
}

void tier_scrub_suspect_group(struct lane *l, uint64_t group, uint64_t from, uint64_t to)
{
    struct shard *s = shard_find(l, group);
    if (s != NULL) {
        tier_scrub_suspect(s, from, to, true);
    }
}

void tier_scrub_list_damage(const struct shard *s, struct damage_list **list)
{
    const struct extent_shard shard = tier_shard_of(s);
    for (unsigned i = 0; s->tier != NULL && i < s->tier->scrub.n_findings; i++) {
        const struct scrub_finding *f = &s->tier->scrub.findings[i];
        if (f->problem != NULL) {
            struct damage_item item = {
                .shard = shard.shard, .problem = f->problem, .from = f->from, .to = f->to};
            memcpy(item.stream_id, shard.stream_id, sizeof item.stream_id);
            tier_object_name(&shard, &f->ref, item.object);
            damage_list_add(list, &item);
        }
    }
}

uint64_t tier_scrub_count_damage(const struct lane *l)
{
    uint64_t n = 0;
    for (size_t slot = 0; slot < l->by_group.cap; slot++) {
        const struct shard *s = l->by_group.slots[slot].value;
        for (unsigned i = 0; s != NULL && s->tier != NULL && i < s->tier->scrub.n_findings; i++) {
            n += s->tier->scrub.findings[i].problem != NULL;
        }
    }
    return n;
}

const char *tier_scrub_get_error(const struct lane *l)
{
    bool fails = l->tier != NULL && env_now_ms(l->env) < l->tier->scrub.error_until_ms;
    return fails ? l->tier->scrub.error : NULL;
}

/* ---- passes ---- */

/* Moves past expired records, and wraps around. Returns false if the pass is complete. */
static bool find_next_offset(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    uint64_t first = s->state.first, end = needed_end(s);
    if (max_u64(x->next, first) >= min_u64(x->end, end)) {
        x->next = 0;
        x->end = x->wrapped_end;
        x->wrapped_end = 0;
    }
    x->next = max_u64(x->next, first);
    x->end = x->next < min_u64(x->end, end) ? x->end : 0;
    return x->end != 0;
}

/* The position is only in memory. Starting at random keeps frequent restarts from checking the same
 * extents each time. */
static void begin_pass(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    struct lane *l = s->lane;
    uint64_t first = s->state.first;
    x->began_ms = now_ms(s);
    x->due_ms = x->began_ms + PASS_HOURS * tier_hour_ms(l);
    x->end = needed_end(s);
    if (x->read_due_ms == 0) {
        x->read_from = first + env_random_below(l->env, x->end - first);
    }
    x->next = x->wrapped_end = x->read_from < x->end ? max_u64(x->read_from, first) : first;
    if (x->began_ms >= x->read_due_ms) {
        x->read_due_ms = x->due_ms;
        x->reads_left = lane_part(l, SHARE_READS) / l->n_shards + 1;
        x->bytes_left = lane_part(l, (uint64_t)SHARE_GIB << 30) / l->n_shards + 1;
    }
    x->due_ms = min_u64(x->due_ms, x->read_due_ms);
}

void tier_scrub_review(struct shard *s)
{
    struct shard_scrub *x = &shard_tier(s)->scrub;
    struct lane_scrub *w = &s->lane->tier->scrub;
    remove_findings(s, 0, 0);
    if (s->state.first < needed_end(s)) {
        if (x->due_ms == 0) { /* a new leader; records that are still local can wait */
            bool released = s->state.first < s->state.manifest.released;
            x->due_ms = now_ms(s) + (released ? 0 : tier_hour_ms(s->lane));
        }
        if (x->end == 0 && w->active != s && now_ms(s) >= x->due_ms) {
            begin_pass(s);
        }
    }
    if (!x->queued && w->active != s && (x->end != 0 || find_due_finding(s) != NULL)) {
        TAILQ_INSERT_TAIL(&w->queue, s->tier, scrub.queue);
        x->queued = true;
    }
    s->lane->metrics.store_shards_scrubbing += x->end != 0;
}

/* ---- one object ---- */

/* The shard's next review queues it again. */
static void end_turn(struct lane_scrub *w)
{
    tier_waiter_cancel(&w->waiter);
    object_request_cancel(w->request);
    tier_check_cancel(&w->check);
    tier_repair_cancel(w->repair);
    object_request_free(w->listing);
    w->request = w->listing = NULL;
    w->repair = NULL;
    w->active = NULL;
    w->busy = false;
}

void tier_scrub_stop(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    if (s->lane->tier->scrub.active == s) {
        end_turn(&s->lane->tier->scrub);
    }
    leave_queue(s);
    free(x->findings);
    x->findings = NULL;
    x->n_findings = 0;
    x->due_ms = x->end = x->wrapped_end = 0;
}

static void begin_request(struct lane_scrub *w)
{
    const struct lane *l = w->active->lane;
    uint64_t interval_ms = 1000000 / max_u64(lane_part(l, 1000 * (uint64_t)REQUESTS_PER_S), 1);
    w->at_ms = max_u64(w->at_ms, now_ms(w->active)) + interval_ms;
    w->busy = true;
}

static void pause_for_outage(struct lane_scrub *w)
{
    w->at_ms = now_ms(w->active) + OUTAGE_PAUSE_MS;
    end_turn(w);
}

static void move_on(struct lane_scrub *w)
{
    struct shard *s = w->active;
    w->busy = false;
    s->lane->metrics.store_scrubbed_total++;
    if (!w->is_recheck) {
        s->tier->scrub.next = w->end;
    }
}

/* The extents below a page that was unreadable have not been checked. */
static void clear_findings(struct lane_scrub *w)
{
    struct shard *s = w->active;
    struct shard_scrub *x = &s->tier->scrub;
    const struct scrub_finding *f = find_finding(x, w->offset);
    if (f != NULL && f->ref.level > 0) {
        x->due_ms = min_u64(x->due_ms, now_ms(s));
    }
    remove_findings(s, f != NULL ? f->from : w->offset, w->end);
}

static void on_repaired(struct shard *s, enum repair_outcome outcome)
{
    struct lane_scrub *w = &s->lane->tier->scrub;
    const struct scrub_finding *known = find_finding(&s->tier->scrub, w->offset);
    struct scrub_finding f = {.from = max_u64(w->ref.from, s->state.first),
                              .to = w->end,
                              .ref = w->ref,
                              .problem = w->problem,
                              .due_ms = recheck_time(s)};
    if (strcmp(w->problem, OBJECT_UNREADABLE) == 0) {
        f.due_ms = now_ms(s) + OUTAGE_PAUSE_MS; /* the finding holds up releases */
    }
    w->repair = NULL;
    remove_findings(s, known != NULL ? min_u64(known->from, f.from) : f.from, f.to);
    if (outcome == REPAIR_RETRACTED) { /* the release checks the rest again */
        f.to = min_u64(f.to, s->state.manifest.released);
    }
    if (outcome != REPAIR_REPLACED && f.from < f.to) {
        add_finding(s, &f);
    }
    if (outcome == REPAIR_REPLACED && w->ref.level > 0) {
        s->tier->scrub.began_ms = now_ms(s); /* the cache has the page's failure */
        w->busy = false;
    } else {
        move_on(w);
    }
}

static void repair_object(struct lane_scrub *w, const char *problem)
{
    struct shard *s = w->active;
    w->problem = problem;
    w->busy = true;
    w->repair =
        tier_repair_start(s, &(struct tier_path){.ref = w->ref, .end = w->end}, on_repaired);
    if (w->repair == NULL) {
        on_repaired(s, REPAIR_FAILED);
    }
}

/* A refusal becomes a finding when it is repeated, because credentials can be invalid for a moment.
 * It is not repaired: the object may be intact, and the store would refuse its replacement too. */
static void handle_failed_read(struct lane_scrub *w, int status)
{
    struct shard *s = w->active;
    bool is_refused = status == -EACCES;
    if (is_refused && w->ref.level > 0) { /* this pass omits the extents below the page */
        s->tier->scrub.due_ms = min_u64(s->tier->scrub.due_ms, recheck_time(s));
    }
    if (is_refused && w->is_recheck) {
        w->problem = OBJECT_UNREADABLE;
        on_repaired(s, REPAIR_FAILED);
    } else if (is_refused) {
        move_on(w);
        tier_scrub_suspect(s, w->offset, w->end, false);
    }
    pause_for_outage(w);
    w->error_until_ms = w->at_ms + OUTAGE_PAUSE_MS;
}

static void on_checked(struct tier_check *k, int status)
{
    struct lane_scrub *w = container_of(k, struct lane_scrub, check);
    struct shard_scrub *x = &w->active->tier->scrub;
    if (status == -EIO || status == -EACCES) {
        handle_failed_read(w, status);
        return;
    }
    if (!w->is_recheck && x->reads_left > 0) {
        x->bytes_left -= min_u64(x->bytes_left, w->ref.bytes);
        x->reads_left = x->bytes_left > 0 ? x->reads_left - 1 : 0;
        x->read_from = w->end;
    }
    if (status == 0) {
        clear_findings(w);
        move_on(w);
    } else {
        repair_object(w, object_problem(status));
    }
}

static void on_listed(struct object_request *r)
{
    struct lane_scrub *w = r->user;
    struct lane *l = w->active->lane;
    object_request_free(w->listing);
    w->listing = r;
    w->request = NULL;
    w->busy = false;
    if (r->status != 0) {
        l->metrics.store_read_failures_total++;
        tier_log_failure(l, "cannot check the stored objects", r->name, r->error);
        pause_for_outage(w);
    }
}

static void check_extent(struct lane_scrub *w)
{
    struct shard *s = w->active;
    const struct extent_shard shard = tier_shard_of(s);
    bool in_share = s->tier->scrub.reads_left > 0 && !tier_release_has_read(s, w->offset);
    enum listed listed =
        w->is_recheck || in_share ? LISTED_NO : extent_find_listed(w->listing, &shard, &w->ref);
    if (listed == LISTED_YES) {
        move_on(w);
    } else if (listed == LISTED_NO) {
        begin_request(w);
        tier_check_start(&w->check, s, &w->ref, on_checked);
    } else if (s->lane->store->objects == NULL) {
        pause_for_outage(w);
    } else if (w->listing != NULL && w->listing->after[0] != '\0') {
        end_turn(w);
    } else { /* the first listing begins at 0, because most shards then need no other */
        begin_request(w);
        w->request = extent_listing_request(&shard, w->listing == NULL ? 0 : w->ref.from);
        object_store_submit(s->lane->store->objects, w->request, on_listed, w);
    }
}

static void check_offset(struct tier_waiter *waiter)
{
    struct lane_scrub *w = container_of(waiter, struct lane_scrub, waiter);
    struct shard *s = w->active;
    w->busy = false;
    if (w->offset < s->state.first || w->offset >= needed_end(s)) {
        remove_findings(s, 0, 0);
        return;
    }
    struct tier_path path;
    enum tier_status status = tier_locate(s, w->offset, w->since_ms, waiter, &path);
    w->ref = path.ref;
    w->end = path.end;
    if (status == TIER_WAITS) {
        begin_request(w);
    } else if (status == TIER_READY) {
        check_extent(w);
    } else if (s->tier->code == SLUICE_E_CORRUPT) {
        repair_object(w, object_problem(path.meta->status));
    } else if (path.meta != NULL && path.meta->status != 0) {
        err_set(w->error, "%s", path.meta->error);
        handle_failed_read(w, path.meta->status);
    } else {
        pause_for_outage(w);
    }
}

/* Findings and the pass take turns. Returns false if neither has work. */
static bool choose_offset(struct lane_scrub *w)
{
    struct shard *s = w->active;
    struct shard_scrub *x = &s->tier->scrub;
    const struct scrub_finding *due = find_due_finding(s);
    bool in_pass = find_next_offset(s);
    w->is_recheck = x->rechecked = due != NULL && !(in_pass && x->rechecked);
    w->offset = w->is_recheck ? due->from : x->next;
    w->since_ms = w->is_recheck ? now_ms(s) : x->began_ms;
    return w->is_recheck || in_pass;
}

/* Returns true if the next shard has a finding that it has not checked yet. */
static bool is_next_urgent(const struct lane_scrub *w)
{
    const struct shard_tier *next = TAILQ_FIRST(&w->queue);
    const struct scrub_finding *f = next != NULL ? find_due_finding(next->shard) : NULL;
    return f != NULL && f->due_ms == 0 && next->shard != w->active;
}

void tier_scrub_step(struct lane_tier *t)
{
    struct lane_scrub *w = &t->scrub;
    uint64_t now = env_now_ms(t->lane->env);
    for (unsigned i = 0; i < STEPS_PER_TURN && !w->busy && now >= w->at_ms; i++) {
        if (w->active != NULL && is_next_urgent(w)) {
            end_turn(w);
        }
        if (w->active == NULL && TAILQ_EMPTY(&w->queue)) {
            return;
        }
        if (w->active == NULL) {
            w->active = TAILQ_FIRST(&w->queue)->shard;
            w->waiter.wake = check_offset;
            leave_queue(w->active);
        }
        if (choose_offset(w)) {
            check_offset(&w->waiter);
        } else {
            end_turn(w);
        }
    }
}
