/* fetch_room.c: see fetch_room.h. */
#include "server/lane/fetch_room.h"

#include "proto/base.h"

struct fetch_account {
    uint64_t id, user, used;       /* user: tenant_hash() */
    unsigned claims;               /* that have something or wait */
    TAILQ_HEAD(, fetch_claim) waiting;
    bool in_ring;
    TAILQ_ENTRY(fetch_account) ring;
    struct fair_entry over_share;  /* queued only while a claim waits, and instead of the ring */
};

void fetch_room_init(struct fetch_room *room, struct fair_pools *pools, uint64_t max)
{
    *room = (struct fetch_room){0};
    fair_pool_init(&room->pool, pools, "fetch_memory", max);
    TAILQ_INIT(&room->ring);
    TAILQ_INIT(&room->waiters);
}

void fetch_room_deinit(struct fetch_room *room)
{
    sluice_assert(room->accounts.n == 0 && room->waiting == 0 && room->pool.used == 0);
    id_table_deinit(&room->accounts);
    fair_pool_deinit(&room->pool);
}

static bool user_may_take(const struct fetch_room *room, const struct fetch_claim *c, uint64_t n)
{
    return c->tenant.user == NULL ||
           fair_pool_admits(&room->pool, &c->tenant, n + FETCH_ROOM_OVERHEAD);
}

/* How much of `want` the account may take now, at least `first`; 0: nothing. */
static uint64_t may_take(const struct fetch_room *room, const struct fetch_claim *c, uint64_t want)
{
    const struct fetch_account *a = c->account;
    uint64_t first = c->first, limit = room->pool.limit;
    limit += c->tenant.administrator ? fair_reserve(limit) : 0;
    uint64_t need = first + FETCH_ROOM_OVERHEAD;
    uint64_t free_bytes = limit > room->pool.used ? limit - room->pool.used : 0;
    uint64_t share = free_bytes / FETCH_ROOM_SHARE;
    uint64_t left = share > a->used ? share - a->used : 0;
    if (need > left && (a->used > 0 || (need > free_bytes && room->pool.used > 0))) {
        return 0;
    }
    /* The first answer of a connection is let in as long as there is any room for it; a batch larger than all of the room is read alone. */
    uint64_t n = max_u64(first, min_u64(want, left - min_u64(left, FETCH_ROOM_OVERHEAD)));
    return user_may_take(room, c, n) ? n : user_may_take(room, c, first) ? first : 0;
}

static struct fetch_account *account_of(struct fetch_room *room, uint64_t connection, uint64_t user)
{
    struct fetch_account *a =
        ID_TABLE_FIND(&room->accounts, connection, struct fetch_account, x, x->user == user);
    if (a == NULL) {
        a = xcalloc(1, sizeof *a);
        a->id = connection;
        a->user = user;
        TAILQ_INIT(&a->waiting);
        id_table_add(&room->accounts, connection, a);
    }
    return a;
}

static void ring_add(struct fetch_room *room, struct fetch_account *a)
{
    if (!a->in_ring && !TAILQ_EMPTY(&a->waiting) && a->over_share.group == NULL) {
        a->in_ring = true;
        TAILQ_INSERT_TAIL(&room->ring, a, ring);
    }
}

static void ring_take(struct fetch_room *room, struct fetch_account *a)
{
    if (a->in_ring) {
        a->in_ring = false;
        TAILQ_REMOVE(&room->ring, a, ring);
    }
}

/* Puts the connection behind the others, including those that wait for its user's share. */
static void requeue(struct fetch_room *room, struct fetch_account *a, const struct tenant *tenant)
{
    if (!a->in_ring && a->over_share.group == NULL && !TAILQ_EMPTY(&a->waiting) &&
        fair_queue_has_user(&room->over_share, tenant)) {
        fair_queue_push(&room->over_share, &a->over_share, tenant);
    }
    ring_add(room, a);
}

static void account_drop(struct fetch_room *room, struct fetch_account *a)
{
    if (--a->claims > 0) {
        return;
    }
    sluice_assert(a->used == 0 && TAILQ_EMPTY(&a->waiting));
    ring_take(room, a);
    id_table_remove(&room->accounts, a->id, a);
    free(a);
}

static void wait_begins(struct fetch_room *room, struct fetch_claim *c, uint64_t now_ms)
{
    struct fetch_account *a = c->account;
    c->waiting = true;
    c->since_ms = now_ms;
    TAILQ_INSERT_TAIL(&a->waiting, c, next);
    TAILQ_INSERT_TAIL(&room->waiters, c, later);
    room->waiting++;
    room->pool.refusals++;
    if (a->used == 0) { /* else what it has comes back one day, and then it is looked at */
        requeue(room, a, &c->tenant);
    }
}

