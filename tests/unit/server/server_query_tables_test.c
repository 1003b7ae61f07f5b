/* Tests the encrypted form of the reference tables in a query's settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/error.h"
#include "server/keys/query_tables.h"
#include "tests/unit/golden.h"

static void only_its_query_opens_an_intact_table(void **state)
{
    (void)state;
    static const uint8_t root[CRYPT_KEY] = {7}, secret[CRYPT_KEY] = {1, 1}, nonce[CRYPT_NONCE];
    struct key_material material = {.version = 1};
    const struct cluster_key own = {
        .id = {1}, .status = KEY_ENABLED, .own = true, .materials = &material, .n_materials = 1};
    struct cluster_keys keys = {
        .references = 1, .root = 1, .keys = &own, .n_keys = 1, .own = &own, .n_materials = 1};
    key_material_seal(root, own.id, 1, nonce, secret, material.sealed);
    struct keyring *k = keyring_make(&keys, root);

    uint8_t data[100];
    Sluice__QueryTable table = SLUICE__QUERY_TABLE__INIT, *tables[] = {&table};
    Sluice__Query q = SLUICE__QUERY__INIT;
    q.tables = tables;
    q.n_tables = 1;
    const struct {
        const struct keyring *keyring;
        const char *job;
        uint8_t damage;
        int code;
    } cases[] = {{NULL, "query:q", 0, SLUICE_E_KEY_UNAVAILABLE},
                 {k, "query:other", 0, SLUICE_E_CORRUPT},
                 {k, "query:q", 1, SLUICE_E_CORRUPT},
                 {k, "query:q", 0, SLUICE_E_OK}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        table.data =
            (ProtobufCBinaryData){golden_read("query_table_sealed", data, sizeof data), data};
        data[40] ^= cases[i].damage;
        assert_false(query_tables_are_plain(&keys, &q));
        assert_int_equal(
            query_tables_unseal(&keys, cases[i].keyring, "000000000000", cases[i].job, &q),
            cases[i].code);
        assert_int_equal(table.data.len, cases[i].code == SLUICE_E_OK ? 8 : 0);
    }

    /* A plain table, as earlier releases stored it, needs no key. */
    assert_true(query_tables_are_plain(&keys, &q));
    assert_int_equal(query_tables_unseal(&keys, NULL, "000000000000", "query:q", &q), SLUICE_E_OK);
    assert_memory_equal(table.data.data, "who\nann\n", 8);
    keyring_unref(k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_its_query_opens_an_intact_table)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
