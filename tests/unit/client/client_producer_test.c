/* The producer against a fake cluster: every accepted record is completed once, acknowledged ones are in the store exactly once, and the order
 * per shard holds through errors, broken connections, lost answers, forgotten producers and a reshard. */
#include "tests/unit/client/client_load.h"

/* ---- the plain course ---- */

static void test_all_are_acknowledged_in_order(void **state)
{
    (void)state;
    struct load *l = load_open(fake_open(4), 10000, NULL, NULL);
    fake_finish(l->fake);
    assert_int_equal(l->acked, 10000);
    look(l);
    assert_int_equal(l->in_store, 10000);
    for (unsigned s = 0; s < 4; s++) {
        assert_true(l->fake->shards[s].n_batches > 0); /* the fake refuses what is not the shard's */
    }
    assert_int_equal(l->fake->dup_offsets, 0);
    load_close(l);
}

/* Puts 50 more records, n times, with pauses in which connections can be made. */
static void put_slowly(struct load *l, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        l->total += 50;
        feed(l);
        fake_finish(l->fake);
        fake_run(l->fake, 10);
    }
}

/* A node's lanes have connections of their own: each shard's puts go to its lane, once that is known and connected, and their order holds. */
static void test_each_lane_has_a_connection(void **state)
{
    (void)state;
    struct fake *f = fake_open(4);
    f->n_lanes = 3;
    struct load *l = load_open(f, 1000, NULL, NULL);
    fake_finish(f);
    put_slowly(l, 30);
    for (unsigned i = 0; i < FAKE_NODES; i++) {
        f->nodes[i].crossed = 0;
    }
    l->total += 5000;
    feed(l);
    fake_finish(f);
    assert_int_equal(l->acked, l->total);
    look(l);
    for (unsigned i = 0; i < FAKE_NODES; i++) {
        assert_int_equal(f->nodes[i].crossed, 0);
        assert_true(f->nodes[i].accepted <= 2 * 3);
    }
    assert_int_equal(f->dup_offsets, 0);
    struct sluice_producer_stats stats;
    sluice_producer_stats(l->producer, &stats);
    assert_int_equal(stats.batches_resent, 0);
    load_close(l);
}

/* Which lane gets a connection is the system's choice: one that is not got is not sought for ever. */
static void test_a_lane_that_is_not_got(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->n_lanes = 2;
    f->first_lane_only = true;
    uint64_t begun = env_now_ns(f->env);
    struct load *l = load_open(f, 1, NULL, NULL);
    put_slowly(l, 100);
    assert_int_equal(l->acked, l->total);
    look(l);
    uint64_t most = 0, seconds = (env_now_ns(f->env) - begun) / 1000000000u;
    for (unsigned i = 0; i < FAKE_NODES; i++) {
        most = f->nodes[i].accepted > most ? f->nodes[i].accepted : most;
    }
    assert_true(most > 3 && most <= 14 * (1 + seconds / 5));
    load_close(l);
}

/* Shows that a lone record is sent at once and that gathering makes few batches of many records. */
static void test_batches_grow_with_the_load(void **state)
{
    (void)state;
    const struct sluice_producer_options o = {.batch_bytes = 16384};
    struct load *l = load_open(fake_open(1), 1, &o, NULL);
    fake_finish(l->fake);
    l->total = 5000;
    feed(l);
    fake_finish(l->fake);
    assert_true(l->fake->shards[0].n_batches < 40);
    look(l);
    load_close(l);
}

struct limited { uint32_t most; unsigned calls; };

static int every_other_one(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)s;
    struct limited *l = arg;
    l->most = h->record_count > l->most ? h->record_count : l->most;
    return l->calls++ % 2 == 0 ? SLUICE_E_THROTTLED : FAKE_SERVE;
}

