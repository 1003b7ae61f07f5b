/* The cluster's keys on whole simulated nodes: the first root and the own key come by themselves, whoever dies on the way; a node that joins can open them; keys are made, disabled, rotated,
 * deleted when their day has come, and then nothing opens them any more; a stream changes its key while it takes records. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/keys/keys.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define DAY_MS 86400000ll

/* ---- asking ---- */

struct reply { int code; char text[512]; Sluice__KeyReply *key; Sluice__KeyListReply *list; Sluice__StreamReply *stream; };

static struct reply reply_of(const struct got *g)
{
    struct reply r = {.code = -1}; /* nothing came */
    if (g == NULL) {
        return r;
    }
    r.code = 0;
    if (g->kind == FRAME_ERROR) {
        Sluice__Error *e = sluice__error__unpack(NULL, g->len, g->message);
        r.code = (int)e->code;
        snprintf(r.text, sizeof r.text, "%s", e->message);
        sluice__error__free_unpacked(e, NULL);
    } else if (g->kind == FRAME_KEY_CHANGE_REPLY) {
        r.key = sluice__key_reply__unpack(NULL, g->len, g->message);
        CHECK(r.key != NULL);
    } else if (g->kind == FRAME_KEY_LIST_REPLY) {
        r.list = sluice__key_list_reply__unpack(NULL, g->len, g->message);
        CHECK(r.list != NULL);
    } else {
        r.stream = sluice__stream_reply__unpack(NULL, g->len, g->message);
        CHECK(r.stream != NULL);
    }
    return r;
}

static struct reply ask(struct client *c, uint8_t kind, const void *m) { return reply_of(client_await(c, client_send(c, kind, m, NULL, 0), 20000)); }

static struct reply change(struct client *c, Sluice__KeyChange__Kind kind, const char *key)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.force = true;
    m.key = TEXT(key);
    return ask(c, FRAME_KEY_CHANGE, &m);
}

static struct reply alias(struct client *c, Sluice__KeyChange__Kind kind, const char *name, const char *key)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.key = TEXT(key);
    m.alias = TEXT(name);
    return ask(c, FRAME_KEY_CHANGE, &m);
}

static struct reply list(struct client *c, const char *key)
{
    Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
    m.key = TEXT(key);
    return ask(c, FRAME_KEY_LIST, &m);
}

/* Creates a key with the alias alias/NAME. */
static void create_key(struct client *c, const char *name, char id[37])
{
    struct reply r = change(c, SLUICE__KEY_CHANGE__KIND__CREATE, "");
    CHECK(r.code == 0 && r.key->key->id.len == 16 && r.key->key->status == SLUICE__KEY_INFO__STATUS__ENABLED && r.key->key->n_versions == 1);
    key_id_text(r.key->key->id.data, id);
    r = alias(c, SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, name, id);
    CHECK(r.code == 0 && r.key->key->n_aliases == 1 && strcmp(r.key->key->aliases[0], name) == 0);
}

static struct reply encrypt_stream(struct client *c, Sluice__StreamUpdate__Encryption what, const char *key)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.encryption = what;
    m.key = TEXT(key);
    return ask(c, FRAME_STREAM_UPDATE, &m);
}

/* ---- looking ---- */

static const struct cluster_keys *keys_on(struct world *w, unsigned i) { return w->nodes[i].node != NULL && w->nodes[i].node->map != NULL ? w->nodes[i].node->map->keys : NULL; }

/* Does the node have the key open, under this name? 0 or keyring_usable()'s code. */
static int usable(struct world *w, unsigned i, const char *name)
{
    struct keyring *ring = w->nodes[i].node != NULL ? keys_keyring(w->nodes[i].node->keys) : NULL;
    const struct cluster_key *k = ring != NULL ? cluster_keys_named(keyring_keys(ring), "000000000000", name, strlen(name)) : NULL;
    return ring == NULL ? SLUICE_E_KEY_UNAVAILABLE : k == NULL ? SLUICE_E_KEY_NOT_FOUND : keyring_usable(ring, k->id, NULL);
}

