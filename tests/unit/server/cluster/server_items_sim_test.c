/* Tests an application's items in simulated clusters. Under concurrent conditional writes and
 * leader failures each key is a register that loses no update. An application is hidden from stream
 * operations. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/state/controller_entry.h"

/* ---- requests ---- */

static ProtobufCBinaryData bytes_of(const void *p, size_t n)
{
    return (ProtobufCBinaryData){.len = n, .data = (uint8_t *)(uintptr_t)p};
}
static ProtobufCBinaryData text_of(const char *text)
{
    return bytes_of(text, strlen(text));
}

static uint64_t send_items(struct client *c, Sluice__Items *m)
{
    m->stream_id = bytes_of(c->w->stream_id, 16);
    return client_send(c, FRAME_ITEMS, m, NULL, 0);
}

/* Decodes an items reply. On failure returns NULL with *code set to the error, or to -1 if no reply
 * came. */
static Sluice__ItemsReply *decode_items_reply(const struct got *g, int *code)
{
    *code = decode(g).code;
    return *code == 0 ? sluice__items_reply__unpack(NULL, g->len, g->message) : NULL;
}

static Sluice__ItemsReply *items(struct client *c, Sluice__Items *m, int *code)
{
    return decode_items_reply(client_await(c, send_items(c, m), 5000), code);
}

struct test_write {
    const char *key, *value;
    uint64_t expected;
    bool any, remove, check;
};

#define PUT(name, text, version) \
    { \
        .key = (name), .value = (text), .expected = (version) \
    }

/* Sends the writes in one request. Returns 0, -1 for a conflict, or an error code. */
static int write_items(struct client *c, const struct test_write *test_writes, size_t n)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    Sluice__Items__Write writes[4], *list[4];
    CHECK(n <= ARRAY_LEN(writes));
    for (size_t i = 0; i < n; i++) {
        sluice__items__write__init(&writes[i]);
        writes[i].key = text_of(test_writes[i].key);
        writes[i].value = text_of(test_writes[i].value != NULL ? test_writes[i].value : "");
        writes[i].expected = test_writes[i].expected;
        writes[i].any = test_writes[i].any;
        writes[i].remove = test_writes[i].remove;
        writes[i].check = test_writes[i].check;
        list[i] = &writes[i];
    }
    m.writes = list;
    m.n_writes = n;
    int code;
    Sluice__ItemsReply *r = items(c, &m, &code);
    code = r != NULL && r->conflict ? -1 : code;
    if (r != NULL) {
        sluice__items_reply__free_unpacked(r, NULL);
    }
    return code;
}

/* Lists the items with a prefix as "a=1 b=2", followed by " ..." if there are more. */
static const char *list_items(struct client *c, const char *prefix, const char *after,
                              uint32_t limit)
{
    static char text[256];
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = text_of(prefix);
    m.after = text_of(after);
    m.limit = limit;
    m.fresh = true;
    int code;
    Sluice__ItemsReply *r = items(c, &m, &code);
    CHECK(r != NULL);
    size_t at = 0;
    text[0] = '\0';
    for (size_t i = 0; i < r->n_items; i++) {
        const Sluice__Item *it = r->items[i];
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%.*s=%.*s", i > 0 ? " " : "",
                               (int)it->key.len, (const char *)it->key.data, (int)it->value.len,
                               (const char *)it->value.data);
    }
    snprintf(text + at, sizeof text - at, "%s", r->more ? " ..." : "");
    sluice__items_reply__free_unpacked(r, NULL);
    return text;
}

static uint64_t version_of(struct client *c, const char *key)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    ProtobufCBinaryData keys[] = {text_of(key)};
    m.get = keys;
    m.n_get = 1;
    int code;
    Sluice__ItemsReply *r = items(c, &m, &code);
    CHECK(r != NULL && r->n_items == 1);
    uint64_t version = r->items[0]->version;
    sluice__items_reply__free_unpacked(r, NULL);
    return version;
}

/* ---- test cases ---- */

