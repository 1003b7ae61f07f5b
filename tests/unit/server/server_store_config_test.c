/* The object store's configuration in the controller's state, and the rules for claims. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/rewind_list.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_config.h"
#include "tests/unit/golden.h"

static int apply_entry(struct controller_machine *m, uint64_t index, struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    controller_entry_encode(e, &out);
    assert_int_equal(controller_machine_apply(m, index, out.data, out.len, &r), 0);
    free(out.data);
    return r.code;
}

/* Returns a machine that has applied the golden entry at `level`, with the result in `*code`. */
static struct controller_machine *apply_golden(unsigned level, int *code)
{
    struct controller_machine *m = controller_machine_new();
    struct map_node node = {.id = 1, .host = "n1", .port = 4570};
    struct controller_entry init = {
        .kind = CONTROLLER_INIT, .nodes = &node, .n_nodes = 1, .n_voters = 1};
    struct controller_entry raise = {.kind = CONTROLLER_LEVEL, .level = level};
    assert_int_equal(apply_entry(m, 1, &init), 0);
    assert_int_equal(apply_entry(m, 2, &raise), 0);
    uint8_t bytes[512];
    size_t n = golden_read("store_config", bytes, sizeof bytes);
    struct controller_result r;
    assert_int_equal(controller_machine_apply(m, 3, bytes, n, &r), 0);
    *code = r.code;
    return m;
}

static void test_the_configuration_needs_level_11(void **state)
{
    (void)state;
    int code;
    controller_machine_free(apply_golden(10, &code));
    assert_int_equal(code, SLUICE_E_NOT_SUPPORTED);
}

static void test_the_golden_configuration_survives_a_snapshot(void **state)
{
    (void)state;
    int code;
    struct controller_machine *first = apply_golden(11, &code), *second;
    assert_int_equal(code, 0);
    struct out_buffer snapshot = {0};
    controller_machine_snapshot(first, &snapshot);
    assert_int_equal(controller_machine_restore(&second, snapshot.data, snapshot.len), 0);
    struct cluster_map *map = controller_machine_map(second);
    struct store_config config = {0};
    assert_true(store_config_update(&config, map));
    assert_false(store_config_update(&config, map));
    assert_int_equal(access_state_jobs_end(map->jobs), 0);

    const Sluice__StoreConfig *m = config.m;
    assert_string_equal(m->url, "s3://b/p");
    assert_string_equal(m->connection, "c");
    assert_string_equal(m->address, "https://h");
    assert_string_equal(m->user, "u");
    assert_string_equal(m->region, "r");
    assert_string_equal(m->ca, "pem");
    assert_string_equal(m->fenced, "x");
    assert_true(m->sealed.len == 2 && m->no_verify && m->paused && m->plain);
    assert_true(m->local_hours == 24 && m->keep_deleted_hours == 72 && m->claimed_ms == 5000);
    for (unsigned i = 0; i < 5; i++) {
        uint8_t id[16];
        memset(id, (int)(0x11 * i), sizeof id);
        assert_int_equal(store_config_excludes(m, id), i == 1 || i == 3);
        assert_int_equal(store_config_is_short_of_space(m, i), i == 2 || i == 3);
    }
    char name[OBJECT_NAME_MAX];
    store_claim_name(m, name);
    assert_string_equal(name, "owner/00000002-000000000000001b-000000000000012c");
    store_config_deinit(&config);
    cluster_map_unref(map);
    free(snapshot.data);
    controller_machine_free(first);
    controller_machine_free(second);
}

static void test_the_golden_tombstones(void **state)
{
    (void)state;
    uint8_t bytes[128];
    size_t n = golden_read("store_tombstones", bytes, sizeof bytes);
    Sluice__StoreTombstones *m = sluice__store_tombstones__unpack(NULL, n, bytes);
    assert_non_null(m);
    assert_int_equal(m->n_tombstones, 2);
    const Sluice__StoreTombstone *stream = m->tombstones[0], *shard = m->tombstones[1];
    assert_true(stream->whole_stream && stream->stream_id.len == 16 && stream->since_ms == 5000);
    assert_true(!shard->whole_stream && shard->shard == 9 && shard->since_ms == 6000);
    sluice__store_tombstones__free_unpacked(m, NULL);
}

static void test_each_claim_is_own_rival_or_ignored(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        bool own, newest, rival;
    } cases[] = {
        {"owner/00000002-000000000000001b-000000000000012c", true, true, false},
        {"owner/00000002-000000000000001a-0000000000000007", true, false, false},
        {"owner/00000002-000000000000001b-0000000000000007", false, false, true},
        {"owner/00000002-000000000000001a-000000000000012c", false, false, true},
        {"owner/00000002-000000000000001c-000000000000012c", false, false, true},
        {"owner/00000003-0000000000000001-0000000000000001", false, false, true},
        {"owner/00000002-0000000000000019-0000000000000001", false, false, false}, /* forgotten */
        {"owner/00000001-00000000000000ff-0000000000000001", false, false, false},
        {"owner/00000003-0000000000000001-0000000000000001.tmp", false, false, false},
        {"owner/00000003-0000000000000001-000000000000000", false, false, false},
        {"owner/", false, false, false},
    };
    Sluice__StoreConfig m = SLUICE__STORE_CONFIG__INIT;
    m.owner = 2;
    m.serial = 27;
    m.tokens = (uint64_t[]){7, 300};
    m.n_tokens = 2;
    struct object_request *r = store_owners_request(m.owner);
    r->entries = xcalloc(OBJECT_LIST_MAX, sizeof *r->entries);
    r->n_entries = 1;
    struct store_owners found;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        snprintf(r->entries[0].name, OBJECT_NAME_MAX, "%s", cases[i].name);
        store_owners_evaluate(&m, r, &found);
        assert_int_equal(found.has_own, cases[i].own);
        assert_int_equal(found.has_newest, cases[i].newest);
        assert_int_equal(found.has_rival, cases[i].rival);
        assert_int_equal(store_owners_confirm(&found), cases[i].own);
    }
    /* A rival, a truncated listing that may hide one, and a failure each forbid deletions. */
    snprintf(r->entries[0].name, OBJECT_NAME_MAX, "%s", cases[0].name);
    r->truncated = true;
    store_owners_evaluate(&m, r, &found);
    assert_false(store_owners_confirm(&found));
    r->truncated = false;
    r->n_entries = 2;
    snprintf(r->entries[1].name, OBJECT_NAME_MAX, "%s", cases[5].name);
    store_owners_evaluate(&m, r, &found);
    assert_false(store_owners_confirm(&found));
    r->n_entries = 1;
    r->status = -EIO;
    store_owners_evaluate(&m, r, &found);
    assert_false(store_owners_confirm(&found));
    object_request_free(r);
}