static bool all_say(struct world *w, const char *name, int code, unsigned ms)
{
    for (unsigned t = 0; t <= ms; t += 10) {
        bool all = true;
        for (unsigned i = 0; i < w->first; i++) {
            all = all && usable(w, i, name) == code;
        }
        if (all) {
            return true;
        }
        run_ms(w, 10);
    }
    return false;
}

/* What one node seals all others open. */
static void all_share(struct world *w, const char *name)
{
    static const char plain[] = "a secret";
    uint8_t sealed[sizeof plain + KEYRING_BLOB];
    char opened[sizeof plain];
    struct crypt_bytes context = {"c", 1};
    for (unsigned from = 0; from < w->first; from++) {
        struct node *n = w->nodes[from].node;
        const struct cluster_key *k = cluster_keys_named(keyring_keys(keys_keyring(n->keys)), "000000000000", name, strlen(name));
        CHECK(keyring_encrypt(keys_keyring(n->keys), n->shared.env, k->id, context, (struct crypt_bytes){plain, sizeof plain}, sealed) == 0);
        for (unsigned to = 0; to < w->first; to++) {
            memset(opened, 0, sizeof opened);
            CHECK(keyring_decrypt(keys_keyring(w->nodes[to].node->keys), context, (struct crypt_bytes){sealed, sizeof sealed}, opened, NULL) == 0);
            CHECK(memcmp(opened, plain, sizeof plain) == 0);
        }
    }
}

static unsigned controller_of(struct world *w)
{
    for (unsigned k = 0; k < 400; k++) {
        for (unsigned i = 0; i < w->first; i++) {
            struct node *n = w->nodes[i].node;
            uint32_t leader = n != NULL && n->controller != NULL ? controller_leader_node(n->controller) : 0;
            if (leader != 0 && w->nodes[leader - 1].node != NULL) {
                return leader - 1;
            }
        }
        run_ms(w, 50);
    }
    CHECK(!"the controller has a leader");
    return 0;
}

static void clocks_ahead(struct world *w, int64_t ms)
{
    for (unsigned i = 0; i < w->first; i++) {
        sim_host_set_clock(w->nodes[i].host, ms, 0);
    }
}

/* ---- stories ---- */

STORY(keys_come_by_themselves)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3); /* waits for the own key */
    const struct cluster_keys *k = keys_on(w, 0);
    CHECK(k != NULL && k->own != NULL && k->root == 1 && k->n_shares == 3 && k->n_keys == 1);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 2000));
    all_share(w, KEY_OWN_ALIAS);
    struct reply r = list(dial(w, 1), "");
    CHECK(r.code == 0 && r.list->n_keys == 1 && r.list->keys[0]->own && strcmp(r.list->keys[0]->aliases[0], KEY_OWN_ALIAS) == 0 && r.list->trouble[0] == '\0' && r.list->import_key.len == 32);
    /* A node that joins gets a share. */
    struct client *c = dial(w, 2);
    Sluice__NodeChange add = SLUICE__NODE_CHANGE__INIT;
    add.kind = SLUICE__NODE_CHANGE__KIND__ADD;
    add.node = 4;
    add.address = TEXT("n4:4570");
    CHECK(ask(c, FRAME_NODE_CHANGE, &add).code == 0);
    w->first = 4;
    node_up(w, 3);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 20000));
    all_share(w, KEY_OWN_ALIAS);
    /* When it is removed the others go on by a root that it has no share of. */
    add.kind = SLUICE__NODE_CHANGE__KIND__REMOVE;
    CHECK(ask(c, FRAME_NODE_CHANGE, &add).code == 0);
    node_down(w, 3, SIM_CRASH_KILL);
    w->first = 3;
    run_ms(w, 3000);
    CHECK(keys_on(w, 0)->root == 2 && keys_on(w, 0)->n_shares == 3 && cluster_keys_share(keys_on(w, 0), 4) == NULL);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 2000));
    all_share(w, KEY_OWN_ALIAS);
    /* They start from their own copies, also without a leader of the controller. */
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    node_up(w, 1);
    run_ms(w, 500);
    CHECK(usable(w, 1, KEY_OWN_ALIAS) == 0);
}

