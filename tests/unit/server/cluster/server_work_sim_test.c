/* Tests function invocations on simulated nodes. A node hands them to workers and reports the true
 * outcome, even if a worker or caller disconnects. */
#include "tests/unit/server/cluster/server_shares_fixture.h"

#include "proto/job.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* ---- requests ---- */

static void change_function(struct client *c, Sluice__JobChange__Change what)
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
    CHECK(request_code(c, FRAME_JOB_CHANGE, &m) == 0);
}

static uint64_t invoke(struct client *c, const char *function, const char *event)
{
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    m.function = TEXT(function);
    return client_send(c, FRAME_INVOKE, &m, event, (uint32_t)strlen(event));
}

static int await_outcome(struct client *c, uint64_t call, uint64_t ms, const char *reason)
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

static uint64_t poll_work(struct client *worker)
{
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    return client_send(worker, FRAME_WORK_TAKE, &m, NULL, 0);
}

/* Waits for the reply to a work poll. Returns the work's id, or 0 if there is none, and the event's
 * size in *event. */
static uint64_t await_work(struct client *worker, uint64_t wait, uint32_t *event)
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

static void finish_work(struct client *worker, uint64_t id, const char *response)
{
    Sluice__WorkDone m = SLUICE__WORK_DONE__INIT;
    Sluice__InvokeReply reply = SLUICE__INVOKE_REPLY__INIT;
    m.id = id;
    m.invoke = &reply;
    const struct got *g = client_await(
        worker, client_send(worker, FRAME_WORK_DONE, &m, response, (uint32_t)strlen(response)),
        1000);
    CHECK(g != NULL && g->kind == FRAME_WORK_DONE_REPLY);
}

/* ---- test cases ---- */

STORY(a_call_meets_a_worker)
{
    world_open(w, 3);
    struct client *c = dial(w, 0), *worker = dial(w, 0);
    uint32_t event;
    change_function(c, CHANGE(CREATE));
    change_function(c, CHANGE(CODE));
    for (unsigned first = 0; first < 2; first++) { /* either the call or the worker arrives first */
        uint64_t call = first == 0 ? invoke(c, "f", "12345") : 0, wait = poll_work(worker);
        call = first == 0 ? call : invoke(c, "f", "12345");
        uint64_t id = await_work(worker, wait, &event);
        CHECK(id != 0 && event == 5 && client_got(c, call) == NULL);
        finish_work(worker, id, "123");
        CHECK(await_outcome(c, call, 1000, "") == 0 && client_got(c, call)->payload_len == 3);
        finish_work(worker, id, "late"); /* a repeated result is ignored */
    }
    /* an idle poll returns empty after a few seconds */
    CHECK(await_work(worker, poll_work(worker), &event) == 0);
}

/* Each reason why a function cannot be invoked has its own message. */
STORY(what_cannot_be_called)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(await_outcome(c, invoke(c, "f", ""), 5000, "there is no function f") ==
          SLUICE_E_NOT_FOUND);
    change_function(c, CHANGE(CREATE));
    CHECK(await_outcome(c, invoke(c, "f", ""), 5000, "has no code yet") == SLUICE_E_NOT_FOUND);
    change_function(c, CHANGE(CODE));
    CHECK(await_outcome(c, invoke(c, "f", ""), 5000, "that sluice-worker is running") ==
          SLUICE_E_REFUSED);
    change_function(c, CHANGE(PAUSE));
    CHECK(await_outcome(c, invoke(c, "f", ""), 5000, "function f is paused") == SLUICE_E_REFUSED);
    change_function(c, CHANGE(RESUME));
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    m.function = TEXT("f");
    m.dry_run = true; /* needs no worker */
    CHECK(await_outcome(c, client_send(c, FRAME_INVOKE, &m, NULL, 0), 1000, "") == 0);
}

/* An invocation whose worker is lost is never retried. A queued invocation goes to the next
 * worker. */
