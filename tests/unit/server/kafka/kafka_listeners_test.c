/* Tests the settings of Kafka's listeners, and their formats in the controller's log. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/error.h"
#include "server/kafka_listeners.h"
#include "server/settings_impl.h"
#include "server/state/controller_entry.h"
#include "server/state/controller_machine.h"
#include "server/state/map/map_listeners.h"
#include "tests/unit/golden.h"

#define LISTENERS " kafka-listeners="
#define ADVERTISED " kafka-advertised-listeners="
#define SECURITY " kafka-listener-security="
#define TLS " tls-cert=c tls-key=k tls-ca=a"
#define PUBLIC LISTENERS "A://0.0.0.0:1" ADVERTISED "A://a.example:1"
#define SEVEN "A://[::1]:1,B://[::1]:2,C://[::1]:3,D://[::1]:4,E://[::1]:5,F://[::1]:6,G://[::1]:7"

enum { GOLDEN_MAX = 1024 };

/* Applies "name=value name=value" as a node does at its start. */
static int load_listeners(const char *text, struct kafka_listeners *out, char err[256])
{
    struct settings s;
    char copy[SETTING_MAX], *rest = NULL;
    settings_defaults(&s);
    snprintf(copy, sizeof copy, "%s", text);
    for (char *x = strtok_r(copy, " ", &rest); x != NULL; x = strtok_r(NULL, " ", &rest)) {
        char *value = strchr(x, '=');
        assert_non_null(value);
        *value = '\0';
        assert_int_equal(settings_set(&s, x, value + 1, err), 0);
    }
    int code = settings_check(&s, err);
    code = code == 0 ? settings_check_plain(&s, err) : code;
    return code == 0 ? kafka_listeners_parse(&s, out, err) : code;
}

