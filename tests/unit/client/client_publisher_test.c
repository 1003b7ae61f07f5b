/* Tests the publisher core on the fake cluster's event loop. Each record gets one outcome and is
 * stored where that outcome specifies. An aggregate holds records of one shard only, even after a
 * reshard. */
#include "tests/unit/client/client_fake.h"

#include "client/lib/aggregate.h"
#include "client/publisher/core.h"

enum { KEYS = 16, RECORDS = 6000 };

struct publisher_fixture {
    struct fake *fake;
    struct sluice_client *client;
    struct publisher_core *core;
    struct core_counts counts;
    struct sluice_publisher_stream *stream;
    uint32_t put, ended, acked, rejected, unknown, aggregated;
    struct sluice_put_result result[RECORDS];
    unsigned outcomes[RECORDS], seen[RECORDS];
    int64_t last_of_key[KEYS];
    int last_code;
    bool flushed, unordered;
    uint32_t shard; /* shard that is being checked */
    size_t holds;
    struct aggregate_reader reader;
};
static struct publisher_fixture fixture;

static void holds(void *arg, size_t bytes)
{
    ((struct publisher_fixture *)arg)->holds = bytes;
}

static struct publisher_fixture *fixture_open(struct fake *f, uint32_t aggregate_bytes,
                                              uint64_t lifetime_ms)
{
    struct publisher_fixture *p = &fixture;
    *p = (struct publisher_fixture){.fake = f, .client = fake_client(f, NULL)};
    const struct publisher_core_options o = {.lifetime_ms = lifetime_ms,
                                             .aggregate_bytes = aggregate_bytes,
                                             .user = p,
                                             .holds = holds,
                                             .arg = p};
    p->core = core_open(p->client, &o, &p->counts);
    p->stream = core_stream_new(p->core, "s");
    return p;
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct publisher_fixture *p = r->producer_user;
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

static void put_record(struct publisher_fixture *p, const char *key, size_t key_len,
                       const struct hash128 *hash)
{
    char data[16];
    int len = snprintf(data, sizeof data, "%u", p->put);
    struct batch_record r = {.key = (const uint8_t *)key,
                             .key_len = (uint32_t)key_len,
                             .data = (const uint8_t *)data,
                             .data_len = (uint32_t)len,
                             .has_hash = hash != NULL};
    r.hash = hash != NULL ? *hash : r.hash;
    core_put(p->stream, &r, NULL, NULL, on_put_done, (void *)(uintptr_t)p->put,
             env_now_ns(p->fake->env));
    p->put++;
}

static void put_many(struct publisher_fixture *p, unsigned n)
{
    for (; n > 0; n--) {
        char key[16];
        int len = snprintf(key, sizeof key, "k%u", p->put % KEYS);
        put_record(p, key, (size_t)len, NULL);
    }
}

static void flushed(void *user)
{
    struct publisher_fixture *p = user;
    /* Another thread may put as soon as a flush completes, so the space must be free by then. */
    assert_true(p->ended < p->put || p->holds == 0);
    p->flushed = true;
    env_stop(p->fake->env);
}

static void flush(struct publisher_fixture *p)
{
    uint32_t put = p->put;
    p->flushed = false;
    core_flush(p->core, flushed, p);
    assert_false(p->flushed);
    fake_finish(p->fake);
    assert_true(p->flushed);
    assert_true(p->ended >= put);
}

/* Checks that a user record is in the shard of its hash key, at the position that its put result
 * reported. `sub` is -1 for a plain record. */
static void check_user_record(struct publisher_fixture *p, const struct batch_record *r,
                              int64_t sub)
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
    const struct sluice_put_result *result = &p->result[i];
    if (result->code == 0) {
        assert_int_equal(result->shard, s->id);
        assert_int_equal(result->offset, r->offset);
        assert_int_equal(result->aggregated, sub >= 0);
        assert_int_equal(result->sub_sequence, sub >= 0 ? sub : 0);
    }
    assert_true(p->unordered || (int64_t)i >= p->last_of_key[key]);
    p->last_of_key[key] = i;
}

static void check_stored_record(const struct batch_record *r, void *arg)
{
    struct publisher_fixture *p = arg;
    struct batch_record inside = *r;
    if (!aggregate_open(&p->reader, r->data, r->data_len)) {
        check_user_record(p, r, -1);
        return;
    }
    for (int64_t sub = 0; aggregate_next(&p->reader, &inside); sub++) {
        check_user_record(p, &inside, sub);
    }
}

/* Checks the stored records and the counters against the put results. Visits parent shards before
 * their children. */