STORY(all_writes_happen_or_none)
{
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    struct client *c = dial(w, leader(w));
    CHECK(write_items(c,
                      (struct test_write[]){PUT("b", "2", 0), PUT("a", "1", 0), PUT("c", "3", 0)},
                      3) == 0);
    CHECK(strcmp(list_items(c, "", "", 10), "a=1 b=2 c=3") == 0);
    uint64_t a = version_of(c, "a"), b = version_of(c, "b");
    CHECK(a != 0 && b != 0);
    CHECK(write_items(c, (struct test_write[]){PUT("a", "x", a), PUT("b", "x", b + 100)}, 2) == -1);
    /* "c" exists */
    CHECK(write_items(
              c,
              (struct test_write[]){PUT("a", "x", a), {.key = "c", .expected = 0, .check = true}},
              2) == -1);
    CHECK(strcmp(list_items(c, "", "", 10), "a=1 b=2 c=3") == 0);
    CHECK(
        write_items(c,
                    (struct test_write[]){PUT("a", "5", a),
                                          {.key = "b", .expected = b, .check = true},
                                          {.key = "c", .expected = 0, .any = true, .remove = true}},
                    3) == 0);
    CHECK(version_of(c, "a") > a && version_of(c, "b") == b && version_of(c, "c") == 0);
    CHECK(strcmp(list_items(c, "", "", 1), "a=5 ...") == 0);
    CHECK(strcmp(list_items(c, "", "a", 1), "b=2") == 0);
    CHECK(strcmp(list_items(c, "x", "", 1), "") == 0);
    /* A duplicate key, an empty key or two operations in one write make the whole request
     * invalid. */
    CHECK(write_items(c, (struct test_write[]){PUT("d", "1", 0), PUT("d", "2", 0)}, 2) ==
          SLUICE_E_INVALID);
    CHECK(write_items(c, (struct test_write[]){PUT("", "1", 0)}, 1) == SLUICE_E_INVALID);
    CHECK(write_items(c,
                      (struct test_write[]){
                          {.key = "a", .expected = 0, .any = true, .remove = true, .check = true}},
                      1) == SLUICE_E_INVALID);
    CHECK(write_items(dial(w, (leader(w) + 1) % 3), (struct test_write[]){PUT("d", "1", 0)}, 1) ==
          SLUICE_E_NOT_LEADER);
    CHECK(await_agreement(w, 5000));
}

static unsigned streams_listed(struct client *c)
{
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_LIST, &m, NULL, 0), 5000);
    CHECK(decode(g).code == 0);
    Sluice__StreamListReply *r = sluice__stream_list_reply__unpack(NULL, g->len, g->message);
    return (unsigned)r->n_streams;
}

static int send_request(struct client *c, uint8_t kind, const void *m)
{
    return decode(client_await(c, client_send(c, kind, m, NULL, 0), 15000)).code;
}

STORY(an_application_is_no_stream)
{
    world_open(w, 1);
    create_stream(w, 0, "same", 1);
    struct client *c = dial(w, 0);
    CHECK(put(c, NULL, 0, 1).code == 0);
    /* a stream has no items */
    CHECK(write_items(c, (struct test_write[]){PUT("a", "1", 0)}, 1) == SLUICE_E_INVALID);
    create_stream(w, 0, "@same", 1);
    CHECK(write_items(c, (struct test_write[]){PUT("a", "1", 0)}, 1) == 0);
    CHECK(put(c, NULL, 0, 1).code == SLUICE_E_INVALID);
    CHECK(streams_listed(c) == 1);
    Sluice__StreamUpdate update = SLUICE__STREAM_UPDATE__INIT;
    update.retention_hours = 48;
    Sluice__StreamReshard reshard = SLUICE__STREAM_RESHARD__INIT;
    reshard.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
    reshard.target = 2;
    Sluice__ConsumerRegister enrol = SLUICE__CONSUMER_REGISTER__INIT;
    enrol.name = (char *)(uintptr_t) "x";
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.shards = 2;
    update.name = reshard.name = enrol.stream = create.name = (char *)(uintptr_t) "@same";
    CHECK(send_request(c, FRAME_STREAM_UPDATE, &update) == SLUICE_E_NOT_FOUND);
    CHECK(send_request(c, FRAME_STREAM_RESHARD, &reshard) == SLUICE_E_NOT_FOUND);
    CHECK(send_request(c, FRAME_CONSUMER_REGISTER, &enrol) == SLUICE_E_NOT_FOUND);
    CHECK(send_request(c, FRAME_STREAM_CREATE, &create) == SLUICE_E_INVALID);
    Sluice__StreamDelete delete = SLUICE__STREAM_DELETE__INIT;
    delete.name = (char *)(uintptr_t) "@same";
    CHECK(send_request(c, FRAME_STREAM_DELETE, &delete) == 0);
    CHECK(streams_listed(c) == 1);
}

