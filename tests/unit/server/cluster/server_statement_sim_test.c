/* Tests SQL statements that a node hands to workers. A worker reads streams with the caller's
 * permissions, using a short-lived ticket that allows nothing else. Validation of continuous
 * queries takes the same path. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#include "proto/util/err.h"
#include "server/access/ticket.h"
#include "server/work/work.h"

/* ---- requests ---- */

static uint64_t send_statement(struct client *c, const char *text, uint32_t time_ms)
{
    Sluice__Statement m = SLUICE__STATEMENT__INIT;
    m.text = TEXT(text);
    m.time_ms = time_ms;
    return client_send(c, FRAME_STATEMENT, &m, NULL, 0);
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

static uint64_t poll_work(struct client *worker, bool statements)
{
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    m.statements = statements;
    return client_send(worker, FRAME_WORK_TAKE, &m, NULL, 0);
}

static Sluice__Work *await_work(struct client *worker, uint64_t wait)
{
    const struct got *g = client_await(worker, wait, 7000);
    CHECK(g != NULL && g->kind == FRAME_WORK_TAKE_REPLY);
    return sluice__work__unpack(NULL, g->len, g->message);
}

static void finish_work(struct client *worker, uint64_t id, const char *rows)
{
    Sluice__WorkDone m = SLUICE__WORK_DONE__INIT;
    Sluice__StatementReply reply = SLUICE__STATEMENT_REPLY__INIT;
    m.id = id;
    m.statement = &reply;
    reply.rows = 1;
    CHECK(client_await(worker,
                       client_send(worker, FRAME_WORK_DONE, &m, rows, (uint32_t)strlen(rows)),
                       1000) != NULL);
}

/* ---- test cases ---- */

/* Only a worker that offers to run statements gets one, together with the statement's limits. */
STORY(a_statement_meets_a_worker)
{
    world_open(w, 1);
    struct client *c = dial(w, 0), *calls = dial(w, 0), *worker = dial(w, 0);
    poll_work(calls, false);
    CHECK(await_outcome(c, send_statement(c, "SELECT 1", 0), 3100, "no worker that can run SQL") ==
          SLUICE_E_REFUSED);
    uint64_t wait = poll_work(worker, true), call = send_statement(c, "SELECT 1", 0);
    Sluice__Work *m = await_work(worker, wait);
    CHECK(m->statement != NULL && strcmp(m->statement->text, "SELECT 1") == 0 && m->n_nodes == 1);
    CHECK(m->statement->time_ms == 30000 && m->statement->rows == 10000 &&
          m->statement->bytes == 6 << 20 && m->statement->memory_mib == 256);
    CHECK(m->access_key[0] == '\0'); /* no ticket, because authentication is off */
    finish_work(worker, m->id, "rows");
    CHECK(await_outcome(c, call, 1000, "") == 0 && client_got(c, call)->payload_len == 4);
    sluice__work__free_unpacked(m, NULL);
}

STORY(bounds_of_statements)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    char *long_text = xcalloc(1, WORK_TEXT_MAX + 2);
    memset(long_text, ' ', WORK_TEXT_MAX + 1);
    CHECK(await_outcome(c, send_statement(c, "", 0), 1000, "statement is empty") ==
          SLUICE_E_INVALID);
    CHECK(await_outcome(c, send_statement(c, long_text, 0), 1000, "limit is 100000") ==
          SLUICE_E_TOO_LARGE);
    CHECK(await_outcome(c, send_statement(c, "SELECT 1", 300001), 1000, "up to 300 s") ==
          SLUICE_E_INVALID);
    Sluice__Statement m = SLUICE__STATEMENT__INIT;
    m.text = TEXT("SELECT 1");
    m.memory_mib = 2000;
    CHECK(await_outcome(c, client_send(c, FRAME_STATEMENT, &m, NULL, 0), 1000, "64 to 1024 MiB") ==
          SLUICE_E_INVALID);
    m.memory_mib = 0;
    m.bytes = (6 << 20) + 1;
    CHECK(await_outcome(c, client_send(c, FRAME_STATEMENT, &m, NULL, 0), 1000, "bytes") ==
          SLUICE_E_INVALID);
    free(long_text);
}

/* A worker is notified when its caller disconnects, and a caller when its worker is lost. */
STORY(callers_and_workers_go)
{
    world_open(w, 1);
    struct client *c = dial(w, 0), *leaving = dial(w, 0), *worker = dial(w, 0);
    uint64_t wait = poll_work(worker, true);
    send_statement(leaving, "SELECT 1", 0);
    Sluice__Work *m = await_work(worker, wait);
    wait = poll_work(worker, true);
    env_conn_close(&leaving->conn);
    Sluice__Work *end = await_work(worker, wait);
    CHECK(m->id != 0 && end->id == 0 && end->ended == m->id);
    sluice__work__free_unpacked(m, NULL);
    sluice__work__free_unpacked(end, NULL);
    wait = poll_work(worker, true);
    uint64_t call = send_statement(c, "SELECT 2", 0);
    m = await_work(worker, wait);
    CHECK(m->id != 0);
    env_conn_close(&worker->conn);
    CHECK(await_outcome(c, call, 1000, "the worker was lost while the statement was running") ==
          SLUICE_E_REFUSED);
    sluice__work__free_unpacked(m, NULL);
}