static void bad_settings_are_refused_with_their_cause(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {LISTENERS "127.0.0.1:1", "kafka-listeners: \"127.0.0.1:1\" is not of the form NAME://"},
        {LISTENERS "://127.0.0.1:1", "not of the form NAME://"},
        {LISTENERS "A2345678901234567890123456789012://[::1]:1", "at most 31 letters"},
        {"kafka-tls-cert=c", "needs both kafka-tls-cert and kafka-tls-key"},
        {"kafka-tls-listeners=A", "needs both kafka-tls-cert and kafka-tls-key"},
        {"kafka-tls-cert=c kafka-tls-key=k kafka-tls-listeners=B", "has no listener B"},
        {TLS " auth=off kafka-client-ca=a", "kafka-client-ca: auth is off"},
        {LISTENERS "A://", "host:port"},
        {LISTENERS "A://localhost", "host:port"},
        {LISTENERS "A://localhost:0", "from 1 to 65535"},
        {LISTENERS "A://localhost:65536", "from 1 to 65535"},
        {LISTENERS "A://localhost:1x", "host:port"},
        {LISTENERS "A://[]:1", "host:port"},
        {LISTENERS "A://[::1]:1,a://[::1]:2", "listener A is defined twice"},
        {LISTENERS "A://[::1]:1,B://[::1]:1", "A and B have the same address"},
        {LISTENERS "A://127.0.0.1:4567", "kafka-listeners and kinesis have the same address"},
        {LISTENERS "DEFAULT://[::1]:1 kafka=[::1]:2", "the setting kafka also defines it"},
        {LISTENERS SEVEN ",H://[::1]:8 kafka=[::1]:9", "at most 8"},
        {LISTENERS "A://:1 tls=off", "kafka-advertised-listeners: clients cannot connect"},
        {LISTENERS "A://[::1]:1" ADVERTISED "A://0.0.0.0:1", "clients cannot connect"},
        {LISTENERS "A://[::1]:1" ADVERTISED "A://[0:0:0:0:0:0:0:0]:1", "clients cannot connect"},
        {LISTENERS "A://:::1 tls=off", "clients cannot connect"},
        {LISTENERS "A://:1 tls=off" ADVERTISED "A://:2", "clients cannot connect"},
        {LISTENERS "A://[::1]:1" ADVERTISED "A://:", "host:port"},
        {"kafka=[::1]:1 kafka-advertise=:1", "host:port"},
        {LISTENERS "A://[::1]:1" ADVERTISED "B://b:1", "has no listener B"},
        {LISTENERS "A://[::1]:1" ADVERTISED "A://a:1,A://a:2", "two advertised addresses"},
        {"kafka=[::1]:1 kafka-advertise=a:1" ADVERTISED "DEFAULT://a:2", "two advertised"},
        {LISTENERS "A://[::1]:1" SECURITY "SSL", "not of the form NAME:PROTOCOL"},
        {LISTENERS "A://[::1]:1" SECURITY "A:TLS", "\"TLS\" is not PLAINTEXT"},
        {LISTENERS "A://[::1]:1" SECURITY "B:SSL", "has no listener B"},
        {LISTENERS "A://[::1]:1" SECURITY "PLAINTEXT:SSL", "has no listener PLAINTEXT"},
        {LISTENERS "A://[::1]:1" SECURITY "A:SSL,A:SSL", "two protocols"},
        /* No protocol contradicts the settings tls and auth. */
        {LISTENERS "SSL://[::1]:1", "this node has no TLS"},
        {LISTENERS "SASL_PLAINTEXT://[::1]:1", "auth is off"},
        {LISTENERS "SASL_SSL://[::1]:1 auth=off" TLS, "auth is off"},
        {LISTENERS "PLAINTEXT://[::1]:1" TLS, "cannot identify a user"},
        {"kafka=[::1]:1 auth=on" SECURITY "DEFAULT:PLAINTEXT", "cannot identify a user"},
        {LISTENERS "SSL://[::1]:1" TLS, "set tls-clients-ca"},
        /* Each listener has the guards of an address that other machines can reach. */
        {PUBLIC " kafka=[::1]:2", "there is no certificate"},
        {PUBLIC SECURITY "A:PLAINTEXT", "there is no certificate"},
        {PUBLIC " tls=off auth=on", "eavesdropper"},
        {PUBLIC SECURITY "A:PLAINTEXT auth=off" TLS, "PLAINTEXT on a node with TLS"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct kafka_listeners all;
        char err[256] = "";
        if (load_listeners(cases[i][0], &all, err) != SLUICE_E_INVALID ||
            strstr(err, cases[i][1]) == NULL) {
            fail_msg("%s: \"%s\"", cases[i][0], err);
        }
    }
}

static void a_protocol_decides_on_tls_and_credentials(void **state)
{
    (void)state;
    static const struct {
        const char *settings, *security;
        bool tls, plain, scram, certificates;
    } cases[] = {
        {PUBLIC " tls=off", "PLAINTEXT", .plain = true},
        {PUBLIC TLS " auth=off", "SSL", .tls = true, .plain = true},
        {PUBLIC TLS, "SASL_SSL", true, true, true, true},
        {"kafka=[::1]:1 auth=on", "SASL_PLAINTEXT", .plain = true, .scram = true},
        {LISTENERS "plaintext://[::1]:1 auth=off" TLS, "PLAINTEXT", .tls = false},
        {PUBLIC SECURITY "a:sasl_plaintext" TLS, "SASL_PLAINTEXT", .scram = true},
        {PUBLIC SECURITY "A:SASL_PLAINTEXT auth=on", "SASL_PLAINTEXT", .scram = true},
        {PUBLIC SECURITY "A:SSL tls-clients-ca=u" TLS, "SSL", .tls = true, .certificates = true},
        {LISTENERS "SSL://[::1]:1" SECURITY "SSL:SASL_SSL" TLS, "SASL_SSL", true, true, true,
         false},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct kafka_listeners all = {0};
        char err[256] = "";
        const struct kafka_listener *l = all.items;
        if (load_listeners(cases[i].settings, &all, err) != 0 || all.n != 1 ||
            strcmp(l->security, cases[i].security) != 0 || l->tls != cases[i].tls ||
            l->plain != cases[i].plain || l->scram != cases[i].scram ||
            l->certificates != cases[i].certificates) {
            fail_msg("%s: \"%s\"", cases[i].settings, err);
        }
    }
}

