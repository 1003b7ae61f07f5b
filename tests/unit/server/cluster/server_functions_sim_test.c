/* Tests functions and mappings on simulated nodes: authorization, who can see a function's
 * environment, and a mapping whose function is deleted. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#include "proto/job.h"
#include "proto/util/err.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

static const char makers[] =
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":["
    "\"lambda:CreateFunction\",\"lambda:GetFunction\",\"lambda:UpdateFunctionConfiguration\"],"
    "\"Resource\":\"arn:aws:lambda:us-east-1:000000000000:function:mine*\"}]}";
static const char mappers[] =
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":["
    "\"lambda:*EventSourceMapping*\"],\"Resource\":\"*\"}]}";
static const char callers[] =
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":"
    "\"lambda:InvokeFunction\","
    "\"Resource\":\"arn:aws:lambda:us-east-1:000000000000:function:mine\"}]}";
static const char workers[] = "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\","
                              "\"Action\":\"sluice:RunJobs\",\"Resource\":\"*\"}}";

/* ---- requests ---- */

static int send_change(struct client *c, Sluice__JobChange *m, Sluice__JobInfo *job,
                       Sluice__JobKind kind, const char *name, char err[ERR_MAX])
{
    job->kind = kind;
    job->name = TEXT(name);
    m->job = job;
    return request_with_error(c, FRAME_JOB_CHANGE, m, err);
}

static int change_function(struct client *c, Sluice__JobChange__Change what, const char *name,
                           const char *secret)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Function f = SLUICE__FUNCTION__INIT;
    Sluice__Tag variable = SLUICE__TAG__INIT, *environment[] = {&variable};
    variable.key = TEXT("PASSWORD");
    variable.value = TEXT(secret);
    f.runtime = TEXT("python3.12");
    f.handler = TEXT("app.handler");
    f.environment = environment;
    f.n_environment = secret[0] != '\0';
    m.change = what;
    job.function = &f;
    return send_change(c, &m, &job, SLUICE__JOB_KIND__FUNCTION, name, NULL);
}

static int code(struct client *c, const char *name)
{
    static uint8_t hash[32] = {7};
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Function f = SLUICE__FUNCTION__INIT;
    Sluice__FunctionCode code = SLUICE__FUNCTION_CODE__INIT;
    code.sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    code.size = 100;
    f.code = &code;
    m.change = CHANGE(CODE);
    job.function = &f;
    return send_change(c, &m, &job, SLUICE__JOB_KIND__FUNCTION, name, NULL);
}

static int delete_job(struct client *c, Sluice__JobKind kind, const char *name, bool force,
                      char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    m.change = CHANGE(DELETE);
    m.force = force;
    return send_change(c, &m, &job, kind, name, err);
}

static int mapping(struct client *c, Sluice__JobChange__Change what, const char *of,
                   char err[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Mapping mapping = SLUICE__MAPPING__INIT;
    mapping.function = TEXT(of);
    m.change = what;
    job.mapping = &mapping;
    job.stream = TEXT("orders");
    return send_change(c, &m, &job, SLUICE__JOB_KIND__MAPPING, "m", err);
}

static Sluice__JobInfo *describe_function(struct client *c, const char *name,
                                          Sluice__JobListReply **r)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = SLUICE__JOB_KIND__FUNCTION;
    m.name = TEXT(name);
    const struct got *g = client_await(c, client_send(c, FRAME_JOB_LIST, &m, NULL, 0), 15000);
    CHECK(g->kind == FRAME_JOB_LIST_REPLY);
    *r = sluice__job_list_reply__unpack(NULL, g->len, g->message);
    return (*r)->jobs[0];
}

/* Requests a job's task, retrying while the node is not ready. Returns the result code, with the
 * reply frame in *got and any error message in `err`. */
static int request_task(struct client *c, Sluice__JobKind kind, const char *name, char err[ERR_MAX],
                        const struct got **got)
{
    Sluice__JobTask m = SLUICE__JOB_TASK__INIT;
    m.kind = kind;
    m.name = TEXT(name);
    for (unsigned i = 0; i < 100; i++) {
        *got = client_await(c, client_send(c, FRAME_JOB_TASK, &m, NULL, 0), 15000);
        int result = decode(*got).code;
        if (result != SLUICE_E_NOT_READY) {
            if ((*got)->kind == FRAME_ERROR) {
                Sluice__Error *e = sluice__error__unpack(NULL, (*got)->len, (*got)->message);
                err_set(err, "%s", e->message);
                sluice__error__free_unpacked(e, NULL);
            }
            return result;
        }
        run_ms(c->w, 100);
    }
    return -1;
}

