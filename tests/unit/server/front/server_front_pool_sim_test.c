/* Fronts reach their own node without a socket, and share their connections to the others. */
#include "tests/unit/server/aws/server_endpoint_fixture.h"

#include "server/front/front.h"
#include "server/native/connection.h"

#define RECORD "{\"StreamName\":\"s\",\"PartitionKey\":\"k\",\"Data\":\"aGVsbG8=\"}"

static const struct caller anyone = {.kind = CALLER_ANYONE};

static struct lane *first_lane(struct world *w, unsigned node)
{
    return w->nodes[node].node->shared.lanes[0];
}

static uint64_t count_accepted(struct world *w, unsigned node)
{
    const struct node_shared *n = &w->nodes[node].node->shared;
    uint64_t total = 0;
    for (unsigned i = 0; i < n->n_lanes; i++) {
        total += n->lanes[i]->metrics.connections_total;
    }
    return total;
}

/* Returns the node that leads the stream's only shard. */
static unsigned open_stream(struct world *w, unsigned nodes)
{
    world_open(w, nodes);
    create_stream(w, 0, "s", nodes);
    run_ms(w, 5000);
    return leader(w);
}

static void put_and_get(struct world *w, unsigned node)
{
    char iterator[1024], body[1200];
    call_at(w, node, 200, "PutRecord", RECORD);
    member(call_at(w, node, 200, "GetShardIterator",
                   "{\"StreamName\":\"s\",\"ShardId\":\"0\","
                   "\"ShardIteratorType\":\"TRIM_HORIZON\"}"),
           "ShardIterator", iterator);
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\"}", iterator);
    CHECK(strstr(call_at(w, node, 200, "GetRecords", body), "aGVsbG8=") != NULL);
}

static void with_three_lanes(struct settings *s, unsigned node)
{
    endpoint(s, node);
    s->lanes = 3;
}

STORY(kinesis_opens_no_connection_to_a_local_leader)
{
    w->tune = with_three_lanes;
    unsigned node = open_stream(w, 3);
    uint64_t before = count_accepted(w, node);
    for (unsigned i = 0; i < 12; i++) { /* the calls arrive on all lanes */
        put_and_get(w, node);
        run_ms(w, 1000);
    }
    CHECK(count_accepted(w, node) == before);
}

STORY(kinesis_works_at_the_connection_limit)
{
    w->tune = endpoint;
    open_stream(w, 1);
    dial(w, 0);
    first_lane(w, 0)->admission->clients.limit = 0;
    put_and_get(w, 0);
}

STORY(pipes_do_not_use_up_the_reserve_for_nodes)
{
    w->tune = endpoint;
    open_stream(w, 1);
    struct lane *l = first_lane(w, 0);
    l->n_accept_max = l->n_connections + 1;
    put_and_get(w, 0);
    dial(w, 0); /* fails if the connection is refused */
}

STORY(a_local_put_waits_for_the_lanes_memory)
{
    w->tune = endpoint;
    open_stream(w, 1);
    call(w, 200, "PutRecord", RECORD);
    struct gate *memory = &first_lane(w, 0)->intake->native_requests;
    gate_take(memory, &anyone, memory->pool.limit);
    struct call *c = call_begin(w, 0, "PutRecord", RECORD);
    run_ms(w, 1000);
    CHECK(!c->ended && shard_on(w, 0)->state.next == 1);
    gate_release(memory, NULL, memory->pool.limit);
    run_ms(w, 100);
    CHECK(c->ended && strncmp(c->answer, "HTTP/1.1 200 ", 13) == 0);
    CHECK(shard_on(w, 0)->state.next == 2);
}

struct fetch_outcome {
    int code; /* -1: pending */
    size_t len;
    bool scope_closed;
};

static void on_fetched(struct sluice_fetched *f, void *user)
{
    struct fetch_outcome *o = user;
    o->code = f->code;
    o->len = f->len;
}

static void on_scope_closed(void *user)
{
    ((struct fetch_outcome *)user)->scope_closed = true;
}

static struct front_scope *fetch_in_new_scope(struct lane *l, struct fetch_outcome *outcome)
{
    struct front_scope *scope = front_scope_open(l);
    const struct front_user user = {.caller = &anyone, .account = "000000000000"};
    const struct sluice_fetch_options o = {.wait_ms = 20000, .max_bytes = 8 << 20};
    struct front_client *c;
    *outcome = (struct fetch_outcome){.code = -1};
    CHECK(front_client_open(scope, &user, &c) == 0);
    CHECK(front_fetch(c, "s", 0, &o, on_fetched, outcome, NULL) == 0);
    front_client_close(c);
    return scope;
}

static void on_position(const struct front_shard_result *r, void *code)
{
    *(int *)code = r->code;
    front_shard_call_free(r->call);
}

STORY(fronts_share_one_connection_and_close_separately)
{
    w->tune = endpoint;
    unsigned leading = open_stream(w, 3), other = (leading + 1) % 3;
    uint64_t before = count_accepted(w, leading);
    struct lane *l = first_lane(w, other);
    struct fetch_outcome closing, staying;
    struct front_scope *scope = fetch_in_new_scope(l, &closing);
    fetch_in_new_scope(l, &staying);
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
    m.kind = SLUICE__POSITION__KIND__LATEST;
    const struct front_shard_request request = {.kind = FRAME_POSITION, .message = &m.base};
    int code = -1;
    front_shard_call(front_client_open_for_lane(l, &anyone, "000000000000"), &request, on_position,
                     &code);
    run_ms(w, 200);
    CHECK(code == 0 && closing.code == -1);

    front_scope_close(scope, on_scope_closed, &closing);
    CHECK(closing.code == SLUICE_E_SHUTTING_DOWN);
    run_ms(w, 200);
    CHECK(closing.scope_closed && staying.code == -1);
    put_and_get(w, other);
    CHECK(staying.code == 0 && staying.len > 0);
    CHECK(count_accepted(w, leading) == before + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(kinesis_opens_no_connection_to_a_local_leader),
        cmocka_unit_test(kinesis_works_at_the_connection_limit),
        cmocka_unit_test(pipes_do_not_use_up_the_reserve_for_nodes),
        cmocka_unit_test(a_local_put_waits_for_the_lanes_memory),
        cmocka_unit_test(fronts_share_one_connection_and_close_separately),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
