/* Tests delegated requests: the serving node authorizes the named user, whatever the front end has
 * checked. The test acts as a front end that checks nothing. */
#include "server/access/delegation.h"
#include "server/front/pipe.h"
#include "server/node/node_impl.h"
#include "tests/unit/server/cluster/server_users_fixture.h"

#define ACCOUNT "000000000000"
#define TABLE "arn:aws:dynamodb:us-east-1:" ACCOUNT ":table/"
#define ALLOW(action, resource) \
    "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"" action \
    "\",\"Resource\":\"" resource "\"}}"

static struct client *connect_front(struct world *w, const struct user *as, int *code)
{
    uint8_t proof[HELLO_PROOF];
    Sluice__Hello h = hello_of(as, env_wall_ms(w->env), proof);
    const struct got *reply;
    h.front = true;
    struct client *c = dial_as(w, 0, &h, &reply);
    *code = decode(reply).code;
    return c;
}

static struct client *node_front(struct world *w)
{
    struct lane *l = w->nodes[0].node->shared.lanes[0];
    struct client *c = xcalloc(1, sizeof *c);
    c->w = w;
    c->conn = (struct env_conn){.ops = &client_ops, .user = c};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    front_pipe_attach(&c->conn, l);
    CHECK(env_connect(l->env, &c->conn, "", 0) == 0);
    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = FRAME_VERSION;
    h.front = true;
    CHECK(decode(client_await(c, client_send(c, FRAME_HELLO, &h, NULL, 0), 1000)).code == 0);
    return c;
}

static struct delegation for_user(const char *name, const struct user *u, const char *action,
                                  const char *resource)
{
    struct delegation d = {.caller = {.kind = CALLER_USER, .account = ACCOUNT}};
    snprintf(d.caller.user, sizeof d.caller.user, "%s", name);
    snprintf(d.caller.access_key, sizeof d.caller.access_key, "%s", u->id);
    snprintf(d.action, sizeof d.action, "%s", action);
    snprintf(d.resource, sizeof d.resource, "%s", resource);
    return d;
}

static uint64_t send_for(struct client *c, const struct delegation *d, uint8_t kind, const void *m)
{
    size_t prefix_len, len = protobuf_c_message_get_packed_size(m);
    uint8_t *prefix = delegation_encode(d, NULL, &prefix_len);
    uint8_t *frame = xmalloc(FRAME_HEADER_SIZE + prefix_len + len);
    uint8_t *message = frame + FRAME_HEADER_SIZE;
    memcpy(message, prefix, prefix_len);
    protobuf_c_message_pack(m, message + prefix_len);
    frame_header_encode(frame, kind, ++c->correlation, message, (uint32_t)(prefix_len + len), 0);
    struct client_write *o = xcalloc(1, sizeof *o);
    o->iov = (struct iovec){.iov_base = frame, .iov_len = FRAME_HEADER_SIZE + prefix_len + len};
    o->write.iov = &o->iov;
    o->write.n_iov = 1;
    env_conn_write(&c->conn, &o->write, client_written);
    free(prefix);
    return c->correlation;
}

static int request_for(struct client *c, const struct delegation *d, uint8_t kind, const void *m)
{
    return decode(client_await(c, send_for(c, d, kind, m), 15000)).code;
}

/* Creates a stream or an application and stores its id in the world. Returns the id. */
static ProtobufCBinaryData create(struct client *admin, const char *name)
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
    await_leader(w, NO_NODE);
    run_ms(w, 200);
    return r->stream->id;
}

static struct client *open_cluster(struct world *w)
{
    struct user admin;
    w->tune = auth_on;
    world_open(w, 1);
    return sign_in_admin(w, &admin);
}

STORY(a_front_has_no_permissions_of_its_own)
{
    struct client *admin = open_cluster(w), *front = node_front(w);
    create(admin, "orders");
    Sluice__StreamDescribe describe = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamDelete delete = SLUICE__STREAM_DELETE__INIT;
    describe.name = delete.name = TEXT("orders");
    CHECK(request_code(front, FRAME_STREAM_DESCRIBE, &describe) == 0);
    CHECK(request_code(front, FRAME_STREAM_DELETE, &delete) == SLUICE_E_DENIED);
    CHECK(put(front, NULL, 0, 1).code == SLUICE_E_DENIED);
    CHECK(fetch(front, 0, 0).code == SLUICE_E_DENIED);
    const struct delegation node = {.caller = {.kind = CALLER_NODE, .node = 1}};
    CHECK(request_for(front, &node, FRAME_STREAM_DELETE, &delete) == SLUICE_E_DENIED);
}

STORY(a_user_cannot_act_for_another)
{
    struct client *admin = open_cluster(w);
    struct user bob = make_user(admin, "bob"), ann = make_user(admin, "ann");
    set_policy(admin, "all", ALLOW("*", "*"), "ann");
    Sluice__Fetch read = SLUICE__FETCH__INIT;
    read.stream_id = create(admin, "orders");
    int code;
    connect_front(w, &bob, &code);
    CHECK(code == SLUICE_E_DENIED);
    const struct delegation as_ann = for_user("ann", &ann, "", "");
    CHECK(request_for(sign_in_user(w, &bob), &as_ann, FRAME_FETCH, &read) == SLUICE_E_DENIED);
    CHECK(request_for(node_front(w), &as_ann, FRAME_FETCH, &read) == 0);
}

