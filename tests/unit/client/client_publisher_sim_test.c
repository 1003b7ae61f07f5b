/* Tests a publisher's aggregates against a simulated cluster. While records flow, a shard is split,
 * a leader crashes, and the children are merged. Each record must be stored exactly once, in
 * per-key order, in the shard of its hash key. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "client/lib/aggregate.h"
#include "client/publisher/core.h"

enum { KEYS = 16, EACH = 8, RECORDS_MAX = 100000, SHARDS = 8 };

static const char stream[] = "s";

struct publisher_sim {
    struct world *w;
    struct sluice_client *client;
    struct publisher_core *core;
    struct core_counts counts;
    struct sluice_publisher_stream *stream;
    unsigned put, ended, aggregated, seen[RECORDS_MAX], shards, read, aggregates;
    int last_of_key[KEYS];
    struct {
        bool open;
        struct hash128 first, last;
    } shard[SHARDS];
    struct aggregate_reader reader;
    bool flushed, replied;
};

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    struct publisher_sim *f = r->producer_user;
    (void)user;
    CHECK(r->code == 0);
    f->ended++;
    f->aggregated += r->aggregated;
}

static void put_step(struct publisher_sim *f)
{
    CHECK(f->put + EACH <= RECORDS_MAX);
    for (unsigned i = 0; i < EACH; i++, f->put++) {
        char key[8], data[16];
        int key_len = snprintf(key, sizeof key, "k%u", f->put % KEYS);
        int data_len = snprintf(data, sizeof data, "%u", f->put);
        const struct batch_record r = {.key = (const uint8_t *)key,
                                       .key_len = (uint32_t)key_len,
                                       .data = (const uint8_t *)data,
                                       .data_len = (uint32_t)data_len};
        core_put(f->stream, &r, NULL, NULL, on_put_done, NULL, env_now_ns(f->w->env));
    }
}

static void put_steps(struct publisher_sim *f, unsigned steps)
{
    for (; steps > 0; steps--) {
        put_step(f);
        run_ms(f->w, 1 + steps % 3);
    }
}

static void flushed(void *user)
{
    ((struct publisher_sim *)user)->flushed = true;
}

/* ---- reshards ---- */

static void on_stream_reply(const struct sluice_result *r, void *user)
{
    struct publisher_sim *f = user;
    const Sluice__StreamReply *reply = (const Sluice__StreamReply *)r->reply;
    CHECK(r->code == 0 && reply->stream->n_shards <= SHARDS);
    f->shards = (unsigned)reply->stream->n_shards;
    for (unsigned i = 0; i < f->shards; i++) {
        const Sluice__ShardInfo *s = reply->stream->shards[i];
        CHECK(s->shard < SHARDS);
        f->shard[s->shard].open = s->open;
        memcpy(f->shard[s->shard].first.b, s->hash_first.data, 16);
        memcpy(f->shard[s->shard].last.b, s->hash_last.data, 16);
    }
    f->replied = true;
}

/* Starts a split or merge. Keeps putting records until the stream has `shards` shards, and for a
 * while afterwards. */
static void reshard(struct publisher_sim *f, bool merge, uint32_t shard, unsigned shards)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)(uintptr_t)stream;
    m.kind = merge ? SLUICE__STREAM_RESHARD__KIND__MERGE : SLUICE__STREAM_RESHARD__KIND__SPLIT;
    m.shard = shard;
    m.adjacent = shard + 1;
    f->replied = false;
    CHECK(sluice_call(f->client, FRAME_STREAM_RESHARD, &m.base, NULL, on_stream_reply, f) == 0);
    for (;;) {
        put_steps(f, 10);
        if (f->replied && f->shards == shards && f->shard[shards - 1].open) {
            break;
        }
        if (f->replied) {
            f->replied = false;
            CHECK(sluice_stream_describe(f->client, stream, on_stream_reply, f) == 0);
        }
    }
    put_steps(f, 100);
}

/* ---- verification ---- */

static void check_record(struct publisher_sim *f, uint32_t shard, const struct batch_record *r)
{
    struct hash128 hash;
    char text[16] = "";
    hash_keys_of(r, 1, &hash);
    CHECK(hash_compare(&hash, &f->shard[shard].first) >= 0);
    CHECK(hash_compare(&hash, &f->shard[shard].last) <= 0);
    CHECK(r->data_len < sizeof text);
    memcpy(text, r->data, r->data_len);
    int i = atoi(text);
    CHECK(i < (int)f->put && f->seen[i]++ == 0);
    CHECK(i > f->last_of_key[i % KEYS]);
    f->last_of_key[i % KEYS] = i;
    f->read++;
}

static void on_records(struct sluice_reader *reader, const struct sluice_records *b, void *user)
{
    struct publisher_sim *f = user;
    (void)reader;
    for (size_t i = 0; i < b->n; i++) {
        struct batch_record r = b->v[i];
        bool packed = aggregate_open(&f->reader, r.data, r.data_len);
        f->aggregates += packed;
        while (packed && aggregate_next(&f->reader, &r)) {
            check_record(f, b->shard, &r);
        }
        if (!packed) {
            check_record(f, b->shard, &r);
        }
    }
}

static void read_end(struct sluice_reader *reader, const struct sluice_read_end *end, void *user)
{
    (void)reader;
    CHECK(end->code == 0);
    ((struct publisher_sim *)user)->replied = true;
}

static void await(struct publisher_sim *f, const bool *what)
{
    for (unsigned i = 0; i < 6000 && !*what; i++) {
        run_ms(f->w, 10);
    }
    CHECK(*what);
}

/* Reads and checks all shards in order of their numbers, so parents come before their children. */
static void read_all(struct publisher_sim *f)
{
    f->replied = false;
    CHECK(sluice_stream_describe(f->client, stream, on_stream_reply, f) == 0);
    await(f, &f->replied);
    for (uint32_t s = 0; s < f->shards; s++) {
        struct sluice_reader *reader;
        const struct sluice_reader_options o = {
            .no_follow = true, .records = on_records, .ended = read_end, .user = f};
        f->replied = false;
        CHECK(sluice_reader_open(f->client, stream, s, &(struct sluice_position){0}, &o, &reader) ==
              0);
        await(f, &f->replied);
        sluice_reader_close(reader);
    }
}

static void run_reshard_scenario(struct world *w)
{
    struct publisher_sim *f = xcalloc(1, sizeof *f);
    world_open(w, 3);
    create_stream(w, 0, stream, 3);
    f->w = w;
    for (unsigned k = 0; k < KEYS; k++) {
        f->last_of_key[k] = -1;
    }
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &co, &f->client) == 0);
    const struct publisher_core_options o = {
        .lifetime_ms = 60000, .aggregate_bytes = 400, .user = f};
    f->core = core_open(f->client, &o, &f->counts);
    f->stream = core_stream_new(f->core, stream);
    put_steps(f, 100);
    reshard(f, false, 0, 3);
    unsigned victim = await_leader(w, NO_NODE);
    node_down(w, victim, SIM_CRASH_KILL);
    put_steps(f, 200);
    node_up(w, victim);
    reshard(f, true, 1, 4);
    core_flush(f->core, flushed, f);
    await(f, &f->flushed);
    CHECK(f->ended == f->put);
    read_all(f);
    CHECK(f->shards == 4 && f->read == f->put);
    CHECK(f->aggregates > 0 && f->aggregated > f->put / 2);
    core_close(f->core);
}

static void test_records_follow_reshards(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        if (!story_holds(run_reshard_scenario, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_records_follow_reshards)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
