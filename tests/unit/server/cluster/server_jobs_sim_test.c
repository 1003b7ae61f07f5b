/* Jobs and connections on simulated nodes: whose rights a job has, who is told its secrets, and that its
 * hidden streams come and go with it, whoever dies on the way. */
#include "tests/unit/server/cluster/server_users_fixture.h"

#include "proto/job.h"
#include "proto/util/err.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

static const char creators[] =
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":[\"firehose:*\","
    "\"sluice:UseConnection\"],\"Resource\":\"*\"},{\"Effect\":\"Allow\",\"Action\":\"kinesis:*\","
    "\"Resource\":\"arn:aws:kinesis:us-east-1:000000000000:stream/orders\"}]}";
static const char workers[] = "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\","
                              "\"Action\":\"sluice:RunJobs\",\"Resource\":\"*\"}}";

/* ---- requests ---- */

static int change_why(struct client *c, Sluice__JobChange__Change what, const char *name,
                      const char *stream, char why[ERR_MAX])
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    Sluice__DeliveryObjects objects = SLUICE__DELIVERY_OBJECTS__INIT;
    objects.bucket = TEXT("bucket");
    d.to = SLUICE__CONNECTION__KIND__S3;
    d.objects = &objects;
    job.kind = SLUICE__JOB_KIND__DELIVERY;
    job.name = TEXT(name);
    job.stream = TEXT(stream);
    job.delivery = &d;
    m.change = what;
    m.job = &job;
    return ask_why(c, FRAME_JOB_CHANGE, &m, why);
}

static int change(struct client *c, Sluice__JobChange__Change what, const char *name,
                  const char *stream)
{
    return change_why(c, what, name, stream, NULL);
}

static int connection(struct client *c, Sluice__ConnectionChange__Change what, const char *name,
                      const char *secret)
{
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = TEXT(name);
    x.kind = SLUICE__CONNECTION__KIND__S3;
    x.address = TEXT("https://store:9000");
    x.user = TEXT("key");
    x.secret = TEXT(secret);
    m.change = what;
    m.connection = &x;
    return ask(c, FRAME_CONNECTION_CHANGE, &m);
}

static uint64_t delivery_ask(struct client *c, const char *name)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = SLUICE__JOB_KIND__DELIVERY;
    m.name = TEXT(name);
    return client_send(c, FRAME_JOB_LIST, &m, NULL, 0);
}

static Sluice__JobListReply *delivery_told(struct client *c, uint64_t asked)
{
    const struct got *g = client_await(c, asked, 5000);
    Sluice__JobListReply *r = sluice__job_list_reply__unpack(NULL, g->len, g->message);
    CHECK(r != NULL && r->n_jobs == 1);
    return r;
}

static Sluice__JobListReply *delivery(struct client *c, const char *name)
{
    return delivery_told(c, delivery_ask(c, name));
}

static void create_as(struct client *c, const char *name)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT(name);
    m.shards = 1;
    CHECK(ask(c, FRAME_STREAM_CREATE, &m) == 0);
}

/* The task, or NULL with the code. */
static Sluice__JobTaskReply *task(struct client *c, const char *name, int *code)
{
    Sluice__JobTask m = SLUICE__JOB_TASK__INIT;
    m.kind = SLUICE__JOB_KIND__DELIVERY;
    m.name = TEXT(name);
    for (unsigned i = 0; i < 100; i++) {
        const struct got *g = client_await(c, client_send(c, FRAME_JOB_TASK, &m, NULL, 0), 15000);
        *code = decode(g).code;
        if (*code != SLUICE_E_NOT_READY) {
            return *code == 0 ? sluice__job_task_reply__unpack(NULL, g->len, g->message) : NULL;
        }
        run_ms(c->w, 100);
    }
    CHECK(!"the job's streams are there");
    return NULL;
}

/* A connection of this user that acts for the job. */
static struct client *act(struct world *w, const struct user *u, const char *job, int *code,
                          char why[ERR_MAX])
{
    uint8_t proof[HELLO_PROOF];
    Sluice__Hello h = hello_of(u, env_wall_ms(w->env), proof);
    const struct got *told;
    h.job = TEXT(job);
    struct client *c = dial_as(w, 0, &h, &told);
    *code = decode(told).code;
    if (told->kind == FRAME_ERROR && why != NULL) {
        Sluice__Error *e = sluice__error__unpack(NULL, told->len, told->message);
        err_set(why, "%s", e->message);
        sluice__error__free_unpacked(e, NULL);
    }
    return c;
}

