/* A publisher's core on the loop of the fake cluster: each record has one outcome and is where that
 * says; aggregates belong to one shard, also after a reshard. */
#include "tests/unit/client/client_fake.h"

#include "client/aggregate.h"
#include "client/publisher/core.h"

enum { KEYS = 16, RECORDS = 6000 };

struct play {
    struct fake *fake;
    struct sluice_client *client;
    struct core *core;
    struct core_counts counts;
    struct sluice_publisher_stream *stream;
    uint32_t put, ended, acked, rejected, unknown, aggregated;
    struct sluice_put_result result[RECORDS];
    unsigned outcomes[RECORDS], seen[RECORDS];
    int64_t last_of_key[KEYS];
    int last_code;
    bool flushed, unordered;
    uint32_t shard; /* being looked at */
    size_t holds;
    struct aggregate_reader reader;
};
static struct play play;

static void holds(void *arg, size_t bytes)
{
    ((struct play *)arg)->holds = bytes;
}

static struct play *play_open(struct fake *f, uint32_t aggregate_bytes, uint64_t lifetime_ms)
{
    struct play *p = &play;
    *p = (struct play){.fake = f, .client = fake_client(f, NULL)};
    const struct core_options o = {.lifetime_ms = lifetime_ms,
                                   .aggregate_bytes = aggregate_bytes,
                                   .user = p,
                                   .holds = holds,
                                   .arg = p};
    p->core = core_open(p->client, &o, &p->counts);
    p->stream = core_stream_new(p->core, "s");
    return p;
}

static void ended(const struct sluice_put_result *r, void *user)
{
    struct play *p = r->producer_user;
    size_t i = (size_t)(uintptr_t)user;
    assert_int_equal(p->outcomes[i]++, 0);
    p->result[i] = *r;
    p->ended++;
    p->acked += r->outcome == SLUICE_DONE;
    p->rejected += r->outcome == SLUICE_REJECTED;
    p->unknown += r->outcome == SLUICE_UNKNOWN;
    p->aggregated += r->aggregated;
    p->last_code = r->code != 0 ? r->code : p->last_code;
}

static void put_record(struct play *p, const char *key, size_t key_len, const struct hash128 *hash)
{
    char data[16];
    int len = snprintf(data, sizeof data, "%u", p->put);
    struct batch_record r = {.key = (const uint8_t *)key,
                             .key_len = (uint32_t)key_len,
                             .data = (const uint8_t *)data,
                             .data_len = (uint32_t)len,
                             .has_hash = hash != NULL};
    r.hash = hash != NULL ? *hash : r.hash;
    core_put(p->stream, &r, NULL, ended, (void *)(uintptr_t)p->put, env_now_ns(p->fake->env));
    p->put++;
}

static void put_many(struct play *p, unsigned n)
{
    for (; n > 0; n--) {
        char key[16];
        int len = snprintf(key, sizeof key, "k%u", p->put % KEYS);
        put_record(p, key, (size_t)len, NULL);
    }
}

static void flushed(void *user)
{
    struct play *p = user;
    p->flushed = true;
    env_stop(p->fake->env);
}

static void flush(struct play *p)
{
    uint32_t put = p->put;
    p->flushed = false;
    core_flush(p->core, flushed, p);
    assert_false(p->flushed);
    fake_finish(p->fake);
    assert_true(p->flushed);
    assert_true(p->ended >= put);
}

/* A record as a consumer gets it: it is in the shard of its hash key, where its result says. */
static void see_one(struct play *p, const struct batch_record *r, int64_t sub)
{
    const struct fake_shard *s = &p->fake->shards[p->shard];
    struct hash128 hash;
    char text[16] = "";
    hash_keys_of(r, 1, &hash);
    assert_true(hash_compare(&hash, &s->first) >= 0 && hash_compare(&hash, &s->last) <= 0);
    memcpy(text, r->data, min_u64(r->data_len, 15));
    unsigned i = (unsigned)atoi(text), key = i % KEYS;
    assert_true(i < p->put);
    p->seen[i]++;
    const struct sluice_put_result *told = &p->result[i];
    if (told->code == 0) {
        assert_int_equal(told->shard, s->id);
        assert_int_equal(told->offset, r->offset);
        assert_int_equal(told->aggregated, sub >= 0);
        assert_int_equal(told->sub_sequence, sub >= 0 ? sub : 0);
    }
    assert_true(p->unordered || (int64_t)i >= p->last_of_key[key]);
    p->last_of_key[key] = i;
}