/* Opens a connection on which user `u` acts for the job. */
static struct client *connect_as_job(struct world *w, const struct user *u, const char *job)
{
    uint8_t proof[HELLO_PROOF];
    for (unsigned i = 0; i < 50; i++) {
        Sluice__Hello h = hello_of(u, env_wall_ms(w->env), proof);
        const struct got *reply;
        h.job = TEXT(job);
        struct client *c = dial_as(w, 0, &h, &reply);
        if (decode(reply).code == 0) {
            return c;
        }
        run_ms(w, 100);
    }
    CHECK(!"a worker can act for the job");
    return NULL;
}

static void create_orders(struct client *c)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("orders");
    m.shards = 1;
    CHECK(request_code(c, FRAME_STREAM_CREATE, &m) == 0);
}

/* ---- test cases ---- */

STORY(rights_are_those_of_lambda)
{
    w->tune = auth_on;
    world_open(w, 1);
    struct user admin;
    struct client *a = sign_in_admin(w, &admin);
    create_orders(a);
    struct user maker = make_user(a, "maker"), mapper = make_user(a, "mapper"),
                worker = make_user(a, "worker");
    set_policy(a, "makers", makers, "maker");
    set_policy(a, "mappers", mappers, "mapper");
    set_policy(a, "workers", workers, "worker");
    struct client *c = sign_in_user(w, &maker), *m = sign_in_user(w, &mapper);
    CHECK(change_function(c, CHANGE(CREATE), "other", "") == SLUICE_E_DENIED);
    CHECK(change_function(c, CHANGE(CREATE), "mine", "") == 0);
    CHECK(change_function(c, CHANGE(UPDATE), "mine", "") == 0);
    CHECK(code(c, "mine") == 0); /* the first upload is part of creating the function */
    CHECK(code(c, "mine") == SLUICE_E_DENIED); /* later uploads need lambda:UpdateFunctionCode */
    CHECK(code(a, "mine") == 0);
    CHECK(delete_job(c, SLUICE__JOB_KIND__FUNCTION, "mine", true, NULL) == SLUICE_E_DENIED);

    /* A mapping invokes the function with its owner's current permissions. */
    char err[ERR_MAX];
    CHECK(mapping(m, CHANGE(CREATE), "mine", err) == SLUICE_E_DENIED);
    CHECK(strstr(err, "lambda:InvokeFunction") != NULL);
    set_policy(a, "callers", callers, "mapper");
    CHECK(mapping(m, CHANGE(CREATE), "none", err) == SLUICE_E_DENIED ||
          strstr(err, "there is no function none") != NULL);
    CHECK(mapping(m, CHANGE(CREATE), "mine", err) == 0);
    struct client *job = connect_as_job(w, &worker, "mapping/m");
    const struct got *got;
    CHECK(request_task(job, SLUICE__JOB_KIND__MAPPING, "m", err, &got) == 0);
    Sluice__AccessChange off = SLUICE__ACCESS_CHANGE__INIT;
    off.kind = SLUICE__ACCESS_CHANGE__KIND__DETACH;
    off.user = TEXT("mapper");
    off.policy = TEXT("callers");
    CHECK(request_code(a, FRAME_ACCESS_CHANGE, &off) == 0);
    run_ms(w, 200);
    CHECK(request_task(job, SLUICE__JOB_KIND__MAPPING, "m", err, &got) == SLUICE_E_DENIED);
}

/* A function's environment is visible to its workers and to users who may describe it, but is
 * encrypted in the log. */
