/* The format of a restore point, and the search for one on a store of computed names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <zstd.h>

#include <cmocka.h>

#include "server/state/controller_machine_impl.h"
#include "server/state/restore/point_snapshot.h"
#include "server/tiering/store/backup_listing.h"
#include "server/tiering/store/capture_entries.h"
#include "tests/unit/golden.h"

/* ---- the format ---- */

enum { AT_PRIVATE = 17 };

static void free_content(struct backup_point_content *c)
{
    controller_machine_free(c->machine);
    backup_catalog_deinit(&c->catalog);
}

static void check_next_part(struct cursor *c, struct out_buffer *expected)
{
    struct crypt_bytes part = backup_take_sized(c);
    assert_int_equal(part.n, expected->len);
    assert_memory_equal(part.p, expected->data, part.n);
    out_free(expected);
}

static void test_the_golden_point_is_read_and_written_alike(void **state)
{
    (void)state;
    uint8_t bytes[4096], body[4096];
    size_t len = golden_read("backup_point", bytes, sizeof bytes);
    struct backup_point_content p;
    assert_null(backup_point_decode_content(bytes, len, &p));
    const struct backup_catalog *c = &p.catalog;
    assert_true(p.keys_version == 77 && c->recovery_ms == 1000 && p.machine->keys == NULL);
    assert_string_equal(p.machine->streams[0]->name, "s");
    assert_non_null(access_state_find(p.machine->access, ACCESS_POLICY, "000000000000", "p"));
    assert_true(c->table.n == 3 && c->table.v[1].first == 5 && c->table.v[1].end == 20);
    assert_string_equal(c->deleted[0].stream->name, "gone");
    assert_true(c->n_holds == 1 && c->holds[0].round == 63 && c->holds[0].last_ms == 900);

    struct out_buffer out = {0};
    struct cursor at = {.p = bytes + AT_PRIVATE, .left = len - AT_PRIVATE};
    point_snapshot_encode_private(p.machine, &out);
    check_next_part(&at, &out);
    at = (struct cursor){.p = body, .left = ZSTD_decompress(body, sizeof body, at.p, at.left)};
    p.machine->has_token_key = true;
    memset(p.machine->token_key, 7, sizeof p.machine->token_key);
    point_snapshot_encode_public(p.machine, &out); /* without that key, and without the policy */
    check_next_part(&at, &out);
    backup_table_pack(&c->table, &out);
    check_next_part(&at, &out);
    free_content(&p);

    while (len-- > 0) {
        assert_string_equal(backup_point_decode_content(bytes, len, &p), BACKUP_DAMAGED);
    }
    bytes[0]++;
    assert_string_equal(backup_point_decode_content(bytes, sizeof bytes, &p), BACKUP_TOO_NEW);
}

static void test_entries_keep_their_first_offset(void **state)
{
    (void)state;
    struct backup_table sent = {0}, packed = {0}, captured = {0};
    for (uint64_t i = 0; i < 100; i++) {
        uint64_t x = i * UINT64_C(0x9e3779b97f4a7c15);
        backup_table_add(&sent, &(struct backup_entry){.stream_id = {1},
                                                       .shard = (uint32_t)x,
                                                       .closed = i % 2,
                                                       .section = {x, ~x, (uint32_t)x, UINT32_MAX},
                                                       .first = x / 2,
                                                       .end = x,
                                                       .index = ~x});
    }
    struct out_buffer a = {0}, b = {0};
    assert_true(capture_entries_encode(&sent, FEATURE_LEVEL_POINTS, 1 << 20, &a));
    assert_false(capture_entries_decode(&packed, a.data, a.len - 1));
    assert_true(capture_entries_decode(&captured, a.data, a.len));
    a.len = packed.n = 0;
    backup_table_pack(&captured, &a);
    assert_true(backup_table_unpack(&packed, a.data, a.len));
    assert_int_equal(packed.n, sent.n);
    for (size_t i = 0; i < sent.n; i++) {
        assert_int_equal(packed.v[i].first, sent.v[i].first);
    }
    a.len = 0;
    backup_table_encode(&packed, &a);
    assert_true(capture_entries_encode(&sent, FEATURE_LEVEL_POINTS - 1, 1 << 20, &b));
    assert_int_equal(a.len, b.len);
    assert_memory_equal(a.data, b.data, a.len);
    out_free(&a);
    out_free(&b);
    backup_table_deinit(&sent);
    backup_table_deinit(&packed);
    backup_table_deinit(&captured);
}