static void wait_ends(struct fetch_room *room, struct fetch_claim *c)
{
    TAILQ_REMOVE(&c->account->waiting, c, next);
    TAILQ_REMOVE(&room->waiters, c, later);
    c->waiting = false;
    room->waiting--;
    if (TAILQ_EMPTY(&c->account->waiting)) {
        fair_queue_remove(&room->over_share, &c->account->over_share);
    }
}

uint64_t fetch_room_claim(struct fetch_room *room, struct fetch_claim *c, uint64_t connection, uint64_t first, uint64_t want, uint64_t now_ms)
{
    sluice_assert(c->account == NULL && !c->waiting && c->bytes == 0);
    struct fetch_account *a = account_of(room, connection, tenant_hash(&c->tenant));
    a->claims++;
    c->account = a;
    c->first = first;
    /* Nobody overtakes those that wait in the ring or earlier claims of the same connection. */
    bool is_next = TAILQ_EMPTY(&room->ring) && TAILQ_EMPTY(&a->waiting) &&
                   !fair_queue_has_user(&room->over_share, &c->tenant);
    uint64_t granted = c->turn || is_next ? may_take(room, c, want) : 0;
    c->turn = false;
    if (granted == 0) {
        wait_begins(room, c, now_ms);
        return 0;
    }
    fetch_room_settle(room, c, granted);
    return granted;
}

void fetch_room_settle(struct fetch_room *room, struct fetch_claim *c, uint64_t bytes)
{
    sluice_assert(c->account != NULL && !c->waiting);
    uint64_t has = bytes + FETCH_ROOM_OVERHEAD;
    if (has > c->bytes) {
        c->share = fair_pool_take(&room->pool, &c->tenant, has - c->bytes);
    } else {
        fair_pool_release(&room->pool, c->share, c->bytes - has);
    }
    c->account->used += has - c->bytes;
    bool less = has < c->bytes;
    c->bytes = has;
    if (less) {
        ring_add(room, c->account);
    }
}

void fetch_room_release(struct fetch_room *room, struct fetch_claim *c)
{
    struct fetch_account *a = c->account;
    if (a == NULL) {
        return;
    }
    if (c->waiting) {
        wait_ends(room, c);
    }
    fair_pool_release(&room->pool, c->share, c->bytes);
    a->used -= c->bytes;
    c->bytes = 0;
    c->account = NULL;
    ring_add(room, a);
    account_drop(room, a);
}

static struct fetch_claim *next_in_ring(struct fetch_room *room, uint64_t now_ms)
{
    struct fetch_account *a, *next;
    TAILQ_FOREACH_SAFE (a, &room->ring, ring, next) {
        struct fetch_claim *c = TAILQ_FIRST(&a->waiting);
        if (c != NULL && may_take(room, c, c->first) > 0) {
            ring_take(room, a);
            wait_ends(room, c);
            requeue(room, a, &c->tenant);
            c->account = NULL;
            c->turn = true;
            account_drop(room, a);
            return c;
        }
        if (c == NULL || a->used > 0) {
            ring_take(room, a); /* it comes back with the next of its answers that is gone */
        } else if (!user_may_take(room, c, c->first)) {
            ring_take(room, a);
            fair_queue_push(&room->over_share, &a->over_share, &c->tenant);
        } else if (now_ms - c->since_ms >= FETCH_ROOM_PASS_MS) {
            return NULL;
        }
    }
    return NULL;
}

static bool is_within_share(struct fair_entry *e, void *room)
{
    const struct fetch_account *a = container_of(e, struct fetch_account, over_share);
    return user_may_take(room, TAILQ_FIRST(&a->waiting), TAILQ_FIRST(&a->waiting)->first);
}

struct fetch_claim *fetch_room_next(struct fetch_room *room, uint64_t now_ms)
{
    struct fetch_claim *c;
    struct fair_entry *e;
    while ((c = next_in_ring(room, now_ms)) == NULL &&
           (e = fair_queue_find(&room->over_share, is_within_share, room)) != NULL) {
        fair_queue_remove(&room->over_share, e);
        ring_add(room, container_of(e, struct fetch_account, over_share));
    }
    return c;
}

bool fetch_room_crowded(const struct fetch_room *room)
{
    return fetch_room_has_candidates(room) || room->pool.used > room->pool.limit / 4 * 3;
}

struct fetch_claim *fetch_room_of(const struct fetch_room *room, uint64_t connection)
{
    const struct fetch_account *a = ID_TABLE_FIND(&room->accounts, connection, struct fetch_account,
                                                  x, !TAILQ_EMPTY(&x->waiting));
    return a != NULL ? TAILQ_FIRST(&a->waiting) : NULL;
}
