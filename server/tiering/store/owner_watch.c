/* owner_watch.c: see owner_watch.h. */
#include "server/tiering/store/owner_watch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/base.h"
#include "server/tiering/store/backup_point.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"

enum {
    MARGIN_MS = 2500, /* for the owner's requests, or an election */
    CHECKS_PER_WINDOW = 25,
    CHECK_MIN_MS = 500,
    ATTEMPTS = 3,
    ROUNDS_PER_CLAIM = 5,
    /* S3 refuses a client whose clock is 15 minutes off. Nothing limits that for a directory. */
    BUCKET_SKEW_MS = 3600000,
    DIRECTORY_SKEW_MS = 24 * 3600000
};

enum { SIGN_CLAIM, SIGN_STATE, SIGN_POINT };
static const char *const prefixes[OWNER_SIGNS] = {STORE_OWNERS, STORE_STATES, STORE_POINTS};

uint64_t owner_poll_ms(uint64_t round_ms)
{
    return max_u64(round_ms / 3, 1000) + 500;
}

static void submit_request(struct owner_watch *w, struct object_request *r, object_done_cb done)
{
    w->request = r;
    object_store_submit(w->o.store, r, done, w);
}

/* ---- ending ---- */

static void on_challenge_deleted(struct object_request *r)
{
    struct owner_watch *w = r->user;
    w->request = NULL;
    w->verdict = w->final;
    object_request_free(r);
}

static void conclude(struct owner_watch *w, enum owner_verdict verdict)
{
    w->ended = true;
    w->verdict = w->final = verdict;
    if (w->challenged) {
        struct object_request *r = object_request_new(OBJECT_DELETE, "");
        r->entries = xcalloc(1, sizeof *r->entries);
        r->n_entries = 1;
        memcpy(r->entries[0].name, w->challenge, sizeof w->challenge);
        w->verdict = OWNER_UNKNOWN;
        submit_request(w, r, on_challenge_deleted);
    }
}

static void end_check(struct owner_watch *w)
{
    uint64_t now = env_now_ms(w->o.env);
    w->next_ms = now + max_u64(w->window_ms / CHECKS_PER_WINDOW, CHECK_MIN_MS);
    if (w->verdict == OWNER_WATCHED && w->failures == 0) {
        w->next_ms = min_u64(w->next_ms, w->silent_at_ms);
    }
}

static void fail_check(struct owner_watch *w, const char *operation, const struct object_request *r)
{
    err_set(w->error, "cannot %s %s: %s", operation, r->name, r->error);
    if (++w->failures == ATTEMPTS) {
        conclude(w, OWNER_FAILED);
    } else {
        end_check(w);
    }
}

/* ---- the challenge ---- */

static void on_challenge_written(struct object_request *r)
{
    struct owner_watch *w = r->user;
    w->request = NULL;
    if (r->status != 0 && r->status != -EEXIST) {
        fail_check(w, "write", r);
    } else {
        w->failures = 0;
        w->verdict = OWNER_WATCHED;
        w->silent_at_ms = env_now_ms(w->o.env) + w->window_ms;
        end_check(w);
    }
    object_request_free(r);
}

static void write_challenge(struct owner_watch *w)
{
    struct object_request *r = object_request_new(OBJECT_PUT, w->challenge);
    r->data = (uint8_t *)xstrdup("A running owner of this store deletes this object.\n");
    r->len = strlen((const char *)r->data);
    w->challenged = true;
    submit_request(w, r, on_challenge_written);
}

static void on_challenge_read(struct object_request *r)
{
    struct owner_watch *w = r->user;
    w->request = NULL;
    if (r->status == -ENOENT) {
        conclude(w, OWNER_ALIVE);
    } else if (r->status != 0) {
        fail_check(w, "read", r);
    } else {
        w->failures = 0;
        w->verdict = w->check_began_ms >= w->silent_at_ms ? OWNER_SILENT : OWNER_WATCHED;
        end_check(w);
    }
    object_request_free(r);
}

/* ---- the first check ---- */

/* A salvage writes its state last, in term 0, and then exits. */
static bool is_finished_salvage(const struct owner_watch *w)
{
    struct backup_state_name state;
    return backup_state_name_parse(w->signs[SIGN_STATE], &state) && state.owner == w->owner &&
           state.term == 0;
}

/* Returns 0 if the newest backup is not the owner's own. */
static uint64_t find_last_seen_ms(const struct owner_watch *w)
{
    struct backup_point p;
    if (backup_point_parse(w->signs[SIGN_POINT], &p) && p.name.owner == w->owner) {
        return p.time_ms;
    }
    bool has_state =
        backup_state_name_parse(w->signs[SIGN_STATE], &p.name) && p.name.owner == w->owner;
    return has_state ? w->o.recovery_ms : 0;
}

