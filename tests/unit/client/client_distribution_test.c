/* Tests streams with distribution AUTO: the producer fills the shards evenly regardless of the
 * keys, and each record is stored exactly once despite faults and a split. */
#include "tests/unit/client/client_load.h"

enum { RECORDS = 8000 };

static void count_record(const struct batch_record *r, void *arg)
{
    assert_true(r->has_hash);
    ++*(unsigned *)arg;
}

static unsigned records_of(struct fake *f, uint32_t shard)
{
    unsigned n = 0;
    fake_each(f, shard, count_record, &n);
    return n;
}

static struct load *load_spread(struct fake *f, const struct sluice_producer_options *o)
{
    f->spread = true;
    struct load *l = load_open(f, RECORDS, o, NULL);
    /* records of one key go to several shards, so their order is not checked */
    l->put_again = true;
    return l;
}

static void assert_stored_once(struct load *l)
{
    assert_int_equal(l->acked, RECORDS);
    look(l);
    assert_int_equal(l->in_store, RECORDS);
}

/* Records are spread evenly. The fake cluster rejects hash keys outside the shard's range. */
static void test_shards_are_filled_evenly(void **state)
{
    (void)state;
    struct load *l = load_spread(fake_open(5), NULL);
    fake_finish(l->fake);
    assert_stored_once(l);
    unsigned batches = 0;
    for (uint32_t s = 0; s < 5; s++) {
        assert_in_range(records_of(l->fake, s), RECORDS / 5 * 95 / 100, RECORDS / 5 * 105 / 100);
        batches += l->fake->shards[s].n_batches;
    }
    /* the round robin is over whole batches, not single records */
    assert_in_range(batches, 5, RECORDS / 5);
    load_close(l);
}

/* With SLUICE_BY_KEYS, keys select the shard. The Kinesis endpoint uses this because it chooses
 * shards itself. */
static void test_keys_decide_if_the_caller_wants_it(void **state)
{
    (void)state;
    struct fake *f = fake_open(4);
    f->spread = true;
    const struct sluice_producer_options o = {.batch_bytes = 512, .distribution = SLUICE_BY_KEYS};
    struct load *l = load_open(f, RECORDS, &o, NULL);
    fake_finish(f);
    assert_stored_once(l); /* also checks per-key order */
    load_close(l);
}

static int refuse_shard_one(struct fake *f, struct fake_node *n, struct fake_shard *s,
                            const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    return s->id == 1 && *(bool *)arg ? SLUICE_E_NOT_READY : FAKE_SERVE;
}

/* Records that were assigned to a shard before it was known to be leaderless wait for it. Later
 * records go to the other shards. */
static void test_a_shard_without_leader_is_passed_by(void **state)
{
    (void)state;
    struct fake *f = fake_open(4);
    bool down = true;
    f->spread = true;
    f->on_put = refuse_shard_one;
    f->arg = &down;
    struct load *l = load_open(f, 10, NULL, NULL);
    l->put_again = true;
    for (unsigned i = 0; i < 200; i++) {
        l->total += 10;
        feed(l);
        fake_run(f, 5);
    }
    assert_int_equal(l->next, 2010);
    assert_in_range(l->acked, 2010 - 100, 2010 - 1);
    down = false;
    l->total += 1000;
    feed(l);
    fake_finish(f);
    for (unsigned i = 0; i < 100; i++) {
        l->total += 10;
        feed(l);
        fake_finish(f);
    }
    assert_int_equal(l->acked, l->total);
    look(l);
    assert_true(records_of(f, 1) > 200); /* the shard is back in the round robin */
    load_close(l);
}

struct fault_budget {
    unsigned left;
};

/* Put hook that injects lost replies and errors, and splits shard 0 after its tenth batch. */
static int inject_faults(struct fake *f, struct fake_node *n, struct fake_shard *s,
                         const struct batch_header *h, void *arg)
{
    (void)n;
    (void)h;
    struct fault_budget *t = arg;
    if (s->id == 0 && s->n_batches == 10 && s->open) {
        for (unsigned i = 3; i <= 4; i++) {
            f->shards[i] = (struct fake_shard){.id = i, .leader = 2, .term = 1, .open = true};
            f->shards[i].exists = true;
            f->shards[i].first = s->first;
            f->shards[i].last = s->last;
            s->children[i - 3] = i;
        }
        hash_middle(&s->first, &s->last, &f->shards[4].first);
        hash_before(&f->shards[4].first, &f->shards[3].last);
        s->n_children = 2;
        s->open = false;
        return FAKE_SERVE;
    }
    if (t->left == 0 || env_random_below(f->env, 3) > 0) {
        return FAKE_SERVE;
    }
    t->left--;
    static const int kinds[] = {FAKE_APPLY_CUT, FAKE_CUT, SLUICE_E_THROTTLED, SLUICE_E_NOT_READY,
                                SLUICE_E_UNKNOWN_OUTCOME};
    return kinds[t->left % 5];
}

static void test_once_despite_faults(void **state)
{
    (void)state;
    struct fake *f = fake_open(3);
    struct fault_budget t = {.left = 50};
    f->on_put = inject_faults;
    f->arg = &t;
    struct load *l = load_spread(f, NULL);
    fake_finish(f);
    assert_stored_once(l);
    assert_int_equal(t.left, 0);
    assert_true(f->dup_offsets > 0);
    assert_int_equal(sluice_producer_shards(l->producer), 4);
    assert_true(records_of(f, 3) > 0 && records_of(f, 4) > 0);
    load_close(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shards_are_filled_evenly),
        cmocka_unit_test(test_keys_decide_if_the_caller_wants_it),
        cmocka_unit_test(test_a_shard_without_leader_is_passed_by),
        cmocka_unit_test(test_once_despite_faults),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