/* ---- a register for each key ---- */

/* Each value is the list of its updates, each a unique number. A client reads a list, appends to
 * it, and writes it back if the version is unchanged. Every list that was read or acknowledged must
 * therefore be a prefix of the final one, and a read must include everything acknowledged before it
 * began. */
enum { CLIENTS = 6, READERS = 3, KEYS = 2, UPDATES_MAX = 4000, TIMEOUT_MS = 500 };

struct register_list {
    uint32_t at[UPDATES_MAX];
    size_t n;
};
struct register_history {
    struct register_list longest[KEYS];
    size_t acknowledged[KEYS];
    unsigned writes, conflicts, unknown;
    uint32_t next;
};

enum writer_state { DISCONNECTED, HELLO, READING, WRITING };
struct register_client {
    bool read_only; /* the client never writes */
    struct client *c;
    enum writer_state state;
    unsigned node, key;
    uint64_t correlation, since_ms;
    size_t acknowledged_before;
    struct register_list list;
};

static void check_list_prefix(struct register_history *r, unsigned key,
                              const struct register_list *l)
{
    struct register_list *longest = &r->longest[key];
    size_t both = l->n < longest->n ? l->n : longest->n;
    /* otherwise an update was lost */
    CHECK(memcmp(l->at, longest->at, both * sizeof l->at[0]) == 0);
    if (l->n > longest->n) {
        *longest = *l;
    }
}

static void disconnect_writer(struct register_client *x)
{
    if (x->c != NULL && !x->c->ended) {
        x->c->ended = true;
        env_conn_close(&x->c->conn);
    }
    x->c = NULL;
    x->state = DISCONNECTED;
    x->node = (x->node + 1) % 3;
}

static void connect_writer(struct world *w, struct register_client *x)
{
    struct client *c = xcalloc(1, sizeof *c);
    *c = (struct client){.w = w, .node = x->node, .conn = {.ops = &client_ops, .user = c}};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    char name[8];
    snprintf(name, sizeof name, "n%u", x->node + 1);
    CHECK(env_connect(w->env, &c->conn, name, 4570) == 0);
    *x = (struct register_client){.read_only = x->read_only,
                                  .c = c,
                                  .state = HELLO,
                                  .node = x->node,
                                  .key = x->key,
                                  .since_ms = now_ms(w)};
}

static void read_key(struct world *w, struct register_client *x, const struct register_history *r)
{
    char key[] = {'k', (char)('0' + x->key)};
    ProtobufCBinaryData keys[] = {bytes_of(key, sizeof key)};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = 1;
    m.fresh = true;
    x->acknowledged_before = r->acknowledged[x->key];
    x->correlation = send_items(x->c, &m);
    x->state = READING;
    x->since_ms = now_ms(w);
}

static void append(struct world *w, struct register_client *x, struct register_history *r,
                   uint64_t version)
{
    char key[] = {'k', (char)('0' + x->key)};
    CHECK(x->list.n < UPDATES_MAX);
    x->list.at[x->list.n++] = ++r->next;
    Sluice__Items__Write one = SLUICE__ITEMS__WRITE__INIT, *list = &one;
    one.key = bytes_of(key, sizeof key);
    one.value = bytes_of(x->list.at, x->list.n * sizeof x->list.at[0]);
    one.expected = version;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = &list;
    m.n_writes = 1;
    x->correlation = send_items(x->c, &m);
    x->state = WRITING;
    x->since_ms = now_ms(w);
}

static void decode_list(struct register_list *l, const Sluice__Item *it)
{
    l->n = it->value.len / sizeof l->at[0];
    if (l->n > 0) {
        memcpy(l->at, it->value.data, it->value.len);
    }
}