STORY(keys_change)
{
    char id[37], other[37];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[3] = {dial(w, 0), dial(w, 1), dial(w, 2)};
    create_key(c[0], "alias/a", id);
    for (unsigned i = 0; i < 3; i++) { /* a node that has not heard of it asks */
        struct reply r = list(c[i], "alias/a");
        CHECK(r.code == 0 && r.list->n_keys == 1 && r.list->keys[0]->status == SLUICE__KEY_INFO__STATUS__ENABLED);
        r = list(c[i], "alias/b");
        CHECK(r.code == SLUICE_E_KEY_NOT_FOUND && strstr(r.text, "alias/b") != NULL);
    }
    CHECK(all_say(w, "alias/a", 0, 1000));
    all_share(w, "alias/a");
    CHECK(change(c[1], SLUICE__KEY_CHANGE__KIND__DISABLE, "alias/a").code == 0);
    CHECK(all_say(w, id, SLUICE_E_KEY_DISABLED, 1000));
    struct reply r = change(c[2], SLUICE__KEY_CHANGE__KIND__ROTATE, id);
    CHECK(r.code == SLUICE_E_KEY_DISABLED && strstr(r.text, id) != NULL);
    CHECK(change(c[2], SLUICE__KEY_CHANGE__KIND__ENABLE, id).code == 0);
    r = change(c[0], SLUICE__KEY_CHANGE__KIND__ROTATE, id);
    CHECK(r.code == 0 && r.key->key->n_versions == 2 && r.key->key->versions[1]->version == 2);
    CHECK(all_say(w, id, 0, 1000));
    /* What is refused, and why. */
    r = change(c[0], SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION, id);
    CHECK(r.code == SLUICE_E_KEY_STATE && strstr(r.text, "not pending deletion") != NULL);
    CHECK(change(c[0], SLUICE__KEY_CHANGE__KIND__DISABLE, KEY_OWN_ALIAS).code == SLUICE_E_NOT_SUPPORTED && change(c[0], SLUICE__KEY_CHANGE__KIND__DISABLE, "").code == SLUICE_E_INVALID);
    CHECK(change(c[0], SLUICE__KEY_CHANGE__KIND__DISABLE, "alias/b").code == SLUICE_E_KEY_NOT_FOUND && change(c[0], SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL, id).code == SLUICE_E_NOT_SUPPORTED);
    CHECK(alias(c[1], SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, "alias/aws/a", id).code == SLUICE_E_INVALID && alias(c[1], SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, "alias/a", id).code == SLUICE_E_EXISTS);
    create_key(c[2], "alias/b", other);
    CHECK(alias(c[1], SLUICE__KEY_CHANGE__KIND__ALIAS_UPDATE, "alias/a", other).code == 0 && alias(c[1], SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE, "alias/b", "").code == 0);
    CHECK(alias(c[1], SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE, "alias/b", "").code == SLUICE_E_KEY_NOT_FOUND);
    /* The same request twice does one thing. */
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    uint8_t request[16] = {9};
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = request};
    struct reply first = ask(c[0], FRAME_KEY_CHANGE, &m), again = ask(c[2], FRAME_KEY_CHANGE, &m);
    CHECK(first.code == 0 && again.code == 0 && memcmp(first.key->key->id.data, again.key->key->id.data, 16) == 0);
    CHECK(list(c[0], "").list->n_keys == 4);
}

