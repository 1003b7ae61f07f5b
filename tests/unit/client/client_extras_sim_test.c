/* Tests records with extras, and distribution KAFKA, against a simulated cluster whose shards split
 * while records flow. A record's number determines all of its contents. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "client/lib/partitions.h"
#include "client/lib/unpack.h"
#include "proto/record_extras.h"

enum { KEYS = 16, RECORDS_MAX = 100000, SHARDS_MAX = 16, HEADER_BYTES = 200, SEEDS = 3 };

static char stream[] = "s";

struct extras_sim {
    struct world *w;
    struct sluice_client *client;
    struct sluice_producer *producer;
    uint32_t put, acked, read, n_shards, n_open;
    uint32_t partition_of_shard[SHARDS_MAX], partition_of_record[RECORDS_MAX];
    uint32_t next_in_partition[SHARDS_MAX][KEYS];
    bool seen[RECORDS_MAX];
    bool replied, wants_extras;
};

struct numbered_record {
    struct sluice_record record;
    struct batch_extras extras;
    uint8_t key[2], data[4], headers[2 * HEADER_BYTES];
    char digest[BATCH_DIGEST_KEY];
};

/* Odd keys are not UTF-8. A third of the records have neither a header nor a timestamp. */
static void make_record(uint32_t number, struct numbered_record *out)
{
    *out =
        (struct numbered_record){.record = {.data = out->data, .data_len = sizeof out->data},
                                 .key = {number % 2 ? 0xfe : 'k', (uint8_t)('a' + number % KEYS)}};
    put_u32(out->data, number);
    sluice_record_set_kafka_key(&out->record, &out->extras, out->key, sizeof out->key, out->digest);
    if (number % 3 != 0) {
        uint8_t value[HEADER_BYTES];
        memset(value, (uint8_t)number, sizeof value);
        const struct batch_record_header header = {"n", value, 1, sizeof value};
        batch_headers_encode(&header, 1, out->headers);
        out->extras.headers = out->headers;
        out->extras.headers_len = (uint32_t)batch_headers_size(&header, 1);
        out->extras.n_headers = 1;
        out->extras.has_timestamp = true;
        out->extras.timestamp_ms = RECORDS_MAX - number;
    }
}

static void check_extras(uint32_t number, const struct batch_extras *x)
{
    struct numbered_record r;
    uint8_t expected[sizeof r] = {0};
    uint8_t found[sizeof r] = {0};
    make_record(number, &r);
    CHECK(extras_packed_size(x) == extras_packed_size(extras_or_null(&r.extras)));
    extras_pack(&r.extras, expected);
    extras_pack(x, found);
    CHECK(memcmp(expected, found, sizeof found) == 0);
}

static void await_reply(struct extras_sim *f)
{
    f->replied = false;
    for (unsigned i = 0; i < 6000 && !f->replied; i++) {
        run_ms(f->w, 10);
    }
    CHECK(f->replied);
}

static void on_reply(const struct sluice_result *r, void *user)
{
    struct extras_sim *f = user;
    CHECK(r->code == 0);
    f->replied = true;
    if (r->reply->descriptor != &sluice__stream_reply__descriptor) {
        return;
    }
    const Sluice__StreamInfo *s = ((const Sluice__StreamReply *)r->reply)->stream;
    CHECK(s->n_shards <= SHARDS_MAX);
    f->n_shards = (uint32_t)s->n_shards;
    f->n_open = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        f->partition_of_shard[s->shards[i]->shard] = s->shards[i]->partition;
        f->n_open += s->shards[i]->open;
    }
}

static void on_put_done(const struct sluice_put_result *r, void *user)
{
    CHECK(r->code == 0);
    ((struct extras_sim *)user)->acked++;
}

static void put_for(struct extras_sim *f, unsigned steps)
{
    for (; steps > 0; steps--) {
        for (unsigned i = 0; i < 4; i++) {
            struct numbered_record r;
            make_record(f->put, &r);
            int code =
                sluice_producer_put_extras(f->producer, &r.record, &r.extras, on_put_done, f);
            CHECK((code == 0 || code == SLUICE_E_BUSY) && f->put + 1 < RECORDS_MAX);
            f->put += code == 0;
        }
        run_ms(f->w, 5);
    }
}

static void on_flushed(void *user)
{
    ((struct extras_sim *)user)->replied = true;
}

static void flush(struct extras_sim *f)
{
    sluice_producer_flush(f->producer, on_flushed, f);
    await_reply(f);
    CHECK(f->acked == f->put && f->put > 0);
}

static struct extras_sim *open_empty_stream(struct world *w, uint32_t shards, bool by_partition)
{
    struct extras_sim *f = xcalloc(1, sizeof *f);
    f->w = w;
    world_open(w, 3);
    run_ms(w, 5000); /* until the feature level is active */
    const struct sluice_client_options o = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &o, &f->client) == 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = stream;
    m.shards = shards;
    m.by_partition = by_partition;
    CHECK(sluice_call(f->client, FRAME_STREAM_CREATE, &m.base, NULL, on_reply, f) == 0);
    await_reply(f);
    CHECK(sluice_producer_open(f->client, stream, NULL, &f->producer) == 0);
    return f;
}

