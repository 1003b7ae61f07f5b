/* What ends a producer, a reader or a client, and what does not: handles that are closed inside callbacks, old maps, deadlines over a merge. */
#include "tests/unit/client/client_load.h"

/* ---- closing within callbacks ---- */

static struct sluice_producer *producer;
static unsigned told;

static void close_at_first(const struct sluice_put_result *r, void *user)
{
    (void)r;
    (void)user;
    if (told++ == 0) {
        sluice_producer_close(producer);
        assert_int_equal(told, 30); /* all are told before it returns */
    }
}

/* The stream was deleted: the first record that is told closes the producer. Each has a batch and a shard of its own. */
static void test_a_failed_producer_is_closed_by_a_callback(void **state)
{
    (void)state;
    struct fake *f = fake_open(3);
    struct sluice_client *c = fake_client(f, NULL);
    const struct sluice_producer_options o = {.batch_bytes = 1};
    assert_int_equal(sluice_producer_open(c, "s", &o, &producer), 0);
    while (sluice_producer_shards(producer) == 0) {
        fake_run(f, 20);
    }
    f->exists = f->shards[0].exists = f->shards[1].exists = f->shards[2].exists = false;
    told = 0;
    for (unsigned i = 0; i < 30; i++) {
        char key[16];
        const struct sluice_record r = {.key = key, .key_len = (size_t)snprintf(key, sizeof key, "k%u", i), .data = "x", .data_len = 1};
        assert_int_equal(sluice_producer_put(producer, &r, close_at_first, NULL), 0);
    }
    fake_run(f, 500);
    assert_int_equal(told, 30);
    sluice_client_close(c, NULL, NULL);
    fake_run(f, 20);
    fake_close(f);
}

struct reading { struct sluice_client *client; bool closed; };

static void no_records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    (void)r;
    (void)b;
    (void)user;
}

static void client_closed(void *user) { ((struct reading *)user)->closed = true; }

static void close_both(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    struct reading *g = user;
    assert_int_equal(end->code, SLUICE_E_NOT_FOUND);
    assert_string_equal(end->message, "there is no stream 's'");
    sluice_reader_close(r);
    sluice_client_close(g->client, client_closed, g);
}

/* For the sanitizer: the map's answer ends the reader, whose callback ends the client and its maps. */
static void test_the_client_is_closed_by_a_readers_end(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->exists = false;
    struct reading g = {.client = fake_client(f, NULL)};
    struct sluice_reader *r;
    const struct sluice_position from = {.kind = SLUICE_TRIM_HORIZON};
    const struct sluice_reader_options o = {.records = no_records, .ended = close_both, .user = &g};
    assert_int_equal(sluice_reader_open(g.client, "s", 0, &from, &o, &r), 0);
    fake_run(f, 500);
    assert_true(g.closed);
    fake_close(f);
}

/* ---- a flush that begins in a put's callback ---- */

struct flushing { struct fake *fake; struct sluice_producer *producer; unsigned put, completed, flushed; };

static void all_flushed(void *user)
{
    struct flushing *g = user;
    g->flushed++;
    assert_int_equal(g->completed, g->put);
    env_stop(g->fake->env);
}

static void flush_at_first(const struct sluice_put_result *r, void *user)
{
    (void)r;
    struct flushing *g = user;
    if (g->completed++ == 0) {
        sluice_producer_flush(g->producer, all_flushed, g);
    }
}

/* The batch whose callback it is was counted off already. Taken off the new flush as well, it would end that too early, or, with nothing else on its way, never. */
static void test_a_flush_begins_in_a_callback(void **state)
{
    (void)state;
    for (unsigned n = 1; n <= 4; n++) {
        struct flushing g = {.fake = fake_open(1), .put = n};
        struct sluice_client *c = fake_client(g.fake, NULL);
        const struct sluice_producer_options o = {.batch_bytes = 1, .batches_in_flight = 1};
        assert_int_equal(sluice_producer_open(c, "s", &o, &g.producer), 0);
        while (sluice_producer_shards(g.producer) == 0) {
            fake_run(g.fake, 20);
        }
        for (unsigned i = 0; i < n; i++) {
            const struct sluice_record r = {.key = "k", .key_len = 1, .data = "x", .data_len = 1};
            assert_int_equal(sluice_producer_put(g.producer, &r, flush_at_first, &g), 0);
        }
        fake_finish(g.fake);
        assert_int_equal(g.flushed, 1);
        sluice_producer_close(g.producer);
        sluice_client_close(c, NULL, NULL);
        fake_run(g.fake, 20);
        fake_close(g.fake);
    }
}