static void see(const struct batch_record *r, void *arg)
{
    struct play *p = arg;
    struct batch_record inside = *r;
    if (!aggregate_open(&p->reader, r->data, r->data_len)) {
        see_one(p, r, -1);
        return;
    }
    for (int64_t sub = 0; aggregate_next(&p->reader, &inside); sub++) {
        see_one(p, &inside, sub);
    }
}

/* Parents stand before their children. */
static void look(struct play *p)
{
    for (p->shard = 0; p->shard < FAKE_SHARDS; p->shard++) {
        fake_each(p->fake, p->shard, see, p);
    }
    for (uint32_t i = 0; i < p->put; i++) {
        assert_int_equal(p->outcomes[i], 1);
        enum sluice_outcome outcome = p->result[i].outcome;
        assert_true(outcome == SLUICE_UNKNOWN ? p->seen[i] <= 1
                                              : p->seen[i] == (outcome == SLUICE_DONE));
    }
    assert_int_equal(counts_read(&p->counts.acked), p->acked);
    assert_int_equal(counts_read(&p->counts.unknown), p->unknown);
    assert_int_equal(counts_rejected(&p->counts), p->rejected);
}

static void play_close(struct play *p)
{
    core_close(p->core);
    assert_int_equal(p->ended, p->put);
    sluice_client_close(p->client, NULL, NULL);
    fake_run(p->fake, 20);
    core_free(p->core);
    core_stream_free(p->stream);
    fake_close(p->fake);
    aggregate_reader_deinit(&p->reader);
}

static void test_each_record_is_where_it_is_told(void **state)
{
    (void)state;
    for (uint32_t aggregate = 0; aggregate <= 2000; aggregate += 1000) {
        struct play *p = play_open(fake_open(3), aggregate, 30000);
        for (unsigned i = 0; i < 20; i++) {
            put_many(p, 200);
            fake_run(p->fake, 1);
        }
        flush(p);
        assert_int_equal(p->acked, 4000);
        assert_true(aggregate == 0 ? p->aggregated == 0 : p->aggregated > 3000);
        fake_run(p->fake, 1);
        assert_int_equal(p->holds, 0);
        look(p);
        play_close(p);
    }
}

/* A lone record waits for nothing and is no aggregate. */
static void test_a_lone_record_stays_plain(void **state)
{
    (void)state;
    struct play *p = play_open(fake_open(1), 50000, 30000);
    struct hash128 hash = {{0x80, 1}};
    put_record(p, "a", 1, &hash);
    flush(p);
    look(p);
    assert_int_equal(p->acked, 1);
    assert_int_equal(p->aggregated, 0);
    play_close(p);
}

/* Keys that are not UTF-8 and records larger than an aggregate stand between others, in order. */
static void test_what_fits_no_aggregate_goes_alone(void **state)
{
    (void)state;
    struct play *p = play_open(fake_open(2), 1000, 30000);
    char large[1000];
    memset(large, 'x', sizeof large);
    for (unsigned i = 0; i < 50; i++) {
        put_many(p, 10);
        put_record(p, "\xff", 1, NULL);
        put_record(p, large, sizeof large, NULL);
    }
    flush(p);
    assert_int_equal(p->acked, 600);
    p->unordered = true; /* the keys are others than look() takes them for */
    look(p);
    assert_true(p->aggregated > 0 && p->aggregated <= 500);
    assert_false(p->result[10].aggregated || p->result[11].aggregated);
    play_close(p);
}

/* ---- reshards ---- */

static void split(struct fake *f, unsigned shard, unsigned first_child)
{
    struct fake_shard *s = &f->shards[shard];
    for (unsigned i = 0; i < 2; i++) {
        f->shards[first_child + i] = (struct fake_shard){.id = first_child + i,
                                                         .exists = true,
                                                         .open = true,
                                                         .leader = i + 1,
                                                         .term = 1,
                                                         .first = s->first,
                                                         .last = s->last};
        s->children[i] = first_child + i;
    }
    hash_middle(&s->first, &s->last, &f->shards[first_child + 1].first);
    hash_before(&f->shards[first_child + 1].first, &f->shards[first_child].last);
    s->n_children = 2;
    s->open = false;
    f->map_version++;
}

/* A shard closes with batches on their way, one of them with a lost answer. */
struct closing {
    unsigned shard, first_child, batches;
};

