/* sluice connection test, sluice delivery test: see destination_check.h. */
#include "client/cli/jobs/destination_check.h"

#include "proto/utf8.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define OUTCOME(name) SLUICE__CONNECTION_TEST_RESULT__OUTCOME__##name

enum { TIMEOUT_MS = 35000 }; /* longer than a node waits for the worker's result */

static const char *get_outcome_word(const Sluice__ConnectionTestResult *r)
{
    return r->outcome == OUTCOME(PASSED)   ? "passed"
           : r->outcome == OUTCOME(FAILED) ? "failed"
                                           : "inconclusive";
}

static void print_result(FILE *to, const char *worker, Sluice__ConnectionTestResult *r)
{
    utf8_tame(r->message, strlen(r->message), "");
    fprintf(to, "%s%sconnection %s: test %s on worker %s: %s\n", r->role,
            r->role[0] != '\0' ? ", " : "", r->connection, get_outcome_word(r), worker, r->message);
}

static int run_test(struct cli *c, const Sluice__ConnectionTest *m)
{
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS, .once = true, .patient = true};
    Sluice__ConnectionTestReply *reply;
    int status = cli_request(c, FRAME_CONNECTION_TEST, &m->base, &o, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *results = json_array();
    for (size_t i = 0; i < reply->n_results; i++) {
        Sluice__ConnectionTestResult *r = reply->results[i];
        json_array_append_new(results, json_pack("{s:s, s:s, s:s, s:s}", "connection",
                                                 r->connection, "role", r->role, "outcome",
                                                 get_outcome_word(r), "message", r->message));
        if (!c->json) {
            print_result(stdout, reply->worker, r);
        }
        status = r->outcome == OUTCOME(FAILED) ? CLI_FAILED : status;
    }
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:O}", "worker", reply->worker, "results", results));
    }
    json_decref(results);
    cli_free(reply);
    return status;
}

static int run_connection_test(struct cli *c)
{
    Sluice__ConnectionTest m = SLUICE__CONNECTION_TEST__INIT;
    m.name = TEXT(c->words[0]);
    return run_test(c, &m);
}

static int run_delivery_test(struct cli *c)
{
    Sluice__ConnectionTest m = SLUICE__CONNECTION_TEST__INIT;
    m.delivery = TEXT(c->words[0]);
    return run_test(c, &m);
}

void cli_delivery_warn_if_test_fails(struct cli *c)
{
    const struct sluice_call_options o = {
        .timeout_ms = TIMEOUT_MS, .once = true, .patient = true, .no_busy_wait = true};
    Sluice__ConnectionTest m = SLUICE__CONNECTION_TEST__INIT;
    Sluice__ConnectionTestReply *reply;
    m.delivery = TEXT(c->words[0]);
    m.no_wait = true;
    if (cli_ask(c, FRAME_CONNECTION_TEST, &m.base, &o, &reply, NULL, 0) != 0) {
        return;
    }
    for (size_t i = 0; i < reply->n_results; i++) {
        if (reply->results[i]->outcome == OUTCOME(FAILED)) {
            fputs("warning: ", stderr);
            print_result(stderr, reply->worker, reply->results[i]);
        }
    }
    cli_free(reply);
}

const struct cli_command cli_connection_test = {"connection",
                                                "test",
                                                "NAME",
                                                1,
                                                1,
                                                "Test a connection from a worker. No records are "
                                                "written. The exit status is 1 if the test fails.",
                                                {{.name = NULL}},
                                                run_connection_test};
const struct cli_command cli_delivery_test = {"delivery",
                                              "test",
                                              "NAME",
                                              1,
                                              1,
                                              "Test a delivery's destination and backup location. "
                                              "The test runs on a worker and writes no records.",
                                              {{.name = NULL}},
                                              run_delivery_test};