/* What was imported opens only again with the same material. */
STORY(material_is_imported)
{
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    struct client *c = dial(w, 0);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.external = true;
    struct reply r = ask(c, FRAME_KEY_CHANGE, &m);
    CHECK(r.code == 0 && r.key->key->status == SLUICE__KEY_INFO__STATUS__PENDING_IMPORT);
    char id[37];
    key_id_text(r.key->key->id.data, id);
    struct reply l = list(c, id);
    uint8_t material[CRYPT_KEY] = {1, 2, 3}, once[CRYPT_KEY] = {7}, box[CRYPT_KEY + CRYPT_BOX];
    CHECK(crypt_box_close(once, l.list->import_key.data, KEYS_IMPORT, (struct crypt_bytes){material, sizeof material}, box));
    m = (Sluice__KeyChange)SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__IMPORT;
    m.key = id;
    m.material = (ProtobufCBinaryData){.len = sizeof box, .data = box};
    m.expires_ms = env_wall_ms(w->env) + 3000;
    r = ask(c, FRAME_KEY_CHANGE, &m);
    CHECK(r.code == 0 && r.key->key->status == SLUICE__KEY_INFO__STATUS__ENABLED && r.key->key->expires_ms == m.expires_ms);
    CHECK(usable(w, 0, id) == 0);
    run_ms(w, 4000); /* it expires */
    CHECK(list(c, id).list->keys[0]->status == SLUICE__KEY_INFO__STATUS__PENDING_IMPORT && usable(w, 0, id) == SLUICE_E_KEY_STATE);
    run_ms(w, 2000); /* that makes a new root, which has another import key */
    CHECK(keys_on(w, 0)->root == 2);
    m.expires_ms = 0;
    r = ask(c, FRAME_KEY_CHANGE, &m);
    CHECK(r.code == SLUICE_E_INVALID);
    l = list(c, id);
    material[0]++;
    CHECK(crypt_box_close(once, l.list->import_key.data, KEYS_IMPORT, (struct crypt_bytes){material, sizeof material}, box));
    r = ask(c, FRAME_KEY_CHANGE, &m);
    CHECK(r.code == SLUICE_E_INVALID && strstr(r.text, "original material") != NULL);
    material[0]--;
    CHECK(crypt_box_close(once, l.list->import_key.data, KEYS_IMPORT, (struct crypt_bytes){material, sizeof material}, box));
    CHECK(ask(c, FRAME_KEY_CHANGE, &m).code == 0 && usable(w, 0, id) == 0);
}

/* A stream gets a key, another one, and none, while it takes records. */
STORY(a_stream_changes_its_key)
{
    char id[37];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, 1);
    create_key(c, "alias/a", id);
    const struct { Sluice__StreamUpdate__Encryption what; const char *key; } steps[] = {
        {SLUICE__STREAM_UPDATE__ENCRYPTION__START, "alias/a"}, {SLUICE__STREAM_UPDATE__ENCRYPTION__START, KEY_OWN_ALIAS}, {SLUICE__STREAM_UPDATE__ENCRYPTION__STOP, ""},
        {SLUICE__STREAM_UPDATE__ENCRYPTION__START, id},        {SLUICE__STREAM_UPDATE__ENCRYPTION__STOP, "alias/a"},
    };
    for (unsigned i = 0; i < ARRAY_LEN(steps); i++) {
        struct reply r = encrypt_stream(c, steps[i].what, steps[i].key);
        bool start = steps[i].what == SLUICE__STREAM_UPDATE__ENCRYPTION__START;
        CHECK(r.code == 0 && r.stream->stream->status == SLUICE__STREAM_INFO__STATUS__UPDATING && strcmp(r.stream->stream->key, start ? steps[i].key : "") == 0);
        CHECK(encrypt_stream(c, steps[i].what, steps[i].key).code == SLUICE_E_NOT_ACTIVE);
        put_some(w, 20);
        bool active = false;
        for (unsigned t = 0; t < 3000 && !active; t += 50) {
            run_ms(w, 50);
            active = cluster_map_stream_by_id(w->nodes[1].node->map, w->stream_id)->status == STREAM_ACTIVE;
        }
        CHECK(active);
    }
    /* It is stopped by the name that it has, whatever that means by now. */
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__START, "alias/a").code == 0);
    run_ms(w, 3000);
    CHECK(alias(c, SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE, "alias/a", "").code == 0);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__STOP, "alias/a").code == 0);
    run_ms(w, 3000);
    CHECK(alias(c, SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE, "alias/a", id).code == 0);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__START, "alias/b").code == SLUICE_E_KEY_NOT_FOUND);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__START, "").code == SLUICE_E_INVALID);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__STOP, "alias/a").code == SLUICE_E_INVALID);
    CHECK(change(c, SLUICE__KEY_CHANGE__KIND__DISABLE, id).code == 0);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__START, id).code == SLUICE_E_KEY_DISABLED);
}

