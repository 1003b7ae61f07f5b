/* The CLI's report of a restore's losses, with a fake cluster that has one node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/cli/backup/restore_losses.h"
#include "client/cli/backup/store_damage.h"
#include "proto/message.h"

static unsigned silent_replies, errors;

int cli_request(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                const struct sluice_call_options *o, void *reply_out)
{
    (void)c, (void)message, (void)o;
    assert_int_equal(kind, FRAME_STORE_DESCRIBE);
    Sluice__StoreNode node = SLUICE__STORE_NODE__INIT, *nodes = &node;
    Sluice__StoreReply reply = SLUICE__STORE_REPLY__INIT;
    reply.nodes = &nodes;
    reply.n_nodes = 1;
    if (silent_replies > 0) {
        silent_replies--;
        node.error = (char *)"no reply";
        node.reason = SLUICE_REASON_LOSSES_UNKNOWN;
    }
    *(Sluice__StoreReply **)reply_out = message_clone(&reply.base);
    return CLI_DONE;
}

void cli_free(void *message)
{
    protobuf_c_message_free_unpacked(message, NULL);
}

void cli_sleep(struct cli *c, unsigned ms)
{
    (void)c, (void)ms;
}

int cli_error(const char *format, ...)
{
    (void)format;
    errors++;
    return CLI_FAILED;
}

json_t *store_damage_json(Sluice__StoreDamage **damage, size_t n)
{
    (void)damage, (void)n;
    return json_array();
}

void store_damage_print(Sluice__StoreDamage **damage, size_t n, FILE *to)
{
    (void)damage, (void)n, (void)to;
}

static void check_outcome(unsigned silent, int status, json_type lost_records)
{
    const Sluice__StoreRestoreReply r = SLUICE__STORE_RESTORE_REPLY__INIT;
    struct restore_losses losses = {0};
    json_t *report = json_object();
    silent_replies = silent;
    errors = 0;
    assert_int_equal(restore_losses_collect(&losses, NULL, &r, "", true), status);
    assert_int_equal(errors, status != CLI_DONE);
    restore_losses_add_json(&losses, report);
    assert_int_equal(json_typeof(json_object_get(report, "lost_records")), lost_records);
    json_decref(report);
    restore_losses_deinit(&losses);
}

static void a_silent_node_makes_the_losses_unknown(void **state)
{
    (void)state;
    check_outcome(1000, CLI_UNKNOWN, JSON_NULL);
}

static void a_late_reply_counts(void **state)
{
    (void)state;
    check_outcome(2, CLI_DONE, JSON_INTEGER);
    assert_int_equal(silent_replies, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_silent_node_makes_the_losses_unknown),
        cmocka_unit_test(a_late_reply_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