static void check_all_records(struct publisher_fixture *p)
{
    for (p->shard = 0; p->shard < FAKE_SHARDS; p->shard++) {
        fake_each(p->fake, p->shard, check_stored_record, p);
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

static void fixture_close(struct publisher_fixture *p)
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

static void test_each_record_is_at_its_reported_position(void **state)
{
    (void)state;
    for (uint32_t aggregate = 0; aggregate <= 2000; aggregate += 1000) {
        struct publisher_fixture *p = fixture_open(fake_open(3), aggregate, 30000);
        for (unsigned i = 0; i < 20; i++) {
            put_many(p, 200);
            fake_run(p->fake, 1);
        }
        flush(p);
        assert_int_equal(p->acked, 4000);
        assert_true(aggregate == 0 ? p->aggregated == 0 : p->aggregated > 3000);
        fake_run(p->fake, 1);
        assert_int_equal(p->holds, 0);
        check_all_records(p);
        fixture_close(p);
    }
}

/* A single record is sent without delay and is not aggregated. */
static void test_a_lone_record_stays_plain(void **state)
{
    (void)state;
    struct publisher_fixture *p = fixture_open(fake_open(1), 50000, 30000);
    struct hash128 hash = {{0x80, 1}};
    put_record(p, "a", 1, &hash);
    flush(p);
    check_all_records(p);
    assert_int_equal(p->acked, 1);
    assert_int_equal(p->aggregated, 0);
    fixture_close(p);
}

/* Records with non-UTF-8 keys and records larger than an aggregate are sent unaggregated between
 * the others. */
static void test_what_fits_no_aggregate_goes_alone(void **state)
{
    (void)state;
    struct publisher_fixture *p = fixture_open(fake_open(2), 1000, 30000);
    char large[1000];
    memset(large, 'x', sizeof large);
    for (unsigned i = 0; i < 50; i++) {
        put_many(p, 10);
        put_record(p, "\xff", 1, NULL);
        put_record(p, large, sizeof large, NULL);
    }
    flush(p);
    assert_int_equal(p->acked, 600);
    p->unordered = true; /* check_all_records() cannot derive these keys from the record numbers */
    check_all_records(p);
    assert_true(p->aggregated > 0 && p->aggregated <= 500);
    assert_false(p->result[10].aggregated || p->result[11].aggregated);
    fixture_close(p);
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

/* State for closing a shard while batches are in flight, one of which has lost its reply. */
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

/* Puts records until the shard has closed. Periodic flushes force batches out, however slow the
 * machine is. */
static void put_until_closed(struct publisher_fixture *p, unsigned shard, unsigned first_child)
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

static void run_splits(bool spread)
{
    struct fake *f = fake_open(1);
    f->spread = spread;
    struct publisher_fixture *p = fixture_open(f, 700, 30000);
    p->unordered = spread;
    put_until_closed(p, 0, 1);
    put_until_closed(p, 2, 3);
    assert_true(spread || (f->shards[3].end > 0 && f->shards[4].end > 0));
    assert_int_equal(p->acked, p->put);
    check_all_records(p); /* every user record is in the shard of its hash key */
    assert_true(p->aggregated > p->put / 2);
    fixture_close(p);
}

static void test_aggregates_are_rebuilt_for_each_child(void **state)
{
    (void)state;
    run_splits(false);
}

static void test_so_are_those_of_distribution_auto(void **state)
{
    (void)state;
    run_splits(true);
}

/* ---- errors ---- */

static void test_a_stream_may_be_made_later(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    f->exists = false;
    struct publisher_fixture *p = fixture_open(f, 0, 30000);
    put_many(p, 10);
    flush(p);
    assert_int_equal(p->rejected, 10);
    assert_int_equal(p->last_code, SLUICE_E_NOT_FOUND);
    put_many(p, 10); /* rejected immediately */
    assert_int_equal(p->rejected, 20);
    f->exists = true;
    while (p->acked == 0) {
        fake_run(f, 100);
        put_many(p, 1);
        flush(p);
    }
    check_all_records(p);
    fixture_close(p);
}

static void test_what_nobody_takes_is_given_up(void **state)
{
    (void)state;
    struct fake *f = fake_open(2);
    for (unsigned i = 0; i < FAKE_NODES; i++) {
        fake_node_kill(&f->nodes[i]);
    }
    struct publisher_fixture *p = fixture_open(f, 0, 400);
    put_many(p, 10);
    fake_run(f, 200);
    put_many(p, 10);
    flush(p);
    assert_int_equal(p->rejected, 20);
    assert_int_equal(p->last_code, SLUICE_E_NO_CONNECTION);
    check_all_records(p);
    fixture_close(p);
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

/* On close, records that were sent get the outcome "unknown", and unsent records are rejected. */
static void test_closing_reports_every_record(void **state)
{
    (void)state;
    for (uint32_t aggregate = 0; aggregate <= 1000; aggregate += 1000) {
        struct fake *f = fake_open(1);
        f->on_put = mute;
        struct publisher_fixture *p = fixture_open(f, aggregate, 30000);
        put_many(p, 100);
        fake_run(f, 200);
        put_many(p, 100);
        core_close(p->core);
        assert_int_equal(p->ended, 200);
        assert_int_equal(p->unknown, 100);
        assert_int_equal(p->rejected, 100);
        check_all_records(p);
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
        cmocka_unit_test(test_each_record_is_at_its_reported_position),
        cmocka_unit_test(test_a_lone_record_stays_plain),
        cmocka_unit_test(test_what_fits_no_aggregate_goes_alone),
        cmocka_unit_test(test_aggregates_are_rebuilt_for_each_child),
        cmocka_unit_test(test_so_are_those_of_distribution_auto),
        cmocka_unit_test(test_a_stream_may_be_made_later),
        cmocka_unit_test(test_what_nobody_takes_is_given_up),
        cmocka_unit_test(test_closing_reports_every_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