static int split_under_load(struct fake *f, struct fake_node *n, struct fake_shard *s,
                            const struct batch_header *h, void *arg)
{
    struct closing *c = arg;
    (void)n;
    (void)h;
    if (s->id == c->shard && s->open && ++c->batches == 3) {
        return FAKE_APPLY_CUT;
    }
    if (s->id == c->shard && s->open && c->batches > 3) {
        split(f, c->shard, c->first_child);
    }
    return FAKE_SERVE;
}

/* Puts until the shard has closed. Now and then a flush makes sure of a batch, however slow the machine is. */
static void put_until_closed(struct play *p, unsigned shard, unsigned first_child)
{
    struct closing closing = {.shard = shard, .first_child = first_child};
    p->fake->on_put = split_under_load;
    p->fake->arg = &closing;
    for (unsigned i = 0; p->fake->shards[shard].open; i++) {
        assert_true(p->put + 100 < RECORDS / 2 * (shard == 0 ? 1 : 2));
        put_many(p, 100);
        if (i % 3 == 2) {
            flush(p);
        } else {
            fake_run(p->fake, 1);
        }
    }
    put_many(p, 100);
    flush(p);
    p->fake->on_put = NULL;
}

static void splits(bool spread)
{
    struct fake *f = fake_open(1);
    f->spread = spread;
    struct play *p = play_open(f, 700, 30000);
    p->unordered = spread;
    put_until_closed(p, 0, 1);
    put_until_closed(p, 2, 3);
    assert_true(spread || (f->shards[3].end > 0 && f->shards[4].end > 0));
    assert_int_equal(p->acked, p->put);
    look(p); /* every user record is in the shard of its hash key */
    assert_true(p->aggregated > p->put / 2);
    play_close(p);
}

static void test_aggregates_are_built_anew_for_each_child(void **state)
{
    (void)state;
    splits(false);
}

static void test_so_are_those_of_distribution_auto(void **state)
{
    (void)state;
    splits(true);
}

/* ---- trouble ---- */

static void test_a_stream_may_be_made_later(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->exists = false;
    struct play *p = play_open(f, 0, 30000);
    put_many(p, 10);
    flush(p);
    assert_int_equal(p->rejected, 10);
    assert_int_equal(p->last_code, SLUICE_E_NOT_FOUND);
    put_many(p, 10); /* told at once */
    assert_int_equal(p->rejected, 20);
    f->exists = true;
    while (p->acked == 0) {
        fake_run(f, 100);
        put_many(p, 1);
        flush(p);
    }
    look(p);
    play_close(p);
}

static void test_what_nobody_takes_is_given_up(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    for (unsigned i = 0; i < FAKE_NODES; i++) {
        fake_node_kill(&f->nodes[i]);
    }
    struct play *p = play_open(f, 0, 400);
    put_many(p, 10);
    fake_run(f, 200);
    put_many(p, 10);
    flush(p);
    assert_int_equal(p->rejected, 20);
    assert_int_equal(p->last_code, SLUICE_E_NO_CONNECTION);
    look(p);
    play_close(p);
}

static int mute(struct fake *f, struct fake_node *n, struct fake_shard *s,
                const struct batch_header *h, void *arg)
{
    (void)f;
    (void)n;
    (void)s;
    (void)h;
    (void)arg;
    return FAKE_APPLY_MUTE;
}

/* What was sent is unknown, what was not is rejected. */
static void test_closing_tells_of_every_record(void **state)
{
    (void)state;
    for (uint32_t aggregate = 0; aggregate <= 1000; aggregate += 1000) {
        struct fake *f = fake_open(1);
        f->on_put = mute;
        struct play *p = play_open(f, aggregate, 30000);
        put_many(p, 100);
        fake_run(f, 200);
        put_many(p, 100);
        core_close(p->core);
        assert_int_equal(p->ended, 200);
        assert_int_equal(p->unknown, 100);
        assert_int_equal(p->rejected, 100);
        look(p);
        sluice_client_close(p->client, NULL, NULL);
        fake_run(f, 20);
        core_free(p->core);
        core_stream_free(p->stream);
        fake_close(f);
        aggregate_reader_deinit(&p->reader);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_record_is_where_it_is_told),
        cmocka_unit_test(test_a_lone_record_stays_plain),
        cmocka_unit_test(test_what_fits_no_aggregate_goes_alone),
        cmocka_unit_test(test_aggregates_are_built_anew_for_each_child),
        cmocka_unit_test(test_so_are_those_of_distribution_auto),
        cmocka_unit_test(test_a_stream_may_be_made_later),
        cmocka_unit_test(test_what_nobody_takes_is_given_up),
        cmocka_unit_test(test_closing_tells_of_every_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