/* ---- the search ---- */

static struct fake_store {
    struct object_store base;
    unsigned points, per_owner, per_round, pages;
    bool clock_behind; /* each owner's clock starts earlier than its predecessor's has ended */
    struct object_request *pending;
} fake;

static struct backup_point get_point(unsigned i)
{
    unsigned owner = i / fake.per_owner;
    uint64_t time_ms = 1000 + 10 * (uint64_t)i;
    return (struct backup_point){
        .name = {.owner = 1 + owner, .round = 1 + i / fake.per_round, .attempt = i},
        .time_ms = time_ms - (fake.clock_behind ? 5 * (uint64_t)owner * fake.per_owner : 0)};
}

static char *format_name(unsigned i, char name[OBJECT_NAME_MAX])
{
    const struct backup_point p = get_point(i);
    backup_point_format(&p, name);
    return name;
}

static void submit_page(struct object_store *store, struct object_request *r)
{
    (void)store;
    char name[OBJECT_NAME_MAX];
    unsigned at = 0;
    for (unsigned step = 1u << 24; step > 0; step /= 2) {
        if (at + step <= fake.points && strcmp(format_name(at + step - 1, name), r->after) <= 0) {
            at += step;
        }
    }
    r->entries = xcalloc(r->len, sizeof *r->entries);
    while (at < fake.points && r->n_entries < r->len) {
        format_name(at++, r->entries[r->n_entries++].name);
    }
    fake.pages++;
    fake.pending = r;
}

static void on_listed(struct backup_listing *l, const char *error)
{
    (void)l;
    assert_string_equal(error, "");
    fake.pending = NULL;
}

/* Compares a search with a scan of all points. */
static void check_search(uint64_t to_ms, size_t max)
{
    static const struct object_store_ops ops = {.submit = submit_page};
    struct object_store *store = &fake.base;
    struct backup_listing l = {.store = &store, .max = max, .to_ms = to_ms, .done = on_listed};
    fake.base.ops = &ops;
    fake.pages = 0;
    backup_listing_start(&l);
    while (fake.pending != NULL) {
        fake.pending->done(fake.pending);
    }
    size_t found = 0;
    for (unsigned i = fake.points; i-- > 0 && found <= max;) {
        if ((to_ms == 0 || get_point(i).time_ms <= to_ms) && ++found <= max) {
            assert_true(found <= l.n && l.points[l.n - found].name.attempt == i);
        }
    }
    assert_true(l.n == min_u64(found, max) && l.more == (found > max));
    uint64_t next = l.n > 0 ? l.points[l.n - 1].name.attempt + 1 : 0;
    if (!fake.clock_behind) {
        assert_int_equal(l.next.time_ms,
                         next < fake.points ? get_point((unsigned)next).time_ms : 0);
    }
    assert_in_range(fake.pages, 1, (fake.points <= 50000 ? 20 : 30) + 2 * max / OBJECT_LIST_MAX);
    backup_listing_end(&l);
}

static void test_a_point_is_found_in_few_requests(void **state)
{
    (void)state;
    static const unsigned counts[] = {0, 1, 1000, 1001, 4320, 50000, 1000000};
    for (size_t i = 0; i < 3 * ARRAY_LEN(counts); i++) {
        unsigned n = counts[i / 3];
        fake = (struct fake_store){.points = n,
                                   .per_owner = i % 3 == 0 ? UINT32_MAX : n / 3 + 1,
                                   .per_round = i % 3 == 1 ? 2 : 1,
                                   .clock_behind = i % 3 == 2};
        check_search(0, 1);
        check_search(999, 16);
        check_search(1000 + 10 * (uint64_t)(n / 3), 16);
        check_search(1005 + 6 * (uint64_t)n, n <= 50000 ? 2500 : 16);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_golden_point_is_read_and_written_alike),
        cmocka_unit_test(test_entries_keep_their_first_offset),
        cmocka_unit_test(test_a_point_is_found_in_few_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