/* Small records for a shard whose limit is met: a large batch would shut out others for as long as the shard needs for it. */
static void test_a_limited_shard_gets_small_batches(void **state)
{
    (void)state;
    struct limited limited = {0};
    struct load *l = load_open(fake_open(1), 20000, &(struct sluice_producer_options){0}, NULL);
    l->fake->on_put = every_other_one;
    l->fake->arg = &limited;
    fake_finish(l->fake);
    assert_int_equal(l->acked, 20000);
    look(l);
    assert_in_range(limited.most, 100, 1000);
    load_close(l);
}

/* The same if the producer does not wait for the limit: what is refused is told, and what follows is small again. */
static void test_refused_batches_make_small_ones(void **state)
{
    (void)state;
    struct limited limited = {0};
    struct load *l = load_open(fake_open(1), 2000, &(struct sluice_producer_options){.no_throttle_wait = true}, NULL);
    l->fake->on_put = every_other_one;
    l->fake->arg = &limited;
    fake_finish(l->fake);
    while (l->total < 20000) {
        l->total += 6000;
        feed(l);
        fake_finish(l->fake);
    }
    assert_int_equal(l->acked + l->failed, l->total);
    look(l);
    assert_in_range(limited.most, 100, 2000);
    load_close(l);
}

/* ---- failures that may be retried ---- */

/* Of each shard the first answer gets lost; what comes then is chance. */
static int random_trouble(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)n;
    if (h->producer_sequence == 0 && s->n_batches == 0) {
        return FAKE_APPLY_CUT;
    }
    unsigned *left = arg;
    uint64_t dice = env_random_below(f->env, 12);
    if (*left == 0 || dice >= 6) {
        return FAKE_SERVE;
    }
    --*left;
    switch (dice) {
    case 0: return SLUICE_E_THROTTLED;
    case 1: return SLUICE_E_NOT_READY;
    case 2: return FAKE_APPLY_CUT;
    case 3: return FAKE_CUT;
    case 4: return SLUICE_E_UNKNOWN_OUTCOME;
    default: return SLUICE_E_NOT_LEADER;
    }
}

static void order_holds_through_trouble(uint32_t n_lanes)
{
    struct fake *f = fake_open(3);
    f->n_lanes = n_lanes;
    unsigned left = 60;
    f->on_put = random_trouble;
    f->arg = &left;
    struct load *l = load_open(f, 3000, NULL, NULL);
    fake_finish(f);
    assert_int_equal(l->acked, 3000);
    look(l);
    assert_int_equal(l->in_store, 3000);
    assert_int_equal(left, 0);
    assert_true(f->dup_offsets >= 3); /* each shard's leader recognised the repetition of what it had not answered */
    load_close(l);
}

static void test_order_holds_through_trouble(void **state)
{
    (void)state;
    order_holds_through_trouble(0);
    order_holds_through_trouble(3);
}

static int lose_second_answer(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    (void)arg;
    return s->n_batches == 1 ? FAKE_APPLY_CUT : FAKE_SERVE;
}

static void test_without_idempotence_an_unknown_outcome_is_told(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->on_put = lose_second_answer;
    const struct sluice_producer_options o = {.not_idempotent = true, .batch_bytes = 300};
    struct load *l = load_open(f, 200, &o, NULL);
    fake_finish(f);
    assert_true(l->unknown > 0 && l->unknown < 200);
    assert_int_equal(l->acked + l->unknown, 200);
    look(l);
    assert_int_equal(l->in_store, 200); /* the unknown ones were done, and not a second time */
    load_close(l);
}

/* ---- ends and limits ---- */

static int never_ready(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    (void)arg;
    return s->id == 0 ? SLUICE_E_NOT_READY : FAKE_SERVE;
}

static void test_delivery_timeout_tells_rejected(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->on_put = never_ready;
    const struct sluice_producer_options o = {.batch_bytes = 300, .delivery_timeout_ms = 700};
    struct load *l = load_open(f, 400, &o, NULL);
    fake_finish(f);
    assert_true(l->failed > 0);
    assert_int_equal(l->acked + l->failed, 400);
    assert_true(l->last_code == SLUICE_E_NOT_READY || l->last_code == SLUICE_E_NOT_LEADER); /* what the last node asked said */
    look(l);
    load_close(l);
}