static bool is_long_silent(const struct owner_watch *w)
{
    uint64_t skew_ms = w->o.is_directory ? DIRECTORY_SKEW_MS : BUCKET_SKEW_MS;
    return w->last_seen_ms != 0 && env_wall_ms(w->o.env) > w->last_seen_ms + skew_ms;
}

/* `stated_ms` is the interval of rounds in the claim. Without one, the owner may be of a release
 * that ignores challenges. */
static uint64_t choose_window_ms(const struct owner_watch *w, uint64_t stated_ms)
{
    uint64_t round_ms = stated_ms != 0 ? stated_ms : w->o.round_ms;
    if (is_long_silent(w) || (stated_ms != 0 && w->o.hurried)) {
        return owner_poll_ms(round_ms) + MARGIN_MS;
    }
    if (stated_ms == 0 && w->signs[SIGN_STATE][0] == '\0') {
        /* It has no backup, and after a start it lets one renewal of its claim pass. */
        return 2 * round_ms * ROUNDS_PER_CLAIM + MARGIN_MS;
    }
    return round_ms + round_ms / 4 + MARGIN_MS;
}

static void on_claim_read(struct object_request *r)
{
    struct owner_watch *w = r->user;
    w->request = NULL;
    if (r->status == -ENOENT) {
        conclude(w, OWNER_ALIVE); /* it has just been renewed */
    } else if (r->status != 0) {
        fail_check(w, "read", r);
    } else if (w->o.own_cluster != NULL && store_claim_is_of(r->data, r->len, w->o.own_cluster)) {
        conclude(w, OWNER_SILENT);
    } else {
        w->window_ms = choose_window_ms(w, store_claim_round_ms(r->data, r->len));
        write_challenge(w);
    }
    object_request_free(r);
}

static void identify_owner(struct owner_watch *w)
{
    struct store_claim claim = {0};
    memcpy(w->claim, w->signs[SIGN_CLAIM], sizeof w->claim);
    bool claimed = store_claim_parse(w->claim, &claim);
    w->owner = claim.owner;
    w->last_seen_ms = find_last_seen_ms(w);
    if (!claimed || is_finished_salvage(w) ||
        (w->o.own_config != NULL && store_claim_is_own(w->o.own_config, &claim))) {
        conclude(w, OWNER_SILENT);
        return;
    }
    struct object_request *r = object_request_new(OBJECT_GET, w->claim);
    r->len = STORE_CLAIM_BYTES_MAX;
    submit_request(w, r, on_claim_read);
}

/* ---- every check ---- */

static void on_sign_listed(struct object_request *r);

static void accept_sign(struct owner_watch *w)
{
    bool first = w->verdict == OWNER_UNKNOWN;
    if (first) {
        memcpy(w->signs[w->sign], w->newest.name, sizeof w->newest.name);
    }
    if (strcmp(w->newest.name, w->signs[w->sign]) > 0) {
        conclude(w, OWNER_ALIVE);
    } else if (++w->sign < OWNER_SIGNS) {
        submit_request(w, store_newest_start(&w->newest, prefixes[w->sign]), on_sign_listed);
    } else if (first) {
        identify_owner(w);
    } else {
        struct object_request *r = object_request_new(OBJECT_GET, w->challenge);
        r->len = 1;
        submit_request(w, r, on_challenge_read);
    }
}

static void on_sign_listed(struct object_request *r)
{
    struct owner_watch *w = r->user;
    struct object_request *next = store_newest_continue(&w->newest, r);
    w->request = NULL;
    if (next != NULL) {
        submit_request(w, next, on_sign_listed);
    } else if (r->status != 0) {
        fail_check(w, "list", r);
    } else {
        accept_sign(w);
    }
    object_request_free(r);
}

void owner_watch_tick(struct owner_watch *w)
{
    uint64_t now = env_now_ms(w->o.env);
    if (!w->ended && w->request == NULL && now >= w->next_ms) {
        w->check_began_ms = now;
        w->sign = 0;
        submit_request(w, store_newest_start(&w->newest, prefixes[0]), on_sign_listed);
    }
}

void owner_watch_start(struct owner_watch *w, const struct owner_watch_options *o)
{
    *w = (struct owner_watch){.o = *o};
    snprintf(w->challenge, sizeof w->challenge, OWNER_CHALLENGES "%016" PRIx64,
             env_random_u64(o->env));
    owner_watch_tick(w);
}

void owner_watch_withdraw(struct owner_watch *w)
{
    if (!w->ended) {
        owner_watch_end(w);
        conclude(w, OWNER_UNKNOWN);
    }
}

bool owner_watch_is_over(const struct owner_watch *w)
{
    return w->ended && w->request == NULL;
}

void owner_watch_end(struct owner_watch *w)
{
    object_request_cancel(w->request);
    w->request = NULL;
    w->ended = true;
}