/* A statement whose worker never replies fails soon after its time limit. */
STORY(a_silent_worker)
{
    world_open(w, 1);
    struct client *c = dial(w, 0), *worker = dial(w, 0);
    uint64_t wait = poll_work(worker, true), call = send_statement(c, "SELECT 1", 1000);
    Sluice__Work *m = await_work(worker, wait);
    CHECK(m->deadline_ms == 1000);
    CHECK(await_outcome(c, call, 13000, "the worker timed out") == SLUICE_E_REFUSED);
    sluice__work__free_unpacked(m, NULL);
}

struct check_outcome {
    int code;
    size_t len;
    char err[ERR_MAX];
    bool done;
};

static void check_done(void *arg, struct work_result *r)
{
    struct check_outcome *x = arg;
    x->code = r->code;
    x->len = r->len;
    err_set(x->err, "%s", r->err);
    x->done = true;
}

struct check_call {
    struct check_outcome *result;
    struct work_call *call;
};

static void check_here(struct lane *l, void *arg)
{
    struct check_call *x = arg;
    x->call = work_check_query(l, NULL, "query", 5, check_done, x->result);
}

static void forget_here(struct lane *l, void *arg)
{
    (void)l;
    work_cancel(((struct check_call *)arg)->call);
}

STORY(a_query_is_checked)
{
    world_open(w, 1);
    struct lane *lane = w->nodes[0].node->shared.lanes[0];
    struct check_outcome nobody = {0}, good = {0}, bad = {0}, unwanted = {0};
    lane_run(lane, check_here, &(struct check_call){&nobody, NULL});
    run_ms(w, 3000);
    CHECK(nobody.done && nobody.code == SLUICE_E_REFUSED &&
          strstr(nobody.err, "no worker") != NULL);
    struct client *worker = dial(w, 0);
    uint64_t wait = poll_work(worker, true);
    lane_run(lane, check_here, &(struct check_call){&good, NULL});
    Sluice__Work *m = await_work(worker, wait);
    CHECK(m->check && client_got(worker, wait)->payload_len == 5);
    finish_work(worker, m->id, "{}");
    CHECK(good.done && good.code == 0 && good.len == 2);
    sluice__work__free_unpacked(m, NULL);
    wait = poll_work(worker, true);
    lane_run(lane, check_here, &(struct check_call){&bad, NULL});
    m = await_work(worker, wait);
    Sluice__WorkDone done = SLUICE__WORK_DONE__INIT;
    done.id = m->id;
    done.code = SLUICE_E_INVALID;
    done.why = TEXT("there is no stream x");
    CHECK(client_await(worker, client_send(worker, FRAME_WORK_DONE, &done, NULL, 0), 1000) != NULL);
    CHECK(bad.done && bad.code == SLUICE_E_INVALID && strcmp(bad.err, done.why) == 0);
    sluice__work__free_unpacked(m, NULL);
    struct check_call x = {&unwanted, NULL};
    wait = poll_work(worker, true);
    lane_run(lane, check_here, &x);
    m = await_work(worker, wait);
    wait = poll_work(worker, true);
    lane_run(lane, forget_here, &x);
    Sluice__Work *end = await_work(worker, wait);
    CHECK(end->ended == m->id && !unwanted.done);
    sluice__work__free_unpacked(m, NULL);
    sluice__work__free_unpacked(end, NULL);
}

/* ---- tickets ---- */

static void make_stream(struct client *admin, const char *name)
{
    struct world *w = admin->w;
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT(name);
    m.shards = 1;
    const struct got *g =
        client_await(admin, client_send(admin, FRAME_STREAM_CREATE, &m, NULL, 0), 15000);
    CHECK(decode(g).code == 0);
    Sluice__StreamReply *r = sluice__stream_reply__unpack(NULL, g->len, g->message);
    memcpy(w->stream_id, r->stream->id.data, 16);
    w->group = r->stream->shards[0]->group;
    sluice__stream_reply__free_unpacked(r, NULL);
    await_leader(w, NO_NODE);
    run_ms(w, 200);
}

/* Opens a connection that authenticates with a ticket. *code receives the result of the
 * handshake. */
static struct client *connect_with_ticket(struct world *w, const char *id, const char *secret,
                                          const char *job, int *code)
{
    static const uint8_t no_tls[HELLO_BINDING];
    uint8_t proof[HELLO_PROOF];
    Sluice__Hello h = SLUICE__HELLO__INIT;
    const struct got *reply;
    h.version_min = h.version_max = 1;
    h.access_key = TEXT(id);
    h.time_ms = env_wall_ms(w->env);
    h.job = TEXT(job);
    hello_proof(id, secret, h.time_ms, no_tls, proof);
    h.proof = (ProtobufCBinaryData){.len = HELLO_PROOF, .data = proof};
    struct client *c = dial_as(w, 0, &h, &reply);
    *code = decode(reply).code;
    return c;
}

#define ALLOW(what, on) \
    "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Action\":" what \
    ",\"Resource\":\"" on "\"}}"

