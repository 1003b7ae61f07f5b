/* tail_search.c: see tail_search.h. */
#include "server/tiering/shard/tail_search.h"

#include "proto/util/lower_bound.h"
#include "server/keys/seal.h"
#include "server/tiering/shard/object_scan.h"
#include "server/tiering/shard/restore_io.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/backup_state.h"
#include "server/tiering/store/store_claim.h"

enum { QUERY_TAILS_MAX = 20000, POLL_MS = 100 };
#define QUERY_BYTES_MAX (8ull << 30)

/* `lane_tier.search`, which exists while the lane has queries. */
struct tail_search {
    struct restore_io io;
    struct env_timer turn;
    TAILQ_HEAD(, tail_query) queries;
    struct tail_place *tails; /* sorted by round; `len` is the size of the object */
    size_t n_tails;
    char listed_to[OBJECT_NAME_MAX];
    bool listed;
    bool reading, scanned; /* the tail `current` */
    size_t current;
    uint8_t key_id[16];
    struct object_scan scan;
};

/* ---- one query ---- */

void tail_query_want(struct tail_query *q, uint64_t from, uint64_t to)
{
    if (q->n_wanted > 0 && q->wanted[q->n_wanted - 1].to == from) {
        q->wanted[q->n_wanted - 1].to = to;
    } else if (from < to) {
        q->wanted = xrealloc(q->wanted, (q->n_wanted + 1) * sizeof *q->wanted);
        q->wanted[q->n_wanted++] = (struct offset_range){from, to};
    }
}

/* Returns true if any of these records were wanted. */
static bool stop_wanting(struct tail_query *q, uint64_t from, uint64_t to)
{
    struct offset_range *old = q->wanted;
    size_t n = q->n_wanted;
    bool overlaps = false;
    q->wanted = NULL;
    q->n_wanted = 0;
    for (size_t i = 0; i < n; i++) {
        overlaps |= old[i].from < to && from < old[i].to;
        tail_query_want(q, old[i].from, max_u64(old[i].from, min_u64(old[i].to, from)));
        tail_query_want(q, min_u64(old[i].to, max_u64(old[i].from, to)), old[i].to);
    }
    free(old);
    return overlaps;
}

static void take_runs(struct tail_query *q, const struct tail_search *x)
{
    struct tail_place place = x->tails[x->current];
    uint64_t end = 0;
    for (size_t i = 0; i < x->scan.n_runs; i++) {
        const struct scanned_run *run = &x->scan.runs[i];
        if (!extent_shard_equal(&run->shard, &q->shard)) {
            continue;
        }
        end = max_u64(end, run->to);
        if (stop_wanting(q, run->from, run->to)) {
            place.position = run->position;
            place.len = run->len;
            q->runs = xrealloc(q->runs, (q->n_runs + 1) * sizeof *q->runs);
            q->runs[q->n_runs++] = (struct tail_run){place, {run->from, run->to}};
        }
    }
    /* The shard ended before the wanted records in this round, so no earlier round has them. */
    if (end > 0 && q->n_wanted > 0 && end <= q->wanted[0].from && !q->wants_section &&
        !x->scan.damaged && place.round + 1 < q->earlier.to) {
        q->earlier.from = max_u64(q->earlier.from, place.round);
    }
}

static void drop_section(struct tail_query *q)
{
    if (q->has_section) {
        shard_state_deinit(&q->state);
        tail_chain_deinit(&q->chain);
        q->has_section = false;
    }
}

/* Other attempts at the same round may have a newer section, so that round is searched in full. */
static void take_section(struct tail_query *q, const struct tail_search *x, const uint8_t *tail)
{
    struct backup_entry e = {
        .shard = q->shard.shard, .section = x->tails[x->current], .end = UINT64_MAX};
    memcpy(e.stream_id, q->shard.stream_id, sizeof e.stream_id);
    for (size_t i = 0; i < x->scan.n_sections; i++) {
        struct shard_state state;
        struct tail_chain chain = {0};
        e.section.position = x->scan.sections[i].position;
        e.section.len = x->scan.sections[i].len;
        shard_state_init(&state);
        int code = tail_section_open((struct crypt_bytes){tail + e.section.position, e.section.len},
                                     &e, sealer_keys(x->io.lane->sealer), &state, &chain);
        if (code == SLUICE_E_OK && state.next <= q->end &&
            (!q->has_section || state.time_ms > q->state.time_ms)) {
            drop_section(q);
            q->has_section = true;
            q->state = state;
            q->chain = chain;
            q->earlier.from = e.section.round;
            stop_wanting(q, 0, state.next);
            return;
        }
        shard_state_deinit(&state);
        tail_chain_deinit(&chain);
    }
}

static size_t find_round(const struct tail_search *x, uint64_t round)
{
    return LOWER_BOUND(i, x->n_tails, x->tails[i].round < round);
}

/* Finds the index of the query's next tail. Returns false if the query is complete. */
static bool find_next_tail(struct tail_query *q, const struct tail_search *x, size_t *index)
{
    if (!q->positioned) {
        q->positioned = true;
        q->next = find_round(x, q->earlier.to);
    }
    if (q->tails >= QUERY_TAILS_MAX || q->bytes >= QUERY_BYTES_MAX) {
        return false;
    }
    if (!q->ascending && q->next > 0 && x->tails[q->next - 1].round >= q->earlier.from &&
        (q->wants_section ? q->rounds <= TAIL_SEARCH_ROUNDS : q->n_wanted > 0)) {
        *index = q->next - 1;
        return true;
    }
    if (!q->ascending) {
        q->ascending = true;
        q->next = find_round(x, q->later.from);
    }
    *index = q->next;
    return q->n_wanted > 0 && q->next < x->n_tails && x->tails[q->next].round < q->later.to;
}

