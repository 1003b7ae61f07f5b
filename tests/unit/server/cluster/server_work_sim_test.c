/* Calls of functions on simulated nodes: a node hands them to workers, and tells the caller truly what came of
 * them, whoever dies on the way. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#include "proto/job.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* ---- requests ---- */

static void change(struct client *c, Sluice__JobChange__Change what)
{
    static uint8_t hash[32];
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Function f = SLUICE__FUNCTION__INIT;
    Sluice__FunctionCode code = SLUICE__FUNCTION_CODE__INIT;
    code.sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    code.size = 1;
    f.runtime = TEXT("python3.12");
    f.handler = TEXT("app.handler");
    f.code = what == CHANGE(CODE) ? &code : NULL;
    job.kind = SLUICE__JOB_KIND__FUNCTION;
    job.name = TEXT("f");
    job.function = &f;
    m.change = what;
    m.job = &job;
    CHECK(ask(c, FRAME_JOB_CHANGE, &m) == 0);
}

static uint64_t invoke(struct client *c, const char *function, const char *event)
{
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    m.function = TEXT(function);
    return client_send(c, FRAME_INVOKE, &m, event, (uint32_t)strlen(event));
}

static int outcome(struct client *c, uint64_t call, uint64_t ms, const char *reason)
{
    const struct got *g = client_await(c, call, ms);
    CHECK(g != NULL);
    if (g->kind != FRAME_ERROR) {
        return 0;
    }
    Sluice__Error *e = sluice__error__unpack(NULL, g->len, g->message);
    int code = (int)e->code;
    if (strstr(e->message, reason) == NULL) {
        fprintf(stderr, "'%s' instead of '%s'\n", e->message, reason);
        CHECK(!"the reason is told");
    }
    sluice__error__free_unpacked(e, NULL);
    return code;
}

static uint64_t take(struct client *worker)
{
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    return client_send(worker, FRAME_WORK_TAKE, &m, NULL, 0);
}

/* The number of what it got; 0: nothing. */
static uint64_t taken(struct client *worker, uint64_t wait, uint32_t *event)
{
    const struct got *g = client_await(worker, wait, 7000);
    CHECK(g != NULL && g->kind == FRAME_WORK_TAKE_REPLY);
    Sluice__Work *m = sluice__work__unpack(NULL, g->len, g->message);
    CHECK(m->n_nodes > 0);
    uint64_t id = m->id;
    CHECK(id == 0 || strcmp(m->invoke->function, "f") == 0);
    *event = g->payload_len;
    sluice__work__free_unpacked(m, NULL);
    return id;
}

static void finish(struct client *worker, uint64_t id, const char *answer)
{
    Sluice__WorkDone m = SLUICE__WORK_DONE__INIT;
    Sluice__InvokeReply reply = SLUICE__INVOKE_REPLY__INIT;
    m.id = id;
    m.invoke = &reply;
    const struct got *g = client_await(
        worker, client_send(worker, FRAME_WORK_DONE, &m, answer, (uint32_t)strlen(answer)), 1000);
    CHECK(g != NULL && g->kind == FRAME_WORK_DONE_REPLY);
}

/* ---- stories ---- */

STORY(a_call_meets_a_worker)
{
    world_open(w, 3);
    struct client *c = dial(w, 0), *worker = dial(w, 0);
    uint32_t event;
    change(c, CHANGE(CREATE));
    change(c, CHANGE(CODE));
    for (unsigned first = 0; first < 2; first++) { /* whoever is there first waits */
        uint64_t call = first == 0 ? invoke(c, "f", "12345") : 0, wait = take(worker);
        call = first == 0 ? call : invoke(c, "f", "12345");
        uint64_t id = taken(worker, wait, &event);
        CHECK(id != 0 && event == 5 && client_got(c, call) == NULL);
        finish(worker, id, "123");
        CHECK(outcome(c, call, 1000, "") == 0 && client_got(c, call)->payload_len == 3);
        finish(worker, id, "late"); /* nobody waits for it any more */
    }
    CHECK(taken(worker, take(worker), &event) == 0); /* nothing to do for some seconds */
}

/* Each cause has its own words. */
STORY(what_cannot_be_called)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(outcome(c, invoke(c, "f", ""), 5000, "there is no function f") == SLUICE_E_NOT_FOUND);
    change(c, CHANGE(CREATE));
    CHECK(outcome(c, invoke(c, "f", ""), 5000, "has no code yet") == SLUICE_E_NOT_FOUND);
    change(c, CHANGE(CODE));
    CHECK(outcome(c, invoke(c, "f", ""), 5000, "does sluice-worker run?") == SLUICE_E_REFUSED);
    change(c, CHANGE(PAUSE));
    CHECK(outcome(c, invoke(c, "f", ""), 5000, "function f is paused") == SLUICE_E_REFUSED);
    change(c, CHANGE(RESUME));
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    m.function = TEXT("f");
    m.dry_run = true; /* needs no worker */
    CHECK(outcome(c, client_send(c, FRAME_INVOKE, &m, NULL, 0), 1000, "") == 0);
}

/* A call that a lost worker had is never tried again; one that waits goes to the next worker. */
STORY(workers_and_callers_die)
{
    world_open(w, 1);
    struct client *c = dial(w, 0), *lost = dial(w, 0), *worker = dial(w, 0), *gone = dial(w, 0);
    uint32_t event;
    change(c, CHANGE(CREATE));
    change(c, CHANGE(CODE));
    uint64_t wait = take(lost), call = invoke(c, "f", "x");
    CHECK(taken(lost, wait, &event) != 0);
    take(lost);
    env_conn_close(&lost->conn);
    CHECK(outcome(c, call, 1000, "was lost") == SLUICE_E_TIMEOUT);
    run_ms(w, 100);
    invoke(gone, "f", "nobody wants it");
    env_conn_close(&gone->conn);
    run_ms(w, 100);
    call = invoke(c, "f", "xy");
    uint64_t id = taken(worker, take(worker), &event);
    CHECK(id != 0 && event == 2);
    finish(worker, id, "");
    CHECK(outcome(c, call, 1000, "") == 0);
    invoke(c, "f", "the node stops meanwhile");
    take(worker);
    take(worker);
    run_ms(w, 100);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_call_meets_a_worker),
        cmocka_unit_test(what_cannot_be_called),
        cmocka_unit_test(workers_and_callers_die),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