static void addresses_have_defaults(void **state)
{
    (void)state;
    struct kafka_listeners all = {0};
    char err[256];
    assert_int_equal(load_listeners("tls=off cluster=1=n:1 kafka=[::1]:9" LISTENERS
                                    "in://:2,out://0.0.0.0:3" ADVERTISED "OUT://a.example:4",
                                    &all, err),
                     0);
    const struct kafka_listener *l = all.items;
    assert_true(all.n == 3 && l[0].is_default && !l[1].is_default);
    assert_true(strcmp(l[0].host, "::1") == 0 && l[0].port == 9);
    assert_true(strcmp(l[1].name, "IN") == 0 && strcmp(l[1].bind_host, "0.0.0.0") == 0);
    assert_true(l[1].host[0] == '\0' && l[1].port == 2);
    assert_true(strcmp(l[2].host, "a.example") == 0 && l[2].port == 4 && l[2].bind_port == 3);
    assert_true(load_listeners(LISTENERS SEVEN " kafka=[::1]:9", &all, err) == 0 && all.n == 8);
    assert_true(load_listeners("kafka-advertise=a:1", &all, err) == 0 && all.n == 0);
}

static void values_from_a_kafka_broker_are_accepted(void **state)
{
    (void)state;
    struct kafka_listeners all = {0};
    char err[256];
    assert_int_equal(load_listeners("tls=off cluster=1=n:1" LISTENERS
                                    "IN://:2,\r\n\tOUT://[::1]:3,\nV6://:::4" ADVERTISED
                                    "IN://:12,OUT://:13" SECURITY
                                    "CONTROLLER:PLAINTEXT,IN:PLAINTEXT,SSL:SSL,sasl_ssl:sasl_ssl",
                                    &all, err),
                     0);
    const struct kafka_listener *l = all.items;
    assert_true(all.n == 3 && !l[0].inherited && l[1].inherited);
    assert_true(l[0].host[0] == '\0' && l[0].port == 12 && l[0].bind_port == 2);
    assert_true(strcmp(l[1].host, "::1") == 0 && strcmp(l[1].advertised, "[::1]:13") == 0);
    assert_true(l[2].host[0] == '\0' && l[2].port == 4);
}

static void names_from_a_kafka_broker_get_a_suggestion(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"listeners", "kafka-listeners"},
        {"advertised.listeners", "kafka-advertised-listeners"},
        {"KAFKA_ADVERTISED_LISTENERS", "kafka-advertised-listeners"},
        {"kafka-listener-security-protocol-map", "kafka-listener-security"},
        {"auto.create.topics.enable", "kafka-auto-create"},
        {"num.partitions", "kafka-partitions"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *meant = setting_meant(cases[i][0]);
        assert_string_equal(meant != NULL ? meant : "", cases[i][1]);
        assert_non_null(setting_find(cases[i][1]));
    }
}

/* ---- formats ---- */

static int apply_entry(struct controller_machine *m, const struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    controller_entry_encode(e, &out);
    uint64_t index = controller_machine_index(m) + 1;
    assert_int_equal(controller_machine_apply(m, index, out.data, out.len, &r), 0);
    out_free(&out);
    return r.code;
}

/* Applies a file's entries with LEVEL changed to `level`. Returns the result of the last one. */
static int apply_golden(struct controller_machine *m, const char *name, uint32_t level)
{
    uint8_t bytes[GOLDEN_MAX];
    size_t size = golden_read(name, bytes, sizeof bytes);
    int code = -1;
    for (size_t at = 1; at < size; at += 2u + get_u16(bytes + at)) {
        const uint8_t *entry = bytes + at + 2;
        size_t len = get_u16(bytes + at);
        struct controller_entry e;
        struct out_buffer out = {0};
        for (size_t cut = 0; cut < len; cut++) {
            assert_int_equal(controller_entry_decode(&e, entry, cut), SLUICE_E_INVALID);
        }
        assert_int_equal(controller_entry_decode(&e, entry, len), 0);
        controller_entry_encode(&e, &out);
        assert_int_equal(out.len, len);
        assert_memory_equal(out.data, entry, len);
        e.level = level;
        code = apply_entry(m, &e);
        controller_entry_deinit(&e);
        out_free(&out);
    }
    return code;
}

