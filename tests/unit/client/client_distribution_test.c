/* A stream with distribution AUTO: the producer fills the shards evenly, whatever the keys are, and
 * each record is there once, through trouble and a split. */
#include "tests/unit/client/client_load.h"

enum { RECORDS = 8000 };

static void count(const struct batch_record *r, void *arg)
{
    assert_true(r->has_hash);
    ++*(unsigned *)arg;
}

static unsigned records_of(struct fake *f, uint32_t shard)
{
    unsigned n = 0;
    fake_each(f, shard, count, &n);
    return n;
}

static struct load *load_spread(struct fake *f, const struct sluice_producer_options *o)
{
    f->spread = true;
    struct load *l = load_open(f, RECORDS, o, NULL);
    l->put_again = true; /* records of one key are in several shards, so in no order */
    return l;
}

static void each_is_there_once(struct load *l)
{
    assert_int_equal(l->acked, RECORDS);
    look(l);
    assert_int_equal(l->in_store, RECORDS);
}

/* The fake refuses hash keys that are not the shard's. */
static void test_shards_are_filled_evenly(void **state)
{
    (void)state;
    struct load *l = load_spread(fake_open(5), NULL);
    fake_finish(l->fake);
    each_is_there_once(l);
    unsigned batches = 0;
    for (uint32_t s = 0; s < 5; s++) {
        assert_in_range(records_of(l->fake, s), RECORDS / 5 * 95 / 100, RECORDS / 5 * 105 / 100);
        batches += l->fake->shards[s].n_batches;
    }
    assert_in_range(batches, 5, RECORDS / 5); /* whole batches, not single records, go in turn */
    load_close(l);
}

/* As the Kinesis endpoint has it, which chooses by itself. */
static void test_keys_decide_if_the_caller_wants_it(void **state)
{
    (void)state;
    struct fake *f = fake_open(4);
    f->spread = true;
    const struct sluice_producer_options o = {.batch_bytes = 512, .distribution = SLUICE_BY_KEYS};
    struct load *l = load_open(f, RECORDS, &o, NULL);
    fake_finish(f);
    each_is_there_once(l); /* in the order of the puts per key */
    load_close(l);
}

static int none_at_shard_one(struct fake *f, struct fake_node *n, struct fake_shard *s,
                             const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)h;
    return s->id == 1 && *(bool *)arg ? SLUICE_E_NOT_READY : FAKE_SERVE;
}

/* What it was given before anybody knew waits for it; the others take the rest. */
static void test_a_shard_without_leader_is_passed_by(void **state)
{
    (void)state;
    struct fake *f = fake_open(4);
    bool down = true;
    f->spread = true;
    f->on_put = none_at_shard_one;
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
    assert_true(records_of(f, 1) > 200); /* it has its turn again */
    load_close(l);
}

struct unrest {
    unsigned left;
};

/* Lost answers, refusals, and a shard that is split in between. */
static int troubled(struct fake *f, struct fake_node *n, struct fake_shard *s,
                    const struct batch_header *h, void *arg)
{
    (void)n;
    (void)h;
    struct unrest *t = arg;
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

static void test_once_through_trouble(void **state)
{
    (void)state;
    struct fake *f = fake_open(3);
    struct unrest t = {.left = 50};
    f->on_put = troubled;
    f->arg = &t;
    struct load *l = load_spread(f, NULL);
    fake_finish(f);
    each_is_there_once(l);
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
        cmocka_unit_test(test_once_through_trouble),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