static const struct map_stream *stream(struct world *w, unsigned node, const char *name)
{
    return cluster_map_stream(w->nodes[node].node->map, "000000000000", name);
}

static bool await_streams(struct world *w, unsigned node, bool there)
{
    for (unsigned i = 0; i < 300; i++) {
        const struct map_stream *a = stream(w, node, "@delivery:logs"),
                                *d = stream(w, node, ">logs");
        bool active =
            a != NULL && d != NULL && a->status == STREAM_ACTIVE && d->status == STREAM_ACTIVE;
        if (there ? active : a == NULL && d == NULL) {
            return true;
        }
        run_ms(w, 100);
    }
    return false;
}

/* ---- stories ---- */

STORY(a_job_has_the_rights_of_its_owner)
{
    w->tune = auth_on;
    world_open(w, 1);
    struct user admin;
    struct client *a = admin_in(w, &admin);
    create_as(a, "orders");
    create_as(a, "other");
    struct user owner = make_user(a, "owner"), worker = make_user(a, "worker");
    policy(a, "creators", creators, "owner");
    policy(a, "workers", workers, "worker");
    CHECK(connection(a, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "store", "s3cret") == 0);
    struct client *o = user_in(w, &owner), *plain = user_in(w, &worker);
    CHECK(connection(o, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "mine", "x") == SLUICE_E_DENIED);
    CHECK(change(plain, CHANGE(CREATE), "logs", "orders") == SLUICE_E_DENIED);
    CHECK(change(o, CHANGE(CREATE), "logs", "never") == SLUICE_E_NOT_FOUND);
    CHECK(change(o, CHANGE(CREATE), "logs", "orders") == 0);

    /* Secrets are for who acts for the job: not for its owner, an administrator or a worker as such. */
    int code;
    char why[ERR_MAX];
    CHECK(task(o, "logs", &code) == NULL && code == SLUICE_E_DENIED);
    CHECK(task(a, "logs", &code) == NULL && code == SLUICE_E_DENIED);
    CHECK(task(plain, "logs", &code) == NULL && code == SLUICE_E_DENIED);
    act(w, &owner, "delivery/logs", &code, why); /* he may not run jobs */
    CHECK(code == SLUICE_E_DENIED && strstr(why, "sluice:RunJobs") != NULL);
    struct client *c = act(w, &worker, "delivery/logs", &code, NULL);
    CHECK(code == 0);
    Sluice__JobTaskReply *t = task(c, "logs", &code);
    CHECK(t != NULL && t->n_connections == 1 && strcmp(t->connections[0]->secret, "s3cret") == 0);
    CHECK(strcmp(t->region, "us-east-1") == 0); /* the cluster's, for ARNs */
    CHECK(strcmp(t->job->delivery->connection, "store") == 0 && t->connections[0]->sealed.len == 0);
    sluice__job_task_reply__free_unpacked(t, NULL);

    /* The owner's rights, those to its own application, and nothing of the worker's. */
    Sluice__StreamDescribe d = SLUICE__STREAM_DESCRIBE__INIT;
    d.name = TEXT("orders");
    CHECK(ask(c, FRAME_STREAM_DESCRIBE, &d) == 0 &&
          ask(plain, FRAME_STREAM_DESCRIBE, &d) == SLUICE_E_DENIED);
    d.name = TEXT("other");
    CHECK(ask(c, FRAME_STREAM_DESCRIBE, &d) == SLUICE_E_DENIED);
    d.name = TEXT("@delivery:logs");
    CHECK(ask(c, FRAME_STREAM_DESCRIBE, &d) == 0 &&
          ask(o, FRAME_STREAM_DESCRIBE, &d) == 0 && /* he may look at his delivery */
          ask(plain, FRAME_STREAM_DESCRIBE, &d) == SLUICE_E_DENIED);
    Sluice__JobList all = SLUICE__JOB_LIST__INIT;
    all.all_accounts = true;
    CHECK(ask(plain, FRAME_JOB_LIST, &all) == 0 && ask(c, FRAME_JOB_LIST, &all) == SLUICE_E_DENIED);

    /* By today's policies; and with the owner the job loses all. */
    Sluice__AccessChange off = SLUICE__ACCESS_CHANGE__INIT;
    off.kind = SLUICE__ACCESS_CHANGE__KIND__DETACH;
    off.user = TEXT("owner");
    off.policy = TEXT("creators");
    CHECK(ask(a, FRAME_ACCESS_CHANGE, &off) == 0);
    run_ms(w, 200);
    d.name = TEXT("orders");
    CHECK(ask(c, FRAME_STREAM_DESCRIBE, &d) == SLUICE_E_DENIED && !c->ended);
    user_change(a, SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, "owner");
    run_ms(w, 2000);
    CHECK(c->ended);
    act(w, &worker, "delivery/logs", &code, why);
    CHECK(code == SLUICE_E_DENIED && strstr(why, "owner") != NULL);
    Sluice__JobListReply *r = delivery(a, "logs");
    CHECK(strstr(r->jobs[0]->trouble, "user owner, was deleted or disabled") != NULL);
    sluice__job_list_reply__free_unpacked(r, NULL);

    /* Another user who updates it becomes its owner. */
    CHECK(change(a, CHANGE(UPDATE), "logs", "") == 0);
    run_ms(w, 200);
    c = act(w, &worker, "delivery/logs", &code, NULL);
    CHECK(code == 0);
    user_change(a, SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, "worker");
    run_ms(w, 2000);
    CHECK(c->ended);
}