static void check_restored(const struct controller_machine *m, bool has_config)
{
    struct out_buffer out = {0};
    struct controller_machine *copy;
    controller_machine_snapshot(m, &out);
    assert_int_equal(controller_machine_restore(&copy, out.data, out.len), 0);
    struct cluster_map *map = controller_machine_map(copy);
    controller_machine_free(copy);
    const struct map_listener_list *list = map_listeners_of(map->listeners, 1);
    assert_true(list->n == 2 && list->items[0].port == 9093 && list->items[1].port == 19092);
    assert_string_equal(list->items[0].host, "a.example");
    assert_string_equal(list->items[1].name, "INSIDE");
    assert_string_equal(list->items[1].security, "SASL_PLAINTEXT");
    assert_int_equal(map->config != NULL, has_config);
    cluster_map_unref(map);
    out_free(&out);
}

static void golden_entries_give_the_golden_snapshot(void **state)
{
    (void)state;
    struct controller_machine *m = controller_machine_new(), *damaged;
    assert_int_equal(apply_golden(m, "server_controller_fuzz.listeners", 15), 0);
    uint8_t golden[GOLDEN_MAX];
    size_t len = golden_read("controller_listeners", golden, sizeof golden);
    struct out_buffer out = {0};
    controller_machine_snapshot(m, &out);
    assert_memory_equal(out.data + out.len - len, golden, len);
    for (size_t cut = 1; cut < len; cut++) {
        assert_int_equal(controller_machine_restore(&damaged, out.data, out.len - cut),
                         SLUICE_E_INVALID);
    }
    check_restored(m, false);
    assert_int_equal(apply_golden(m, "server_controller_fuzz.config", 15), 0);
    check_restored(m, true);
    out_free(&out);
    controller_machine_free(m);
}

static void listeners_need_feature_level_15(void **state)
{
    (void)state;
    struct controller_machine *m = controller_machine_new();
    assert_int_equal(apply_golden(m, "server_controller_fuzz.listeners", 14),
                     SLUICE_E_NOT_SUPPORTED);
    controller_machine_free(m);
}

static void a_change_affects_one_node_and_no_older_table(void **state)
{
    (void)state;
    struct map_listeners *table = NULL;
    struct map_listener_list list = {.items = {{"A", "SSL", "a", 0}}, .n = 1}, none = {0};
    static const uint16_t nodes[] = {5, 1, 9, 3};
    for (size_t i = 0; i < ARRAY_LEN(nodes); i++) {
        list.items[0].port = nodes[i];
        map_listeners_replace(&table, nodes[i], &list);
    }
    struct map_listeners *older = map_listeners_ref(table);
    for (size_t removed = 0; removed < ARRAY_LEN(nodes); removed++) {
        map_listeners_replace(&table, nodes[removed], &none);
        for (size_t i = 0; i < ARRAY_LEN(nodes); i++) {
            assert_int_equal(map_listeners_of(table, nodes[i])->n, i > removed);
            assert_int_equal(map_listeners_of(older, nodes[i])->items[0].port, nodes[i]);
        }
    }
    assert_null(table);
    map_listeners_unref(older);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bad_settings_are_refused_with_their_cause),
        cmocka_unit_test(a_protocol_decides_on_tls_and_credentials),
        cmocka_unit_test(addresses_have_defaults),
        cmocka_unit_test(values_from_a_kafka_broker_are_accepted),
        cmocka_unit_test(names_from_a_kafka_broker_get_a_suggestion),
        cmocka_unit_test(golden_entries_give_the_golden_snapshot),
        cmocka_unit_test(listeners_need_feature_level_15),
        cmocka_unit_test(a_change_affects_one_node_and_no_older_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
