/* Items of an application, in whole clusters: conditional writes of several clients while leaders die are a register for each key, in which no update is lost; what an
 * application's group is and is not to those who know streams alone. */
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

static uint64_t items_send(struct client *c, Sluice__Items *m)
{
    m->stream_id = bytes_of(c->w->stream_id, 16);
    return client_send(c, FRAME_ITEMS, m, NULL, 0);
}

/* NULL with *code: it was refused, or no answer came (-1). */
static Sluice__ItemsReply *items_told(const struct got *g, int *code)
{
    *code = decode(g).code;
    return *code == 0 ? sluice__items_reply__unpack(NULL, g->len, g->message) : NULL;
}

static Sluice__ItemsReply *items(struct client *c, Sluice__Items *m, int *code)
{
    return items_told(client_await(c, items_send(c, m), 5000), code);
}

struct wish {
    const char *key, *value;
    uint64_t expected;
    bool any, remove, check;
};

#define PUT(name, text, version) \
    { \
        .key = (name), .value = (text), .expected = (version) \
    }

/* One request with those writes; -1: a conflict; else the error's code, or 0. */
static int write_items(struct client *c, const struct wish *wishes, size_t n)
{
    Sluice__Items m = SLUICE__ITEMS__INIT;
    Sluice__Items__Write writes[4], *list[4];
    CHECK(n <= ARRAY_LEN(writes));
    for (size_t i = 0; i < n; i++) {
        sluice__items__write__init(&writes[i]);
        writes[i].key = text_of(wishes[i].key);
        writes[i].value = text_of(wishes[i].value != NULL ? wishes[i].value : "");
        writes[i].expected = wishes[i].expected;
        writes[i].any = wishes[i].any;
        writes[i].remove = wishes[i].remove;
        writes[i].check = wishes[i].check;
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

/* "a=1 b=2", by prefix. */
static const char *listed(struct client *c, const char *prefix, const char *after, uint32_t limit)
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

/* ---- stories ---- */

STORY(all_writes_happen_or_none)
{
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    struct client *c = dial(w, leader(w));
    CHECK(write_items(c, (struct wish[]){PUT("b", "2", 0), PUT("a", "1", 0), PUT("c", "3", 0)},
                      3) == 0);
    CHECK(strcmp(listed(c, "", "", 10), "a=1 b=2 c=3") == 0);
    uint64_t a = version_of(c, "a"), b = version_of(c, "b");
    CHECK(a != 0 && b != 0);
    CHECK(write_items(c, (struct wish[]){PUT("a", "x", a), PUT("b", "x", b + 100)}, 2) == -1);
    CHECK(write_items(c,
                      (struct wish[]){PUT("a", "x", a), {.key = "c", .expected = 0, .check = true}},
                      2) == -1); /* it is there */
    CHECK(strcmp(listed(c, "", "", 10), "a=1 b=2 c=3") == 0);
    CHECK(write_items(c,
                      (struct wish[]){PUT("a", "5", a),
                                      {.key = "b", .expected = b, .check = true},
                                      {.key = "c", .expected = 0, .any = true, .remove = true}},
                      3) == 0);
    CHECK(version_of(c, "a") > a && version_of(c, "b") == b && version_of(c, "c") == 0);
    CHECK(strcmp(listed(c, "", "", 1), "a=5 ...") == 0);
    CHECK(strcmp(listed(c, "", "a", 1), "b=2") == 0);
    CHECK(strcmp(listed(c, "x", "", 1), "") == 0);
    /* Twice the same key, none, two things at once: nothing of it is taken. */
    CHECK(write_items(c, (struct wish[]){PUT("d", "1", 0), PUT("d", "2", 0)}, 2) ==
          SLUICE_E_INVALID);
    CHECK(write_items(c, (struct wish[]){PUT("", "1", 0)}, 1) == SLUICE_E_INVALID);
    CHECK(write_items(c,
                      (struct wish[]){
                          {.key = "a", .expected = 0, .any = true, .remove = true, .check = true}},
                      1) == SLUICE_E_INVALID);
    CHECK(write_items(dial(w, (leader(w) + 1) % 3), (struct wish[]){PUT("d", "1", 0)}, 1) ==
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

static int ask(struct client *c, uint8_t kind, const void *m)
{
    return decode(client_await(c, client_send(c, kind, m, NULL, 0), 15000)).code;
}

STORY(an_application_is_no_stream)
{
    world_open(w, 1);
    create_stream(w, 0, "same", 1);
    struct client *c = dial(w, 0);
    CHECK(put(c, NULL, 0, 1).code == 0);
    CHECK(write_items(c, (struct wish[]){PUT("a", "1", 0)}, 1) ==
          SLUICE_E_INVALID); /* nor is a stream an application */
    create_stream(w, 0, "@same", 1);
    CHECK(write_items(c, (struct wish[]){PUT("a", "1", 0)}, 1) == 0);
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
    CHECK(ask(c, FRAME_STREAM_UPDATE, &update) == SLUICE_E_NOT_FOUND);
    CHECK(ask(c, FRAME_STREAM_RESHARD, &reshard) == SLUICE_E_NOT_FOUND);
    CHECK(ask(c, FRAME_CONSUMER_REGISTER, &enrol) == SLUICE_E_NOT_FOUND);
    CHECK(ask(c, FRAME_STREAM_CREATE, &create) == SLUICE_E_INVALID);
    Sluice__StreamDelete delete = SLUICE__STREAM_DELETE__INIT;
    delete.name = (char *)(uintptr_t) "@same";
    CHECK(ask(c, FRAME_STREAM_DELETE, &delete) == 0);
    CHECK(streams_listed(c) == 1);
}

/* ---- a register for each key ---- */

/* A value is the list of its updates, each with a number of its own. Every client reads a list, appends to it, and writes it if nobody else did. So whatever was
 * read or acknowledged is a beginning of the last list, and a read shows at least what was acknowledged before it began. */
enum { CLIENTS = 6, READERS = 3, KEYS = 2, UPDATES_MAX = 4000, PATIENCE_MS = 500 };

struct list {
    uint32_t at[UPDATES_MAX];
    size_t n;
};
struct registers {
    struct list longest[KEYS];
    size_t acknowledged[KEYS];
    unsigned writes, conflicts, unknown;
    uint32_t next;
};

enum writer_state { AWAY, HELLO, READING, WRITING };
struct writer {
    bool reads; /* and no more */
    struct client *c;
    enum writer_state state;
    unsigned node, key;
    uint64_t correlation, since_ms;
    size_t least;
    struct list list;
};

static void seen(struct registers *r, unsigned key, const struct list *l)
{
    struct list *longest = &r->longest[key];
    size_t both = l->n < longest->n ? l->n : longest->n;
    CHECK(memcmp(l->at, longest->at, both * sizeof l->at[0]) == 0); /* else an update was lost */
    if (l->n > longest->n) {
        *longest = *l;
    }
}

static void go_away(struct writer *x)
{
    if (x->c != NULL && !x->c->ended) {
        x->c->ended = true;
        env_conn_close(&x->c->conn);
    }
    x->c = NULL;
    x->state = AWAY;
    x->node = (x->node + 1) % 3;
}

static void come(struct world *w, struct writer *x)
{
    struct client *c = xcalloc(1, sizeof *c);
    *c = (struct client){.w = w, .node = x->node, .conn = {.ops = &client_ops, .user = c}};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    char name[8];
    snprintf(name, sizeof name, "n%u", x->node + 1);
    CHECK(env_connect(w->env, &c->conn, name, 4570) == 0);
    *x = (struct writer){.reads = x->reads,
                         .c = c,
                         .state = HELLO,
                         .node = x->node,
                         .key = x->key,
                         .since_ms = now_ms(w)};
}

static void read_key(struct world *w, struct writer *x, const struct registers *r)
{
    char key[] = {'k', (char)('0' + x->key)};
    ProtobufCBinaryData keys[] = {bytes_of(key, sizeof key)};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = keys;
    m.n_get = 1;
    m.fresh = true;
    x->least = r->acknowledged[x->key];
    x->correlation = items_send(x->c, &m);
    x->state = READING;
    x->since_ms = now_ms(w);
}

static void append(struct world *w, struct writer *x, struct registers *r, uint64_t version)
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
    x->correlation = items_send(x->c, &m);
    x->state = WRITING;
    x->since_ms = now_ms(w);
}

static void take_list(struct list *l, const Sluice__Item *it)
{
    l->n = it->value.len / sizeof l->at[0];
    if (l->n > 0) {
        memcpy(l->at, it->value.data, it->value.len);
    }
}

static void answered(struct world *w, struct writer *x, struct registers *r, const struct got *g)
{
    int code;
    Sluice__ItemsReply *reply = items_told(g, &code);
    if (reply == NULL) {
        r->unknown += code == SLUICE_E_UNKNOWN_OUTCOME;
        go_away(x);
        return;
    }
    if (x->state == READING) {
        CHECK(reply->n_items == 1);
        take_list(&x->list, reply->items[0]);
        CHECK(x->list.n >= x->least); /* fresh */
        seen(r, x->key, &x->list);
        if (x->reads) {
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
        seen(r, x->key, &x->list);
        r->acknowledged[x->key] =
            x->list.n > r->acknowledged[x->key] ? x->list.n : r->acknowledged[x->key];
        x->key = (x->key + 1) % KEYS;
        read_key(w, x, r);
    }
    sluice__items_reply__free_unpacked(reply, NULL);
}

static void writer_step(struct world *w, struct writer *x, struct registers *r)
{
    if (x->state == AWAY) {
        come(w, x);
        return;
    }
    if (x->c->ended || now_ms(w) - x->since_ms > PATIENCE_MS) {
        r->unknown += x->state == WRITING;
        go_away(x);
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
        answered(w, x, r, g);
        if (x->c != NULL) { /* so that its answers always find room */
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

/* Leaders die, lose power, or are cut off from the others but not from clients. */
static void no_update_is_lost_story(struct world *w)
{
    w->tune = w->tune != NULL ? w->tune : small_snapshots;
    world_open(w, 3);
    create_stream(w, 0, "@app", 3);
    struct writer *writers = xcalloc(CLIENTS, sizeof *writers);
    struct registers *r = xcalloc(1, sizeof *r);
    for (unsigned i = 0; i < CLIENTS; i++) {
        writers[i].node = i % 3;
        writers[i].key = i % KEYS;
        writers[i].reads = i < READERS;
    }
    unsigned hurt = NO_NODE;
    for (unsigned turn = 0; turn < 8000; turn++) { /* 40 s */
        unsigned l = turn % 800 == 400 ? leader(w) : NO_NODE;
        if (l != NO_NODE) {
            hurt = l;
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
        if (turn % 800 == 700 && hurt != NO_NODE) {
            cut_off(w, hurt, false);
            if (!sim_process_up(w->nodes[hurt].host)) {
                node_up(w, hurt);
            }
            hurt = NO_NODE;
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
        struct list last;
        void *opened;
        const char *why;
        CHECK(shard_item(s, key, sizeof key, &it) && shard_item_open(s, &it, &opened, &why) == 0);
        take_list(&last, &(Sluice__Item){.value = bytes_of(it.value, it.value_len)});
        free(opened);
        CHECK(last.n >= r->longest[k].n);
        seen(r, k, &last);
    }
}

static void no_update_is_lost(void **state)
{
    (void)state;
    const char *text = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (text != NULL ? strtoull(text, NULL, 10) : 6); seed++) {
        if (!story_holds(no_update_is_lost_story, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

/* The reads ask a quorum, and the story shows what is seen if they don't (F39). */
static void no_quorum(struct settings *s, unsigned node)
{
    small_snapshots(s, node);
    s->test_disable_server = SERVER_RULE_FRESH;
}

static void reads_without_a_quorum(struct world *w)
{
    w->tune = no_quorum;
    no_update_is_lost_story(w);
}

static void reads_ask_a_quorum(void **state)
{
    (void)state;
    assert_false(story_holds(reads_without_a_quorum, 1));
}

/* As many items as there may be, of the largest size: the next one is refused, and a replica that was away gets them all in one snapshot. */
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
        code = write_items(c, (struct wish[]){PUT(key, value, 0)}, 1);
    }
    CHECK(code == SLUICE_E_LIMIT);
    CHECK(items_bytes(shard_on(w, l)->state.items) >
          ITEMS_BYTES_MAX - ITEM_VALUE_MAX - ITEM_COST - 1);
    CHECK(write_items(c, (struct wish[]){{.key = "b", .any = true, .remove = true}}, 1) ==
          0); /* makes room */
    CHECK(write_items(c, (struct wish[]){PUT(key, value, 0)}, 1) == 0);
    node_up(w, away);
    await_leader(w, NO_NODE);
    for (unsigned k = 0; k < 200 && shard_on(w, away) == NULL; k++) {
        run_ms(w, 100);
    }
    CHECK(shard_on(w, away) != NULL && await_agreement(w, 30000));
    /* What does not fit into one answer is told in parts, or refused. */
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

/* A cluster with an older node makes no application: that node would stop at its first entry. */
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
    CHECK(ask(dial(w, 0), FRAME_STREAM_CREATE, &m) == SLUICE_E_NOT_SUPPORTED);
    node_down(w, 2, SIM_CRASH_KILL);
    w->tune = NULL;
    node_up(w, 2);
    run_ms(w, 5000);
    create_stream(w, 0, "@app", 3);
    CHECK(write_items(dial(w, leader(w)), (struct wish[]){PUT("a", "1", 0)}, 1) == 0);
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