static struct object_store *count_open(struct env *env, void *opened)
{
    (void)env;
    ++*(unsigned *)opened;
    return NULL;
}

static bool sends_own_credentials(Sluice__StoreConfig m, const char *address)
{
    char err[ERR_MAX];
    unsigned opened = 0;
    const struct settings settings = {.store_role_address = "https://minio.example",
                                      .test_store_open = count_open,
                                      .test_store_arg = &opened};
    m.address = (char *)(uintptr_t)address;
    store_config_open(&m, NULL, NULL, &settings, err);
    return opened == 1;
}

static void test_own_credentials_go_only_to_approved_addresses(void **state)
{
    (void)state;
    static const char *const approved[] = {"", "https://s3.eu-west-1.amazonaws.com",
                                           "https://{bucket}.s3.cn-north-1.amazonaws.com.cn/",
                                           "https://minio.example/"};
    static const char *const others[] = {"http://s3.eu-west-1.amazonaws.com",
                                         "https://s3.eu-west-1.amazonaws.com.example",
                                         "https://s3.eu-west-1.amazonaws.com@host.example",
                                         "https://s3.host.example/.amazonaws.com",
                                         "https://s3.execute-api.eu-west-1.amazonaws.com",
                                         "https://minio.example.example",
                                         "http://minio.example"};
    Sluice__StoreConfig m = SLUICE__STORE_CONFIG__INIT;
    for (size_t i = 0; i < ARRAY_LEN(approved); i++) {
        assert_true(sends_own_credentials(m, approved[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        assert_false(sends_own_credentials(m, others[i]));
    }
    m.no_verify = true;
    assert_false(sends_own_credentials(m, approved[1]));
    m.no_verify = false;
    m.ca = (char *)"a certificate";
    assert_false(sends_own_credentials(m, approved[3]));
}

static void test_the_golden_rewinds(void **state)
{
    (void)state;
    const uint8_t id[16] = {1, 2, 3};
    uint8_t golden[64];
    size_t n = golden_read("store_rewinds", golden, sizeof golden);
    struct out_buffer list = {0};
    rewind_list_add(&list, NULL, NULL, 10);
    rewind_list_add(&list, NULL, id, 300);
    assert_int_equal(list.len, n);
    assert_memory_equal(list.data, golden, n);

    struct access_entry e = {.type = ACCESS_STORE,
                             .account = STORE_ACCOUNT,
                             .name = REWIND_LIST_NAME,
                             .body = golden,
                             .n = (uint32_t)n};
    int code = 0;
    struct cluster_map map = {.jobs = access_state_apply(NULL, &e, 1, &code)};
    assert_int_equal(rewind_list_find(&map, NULL, UINT64_MAX), 10);
    assert_int_equal(rewind_list_find(&map, id, 300), 300);
    assert_int_equal(rewind_list_find(&map, id, 299), 0);

    out_free(&list);
    for (unsigned i = 1; i < REWIND_LIST_MAX; i++) {
        rewind_list_add(&list, &map, NULL, 300 + i);
    }
    assert_int_equal(list.len, 1 + REWIND_LIST_MAX * 24);
    assert_memory_equal(list.data + 1, golden + 25, 24); /* only the oldest has gone */
    out_free(&list);
    access_state_unref(map.jobs);
}

static void test_the_golden_claim(void **state)
{
    (void)state;
    uint8_t golden[STORE_CLAIM_BYTES_MAX], id[16];
    memset(id, 0x11, sizeof id);
    size_t n = golden_read("store_claim", golden, sizeof golden), len;
    uint8_t *text = store_claim_text(id, 60000, &len);
    assert_int_equal(len, n);
    assert_memory_equal(text, golden, n);
    free(text);
    assert_int_equal(store_claim_round_ms(golden, n), 60000);
    assert_int_equal(store_claim_round_ms(golden, n - 2), 0);
    assert_true(store_claim_is_of(golden, n, id));
    assert_false(store_claim_is_of(golden, n, (const uint8_t[16]){0x11}));

    text = store_claim_text(id, 0, &len); /* as below level 15 */
    assert_int_equal(len, strlen("cluster \n") + 2 * sizeof id);
    assert_memory_equal(text, golden, len);
    assert_int_equal(store_claim_round_ms(text, len), 0);
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_configuration_needs_level_11),
        cmocka_unit_test(test_the_golden_configuration_survives_a_snapshot),
        cmocka_unit_test(test_the_golden_tombstones),
        cmocka_unit_test(test_the_golden_rewinds),
        cmocka_unit_test(test_the_golden_claim),
        cmocka_unit_test(test_own_credentials_go_only_to_approved_addresses),
        cmocka_unit_test(test_each_claim_is_own_rival_or_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