/* Bypasses the controller, which refuses a transfer to a node that it cannot reach. */
static void elect_node(void *arg)
{
    const struct test_node *node = arg;
    struct world *w = node->w;
    uint64_t raft_id = shard_on(w, node->at)->raft_id;
    CHECK(group_transfer(shard_on(w, leader(w))->group, raft_id, NULL, NULL) == 0);
}

/* A node that the controller does not reach follows the shard's log all the same, and comes to lead it. The stream's new key is none to it, but it does not call it gone. */
STORY(a_leader_that_has_not_heard_of_the_key)
{
    char id[37];
    w->without_relays = true;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 5);
    unsigned far = (controller_of(w) + 1) % 3, near = (far + 1) % 3;
    struct client *c = dial(w, controller_of(w));
    Sluice__Transfer m = SLUICE__TRANSFER__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.to_node = near + 1;
    CHECK(leader(w) == near || (ask(c, FRAME_TRANSFER, &m).code == 0 && await_leader(w, far) == near));
    cut(w, controller_of(w), far, true);
    create_key(c, "alias/a", id);
    CHECK(encrypt_stream(c, SLUICE__STREAM_UPDATE__ENCRYPTION__START, id).code == 0);
    run_ms(w, 1000);
    CHECK(cluster_map_stream_by_id(w->nodes[controller_of(w)].node->map, w->stream_id)->status == STREAM_UPDATING); /* it may be up: it is waited for */
    run_ms(w, 4000);
    CHECK(cluster_map_stream_by_id(w->nodes[controller_of(w)].node->map, w->stream_id)->status == STREAM_ACTIVE);
    put_some(w, 5);
    CHECK(await_leader(w, NO_NODE) == near && usable(w, far, id) == SLUICE_E_KEY_NOT_FOUND);
    struct answer a = fetch(dial(w, far), 5, 0);
    CHECK(a.code == SLUICE_E_KEY_UNAVAILABLE);
    sim_call(shard_on(w, near)->lane->env, sim_now_ns(w->sim), elect_node, &w->nodes[far]);
    CHECK(await_leader(w, near) == far);
    struct producer p = {.id = {7}};
    CHECK(put(dial(w, far), &p, 0, 1).code == SLUICE_E_KEY_UNAVAILABLE);
    cut(w, controller_of(w), far, false);
    run_ms(w, 3000);
    CHECK(fetch(dial(w, far), 5, 0).code == 0);
    put_some(w, 5);
}

/* When its day has come a key is destroyed: the root is made anew for new pairs, and that of a node that was down is replaced when it comes back. */
STORY(destroyed_when_due)
{
    char id[37];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    unsigned away = (controller_of(w) + 1) % 3;
    struct client *c = dial(w, controller_of(w));
    create_key(c, "alias/a", id);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION;
    m.force = true;
    m.key = id;
    m.days = 7;
    struct reply r = ask(c, FRAME_KEY_CHANGE, &m);
    CHECK(r.code == 0 && r.key->key->status == SLUICE__KEY_INFO__STATUS__PENDING_DELETION && r.key->key->delete_ms != 0);
    CHECK(all_say(w, id, SLUICE_E_KEY_STATE, 1000));
    struct key_share before[3];
    for (unsigned i = 0; i < 3; i++) {
        before[i] = *cluster_keys_share(keys_on(w, 0), i + 1);
    }
    node_down(w, away, SIM_CRASH_POWER);
    clocks_ahead(w, 7 * DAY_MS - 60000);
    run_ms(w, 3000);
    CHECK(list(c, id).code == 0 && !keys_on(w, (away + 1) % 3)->renew);
    clocks_ahead(w, 7 * DAY_MS + 1000);
    run_ms(w, 10000);
    unsigned there = (away + 1) % 3;
    CHECK(list(c, id).code == SLUICE_E_KEY_NOT_FOUND && usable(w, there, "alias/a") == SLUICE_E_KEY_NOT_FOUND);
    CHECK(keys_on(w, there)->root == 2 && !keys_on(w, there)->renew);
    for (unsigned i = 0; i < 3; i++) {
        const struct key_share *now = cluster_keys_share(keys_on(w, there), i + 1);
        CHECK((memcmp(now->vault, before[i].vault, CRYPT_PUBLIC) == 0) == (i == away) && now->old == (i == away));
    }
    node_up(w, away);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 10000));
    run_ms(w, 5000);
    for (unsigned i = 0; i < 3; i++) { /* the pair that could open the first root is gone everywhere */
        uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
        CHECK(keys_vault(w->nodes[i].node->keys, pairs) == 1 && memcmp(pairs[0], before[i].vault, CRYPT_PUBLIC) != 0);
        CHECK(memcmp(cluster_keys_share(keys_on(w, there), i + 1)->vault, pairs[0], CRYPT_PUBLIC) == 0);
    }
    all_share(w, KEY_OWN_ALIAS);
    put_some(w, 10);
}