/* Clients of a world with the streams "other" and "mine". The user has full access to "mine" and
 * has sent a statement, which the worker has received as `m`. */
struct ticket_setup {
    struct client *admin, *user, *worker;
    Sluice__Work *m;
};

static struct ticket_setup open_with_ticket(struct world *w)
{
    struct user admin;
    struct ticket_setup t;
    w->tune = auth_on;
    world_open(w, 1);
    t.admin = sign_in_admin(w, &admin);
    make_stream(t.admin, "other");
    make_stream(t.admin, "mine");
    struct user user = make_user(t.admin, "user");
    set_policy(t.admin, "mine", ALLOW("\"*\"", "arn:aws:kinesis:*:*:stream/mine"), "user");
    set_policy(t.admin, "run", ALLOW("\"kinesisanalytics:RunStatement\"", "*"), "user");
    t.user = sign_in_user(w, &user);
    t.worker = sign_in_user(w, &admin);
    uint64_t wait = poll_work(t.worker, true);
    send_statement(t.user, "SELECT 1", 20000);
    t.m = await_work(t.worker, wait);
    CHECK(t.m->statement != NULL && ticket_has_prefix(t.m->access_key));
    return t;
}

STORY(a_ticket_reads_what_its_user_may_read)
{
    struct ticket_setup t = open_with_ticket(w);
    int code;
    CHECK(put(t.user, NULL, 0, 3).code == 0);
    struct client *c = connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == 0 && fetch(c, 0, 0).code == 0 &&
          position(c, SLUICE__POSITION__KIND__LATEST, "").code == 0);
    Sluice__StreamDescribe describe = SLUICE__STREAM_DESCRIBE__INIT;
    describe.name = TEXT("mine");
    CHECK(request_code(c, FRAME_STREAM_DESCRIBE, &describe) == 0);
    describe.name = TEXT("other");
    CHECK(request_code(c, FRAME_STREAM_DESCRIBE, &describe) == SLUICE_E_DENIED);
    /* the current policies apply */
    set_policy(t.admin, "mine", ALLOW("\"kinesis:PutRecords\"", "*"), NULL);
    CHECK(fetch(c, 0, 0).code == SLUICE_E_DENIED);
    sluice__work__free_unpacked(t.m, NULL);
}

/* A ticket allows only reading, even though its user has full access to the stream. */
STORY(a_ticket_is_good_for_nothing_else)
{
    struct ticket_setup t = open_with_ticket(w);
    int code;
    char err[ERR_MAX];
    struct client *c = connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == 0 && put(c, NULL, 0, 1).code == SLUICE_E_DENIED);
    for (int kind = FRAME_HELLO + 2; kind <= FRAME_CLIENT_LAST; kind += 2) {
        if (request_of_clients(kind) && !ticket_allows(kind)) {
            CHECK(request_with_error(c, kind, &(Sluice__Empty)SLUICE__EMPTY__INIT, err) ==
                      SLUICE_E_DENIED &&
                  strstr(err, "may only read streams") != NULL);
        }
    }
    connect_with_ticket(w, t.m->access_key, t.m->secret_key, "delivery/logs", &code);
    CHECK(code == SLUICE_E_DENIED); /* a ticket cannot act for a job */
    connect_with_ticket(w, t.m->access_key, "", "", &code);
    CHECK(code == SLUICE_E_UNAUTHENTICATED); /* the ticket's id without its secret is useless */
    for (size_t i = 7; i < strlen(t.m->access_key); i += 40) {
        t.m->access_key[i] = t.m->access_key[i] == 'A' ? 'B' : 'A';
        connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
        CHECK(code == SLUICE_E_UNAUTHENTICATED);
    }
    sluice__work__free_unpacked(t.m, NULL);
}

STORY(a_ticket_ends)
{
    struct ticket_setup t = open_with_ticket(w);
    int code;
    struct client *c = connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == 0);
    run_ms(w, 32000); /* the statement's 20 s plus the worker's grace period */
    CHECK(c->ended);
    connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == SLUICE_E_UNAUTHENTICATED);
    sluice__work__free_unpacked(t.m, NULL);
}

STORY(a_ticket_ends_with_its_user)
{
    struct ticket_setup t = open_with_ticket(w);
    int code;
    struct client *c = connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == 0);
    user_change(t.admin, SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, "user");
    CHECK(c->ended);
    connect_with_ticket(w, t.m->access_key, t.m->secret_key, "", &code);
    CHECK(code == SLUICE_E_UNAUTHENTICATED);
    sluice__work__free_unpacked(t.m, NULL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_statement_meets_a_worker),
        cmocka_unit_test(bounds_of_statements),
        cmocka_unit_test(callers_and_workers_go),
        cmocka_unit_test(a_silent_worker),
        cmocka_unit_test(a_query_is_checked),
        cmocka_unit_test(a_ticket_reads_what_its_user_may_read),
        cmocka_unit_test(a_ticket_is_good_for_nothing_else),
        cmocka_unit_test(a_ticket_ends),
        cmocka_unit_test(a_ticket_ends_with_its_user),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