static void handle_reply(struct world *w, struct register_client *x, struct register_history *r,
                         const struct got *g)
{
    int code;
    Sluice__ItemsReply *reply = decode_items_reply(g, &code);
    if (reply == NULL) {
        r->unknown += code == SLUICE_E_UNKNOWN_OUTCOME;
        disconnect_writer(x);
        return;
    }
    if (x->state == READING) {
        CHECK(reply->n_items == 1);
        decode_list(&x->list, reply->items[0]);
        CHECK(x->list.n >= x->acknowledged_before); /* the read is not stale */
        check_list_prefix(r, x->key, &x->list);
        if (x->read_only) {
            x->key = (x->key + 1) % KEYS;
            read_key(w, x, r);
        } else {
            append(w, x, r, reply->items[0]->version);
        }
    } else if (reply->conflict) {
        r->conflicts++;
        read_key(w, x, r);
    } else {
        r->writes++;
        check_list_prefix(r, x->key, &x->list);
        r->acknowledged[x->key] =
            x->list.n > r->acknowledged[x->key] ? x->list.n : r->acknowledged[x->key];
        x->key = (x->key + 1) % KEYS;
        read_key(w, x, r);
    }
    sluice__items_reply__free_unpacked(reply, NULL);
}

static void writer_step(struct world *w, struct register_client *x, struct register_history *r)
{
    if (x->state == DISCONNECTED) {
        connect_writer(w, x);
        return;
    }
    if (x->c->ended || now_ms(w) - x->since_ms > TIMEOUT_MS) {
        r->unknown += x->state == WRITING;
        disconnect_writer(x);
        return;
    }
    if (x->state == HELLO && x->c->connected && x->correlation == 0) {
        Sluice__Hello h = SLUICE__HELLO__INIT;
        h.version_min = h.version_max = 1;
        x->correlation = client_send(x->c, FRAME_HELLO, &h, NULL, 0);
    }
    const struct got *g = x->correlation != 0 ? client_got(x->c, x->correlation) : NULL;
    if (g != NULL && x->state == HELLO) {
        read_key(w, x, r);
    } else if (g != NULL) {
        handle_reply(w, x, r, g);
        if (x->c != NULL) { /* keep the reply buffer from filling up */
            for (unsigned i = 0; i < x->c->n_got; i++) {
                free(x->c->got[i].message);
            }
            x->c->n_got = 0;
        }
    }
}

static void small_snapshots(struct settings *s, unsigned node)
{
    (void)node;
    s->snapshot_bytes = s->trailing_bytes = 16 << 10;
}

/* Runs the clients while leaders die, lose power, or are partitioned from other nodes but not from
 * clients. */
static void no_update_is_lost_case(struct world *w)
{
    w->tune = w->tune != NULL ? w->tune : small_snapshots;
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    struct register_client *writers = xcalloc(CLIENTS, sizeof *writers);
    struct register_history *r = xcalloc(1, sizeof *r);
    for (unsigned i = 0; i < CLIENTS; i++) {
        writers[i].node = i % 3;
        writers[i].key = i % KEYS;
        writers[i].read_only = i < READERS;
    }
    unsigned faulty = NO_NODE;
    for (unsigned turn = 0; turn < 8000; turn++) { /* 40 s */
        unsigned l = turn % 800 == 400 ? leader(w) : NO_NODE;
        if (l != NO_NODE) {
            faulty = l;
            switch ((turn / 800 + w->seed) % 3) {
            case 0:
                node_down(w, l, SIM_CRASH_KILL);
                break;
            case 1:
                node_down(w, l, SIM_CRASH_POWER);
                break;
            default:
                cut_off(w, l, true);
                break;
            }
        }
        if (turn % 800 == 700 && faulty != NO_NODE) {
            cut_off(w, faulty, false);
            if (!sim_process_up(w->nodes[faulty].host)) {
                node_up(w, faulty);
            }
            faulty = NO_NODE;
        }
        for (unsigned i = 0; i < CLIENTS; i++) {
            writer_step(w, &writers[i], r);
        }
        run_ms(w, 5);
    }
    CHECK(r->writes > 200 && r->conflicts > 20 && r->unknown > 0);
    CHECK(await_agreement(w, 20000));
    const struct shard *s = shard_on(w, await_leader(w, NO_NODE));
    for (unsigned k = 0; k < KEYS; k++) {
        char key[] = {'k', (char)('0' + k)};
        struct item it;
        struct register_list last;
        void *opened;
        const char *err;
        CHECK(shard_item(s, key, sizeof key, &it) && shard_item_open(s, &it, &opened, &err) == 0);
        decode_list(&last, &(Sluice__Item){.value = bytes_of(it.value, it.value_len)});
        free(opened);
        CHECK(last.n >= r->longest[k].n);
        check_list_prefix(r, k, &last);
    }
}