/* F31: what the leader's clock alone says destroys nothing, as nobody could undo it. */
STORY(a_wrong_clock_destroys_nothing)
{
    char id[37];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    unsigned leader = controller_of(w);
    struct client *c = dial(w, leader);
    create_key(c, "alias/a", id);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION;
    m.force = true;
    m.key = id;
    m.days = 7;
    CHECK(ask(c, FRAME_KEY_CHANGE, &m).code == 0);
    sim_host_set_clock(w->nodes[leader].host, 100 * DAY_MS, 0);
    run_ms(w, 10000);
    CHECK(controller_of(w) == leader);
    struct reply r = change(c, SLUICE__KEY_CHANGE__KIND__CANCEL_DELETION, id);
    CHECK(r.code == 0 && r.key->key->status == SLUICE__KEY_INFO__STATUS__DISABLED && keys_on(w, leader)->root == 1);
}

static void tune_vaults(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->vault_file, sizeof s->vault_file, "first");
}
static void tune_lost_vaults(struct settings *s, unsigned node) { snprintf(s->vault_file, sizeof s->vault_file, "%s", node < 2 ? "other" : "first"); }

/* Two of three have lost their vaults, and one of them leads: it cannot give anybody a share. It lets the third one lead, which can. */
STORY(who_can_open_the_root_leads)
{
    w->tune = tune_vaults;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 2000));
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    w->tune = tune_lost_vaults;
    node_up(w, 0);
    node_up(w, 1);
    run_ms(w, 3000);
    CHECK(controller_of(w) != 2 && usable(w, 0, KEY_OWN_ALIAS) == SLUICE_E_KEY_UNAVAILABLE && usable(w, 1, KEY_OWN_ALIAS) == SLUICE_E_KEY_UNAVAILABLE);
    struct reply r = change(dial(w, 0), SLUICE__KEY_CHANGE__KIND__ROTATE, KEY_OWN_ALIAS);
    CHECK(r.code == SLUICE_E_KEY_UNAVAILABLE && strstr(r.text, "leader") != NULL);
    node_up(w, 2);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 30000));
    all_share(w, KEY_OWN_ALIAS);
    put_some(w, 5);
}

static void slow_disks(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {50 * MS, 200 * MS}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}});
    }
}