static void stop_loop(void *user)
{
    env_stop(((struct fake *)user)->env);
}

static void ignore_result(const struct sluice_put_result *r, void *user)
{
    (void)r;
    (void)user;
}

static void test_a_failure_without_a_callback_is_the_producers_error(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->on_put = never_ready;
    struct sluice_client *c = fake_client(f, NULL);
    struct sluice_producer *p;
    const struct sluice_producer_options o = {.delivery_timeout_ms = 300};
    assert_int_equal(sluice_producer_open(c, "s", &o, &p), 0);
    fake_until(f, sluice_producer_shards(p) == 1);
    const struct sluice_record r = {.key = "k", .key_len = 1};
    const sluice_put_cb callbacks[] = {ignore_result, NULL};
    for (size_t i = 0; i < ARRAY_LEN(callbacks); i++) {
        const char *message;
        assert_int_equal(sluice_producer_put(p, &r, callbacks[i], NULL), 0);
        sluice_producer_flush(p, stop_loop, f);
        fake_finish(f);
        assert_int_equal(sluice_producer_error(p, &message) != 0, callbacks[i] == NULL);
        assert_int_equal(message[0] != '\0', callbacks[i] == NULL);
    }
    f->on_put = NULL;
    assert_int_equal(sluice_producer_put(p, &r, NULL, NULL), 0);
    sluice_producer_flush(p, stop_loop, f);
    fake_finish(f);
    assert_int_equal(f->shards[0].n_batches, 1); /* the producer still works */
    assert_int_not_equal(sluice_producer_error(p, NULL), 0);
    sluice_producer_close(p);
    sluice_client_close(c, NULL, NULL);
    fake_run(f, 20);
    fake_close(f);
}

/* Records of two shards that merge; nobody takes anything. */
struct two { struct later put, merge; struct sluice_producer *producer; uint64_t ended_ns[2]; unsigned ended; struct fake *fake; };
static struct two two;

static void one_ended(const struct sluice_put_result *r, void *user)
{
    assert_int_equal(r->outcome, SLUICE_REJECTED);
    two.ended_ns[*(unsigned *)user] = env_now_ns(two.fake->env);
    if (++two.ended == 2) {
        env_stop(two.fake->env);
    }
}

static void put_one(unsigned shard)
{
    static unsigned which[2] = {0, 1};
    struct hash128 first, last;
    hash_range(shard, 2, &first, &last);
    const struct sluice_record r = {.key = "k", .key_len = 1, .data = "x", .data_len = 1, .hash = &first};
    assert_int_equal(sluice_producer_put(two.producer, &r, one_ended, &which[shard]), 0);
}

static void put_newer(struct fake *f) { (void)f; put_one(0); }

static void merge(struct fake *f)
{
    struct fake_shard *child = &f->shards[2];
    *child = (struct fake_shard){.id = 2, .exists = true, .open = true, .leader = 1, .term = 1};
    hash_range(0, 1, &child->first, &child->last);
    for (unsigned i = 0; i < 2; i++) {
        f->shards[i].open = false;
        f->shards[i].children[0] = 2;
        f->shards[i].n_children = 1;
    }
    f->map_version++;
}

static int nobody_takes(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    (void)arg;
    return s->open ? SLUICE_E_NOT_READY : FAKE_SERVE;
}