/* ---- old maps ---- */

static int not_ready(struct fake *f, struct fake_node *n, struct fake_shard *s, const struct batch_header *h, void *arg)
{
    (void)n;
    (void)h;
    (void)arg;
    return s->n_batches >= 3 && f->old_streams > 0 ? SLUICE_E_NOT_READY : FAKE_SERVE; /* the producer asks for the map */
}

/* A stream was deleted and made anew. A node that is cut off still has the former one, and its map ends no producer of the new one. */
static void test_a_former_stream_of_the_name_ends_nothing(void **state)
{
    (void)state;
    struct fake *f = fake_open(1);
    f->map_version = 5;
    f->on_put = not_ready;
    struct load *l = load_open(f, 1, NULL, NULL);
    fake_finish(f);
    f->old_streams = 2;
    l->total = 2000;
    feed(l);
    fake_finish(f);
    assert_int_equal(l->acked, 2000);
    assert_int_equal(f->old_streams, 0);
    look(l);
    load_close(l);
}

/* ---- deadlines ---- */

struct aged { struct fake *fake; struct env_timer timer; bool younger; uint64_t ended_ns; };
static struct aged aged;

static void old_ended(const struct sluice_put_result *r, void *user)
{
    (void)user;
    assert_int_equal(r->outcome, SLUICE_REJECTED);
    aged.ended_ns = env_now_ns(aged.fake->env);
    env_stop(aged.fake->env);
}

static void put_to(unsigned shard, sluice_put_cb cb)
{
    struct hash128 first, last;
    hash_range(shard, 2, &first, &last);
    char data[300] = {0};
    const struct sluice_record r = {.key = "k", .key_len = 1, .data = data, .data_len = sizeof data, .hash = &first};
    assert_int_equal(sluice_producer_put(producer, &r, cb, NULL), 0);
}

static void younger_then_merge(struct env_timer *t)
{
    struct fake *f = aged.fake;
    if (!aged.younger) {
        aged.younger = true;
        for (unsigned i = 0; i < 20; i++) {
            put_to(0, NULL);
        }
        env_timer_start_ms(t, 100);
        return;
    }
    f->shards[2] = (struct fake_shard){.id = 2, .exists = true, .open = true, .leader = 1, .term = 1};
    hash_range(0, 1, &f->shards[2].first, &f->shards[2].last);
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

/* Younger records of one shard fill batches; an older one of the other does not come behind them when the two merge. */
static void test_a_merge_puts_nothing_old_behind_younger_batches(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->on_put = nobody_takes;
    aged = (struct aged){.fake = f};
    struct sluice_client *c = fake_client(f, NULL);
    const struct sluice_producer_options o = {.delivery_timeout_ms = 1500, .batch_bytes = 600};
    assert_int_equal(sluice_producer_open(c, "s", &o, &producer), 0);
    while (sluice_producer_shards(producer) == 0) {
        fake_run(f, 20);
    }
    uint64_t began = env_now_ns(f->env);
    put_to(1, old_ended);
    env_timer_init(f->env, &aged.timer, younger_then_merge);
    env_timer_start_ms(&aged.timer, 1000);
    fake_finish(f);
    assert_true(aged.ended_ns - began < 2200 * 1000000ull);
    env_timer_close(&aged.timer);
    sluice_producer_close(producer);
    sluice_client_close(c, NULL, NULL);
    fake_run(f, 20);
    fake_close(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_flush_begins_in_a_callback),
        cmocka_unit_test(test_a_former_stream_of_the_name_ends_nothing),
        cmocka_unit_test(test_a_merge_puts_nothing_old_behind_younger_batches),
        cmocka_unit_test(test_a_failed_producer_is_closed_by_a_callback),
        cmocka_unit_test(test_the_client_is_closed_by_a_readers_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