/* Somebody has a copy of a vault: after this it opens nothing that is written from then on. */
STORY(all_is_made_anew)
{
    char id[37];
    uint8_t pairs[2][CRYPT_PUBLIC];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, 1);
    create_key(c, "alias/a", id);
    put_some(w, 5);
    uint32_t root = keys_on(w, 2)->root;
    memcpy(pairs[0], keys_on(w, 2)->shares[2].vault, CRYPT_PUBLIC);
    CHECK(change(c, SLUICE__KEY_CHANGE__KIND__RENEW, id).code == SLUICE_E_NOT_SUPPORTED);
    node_down(w, 0, SIM_CRASH_KILL);
    run_ms(w, 5000);
    struct reply r = change(c, SLUICE__KEY_CHANGE__KIND__RENEW, KEY_OWN_ALIAS);
    CHECK(r.code == SLUICE_E_KEY_STATE && strstr(r.text, "every node") != NULL);
    node_up(w, 0);
    run_ms(w, 5000);
    c = dial(w, 1);
    slow_disks(w);
    CHECK(change(c, SLUICE__KEY_CHANGE__KIND__RENEW, KEY_OWN_ALIAS).code == 0);
    for (unsigned t = 0; t < 10000 && keys_on(w, 2)->root == root; t += 10) {
        run_ms(w, 10);
    }
    for (unsigned i = 0; i < 3; i++) { /* the new root is for no pair that could be in the copy */
        CHECK(!keys_on(w, 2)->shares[i].old);
    }
    run_ms(w, 10000);
    memcpy(pairs[1], keys_on(w, 2)->shares[2].vault, CRYPT_PUBLIC);
    CHECK(keys_on(w, 2)->root == root + 1 && !keys_on(w, 2)->renew && memcmp(pairs[0], pairs[1], CRYPT_PUBLIC) != 0);
    CHECK(list(c, id).list->keys[0]->n_versions == 2 && list(c, KEY_OWN_ALIAS).list->keys[0]->n_versions == 2);
    CHECK(all_say(w, KEY_OWN_ALIAS, 0, 1000) && all_say(w, "alias/a", 0, 1000));
    put_some(w, 5);
}

/* The own key by itself each year, another one as it was asked for. */
STORY(rotated_when_due)
{
    char id[37];
    world_open(w, 1);
    create_stream(w, 0, "s", 1);
    struct client *c = dial(w, 0);
    create_key(c, "alias/a", id);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__ROTATION;
    m.key = id;
    m.days = 100;
    CHECK(ask(c, FRAME_KEY_CHANGE, &m).code == 0);
    for (unsigned i = 1; i <= 4; i++) {
        clocks_ahead(w, 100 * DAY_MS * i + 60000);
        run_ms(w, 2000);
        CHECK(list(c, id).list->keys[0]->n_versions == i + 1 && list(c, KEY_OWN_ALIAS).list->keys[0]->n_versions == (i == 4 ? 2 : 1));
    }
}

STORY(rotated_a_thousand_times)
{
    char id[37];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[3] = {dial(w, 0), dial(w, 1), dial(w, 2)};
    create_key(c[0], "alias/a", id);
    for (unsigned i = 0; i < 1000; i++) {
        struct client *by = c[i % 3];
        by->n_got = 0;
        struct reply r = change(by, SLUICE__KEY_CHANGE__KIND__ROTATE, i % 10 == 0 ? KEY_OWN_ALIAS : id);
        CHECK(r.code == 0);
        sluice__key_reply__free_unpacked(r.key, NULL);
    }
    run_ms(w, 200); /* the other nodes' maps are some moments behind */
    struct reply r = list(c[1], id);
    CHECK(r.list->keys[0]->n_versions == 901 && list(c[2], KEY_OWN_ALIAS).list->keys[0]->n_versions == 101);
    CHECK(all_say(w, id, 0, 1000));
    all_share(w, id);
}

/* ---- whoever dies on the way ---- */

static struct { enum env_point at; unsigned passage; enum sim_crash how; bool done; } death;

static void restart(void *arg)
{
    struct test_node *t = arg;
    if (!sim_process_up(t->host)) {
        node_up(t->w, t->at);
    }
}

static void passed(struct env_watch *watch, struct env *env, enum env_point p)
{
    (void)env;
    struct test_node *t = container_of(watch, struct test_node, watch);
    if (p != death.at || death.done || --death.passage > 0) {
        return;
    }
    death.done = true;
    node_down(t->w, t->at, death.how);
    sim_at(t->w->sim, sim_now_ns(t->w->sim) + 500 * MS, restart, t);
}