static void visit_tail(struct tail_query *q, const struct tail_search *x, const uint8_t *data)
{
    size_t at = x->current;
    take_runs(q, x);
    if (q->wants_section && !q->ascending && x->tails[at].round >= q->section_from) {
        take_section(q, x, data);
    }
    q->rounds += at == 0 || x->tails[at - 1].round != x->tails[at].round;
    q->tails++;
    q->bytes += x->tails[at].len;
    q->next = q->ascending ? at + 1 : at;
}

/* ---- the lane's search ---- */

static void leave_search(struct tail_query *q)
{
    struct tail_search *x = q->search;
    q->search = NULL;
    TAILQ_REMOVE(&x->queries, q, others);
    if (TAILQ_EMPTY(&x->queries)) {
        x->io.lane->tier->search = NULL;
        restore_io_finish(&x->io);
        env_timer_close(&x->turn);
        object_scan_clear(&x->scan);
        free(x->tails);
        free(x);
    }
}

/* The steps below return false if they have to wait. */
static bool list_tails(struct tail_search *x)
{
    const struct object_request *r = restore_io_list(&x->io, STORE_TAILS, x->listed_to);
    if (r == NULL) {
        return false;
    }
    x->tails = xrealloc(x->tails, (x->n_tails + r->n_entries + 1) * sizeof *x->tails);
    for (const struct object_entry *e = r->entries; e != NULL && e < r->entries + r->n_entries;
         e++) {
        struct tail_place tail = {.len = (uint32_t)min_u64(e->bytes, OBJECT_BYTES_MAX)};
        const char *nonce = e->name + strlen(e->name) - min_u64(strlen(e->name), 16);
        if (tail_name_parse(e->name, &tail.round) && store_parse_hex(&nonce, 16, &tail.nonce)) {
            x->tails[x->n_tails++] = tail;
        }
        memcpy(x->listed_to, e->name, sizeof x->listed_to);
    }
    x->listed = !r->truncated;
    restore_io_finish(&x->io);
    return true;
}

static bool read_tail(struct tail_search *x)
{
    char name[OBJECT_NAME_MAX];
    tail_name_format(&x->tails[x->current], name);
    const struct object_request *r = restore_io_get(&x->io, name, 0, x->tails[x->current].len);
    if (r == NULL) {
        return false;
    }
    object_scan_clear(&x->scan);
    object_scan_run(&x->scan, r->data, r->status == 0 ? r->len : 0);
    x->scanned = !x->scan.damaged || restore_io_confirm_damage(&x->io);
    return true;
}

/* Passes the current tail to one query that needs it, or chooses the next tail. Queries that are
 * behind go first, so that they catch up with the others. Returns a query that is complete. */
static struct tail_query *serve_queries(struct tail_search *x)
{
    size_t descending = 0, ascending = SIZE_MAX, index;
    struct tail_query *q;
    TAILQ_FOREACH(q, &x->queries, others)
    {
        if (!find_next_tail(q, x, &index)) {
            return q;
        }
        if (x->scanned && index == x->current) {
            visit_tail(q, x, x->io.result->data);
            TAILQ_REMOVE(&x->queries, q, others);
            TAILQ_INSERT_TAIL(&x->queries, q, others);
            return NULL;
        }
        descending = q->ascending ? descending : max_u64(descending, index + 1);
        ascending = q->ascending ? min_u64(ascending, index) : ascending;
    }
    restore_io_finish(&x->io);
    x->current = descending > 0 ? descending - 1 : ascending;
    x->reading = true;
    x->scanned = false;
    return NULL;
}

static void on_turn(struct env_timer *t)
{
    struct tail_search *x = container_of(t, struct tail_search, turn);
    struct tail_query *complete = NULL;
    bool ready = true;
    if (!x->listed) {
        ready = list_tails(x);
    } else if (x->reading && !x->scanned) {
        ready = read_tail(x);
    } else {
        complete = serve_queries(x);
    }
    env_timer_start_ms(&x->turn, ready ? 0 : POLL_MS);
    if (complete != NULL) {
        leave_search(complete);
        complete->done(complete);
    }
}

static void on_response(struct restore_io *io)
{
    env_timer_start_ms(&container_of(io, struct tail_search, io)->turn, 0);
}

bool tail_query_start(struct tail_query *q, struct lane *l)
{
    struct tail_search *x = lane_tier(l)->search;
    if (x == NULL) {
        x = xcalloc(1, sizeof *x);
        if (env_timer_init(l->env, &x->turn, on_turn) != 0) {
            free(x);
            return false;
        }
        l->tier->search = x;
        x->io = (struct restore_io){.lane = l, .wake = on_response};
        memcpy(x->key_id, keyring_keys(sealer_keys(l->sealer))->own->id, sizeof x->key_id);
        x->scan = (struct object_scan){.key_id = x->key_id, .plain = l->store->plain};
        TAILQ_INIT(&x->queries);
        env_timer_start_ms(&x->turn, 0);
    }
    q->search = x;
    TAILQ_INSERT_TAIL(&x->queries, q, others);
    return true;
}

bool tail_query_is_running(const struct tail_query *q)
{
    return q->search != NULL;
}

const char *tail_query_error(const struct tail_query *q)
{
    return q->search != NULL ? q->search->io.error : NULL;
}

void tail_query_end(struct tail_query *q)
{
    if (q->search != NULL) {
        leave_search(q);
    }
    drop_section(q);
    free(q->runs);
    free(q->wanted);
    *q = (struct tail_query){0};
}