/* No answer but a task has a secret, and neither has the log. */
STORY(secrets_stay_in_the_cluster)
{
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "store", "do-not-tell") == 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__UPDATE, "store", "") ==
          0); /* keeps it */
    Sluice__ConnectionList list = SLUICE__CONNECTION_LIST__INIT;
    CHECK(ask(c, FRAME_CONNECTION_LIST, &list) == 0);
    for (unsigned i = 0; i < c->n_got; i++) {
        CHECK(memmem(c->got[i].message, c->got[i].len, "do-not-tell", 11) == NULL);
    }
    const struct access_object *o =
        access_state_find(w->nodes[0].node->map->jobs, ACCESS_CONNECTION, "000000000000", "store");
    CHECK(o != NULL && memmem(o->body, o->n, "do-not-tell", 11) == NULL);
    CHECK(change(c, CHANGE(CREATE), "logs", "") == 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__DELETE, "store", "") == SLUICE_E_IN_USE);
    CHECK(change(c, CHANGE(DELETE), "logs", "") == 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__DELETE, "store", "") == 0);
}

/* Whoever leads the controller makes and deletes what a job needs; a repeated request does one thing. */
STORY(hidden_streams_come_and_go)
{
    world_open(w, 3);
    struct client *c = dial(w, 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "store", "x") == 0);
    CHECK(change(c, CHANGE(CREATE), "logs", "") == 0);
    unsigned leads = controller_leader_node(w->nodes[0].node->controller) - 1;
    node_down(w, leads, SIM_CRASH_KILL);
    unsigned other = (leads + 1) % 3;
    CHECK(await_streams(w, other, true));
    node_up(w, leads);
    run_ms(w, 3000);
    c = dial(w, other);
    Sluice__StreamDelete gone = SLUICE__STREAM_DELETE__INIT;
    gone.name = TEXT(">logs"); /* not by hand */
    CHECK(ask(c, FRAME_STREAM_DELETE, &gone) == SLUICE_E_NOT_FOUND);
    Sluice__StreamList list = SLUICE__STREAM_LIST__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_LIST, &list, NULL, 0), 5000);
    Sluice__StreamListReply *r = sluice__stream_list_reply__unpack(NULL, g->len, g->message);
    CHECK(r != NULL && r->n_streams == 0);
    sluice__stream_list_reply__free_unpacked(r, NULL);
    CHECK(change(c, CHANGE(PAUSE), "logs", "") == 0 && change(c, CHANGE(PAUSE), "logs", "") == 0);
    CHECK(change(c, CHANGE(DELETE), "logs", "") == 0);
    leads = controller_leader_node(w->nodes[other].node->controller) - 1;
    node_down(w, leads, SIM_CRASH_KILL);
    other = (leads + 1) % 3;
    CHECK(await_streams(w, other, false));
    for (unsigned i = 0; i < 100 && access_state_find(w->nodes[other].node->map->jobs, ACCESS_JOB,
                                                      "000000000000", "delivery:logs") != NULL;
         i++) {
        run_ms(w, 100);
    }
    CHECK(change(dial(w, other), CHANGE(UPDATE), "logs", "") == SLUICE_E_NOT_FOUND);
}