/* A request as a client repeats it until it knows what became of it. */
static struct reply insist(struct world *w, Sluice__KeyChange m, uint8_t request)
{
    uint8_t id[16];
    memset(id, request, sizeof id);
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    struct reply r = {.code = -1};
    for (unsigned i = 0; i < 20 && r.code != 0; i++) {
        unsigned via = controller_of(w);
        via = (via + 1) % 3;
        if (w->nodes[via].node == NULL) {
            run_ms(w, 200);
            continue;
        }
        r = ask(dial(w, via), FRAME_KEY_CHANGE, &m);
        CHECK(r.code == -1 || r.code == 0 || sluice_error_retry(r.code) != SLUICE_RETRY_NEVER);
    }
    CHECK(r.code == 0);
    return r;
}

static void a_leader_dies(struct world *w)
{
    w->passed = passed;
    world_open(w, 3);
    create_stream(w, controller_of(w), "s", 3);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    struct reply r = insist(w, m, 1);
    char id[37];
    key_id_text(r.key->key->id.data, id);
    m.kind = SLUICE__KEY_CHANGE__KIND__ROTATE;
    m.key = id;
    CHECK(insist(w, m, 2).key->key->n_versions == 2); /* once, however often it was asked for */
    run_ms(w, 3000);
    unsigned via = controller_of(w);
    r = encrypt_stream(dial(w, via), SLUICE__STREAM_UPDATE__ENCRYPTION__START, id);
    for (unsigned i = 0; i < 10 && r.code != 0 && r.code != SLUICE_E_NOT_ACTIVE; i++) { /* its death may be that of this request */
        run_ms(w, 1000);
        r = encrypt_stream(dial(w, controller_of(w)), SLUICE__STREAM_UPDATE__ENCRYPTION__START, id);
    }
    run_ms(w, 8000);
    CHECK(death.done);
    for (unsigned i = 0; i < 3; i++) {
        const struct map_stream *s = cluster_map_stream_by_id(w->nodes[i].node->map, w->stream_id);
        CHECK(s->status == STREAM_ACTIVE && s->key_name != NULL && strcmp(s->key_name, id) == 0);
        CHECK(keys_on(w, i)->n_keys == 2 && keys_on(w, i)->root == 1 && keys_on(w, i)->n_shares == 3);
    }
    CHECK(all_say(w, id, 0, 1000) && all_say(w, KEY_OWN_ALIAS, 0, 1000));
    all_share(w, id);
    all_share(w, KEY_OWN_ALIAS);
    put_some(w, 5);
}

static void leaders_die_at_each_step(void **state)
{
    (void)state;
    const enum env_point steps[] = {POINT_KEYS_ROOT, POINT_KEYS_ROOTED, POINT_KEYS_CHANGE, POINT_KEYS_CHANGED, POINT_STREAM_KEY, POINT_STREAM_KEYED};
    for (unsigned i = 0; i < ARRAY_LEN(steps); i++) {
        for (unsigned passage = 1; passage <= (i / 2 == 0 ? 1u : i / 2 == 1 ? 3u : 2u); passage++) { /* roots; own key, new key, rotation; the stream's key, known by all */
            death.at = steps[i];
            death.passage = passage;
            death.how = passage % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER;
            if (!story_holds(a_leader_dies, 1)) {
                fail_msg("%s, passage %u", env_point_name(steps[i]), passage);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_come_by_themselves),
        cmocka_unit_test(keys_change),
        cmocka_unit_test(material_is_imported),
        cmocka_unit_test(a_stream_changes_its_key),
        cmocka_unit_test(a_leader_that_has_not_heard_of_the_key),
        cmocka_unit_test(destroyed_when_due),
        cmocka_unit_test(a_wrong_clock_destroys_nothing),
        cmocka_unit_test(who_can_open_the_root_leads),
        cmocka_unit_test(all_is_made_anew), cmocka_unit_test(rotated_when_due),
        cmocka_unit_test(rotated_a_thousand_times),
        cmocka_unit_test(leaders_die_at_each_step),
    };
    const char *only = getenv("TEST");
    cmocka_set_test_filter(only);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