static void test_a_merge_prolongs_no_deadline(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->on_put = nobody_takes;
    two = (struct two){.fake = f};
    struct sluice_client *c = fake_client(f, NULL);
    const struct sluice_producer_options o = {.delivery_timeout_ms = 1500};
    assert_int_equal(sluice_producer_open(c, "s", &o, &two.producer), 0);
    fake_until(f, sluice_producer_shards(two.producer) == 2);
    uint64_t began = env_now_ns(f->env);
    put_one(1);
    later(&two.put, f, 1000, put_newer);
    later(&two.merge, f, 1100, merge);
    fake_finish(f);
    assert_true(two.ended_ns[1] - began < 2200 * 1000000ull); /* its own 1.5 s, and some; not those of the record that came a second later */
    env_timer_close(&two.put.timer);
    env_timer_close(&two.merge.timer);
    sluice_producer_close(two.producer);
    sluice_client_close(c, NULL, NULL);
    fake_close(f);
}

static int mute_then_refuse(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)n;
    (void)h;
    (void)arg;
    (void)f;
    return s->n_batches == 2 ? FAKE_CUT : s->n_batches > 2 ? FAKE_SERVE : FAKE_SERVE;
}

static void test_delivery_timeout_tells_unknown(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->on_put = mute_then_refuse; /* the third batch never gets through and breaks the connection each time */
    const struct sluice_producer_options o = {.batch_bytes = 300, .delivery_timeout_ms = 600};
    struct load *l = load_open(f, 300, &o, NULL);
    fake_finish(f);
    assert_true(l->unknown > 0);
    assert_int_equal(l->acked + l->unknown + l->failed, 300);
    look(l);
    load_close(l);
}

static int refuse_one(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    unsigned *left = arg;
    if (s->n_batches == 4 && *left > 0) {
        --*left;
        return SLUICE_E_INVALID;
    }
    return FAKE_SERVE;
}

/* A batch that is refused for good goes, and those behind it go on in a new epoch. */
static void test_a_refused_batch_does_not_block(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    unsigned left = 1;
    f->on_put = refuse_one;
    f->arg = &left;
    struct load *l = load_open(f, 2000, NULL, NULL);
    fake_finish(f);
    assert_true(l->failed > 0 && l->failed < 100);
    assert_int_equal(l->acked + l->failed, 2000);
    struct sluice_producer_stats stats;
    sluice_producer_stats(l->producer, &stats);
    assert_int_equal(stats.epochs, 1);
    look(l);
    load_close(l);
}

/* Callbacks that put into the very shard that is failing disturb nothing. */
static void test_putting_again_from_the_callback(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    unsigned left = 3;
    f->on_put = refuse_one;
    f->arg = &left;
    struct load *l = load_open(f, 2000, &(struct sluice_producer_options){.batch_bytes = 300}, NULL);
    l->put_again = true;
    fake_finish(f);
    assert_true(l->again > 0);
    struct sluice_producer_stats stats;
    sluice_producer_stats(l->producer, &stats);
    assert_int_equal(stats.epochs, 1); /* the refused ones were in flight together; nothing went out under a number that was given up */
    assert_int_equal(l->acked, 2000);
    look(l);
    assert_int_equal(l->in_store, 2000);
    load_close(l);
}

static int forget(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    unsigned *left = arg;
    if (s->n_batches >= 5 && *left > 0) {
        --*left;
        s->n_producers = 0; /* expired */
    }
    return FAKE_SERVE;
}

static void test_a_forgotten_producer_starts_a_new_epoch(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    unsigned left = 1;
    f->on_put = forget;
    f->arg = &left;
    struct load *l = load_open(f, 2000, NULL, NULL);
    fake_finish(f);
    assert_int_equal(l->acked, 2000);
    look(l);
    assert_int_equal(l->in_store, 2000);
    load_close(l);
}

static void test_back_pressure(void **state)
{
    (void)state;
    const struct sluice_producer_options o = {.batch_bytes = 512, .buffered_bytes_max = 4096};
    struct load *l = load_open(fake_open(2), 5000, &o, NULL);
    fake_finish(l->fake);
    assert_true(l->busy_seen);
    assert_int_equal(l->acked, 5000);
    struct sluice_producer_stats stats;
    sluice_producer_stats(l->producer, &stats);
    assert_int_equal(stats.buffered_bytes, 0);
    load_close(l);
}