static struct extras_sim *open_stream(struct world *w, uint32_t shards, bool by_partition)
{
    struct extras_sim *f = open_empty_stream(w, shards, by_partition);
    put_for(f, 100);
    flush(f);
    return f;
}

static void request_partitions(struct extras_sim *f, uint32_t partitions)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = stream;
    m.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    m.target = partitions;
    CHECK(sluice_call(f->client, FRAME_STREAM_RESHARD, &m.base, NULL, on_reply, f) == 0);
}

/* Adds partitions by splits, and keeps putting records until they are open. */
static void grow(struct extras_sim *f, uint32_t partitions)
{
    request_partitions(f, partitions);
    for (unsigned i = 0; f->n_open < partitions; i++) {
        CHECK(i < 1000 && sluice_stream_describe(f->client, stream, on_reply, f) == 0);
        put_for(f, 10);
    }
    put_for(f, 100);
    flush(f);
}

static void on_records(struct sluice_reader *reader, const struct sluice_records *b, void *user)
{
    (void)reader;
    struct extras_sim *f = user;
    uint32_t partition = f->partition_of_shard[b->shard];
    for (size_t i = 0; i < b->n; i++, f->read++) {
        uint32_t number = get_u32(b->v[i].data);
        uint32_t *next = &f->next_in_partition[partition][number % KEYS];
        CHECK(number < f->put && number >= *next && !f->seen[number]);
        check_extras(number, sluice_record_extras(b, i));
        *next = number + 1;
        f->seen[number] = true;
        f->partition_of_record[number] = partition;
    }
}

static void on_ended(struct sluice_reader *reader, const struct sluice_read_end *end, void *user)
{
    CHECK(end->code == 0);
    sluice_reader_close(reader);
    on_flushed(user);
}

static void read_shards(struct extras_sim *f, uint64_t offset)
{
    const struct sluice_reader_options o = {
        .no_follow = true, .records = on_records, .ended = on_ended, .user = f};
    const struct sluice_position from = {.kind = SLUICE_AT_OFFSET, .offset = offset};
    for (uint32_t shard = 0; shard < f->n_shards; shard++) {
        struct sluice_reader *reader;
        CHECK(sluice_reader_open(f->client, stream, shard, &from, &o, &reader) == 0);
        await_reply(f);
    }
    CHECK(f->read == f->put - offset);
}

static void extras_survive_splits(struct world *w)
{
    struct extras_sim *f = open_stream(w, 1, false);
    grow(f, 3);
    read_shards(f, 0);
}

static void keys_follow_partitions(struct world *w)
{
    enum { BEFORE = 2, AFTER = 5 };
    struct extras_sim *f = open_stream(w, BEFORE, true);
    uint32_t n_before = f->put;
    grow(f, AFTER);
    read_shards(f, 0);
    bool grown = false; /* the producer has begun to use the new count */
    for (uint32_t i = 0; i < f->put; i++) {
        struct numbered_record r;
        make_record(i, &r);
        uint32_t hash = partitions_murmur2(r.key, sizeof r.key) & INT32_MAX;
        grown = grown || (i >= n_before && f->partition_of_record[i] != hash % BEFORE);
        CHECK(f->partition_of_record[i] == hash % (grown ? AFTER : BEFORE));
    }
    CHECK(grown);
}

/* The producer learns of the splits only from the shards that refuse these records. */
static void queued_records_keep_their_partition(struct world *w)
{
    enum { BEFORE = 1, AFTER = 4 };
    struct extras_sim *f = open_stream(w, BEFORE, true);
    struct sluice_client *own = f->client;
    partitions_expect(f->producer, BEFORE, 0); /* it then does not poll the map */
    const struct sluice_client_options o = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &o, &f->client) == 0);
    request_partitions(f, AFTER);
    for (unsigned i = 0; f->n_open < AFTER; i++) {
        CHECK(i < 200 && sluice_stream_describe(f->client, stream, on_reply, f) == 0);
        run_ms(w, 50);
    }
    put_for(f, 1);
    flush(f);
    f->client = own;
    read_shards(f, 0);
    for (uint32_t i = 0; i < f->put; i++) {
        CHECK(f->partition_of_record[i] == 0);
    }
}

static void an_idle_producer_notices_added_partitions(struct world *w)
{
    enum { BEFORE = 2, AFTER = 3 };
    struct extras_sim *f = open_stream(w, BEFORE, true);
    uint32_t n_before = f->put;
    const struct sluice_client_options o = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &o, &f->client) == 0);
    request_partitions(f, AFTER);
    await_reply(f);
    run_ms(w, 1100);
    put_for(f, KEYS / 4);
    CHECK(f->put == n_before + KEYS); /* no put had to wait */
    flush(f);
    CHECK(sluice_stream_describe(f->client, stream, on_reply, f) == 0);
    await_reply(f);
    read_shards(f, 0);
    for (uint32_t i = n_before; i < f->put; i++) {
        struct numbered_record r;
        make_record(i, &r);
        uint32_t hash = partitions_murmur2(r.key, sizeof r.key) & INT32_MAX;
        CHECK(f->partition_of_record[i] == hash % AFTER);
    }
}

