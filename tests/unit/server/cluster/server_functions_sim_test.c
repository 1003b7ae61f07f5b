/* Functions and mappings on simulated nodes: who may do what with them, who sees their environment, and
 * what becomes of a mapping without its function. */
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
                       Sluice__JobKind kind, const char *name, char why[ERR_MAX])
{
    job->kind = kind;
    job->name = TEXT(name);
    m->job = job;
    return ask_why(c, FRAME_JOB_CHANGE, m, why);
}

static int function(struct client *c, Sluice__JobChange__Change what, const char *name,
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

static int drop(struct client *c, Sluice__JobKind kind, const char *name, bool force,
                char why[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    m.change = CHANGE(DELETE);
    m.force = force;
    return send_change(c, &m, &job, kind, name, why);
}

static int mapping(struct client *c, Sluice__JobChange__Change what, const char *of,
                   char why[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Mapping mapping = SLUICE__MAPPING__INIT;
    mapping.function = TEXT(of);
    m.change = what;
    job.mapping = &mapping;
    job.stream = TEXT("orders");
    return send_change(c, &m, &job, SLUICE__JOB_KIND__MAPPING, "m", why);
}

static Sluice__JobInfo *described(struct client *c, const char *name, Sluice__JobListReply **r)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = SLUICE__JOB_KIND__FUNCTION;
    m.name = TEXT(name);
    const struct got *g = client_await(c, client_send(c, FRAME_JOB_LIST, &m, NULL, 0), 15000);
    CHECK(g->kind == FRAME_JOB_LIST_REPLY);
    *r = sluice__job_list_reply__unpack(NULL, g->len, g->message);
    return (*r)->jobs[0];
}

/* The first answer that is not "in a moment". why: of an error; *got: the frame. */
static int task(struct client *c, Sluice__JobKind kind, const char *name, char why[ERR_MAX],
                const struct got **got)
{
    Sluice__JobTask m = SLUICE__JOB_TASK__INIT;
    m.kind = kind;
    m.name = TEXT(name);
    for (unsigned i = 0; i < 100; i++) {
        *got = client_await(c, client_send(c, FRAME_JOB_TASK, &m, NULL, 0), 15000);
        int answer = decode(*got).code;
        if (answer != SLUICE_E_NOT_READY) {
            if ((*got)->kind == FRAME_ERROR) {
                Sluice__Error *e = sluice__error__unpack(NULL, (*got)->len, (*got)->message);
                err_set(why, "%s", e->message);
                sluice__error__free_unpacked(e, NULL);
            }
            return answer;
        }
        run_ms(c->w, 100);
    }
    return -1;
}

/* A connection of this user that acts for the job. */
static struct client *act(struct world *w, const struct user *u, const char *job)
{
    uint8_t proof[HELLO_PROOF];
    for (unsigned i = 0; i < 50; i++) {
        Sluice__Hello h = hello_of(u, env_wall_ms(w->env), proof);
        const struct got *told;
        h.job = TEXT(job);
        struct client *c = dial_as(w, 0, &h, &told);
        if (decode(told).code == 0) {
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
    CHECK(ask(c, FRAME_STREAM_CREATE, &m) == 0);
}

/* ---- stories ---- */

STORY(rights_are_those_of_lambda)
{
    w->tune = auth_on;
    world_open(w, 1);
    struct user admin;
    struct client *a = admin_in(w, &admin);
    create_orders(a);
    struct user maker = make_user(a, "maker"), mapper = make_user(a, "mapper"),
                worker = make_user(a, "worker");
    policy(a, "makers", makers, "maker");
    policy(a, "mappers", mappers, "mapper");
    policy(a, "workers", workers, "worker");
    struct client *c = user_in(w, &maker), *m = user_in(w, &mapper);
    CHECK(function(c, CHANGE(CREATE), "other", "") == SLUICE_E_DENIED);
    CHECK(function(c, CHANGE(CREATE), "mine", "") == 0);
    CHECK(function(c, CHANGE(UPDATE), "mine", "") == 0);
    CHECK(code(c, "mine") == 0);               /* the first is a part of making it */
    CHECK(code(c, "mine") == SLUICE_E_DENIED); /* another needs lambda:UpdateFunctionCode */
    CHECK(code(a, "mine") == 0);
    CHECK(drop(c, SLUICE__JOB_KIND__FUNCTION, "mine", true, NULL) == SLUICE_E_DENIED);

    /* A mapping calls the function with its owner's rights, as they are now. */
    char why[ERR_MAX];
    CHECK(mapping(m, CHANGE(CREATE), "mine", why) == SLUICE_E_DENIED);
    CHECK(strstr(why, "lambda:InvokeFunction") != NULL);
    policy(a, "callers", callers, "mapper");
    CHECK(mapping(m, CHANGE(CREATE), "none", why) == SLUICE_E_DENIED ||
          strstr(why, "there is no function none") != NULL);
    CHECK(mapping(m, CHANGE(CREATE), "mine", why) == 0);
    struct client *job = act(w, &worker, "mapping/m");
    const struct got *got;
    CHECK(task(job, SLUICE__JOB_KIND__MAPPING, "m", why, &got) == 0);
    Sluice__AccessChange off = SLUICE__ACCESS_CHANGE__INIT;
    off.kind = SLUICE__ACCESS_CHANGE__KIND__DETACH;
    off.user = TEXT("mapper");
    off.policy = TEXT("callers");
    CHECK(ask(a, FRAME_ACCESS_CHANGE, &off) == 0);
    run_ms(w, 200);
    CHECK(task(job, SLUICE__JOB_KIND__MAPPING, "m", why, &got) == SLUICE_E_DENIED);
}

/* Whoever may look at the function sees its environment, and its workers do. The log does not have it. */
STORY(an_environment_is_sealed)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(function(c, CHANGE(CREATE), "f", "do-not-tell") == 0);
    const struct access_object *o =
        access_state_find(w->nodes[0].node->map->jobs, ACCESS_JOB, "000000000000", "function:f");
    CHECK(o != NULL && memmem(o->body, o->n, "do-not-tell", 11) == NULL);
    Sluice__JobListReply *r;
    Sluice__JobInfo *f = described(c, "f", &r);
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
    char why[ERR_MAX];
    CHECK(task(worker, SLUICE__JOB_KIND__FUNCTION, "f", why, &got) == 0);
    CHECK(memmem(got->message, got->len, "do-not-tell", 11) != NULL);

    CHECK(code(c, "f") == 0); /* keeps it */
    CHECK(function(c, CHANGE(UPDATE), "f", "other") == 0);
    f = described(c, "f", &r);
    CHECK(strcmp(f->function->environment[0]->value, "other") == 0);
    CHECK(f->function->code != NULL && f->function->code->size == 100); /* keeps that */
    sluice__job_list_reply__free_unpacked(r, NULL);
}

/* Nobody deletes a function from under a mapping by mistake. Who insists leaves a mapping that says why
 * it is stuck. */
STORY(a_function_that_is_called)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    char why[ERR_MAX];
    create_orders(c);
    CHECK(mapping(c, CHANGE(CREATE), "f", why) == SLUICE_E_NOT_FOUND);
    CHECK(strcmp(why, "there is no function f") == 0);
    CHECK(function(c, CHANGE(CREATE), "f", "") == 0 && mapping(c, CHANGE(CREATE), "f", why) == 0);
    CHECK(drop(c, SLUICE__JOB_KIND__FUNCTION, "f", false, why) == SLUICE_E_IN_USE);
    CHECK(strstr(why, "mapping:m") != NULL);
    CHECK(drop(c, SLUICE__JOB_KIND__FUNCTION, "f", true, why) == 0);
    Sluice__Hello h = SLUICE__HELLO__INIT;
    const struct got *got;
    h.version_min = h.version_max = 1;
    h.job = TEXT("mapping/m");
    struct client *worker = dial_as(w, 0, &h, &got);
    CHECK(task(worker, SLUICE__JOB_KIND__MAPPING, "m", why, &got) == SLUICE_E_NOT_FOUND);
    CHECK(strcmp(why, "there is no function f") == 0);
}

static int trim_to(struct client *c, const struct map_stream *s, uint64_t offset)
{
    uint8_t id[16];
    Sluice__DirectTrim m = SLUICE__DIRECT_TRIM__INIT;
    memcpy(id, s->id, sizeof id);
    m.stream_id = (ProtobufCBinaryData){.len = sizeof id, .data = id};
    m.offset = offset;
    return ask(c, FRAME_DIRECT_TRIM, &m);
}

/* Its code has a stream of its own, which its workers alone trim, and which goes with it. */
STORY(code_has_a_stream)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(function(c, CHANGE(CREATE), "f", "") == 0);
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
    const struct got *told;
    h.version_min = h.version_max = 1;
    h.job = TEXT("function/f");
    CHECK(trim_to(dial_as(w, 0, &h, &told), s, 3) == 0);
    run_ms(w, 1000);
    CHECK(position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 3);
    CHECK(drop(c, SLUICE__JOB_KIND__FUNCTION, "f", false, NULL) == 0);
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