STORY(each_request_is_decided_for_its_user_and_its_id)
{
    struct client *admin = open_cluster(w), *front = node_front(w);
    struct user bob = make_user(admin, "bob"), ann = make_user(admin, "ann");
    set_policy(admin, "bob", ALLOW("kinesis:*", "arn:aws:kinesis:*:*:stream/bob"), "bob");
    set_policy(admin, "ann", ALLOW("kinesis:*", "arn:aws:kinesis:*:*:stream/ann"), "ann");
    Sluice__Fetch of_bob = SLUICE__FETCH__INIT, of_ann = SLUICE__FETCH__INIT;
    of_bob.stream_id = create(admin, "bob");
    of_ann.stream_id = create(admin, "ann");
    struct delegation as_bob = for_user("bob", &bob, "kinesis:GetRecords",
                                        "arn:aws:kinesis:us-east-1:" ACCOUNT ":stream/bob");
    const struct delegation as_ann = for_user("ann", &ann, "", "");
    for (unsigned i = 0; i < 2; i++) { /* a decision for one user is not reused for the next */
        CHECK(request_for(front, &as_ann, FRAME_FETCH, &of_ann) == 0);
        CHECK(request_for(front, &as_bob, FRAME_FETCH, &of_ann) == SLUICE_E_DENIED);
        CHECK(request_for(front, &as_bob, FRAME_FETCH, &of_bob) == 0);
    }

    /* A node whose policies are older than the front's defers instead of refusing. */
    as_bob.access_version = UINT32_MAX;
    CHECK(request_for(front, &as_bob, FRAME_FETCH, &of_ann) == SLUICE_E_NOT_READY);
    as_bob.access_version = 0;

    /* A long poll returns no records once its access key has been disabled. */
    of_ann.wait_ms = 20000;
    uint64_t waiting = send_for(front, &as_ann, FRAME_FETCH, &of_ann);
    Sluice__AccessChange disable = SLUICE__ACCESS_CHANGE__INIT;
    disable.kind = SLUICE__ACCESS_CHANGE__KIND__KEY_DISABLE;
    disable.user = TEXT("ann");
    disable.access_key = ann.id;
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &disable) == 0);
    run_ms(w, 100);
    CHECK(put(admin, NULL, 0, 1).code == 0);
    CHECK(decode(client_await(front, waiting, 5000)).code == SLUICE_E_DENIED);
    CHECK(request_for(front, &as_bob, FRAME_FETCH, &of_bob) == 0); /* the connection stays open */
}

static int use_item(struct client *front, const struct delegation *d, ProtobufCBinaryData id,
                    const char *key, bool write)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    Sluice__Items__Write one = SLUICE__ITEMS__WRITE__INIT, *writes = &one;
    one.key = (ProtobufCBinaryData){strlen(key), (uint8_t *)TEXT(key)};
    one.any = true;
    m.stream_id = id;
    m.get = &one.key;
    m.n_get = 1;
    m.writes = &writes;
    m.n_writes = write;
    return request_for(front, d, FRAME_ITEMS, &m);
}

STORY(a_table_action_reaches_only_the_tables_of_its_application)
{
    struct client *admin = open_cluster(w), *front = node_front(w);
    struct user bob = make_user(admin, "bob");
    set_policy(admin, "bob", ALLOW("dynamodb:*", TABLE "bob*"), "bob");
    ProtobufCBinaryData own = create(admin, "@bob"), other = create(admin, "@ann");
    const struct delegation get = for_user("bob", &bob, "dynamodb:GetItem", TABLE "bob"),
                            put_item = for_user("bob", &bob, "dynamodb:PutItem",
                                                TABLE "bob-CoordinatorState"),
                            unallowed = for_user("bob", &bob, "dynamodb:GetItem", TABLE "ann");
    CHECK(use_item(front, &get, own, "t/bob/k", false) == 0);
    CHECK(use_item(front, &put_item, own, "t/bob-CoordinatorState/k", true) == 0);
    CHECK(use_item(front, &get, own, "t/bob/k", true) == SLUICE_E_DENIED);
    CHECK(use_item(front, &get, own, "j/l/1", false) == SLUICE_E_DENIED);
    CHECK(use_item(front, &get, other, "t/bob/k", false) == SLUICE_E_DENIED);
    CHECK(use_item(front, &unallowed, other, "t/ann/k", false) == SLUICE_E_DENIED);
    Sluice__ApplicationReset reset = SLUICE__APPLICATION_RESET__INIT;
    reset.stream_id = own;
    CHECK(request_for(front, &put_item, FRAME_APPLICATION_RESET, &reset) == SLUICE_E_DENIED);

    const struct delegation creates = for_user("bob", &bob, "dynamodb:CreateTable", TABLE "bob2");
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.shards = 1;
    m.name = TEXT("@carl");
    CHECK(request_for(front, &creates, FRAME_STREAM_CREATE, &m) == SLUICE_E_DENIED);
    m.name = TEXT("bob2");
    CHECK(request_for(front, &creates, FRAME_STREAM_CREATE, &m) == SLUICE_E_DENIED);
    m.name = TEXT("@bob2");
    CHECK(request_for(front, &creates, FRAME_STREAM_CREATE, &m) == 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_front_has_no_permissions_of_its_own),
        cmocka_unit_test(a_user_cannot_act_for_another),
        cmocka_unit_test(each_request_is_decided_for_its_user_and_its_id),
        cmocka_unit_test(a_table_action_reaches_only_the_tables_of_its_application),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