/* Who changes a job reads it first, perhaps from a node that has not heard of the last change yet. */
STORY(whoever_is_asked_knows_the_last_change)
{
    world_open(w, 3);
    struct client *all[3];
    for (unsigned i = 0; i < 3; i++) {
        all[i] = dial(w, i);
    }
    CHECK(connection(all[0], SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "store", "x") == 0);
    CHECK(change(all[0], CHANGE(CREATE), "logs", "") == 0 && await_streams(w, 0, true));
    for (unsigned i = 0; i < 12; i++) {
        bool paused = i % 2 == 0;
        CHECK(change(all[i % 3], paused ? CHANGE(PAUSE) : CHANGE(RESUME), "logs", "") == 0);
        Sluice__JobListReply *r = delivery(all[(i + 1 + i / 3 % 2) % 3], "logs");
        CHECK(r->jobs[0]->paused == paused);
        sluice__job_list_reply__free_unpacked(r, NULL);
    }

    /* Not even one that still takes itself for the leader tells what is over. */
    unsigned was = controller_leader_node(w->nodes[0].node->controller) - 1;
    cut_off(w, was, true);
    CHECK(change(all[(was + 1) % 3], CHANGE(PAUSE), "logs", "") == 0);
    uint64_t asked = delivery_ask(all[was], "logs");
    run_ms(w, 200);
    cut_off(w, was, false);
    Sluice__JobListReply *r = delivery_told(all[was], asked);
    CHECK(r->jobs[0]->paused);
    sluice__job_list_reply__free_unpacked(r, NULL);

    /* Without a leader it is told what was heard. */
    node_down(w, (was + 1) % 3, SIM_CRASH_KILL);
    node_down(w, (was + 2) % 3, SIM_CRASH_KILL);
    r = delivery(all[was], "logs");
    CHECK(r->jobs[0]->paused);
    sluice__job_list_reply__free_unpacked(r, NULL);
}

static void short_year(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 100000; /* the longest retention is over in 316 s */
    s->direct_bytes = 1 << 20;
    snprintf(s->limits, sizeof s->limits, "off");
}

static int trim_to(struct client *c, uint64_t offset)
{
    Sluice__DirectTrim m = SLUICE__DIRECT_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.offset = offset;
    return ask(c, FRAME_DIRECT_TRIM, &m);
}

/* Nothing acknowledged goes before it is delivered, however long that takes; so at a bound there
 * is no more room. */
STORY(direct_puts_wait_for_their_delivery)
{
    w->tune = short_year;
    world_open(w, 1);
    struct client *c = dial(w, 0);
    CHECK(connection(c, SLUICE__CONNECTION_CHANGE__CHANGE__CREATE, "store", "x") == 0);
    CHECK(change(c, CHANGE(CREATE), "logs", "") == 0 && await_streams(w, 0, true));
    const struct map_stream *s = stream(w, 0, ">logs");
    memcpy(w->stream_id, s->id, 16);
    w->group = s->shards[0].group;
    await_leader(w, NO_NODE);
    c = dial(w, 0);
    CHECK(put(c, NULL, 0, 5).code == 0);
    run_ms(w, 700000);
    c = dial(w, 0);
    CHECK(put(c, NULL, 0, 1).code == 0); /* the log's time goes on */
    run_ms(w, 10000);
    CHECK(position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 0);

    struct answer a = {0};
    for (unsigned i = 0; i < 40 && a.code == 0; i++) {
        a = decode(client_await(c, put_send_as(c, NULL, 0, 1, 100000, false), 5000));
    }
    CHECK(a.code == SLUICE_E_NO_SPACE);
    CHECK(trim_to(c, 6) == SLUICE_E_DENIED); /* nobody but the delivery's worker knows */
    Sluice__Hello h = SLUICE__HELLO__INIT;
    const struct got *told;
    h.version_min = h.version_max = 1;
    h.job = TEXT("delivery/logs");
    struct client *worker = dial_as(w, 0, &h, &told);
    CHECK(decode(told).code == 0 && trim_to(worker, 3) == 0);
    run_ms(w, 1000);
    CHECK(position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 3);
    CHECK(trim_to(worker, UINT64_MAX) == 0);
    run_ms(w, 1000);
    CHECK(put(c, NULL, 0, 1).code == 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_job_has_the_rights_of_its_owner),
        cmocka_unit_test(secrets_stay_in_the_cluster),
        cmocka_unit_test(hidden_streams_come_and_go),
        cmocka_unit_test(whoever_is_asked_knows_the_last_change),
        cmocka_unit_test(direct_puts_wait_for_their_delivery),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