STORY(an_environment_is_sealed)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(change_function(c, CHANGE(CREATE), "f", "do-not-tell") == 0);
    const struct access_object *o =
        access_state_find(w->nodes[0].node->map->jobs, ACCESS_JOB, "000000000000", "function:f");
    CHECK(o != NULL && memmem(o->body, o->n, "do-not-tell", 11) == NULL);
    Sluice__JobListReply *r;
    Sluice__JobInfo *f = describe_function(c, "f", &r);
    CHECK(f->function->n_environment == 1 && f->function->environment_sealed.len == 0);
    CHECK(strcmp(f->function->environment[0]->value, "do-not-tell") == 0);
    sluice__job_list_reply__free_unpacked(r, NULL);

    Sluice__JobList all = SLUICE__JOB_LIST__INIT;
    all.all_accounts = true;
    const struct got *got = client_await(c, client_send(c, FRAME_JOB_LIST, &all, NULL, 0), 5000);
    CHECK(got->kind == FRAME_JOB_LIST_REPLY);
    CHECK(memmem(got->message, got->len, "do-not-tell", 11) == NULL);

    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = 1;
    h.job = TEXT("function/f");
    struct client *worker = dial_as(w, 0, &h, &got);
    char err[ERR_MAX];
    CHECK(request_task(worker, SLUICE__JOB_KIND__FUNCTION, "f", err, &got) == 0);
    CHECK(memmem(got->message, got->len, "do-not-tell", 11) != NULL);

    CHECK(code(c, "f") == 0); /* a code upload keeps the environment */
    CHECK(change_function(c, CHANGE(UPDATE), "f", "other") == 0);
    f = describe_function(c, "f", &r);
    CHECK(strcmp(f->function->environment[0]->value, "other") == 0);
    /* an update keeps the code */
    CHECK(f->function->code != NULL && f->function->code->size == 100);
    sluice__job_list_reply__free_unpacked(r, NULL);
}

/* Deleting a function that a mapping uses needs `force`. The mapping then reports why it is
 * stuck. */
STORY(a_function_that_is_called)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    char err[ERR_MAX];
    create_orders(c);
    CHECK(mapping(c, CHANGE(CREATE), "f", err) == SLUICE_E_NOT_FOUND);
    CHECK(strcmp(err, "there is no function f") == 0);
    CHECK(change_function(c, CHANGE(CREATE), "f", "") == 0 &&
          mapping(c, CHANGE(CREATE), "f", err) == 0);
    CHECK(delete_job(c, SLUICE__JOB_KIND__FUNCTION, "f", false, err) == SLUICE_E_IN_USE);
    CHECK(strstr(err, "mapping:m") != NULL);
    CHECK(delete_job(c, SLUICE__JOB_KIND__FUNCTION, "f", true, err) == 0);
    Sluice__Hello h = SLUICE__HELLO__INIT;
    const struct got *got;
    h.version_min = h.version_max = 1;
    h.job = TEXT("mapping/m");
    struct client *worker = dial_as(w, 0, &h, &got);
    CHECK(request_task(worker, SLUICE__JOB_KIND__MAPPING, "m", err, &got) == SLUICE_E_NOT_FOUND);
    CHECK(strcmp(err, "there is no function f") == 0);
}

static int trim_to(struct client *c, const struct map_stream *s, uint64_t offset)
{
    uint8_t id[16];
    Sluice__DirectTrim m = SLUICE__DIRECT_TRIM__INIT;
    memcpy(id, s->id, sizeof id);
    m.stream_id = (ProtobufCBinaryData){.len = sizeof id, .data = id};
    m.offset = offset;
    return request_code(c, FRAME_DIRECT_TRIM, &m);
}

/* A function's code is stored in a hidden stream, which only its workers may trim and which is
 * deleted with the function. */
STORY(code_has_a_stream)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(change_function(c, CHANGE(CREATE), "f", "") == 0);
    const struct map_stream *s = NULL;
    for (unsigned i = 0; i < 100 && (s == NULL || s->status != STREAM_ACTIVE); i++) {
        run_ms(w, 100);
        s = cluster_map_stream(w->nodes[0].node->map, "000000000000", ">function:f");
    }
    CHECK(s != NULL && s->n_shards == 1 && !s->on_demand && s->settings.limits_off);
    memcpy(w->stream_id, s->id, 16);
    w->group = s->shards[0].group;
    await_leader(w, NO_NODE);
    CHECK(put(c, NULL, 0, 5).code == 0);
    CHECK(trim_to(c, s, 3) == SLUICE_E_DENIED);
    Sluice__Hello h = SLUICE__HELLO__INIT;
    const struct got *reply;
    h.version_min = h.version_max = 1;
    h.job = TEXT("function/f");
    CHECK(trim_to(dial_as(w, 0, &h, &reply), s, 3) == 0);
    run_ms(w, 1000);
    CHECK(position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 3);
    CHECK(delete_job(c, SLUICE__JOB_KIND__FUNCTION, "f", false, NULL) == 0);
    for (unsigned i = 0; i < 100 && s != NULL; i++) {
        run_ms(w, 100);
        s = cluster_map_stream(w->nodes[0].node->map, "000000000000", ">function:f");
    }
    CHECK(s == NULL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rights_are_those_of_lambda),
        cmocka_unit_test(an_environment_is_sealed),
        cmocka_unit_test(a_function_that_is_called),
        cmocka_unit_test(code_has_a_stream),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