static void no_update_is_lost(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 6); seed++) {
        if (!story_holds(no_update_is_lost_case, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

/* Disables the quorum check of fresh reads (F39), so that the test can show that it detects stale
 * reads. */
static void no_quorum(struct settings *s, unsigned node)
{
    small_snapshots(s, node);
    s->test_disable_server = SERVER_RULE_FRESH;
}

static void reads_without_a_quorum(struct world *w)
{
    w->tune = no_quorum;
    no_update_is_lost_case(w);
}

static void reads_ask_a_quorum(void **state)
{
    (void)state;
    assert_false(story_holds(reads_without_a_quorum, 1));
}

/* Fills an application with items of the maximum size. The next write is refused, and a replica
 * that was down receives all items in one snapshot. */
STORY(a_full_application_is_copied)
{
    w->tune = small_snapshots;
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    unsigned l = leader(w), away = (l + 1) % 3;
    struct client *c = dial(w, l);
    node_down(w, away, SIM_CRASH_KILL);
    char *value = xmalloc(ITEM_VALUE_MAX + 1), key[] = "a";
    memset(value, 'v', ITEM_VALUE_MAX);
    value[ITEM_VALUE_MAX] = '\0';
    int code = 0;
    for (unsigned n = 0; code == 0; n++) {
        CHECK(n <= ITEMS_BYTES_MAX / ITEM_VALUE_MAX);
        key[0]++;
        code = write_items(c, (struct test_write[]){PUT(key, value, 0)}, 1);
    }
    CHECK(code == SLUICE_E_LIMIT);
    CHECK(items_bytes(shard_on(w, l)->state.items) >
          ITEMS_BYTES_MAX - ITEM_VALUE_MAX - ITEM_COST - 1);
    /* frees space */
    CHECK(write_items(c, (struct test_write[]){{.key = "b", .any = true, .remove = true}}, 1) == 0);
    CHECK(write_items(c, (struct test_write[]){PUT(key, value, 0)}, 1) == 0);
    node_up(w, away);
    await_leader(w, NO_NODE);
    for (unsigned k = 0; k < 200 && shard_on(w, away) == NULL; k++) {
        run_ms(w, 100);
    }
    CHECK(shard_on(w, away) != NULL && await_agreement(w, 30000));
    /* A listing that exceeds one reply is paginated. A get that exceeds it is refused. */
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.limit = 100;
    struct client *again = dial(w, leader(w));
    Sluice__ItemsReply *r = items(again, &m, &code);
    CHECK(r != NULL && r->more && r->n_items > 5 && r->n_items < 12);
    ProtobufCBinaryData keys[12];
    char names[12];
    for (unsigned i = 0; i < 12; i++) {
        names[i] = (char)('c' + i);
        keys[i] = bytes_of(&names[i], 1);
    }
    Sluice__Items all = SLUICE__ITEMS__INIT;
    all.get = keys;
    all.n_get = 12;
    CHECK(items(again, &all, &code) == NULL && code == SLUICE_E_TOO_LARGE);
}

/* Makes one node an older version. The cluster must then refuse to create an application, because
 * that node would stop at its first entry. */
static void one_is_old(struct settings *s, unsigned node)
{
    s->test_features = node == 2 ? FEATURE_LEVEL_APPLICATIONS - 1 : 0;
}

STORY(every_node_must_know_it)
{
    w->tune = one_is_old;
    world_open(w, 3);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t) "@app";
    m.shards = 1;
    CHECK(send_request(dial(w, 0), FRAME_STREAM_CREATE, &m) == SLUICE_E_NOT_SUPPORTED);
    node_down(w, 2, SIM_CRASH_KILL);
    w->tune = NULL;
    node_up(w, 2);
    run_ms(w, 5000);
    create_stream(w, 0, "@app", 3);
    CHECK(write_items(dial(w, leader(w)), (struct test_write[]){PUT("a", "1", 0)}, 1) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_writes_happen_or_none),
        cmocka_unit_test(an_application_is_no_stream),
        cmocka_unit_test(no_update_is_lost),
        cmocka_unit_test(reads_ask_a_quorum),
        cmocka_unit_test(a_full_application_is_copied),
        cmocka_unit_test(every_node_must_know_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