STORY(workers_and_callers_die)
{
    world_open(w, 1);
    struct client *c = dial(w, 0), *lost = dial(w, 0), *worker = dial(w, 0), *leaving = dial(w, 0);
    uint32_t event;
    change_function(c, CHANGE(CREATE));
    change_function(c, CHANGE(CODE));
    uint64_t wait = poll_work(lost), call = invoke(c, "f", "x");
    CHECK(await_work(lost, wait, &event) != 0);
    poll_work(lost);
    env_conn_close(&lost->conn);
    CHECK(await_outcome(c, call, 1000, "was lost") == SLUICE_E_TIMEOUT);
    run_ms(w, 100);
    invoke(leaving, "f", "nobody wants it");
    env_conn_close(&leaving->conn);
    run_ms(w, 100);
    call = invoke(c, "f", "xy");
    uint64_t id = await_work(worker, poll_work(worker), &event);
    CHECK(id != 0 && event == 2);
    finish_work(worker, id, "");
    CHECK(await_outcome(c, call, 1000, "") == 0);
    invoke(c, "f", "the node stops meanwhile");
    poll_work(worker);
    poll_work(worker);
    run_ms(w, 100);
}

static void one_lane_with_auth(struct settings *s, unsigned node)
{
    auth_on(s, node);
    s->lanes = 1;
}

/* Bob fills the queue. Others still get in, and do not wait for his backlog. */
STORY(users_share_the_queue)
{
    w->tune = one_lane_with_auth;
    world_open(w, 1);
    struct client *admin = sign_in_admin(w, &(struct user){0});
    const struct user keys[] = {make_team_user(admin, "bob"), make_team_user(admin, "ann")};
    struct client *bob = sign_in_user(w, &keys[0]), *ann = sign_in_user(w, &keys[1]);
    change_function(admin, CHANGE(CREATE));
    change_function(admin, CHANGE(CODE));
    uint32_t event;
    CHECK(await_work(admin, poll_work(admin), &event) == 0);
    struct fair_pool *tasks = find_pool(w, "work_tasks"), *bytes = find_pool(w, "work_memory");
    tasks->limit = 8;
    for (unsigned i = 0; i < 6; i++) {
        invoke(bob, "f", "b");
    }
    CHECK(await_outcome(bob, invoke(bob, "f", "b"), 100, "pool work_tasks") == SLUICE_E_BUSY);
    bytes->limit = bytes->used / 6 * 8;
    tasks->limit = 100;
    CHECK(await_outcome(bob, invoke(bob, "f", "b"), 100, "pool work_memory") == SLUICE_E_BUSY);
    tasks->limit = 8;
    invoke(ann, "f", "aa");
    run_ms(w, 10);
    invoke(admin, "f", "rrr");
    for (unsigned size = 1; size <= 8; size++) {
        finish_work(admin, await_work(admin, poll_work(admin), &event), "");
        CHECK(event == (size <= 3 ? size : 1));
    }
    CHECK(tasks->used == 0 && bytes->used == 0);

    /* A full worker has only its reserve. */
    Sluice__WorkTake full = SLUICE__WORK_TAKE__INIT;
    Sluice__WorkTenant all_users = SLUICE__WORK_TENANT__INIT, *saturated = &all_users;
    full.saturated = &saturated;
    full.n_saturated = 1;
    invoke(ann, "f", "aa");
    run_ms(w, 10);
    invoke(admin, "f", "rrr");
    run_ms(w, 10);
    await_work(admin, client_send(admin, FRAME_WORK_TAKE, &full, NULL, 0), &event);
    CHECK(event == 3 && await_work(admin, poll_work(admin), &event) != 0 && event == 2);

    /* A gather ends too soon to hold its slot, so Bob's are counted directly. */
    struct fair_pool *gathers = find_pool(w, "job_status_requests");
    fair_pool_take(gathers, &(struct tenant){"000000000000", "bob", false}, 49);
    Sluice__JobStatusQuery query = SLUICE__JOB_STATUS_QUERY__INIT;
    query.kind = SLUICE__JOB_KIND__FUNCTION;
    query.name = TEXT("f");
    CHECK(request_code(ann, FRAME_JOB_STATUS, &query) == 0 && gathers->refusals == 0);
    request_code(bob, FRAME_JOB_STATUS, &query);
    CHECK(gathers->refusals > 0 && gathers->used == 49);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_call_meets_a_worker),
        cmocka_unit_test(users_share_the_queue),
        cmocka_unit_test(what_cannot_be_called),
        cmocka_unit_test(workers_and_callers_die),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