/* ---- raw batches ---- */

static void check_raw(struct extras_sim *f, const uint8_t *data, size_t len)
{
    struct unpacker unpacker = {0};
    uint32_t size = 0;
    for (size_t at = 0; at < len; at += size) {
        struct sluice_records b;
        const char *err;
        CHECK(unpack_batch(&unpacker, data + at, 0, UINT64_MAX, &b, &size, &err) == 0);
        CHECK(batch_body_ok(data + at, size) && batch_is_extended(data + at) == f->wants_extras);
        for (size_t i = 0; f->wants_extras && i < b.n; i++) {
            check_extras(get_u32(b.v[i].data), sluice_record_extras(&b, i));
        }
        f->read += (uint32_t)b.n;
    }
    unpacker_free(&unpacker);
    f->replied = f->read == f->put;
}

static void on_fetched(struct sluice_fetched *fetched, void *user)
{
    CHECK(fetched->code == 0 && fetched->len > 0);
    check_raw(user, fetched->data, fetched->len);
    on_flushed(user);
}

static void on_pushed(struct sluice_subscription *s, struct sluice_pushed *p, void *user)
{
    check_raw(user, p->data, p->len);
    p->taken = true;
    sluice_subscription_credit(s, p->len);
    free((void *)(uintptr_t)p->data);
}

static void on_push_ended(struct sluice_subscription *s, const struct sluice_read_end *end,
                          void *user)
{
    (void)s, (void)user;
    CHECK(end->code == 0);
}

/* The credit is far less than the extras, so the subscription stalls if they are not credited. */
static void subscribe(struct extras_sim *f)
{
    char name[] = {f->wants_extras ? 'a' : 'b', '\0'};
    Sluice__ConsumerRegister m = SLUICE__CONSUMER_REGISTER__INIT;
    m.stream = stream;
    m.name = name;
    CHECK(sluice_call(f->client, FRAME_CONSUMER_REGISTER, &m.base, NULL, on_reply, f) == 0);
    await_reply(f);
    run_ms(f->w, 1000);
    const struct sluice_subscription_options o = {.consumer = name,
                                                  .credit = 4096,
                                                  .pushed = on_pushed,
                                                  .ended = on_push_ended,
                                                  .user = f,
                                                  .extras = f->wants_extras};
    struct sluice_subscription *s;
    f->read = 0;
    CHECK(sluice_subscription_open(f->client, stream, 0, &(struct sluice_position){0}, &o, &s) ==
          0);
    await_reply(f);
    sluice_subscription_close(s);
}

static void raw_batches_have_extras_on_request(struct world *w)
{
    struct extras_sim *f = open_stream(w, 1, false);
    read_shards(f, 1); /* from inside a batch */
    for (unsigned wanted = 0; wanted <= 1; wanted++) {
        f->wants_extras = wanted;
        for (f->read = 0; f->read < f->put;) {
            const struct sluice_fetch_options o = {.offset = f->read, .extras = wanted};
            CHECK(sluice_fetch(f->client, stream, 0, &o, on_fetched, f, NULL) == 0);
            await_reply(f);
        }
        subscribe(f);
    }
}

/* ---- older clusters ---- */

static void tune_older(struct settings *s, unsigned node)
{
    (void)node;
    s->test_features = FEATURE_LEVEL_KAFKA - 1;
}

static void on_put_refused(const struct sluice_put_result *r, void *user)
{
    CHECK(r->code == SLUICE_E_NOT_SUPPORTED && r->outcome == SLUICE_REJECTED);
    CHECK(strstr(r->message, "feature level 13") != NULL);
    on_flushed(user);
}

static void older_cluster_refuses_extras(struct world *w)
{
    w->tune = tune_older;
    struct extras_sim *f = open_empty_stream(w, 1, false);
    struct numbered_record r;
    make_record(1, &r);
    run_ms(w, 1000);
    CHECK(sluice_producer_put_extras(f->producer, &r.record, &r.extras, on_put_refused, f) == 0);
    await_reply(f);
    CHECK(sluice_producer_put(f->producer, &r.record, on_put_done, f) == 0);
    f->put++;
    flush(f);
}

static void test_scenarios(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        assert_true(story_holds(extras_survive_splits, seed));
        assert_true(story_holds(keys_follow_partitions, seed));
        assert_true(story_holds(queued_records_keep_their_partition, seed));
        assert_true(story_holds(an_idle_producer_notices_added_partitions, seed));
        assert_true(story_holds(raw_batches_have_extras_on_request, seed));
        assert_true(story_holds(older_cluster_refuses_extras, seed));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_scenarios)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