static void test_bad_records_are_refused(void **state)
{
    (void)state;
    struct load *l = load_open(fake_open(1), 1, NULL, NULL);
    fake_finish(l->fake);
    char long_key[BATCH_KEY_MAX + 1] = {0};
    char *big = xcalloc(1, 2 << 20);
    struct sluice_record r = {.key = "", .key_len = 0, .data = "x", .data_len = 1};
    assert_int_equal(sluice_producer_put(l->producer, &r, put_done, NULL), SLUICE_E_INVALID);
    r = (struct sluice_record){.key = long_key, .key_len = sizeof long_key, .data = "x", .data_len = 1};
    assert_int_equal(sluice_producer_put(l->producer, &r, put_done, NULL), SLUICE_E_INVALID);
    r = (struct sluice_record){.key = "k", .key_len = 1, .data = big, .data_len = 1 << 20};
    assert_int_equal(sluice_producer_put(l->producer, &r, put_done, NULL), SLUICE_E_TOO_LARGE); /* the hello told the limit */
    free(big);
    load_close(l);
}

static void test_an_unknown_stream_is_told(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->exists = false;
    struct load *l = load_open(f, 1, NULL, NULL);
    fake_finish(f); /* `writable` stops it */
    const struct sluice_record r = {.key = "k", .key_len = 1};
    assert_int_equal(sluice_producer_put(l->producer, &r, NULL, NULL), SLUICE_E_NOT_FOUND);
    load_close(l);
}

static void flushed(void *user)
{
    struct load *l = user;
    assert_int_equal(l->completed, 700); /* all before the flush; the later ones wait for nothing */
    l->total = l->next;
    l->last_code = 12345;
    env_stop(l->fake->env);
}

static void test_flush_waits_for_what_came_before(void **state)
{
    (void)state;
    struct load *l = load_open(fake_open(3), 1, NULL, NULL);
    fake_finish(l->fake);
    l->total = 700;
    feed(l);
    l->total = RECORDS_MAX; /* put_done shall not stop the loop */
    sluice_producer_flush(l->producer, flushed, l);
    fake_finish(l->fake);
    assert_int_equal(l->last_code, 12345);
    load_close(l);
}

/* ---- reshard ---- */

static void open_children(struct fake *f)
{
    for (unsigned i = 1; i <= 2; i++) {
        f->shards[i].open = f->shards[i].exists = true;
    }
}

static int split_when_five(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)n;
    (void)h;
    struct later *a = arg;
    if (s->id == 0 && s->n_batches == 5 && a->fake == NULL) {
        /* The next batch is taken and its answer lost; then the shard closes. */
        for (unsigned i = 1; i <= 2; i++) {
            f->shards[i].id = i;
            f->shards[i].leader = i + 1;
            f->shards[i].term = 1;
            hash_range(i - 1, 2, &f->shards[i].first, &f->shards[i].last);
            s->children[i - 1] = i;
        }
        s->n_children = 2;
        later(a, f, 150, open_children);
        return FAKE_APPLY_CUT;
    }
    if (s->id == 0 && s->n_batches == 6) {
        s->open = false;
    }
    return FAKE_SERVE;
}

static void test_records_follow_a_split_in_order(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    struct later a = {0};
    f->on_put = split_when_five;
    f->arg = &a;
    struct load *l = load_open(f, 3000, NULL, NULL);
    fake_finish(f);
    assert_int_equal(l->acked, 3000);
    look(l); /* once each, in order per key over parent and children */
    assert_int_equal(l->in_store, 3000);
    assert_true(f->shards[1].n_batches > 0 && f->shards[2].n_batches > 0);
    assert_int_equal(f->shards[0].n_batches, 6);
    assert_int_equal(sluice_producer_shards(l->producer), 2);
    env_timer_close(&a.timer);
    load_close(l);
}

