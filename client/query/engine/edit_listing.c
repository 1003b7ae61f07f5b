/* edit_listing.c: passes the current results of operators to the steps after them. */
#include "client/query/engine/edit_impl.h"
#include "proto/util/hash_bytes.h"

static struct operator_state *get_kept_state(const struct engine_edit *x,
                                             const struct engine_task *t)
{
    return x->partitions[t->o.shard].kept->states[x->statement].operator_state;
}

static bool list_state(struct engine_task *t, unsigned s, struct operator_state *state,
                       const struct operator_sink *sink)
{
    char message[ERR_MAX] = "";
    return operator_list(state, sink, message) ||
           engine_fail(t->engine, "line %u: %.900s", t->engine->plan->statements[s].line, message);
}

bool edit_list_own(struct engine_task *t, void *user)
{
    const struct engine_edit *x = user;
    const struct operator_sink sink = operators_get_sink(t->engine, x->statement);
    return list_state(t, x->statement, t->states[x->statement].operator_state, &sink);
}

bool edit_list_kept(struct engine_task *t, void *user)
{
    const struct engine_edit *x = user;
    const struct operator_sink sink = operators_get_sink(t->engine, x->statement);
    return list_state(t, x->statement, get_kept_state(x, t), &sink);
}

/* ---- latest() whose records have expired ---- */

struct seeding {
    const struct engine_feed *feed;
    struct operator_state *state;
    int64_t horizon;
    struct out_buffer cells;
};

static bool seed_version(void *user, const struct operator_result *r)
{
    struct seeding *s = user;
    const uint8_t *columns = r->cells;
    for (size_t i = 0; i < s->feed->plan->n_keys; i++) {
        columns = cell_skip(&s->feed->types[i], columns);
    }
    s->cells.len = 0;
    out_u8(&s->cells, 0); /* it is no delete record */
    out_append(&s->cells, columns, r->len - (size_t)(columns - r->cells));
    if (r->time < s->horizon) {
        operator_add(s->state, &(struct operator_row){.time = r->time,
                                                      .key = r->cells,
                                                      .key_len = (uint32_t)(columns - r->cells),
                                                      .cells = s->cells.data,
                                                      .cells_len = (uint32_t)s->cells.len});
    }
    return true;
}

bool edit_seed_expired(struct engine_task *t, void *user)
{
    const struct engine_edit *x = user;
    const struct engine_feed *feed = &t->engine->statements[x->statement].feeds[0];
    uint32_t input = t->engine->relations[feed->plan->relation].origins[0];
    struct seeding s = {.feed = feed,
                        .state = t->states[x->statement].operator_state,
                        .horizon =
                            (int64_t)min_u64(x->horizons_ms[input], INT64_MAX / 1000) * 1000};
    const struct operator_sink sink = {.emit = seed_version, .user = &s};
    bool ok = list_state(t, x->statement, get_kept_state(x, t), &sink);
    out_free(&s.cells);
    return ok;
}

/* ---- the difference of two states ---- */

struct difference {
    struct operator_sink sink;
    struct id_table rows; /* counts the other state's rows, by the hash of their cells */
    bool is_counting, retracts;
};

static bool emit_difference(void *user, const struct operator_result *r)
{
    struct difference *d = user;
    uint64_t hash = hash_bytes(r->cells, r->len), *count = id_table_get(&d->rows, hash);
    if (d->is_counting) {
        if (count == NULL) {
            count = xcalloc(1, sizeof *count);
            id_table_put(&d->rows, hash, count);
        }
        ++*count;
        return true;
    }
    if (count != NULL && *count > 0) {
        --*count;
        return true;
    }
    struct operator_result change = *r;
    change.retract = d->retracts;
    change.order = d->retracts && r->order == 0 ? ~(row_order)UINT16_MAX : r->order;
    return d->sink.emit(d->sink.user, &change);
}

static bool match_pairs(void *user, const uint8_t *pairs, const size_t *ends, size_t n,
                        bool *matches)
{
    const struct difference *d = user;
    return d->sink.match(d->sink.user, pairs, ends, n, matches);
}

/* Emits the rows of one state that the other lacks. */
static bool list_difference(struct engine_task *t, const struct engine_edit *x, bool retracts)
{
    struct operator_state *recomputed = t->states[x->statement].operator_state;
    struct operator_state *kept = get_kept_state(x, t);
    enum operator_kind kind = t->engine->plan->statements[x->statement].spec->kind;
    struct difference d = {.sink = operators_get_sink(t->engine, x->statement),
                           .is_counting = true,
                           .retracts = retracts};
    const struct operator_sink sink = {.emit = emit_difference, .match = match_pairs, .user = &d};
    /* Rows that SQL evaluates as a set cannot be omitted one by one. */
    bool ok = kind == OPERATOR_REPLAY || kind == OPERATOR_FRAMES ||
              list_state(t, x->statement, retracts ? kept : recomputed, &sink);
    d.is_counting = false;
    ok = ok && list_state(t, x->statement, retracts ? recomputed : kept, &sink);
    for (size_t i = 0; i < d.rows.cap; i++) {
        free(d.rows.slots[i].value);
    }
    id_table_deinit(&d.rows);
    return ok;
}

bool edit_retract_surplus(struct engine_task *t, void *user)
{
    return list_difference(t, user, true);
}

bool edit_insert_missing(struct engine_task *t, void *user)
{
    return list_difference(t, user, false);
}