static void all_flushed(void *user)
{
    struct load *l = user;
    assert_int_equal(l->completed, 3000);
    l->total = l->next;
    l->last_code = 12345;
    env_stop(l->fake->env);
}

/* What a flush waits for may end in other batches than those that there were. */
static void test_flush_follows_a_split(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    struct later a = {0};
    f->on_put = split_when_five;
    f->arg = &a;
    struct load *l = load_open(f, 1, NULL, NULL);
    fake_finish(f);
    l->total = 3000;
    feed(l);
    assert_int_equal(l->next, 3000);
    l->total = RECORDS_MAX;
    sluice_producer_flush(l->producer, all_flushed, l);
    fake_finish(f);
    assert_int_equal(l->last_code, 12345);
    assert_true(f->shards[1].n_batches > 0);
    env_timer_close(&a.timer);
    load_close(l);
}

static int split_twice(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    if (s->id == 1 && s->n_batches == 3 && s->n_children == 0) {
        for (unsigned i = 3; i <= 4; i++) {
            struct fake_shard *child = &f->shards[i];
            *child = (struct fake_shard){.id = i, .leader = 2, .term = 1, .open = true, .exists = true, .first = s->first, .last = s->last};
            s->children[i - 3] = i;
        }
        hash_middle(&s->first, &s->last, &f->shards[4].first);
        hash_before(&f->shards[4].first, &f->shards[3].last);
        s->n_children = 2;
        s->open = false;
        f->old_maps = 2; /* the producer asks for the new map, and lagging nodes answer */
    }
    return split_when_five(f, n, s, h, arg);
}

/* Two splits, one after the other; after the second a node answers with the map from before the first. Taken, it would have the producer begin anew in shard 0, which
 * remembers those numbers, and take its answers for acknowledgements of records that are nowhere. */
static void test_an_older_map_opens_no_shard_again(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    struct later a = {0};
    f->on_put = split_twice;
    f->arg = &a;
    f->map_version = 2;
    struct load *l = load_open(f, 3000, NULL, NULL);
    fake_finish(f);
    assert_int_equal(l->acked, 3000);
    look(l);
    assert_int_equal(l->in_store, 3000);
    assert_int_equal(f->old_maps, 0);
    assert_int_equal(sluice_producer_shards(l->producer), 3);
    assert_true(f->shards[3].n_batches > 0 && f->shards[4].n_batches > 0);
    env_timer_close(&a.timer);
    load_close(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_are_acknowledged_in_order),
        cmocka_unit_test(test_each_lane_has_a_connection), cmocka_unit_test(test_a_lane_that_is_not_got),
        cmocka_unit_test(test_batches_grow_with_the_load), cmocka_unit_test(test_a_limited_shard_gets_small_batches), cmocka_unit_test(test_refused_batches_make_small_ones),
        cmocka_unit_test(test_order_holds_through_trouble),
        cmocka_unit_test(test_without_idempotence_an_unknown_outcome_is_told),
        cmocka_unit_test(test_delivery_timeout_tells_rejected),
        cmocka_unit_test(test_delivery_timeout_tells_unknown),
        cmocka_unit_test(test_a_failure_without_a_callback_is_the_producers_error),
        cmocka_unit_test(test_a_refused_batch_does_not_block),
        cmocka_unit_test(test_putting_again_from_the_callback),
        cmocka_unit_test(test_a_forgotten_producer_starts_a_new_epoch),
        cmocka_unit_test(test_back_pressure),
        cmocka_unit_test(test_bad_records_are_refused),
        cmocka_unit_test(test_an_unknown_stream_is_told),
        cmocka_unit_test(test_flush_waits_for_what_came_before),
        cmocka_unit_test(test_flush_follows_a_split),
        cmocka_unit_test(test_records_follow_a_split_in_order), cmocka_unit_test(test_a_merge_prolongs_no_deadline),
        cmocka_unit_test(test_an_older_map_opens_no_shard_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
