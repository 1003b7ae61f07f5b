/* Tests idempotence and ordering on simulated nodes: a repeated request takes effect once, and a
 * step happens only after the steps that it depends on. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "tests/unit/storage/journal_walk.h"
#include "server/keys/keys.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

static uint64_t send_create(struct client *c, uint8_t request)
{
    /* the default kind, CREATE, is not idempotent by itself */
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    uint8_t id[16];
    memset(id, request, sizeof id);
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    return client_send(c, FRAME_KEY_CHANGE, &m, NULL, 0);
}

static void await_created_key(struct client *c, uint64_t correlation, uint8_t key[16])
{
    const struct got *g = client_await(c, correlation, 20000);
    CHECK(g != NULL && g->kind == FRAME_KEY_CHANGE_REPLY);
    Sluice__KeyReply *r = sluice__key_reply__unpack(NULL, g->len, g->message);
    CHECK(r != NULL && r->key->id.len == 16);
    memcpy(key, r->key->id.data, 16);
    sluice__key_reply__free_unpacked(r, NULL);
}

static unsigned count_keys(struct world *w) /* excludes the cluster's own key */
{
    run_ms(w, 1000);
    return w->nodes[0].node->map->keys->n_keys - 1;
}

/* A client that retries at another node while the first still has the request causes two log
 * entries. Only one takes effect. */
STORY(asked_at_two_nodes_at_once)
{
    uint8_t key[2][16];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[2] = {dial(w, 0), dial(w, 1)};
    for (uint8_t i = 1; i <= 20; i++) {
        uint64_t correlations[2] = {send_create(c[0], i), send_create(c[1], i)};
        await_created_key(c[0], correlations[0], key[0]);
        await_created_key(c[1], correlations[1], key[1]);
        CHECK(memcmp(key[0], key[1], 16) == 0);
    }
    CHECK(count_keys(w) == 20);
}

static void snapshot_often(struct settings *s, unsigned node)
{
    (void)node;
    s->snapshot_bytes = s->trailing_bytes = 1;
}

/* Completed requests are remembered in the snapshot, after the log has been truncated. */
STORY(asked_again_after_a_restart)
{
    uint8_t first[16], again[16];
    w->tune = snapshot_often;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, 0);
    await_created_key(c, send_create(c, 1), first);
    for (uint8_t i = 2; i <= 10; i++) {
        await_created_key(c, send_create(c, i), again);
    }
    run_ms(w, 2000);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    run_ms(w, 5000);
    c = dial(w, 1);
    await_created_key(c, send_create(c, 1), again);
    CHECK(memcmp(first, again, 16) == 0 && count_keys(w) == 10);
}

/* Vaults get new key pairs while one node cannot save the cluster's keys for its new pair. That
 * node keeps its old pair too, so it can still start alone. */
STORY(a_vault_opens_what_is_on_the_disk)
{
    enum { AT = 1 };
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    /* A directory blocks the temporary file that would replace data/keys. */
    CHECK(env_mkdir(w->nodes[AT].node->shared.env, "data/keys.new") == 0);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RENEW;
    m.key = TEXT(KEY_OWN_ALIAS);
    struct client *c = dial(w, 0);
    const struct got *g = client_await(c, client_send(c, FRAME_KEY_CHANGE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_KEY_CHANGE_REPLY);
    run_ms(w, 10000);
    CHECK(w->nodes[AT].node->map->keys->root == 2);
    CHECK(keys_vault(w->nodes[0].node->keys, pairs) == 1);
    CHECK(keys_vault(w->nodes[AT].node->keys, pairs) == 2);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
    }
    node_up(w, AT);
    run_ms(w, 1000);
    struct keyring *ring = keys_keyring(w->nodes[AT].node->keys);
    CHECK(ring != NULL && keyring_usable(ring, keyring_keys(ring)->own->id, NULL) == 0);
}

/* A change that conflicts with a concurrent one is rebuilt and retried within the same request. The
 * conflict is not recorded as the result of its request id. */
STORY(retried_after_a_conflict)
{
    enum { MANY = 250 };
    uint64_t correlations[MANY], renewed;
    uint8_t key[16];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[3] = {dial(w, 0), dial(w, 1), dial(w, 2)};
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RENEW;
    m.key = TEXT(KEY_OWN_ALIAS);
    renewed = client_send(c[0], FRAME_KEY_CHANGE, &m, NULL, 0);
    for (unsigned i = 0; i < MANY; i++) {
        correlations[i] = send_create(c[i % 3], (uint8_t)(i + 1));
        run_ms(w, 2);
    }
    for (unsigned i = 0; i < MANY; i++) {
        await_created_key(c[i % 3], correlations[i], key);
    }
    CHECK(client_await(c[0], renewed, 20000)->kind == FRAME_KEY_CHANGE_REPLY);
    CHECK(count_keys(w) == MANY && w->nodes[0].node->map->keys->root == 2);
}

/* ---- voters ---- */

static const struct group *controller_group(struct world *w, unsigned i)
{
    const struct node *n = w->nodes[i].node;
    return n != NULL ? groups_find(n->shared.lanes[0]->groups, CONTROLLER_GROUP) : NULL;
}

/* Returns the number of controller voters according to the leader, or 0 without a leader. Sets
 * *votes to whether `node` is one. */
static unsigned count_voters(struct world *w, unsigned node, bool *votes)
{
    for (unsigned i = 0; i < w->first; i++) {
        const struct group *g = controller_group(w, i);
        struct group_peer peers[8];
        unsigned n = 0;
        if (g == NULL || !group_ready(g)) {
            continue;
        }
        *votes = false;
        for (unsigned p = group_peers(g, peers, 8); p-- > 0;) {
            n += peers[p].voter;
            *votes = *votes || (peers[p].voter && raft_id_node(peers[p].raft_id) == node + 1);
        }
        return n;
    }
    return 0;
}

/* When a controller voter stays dead, the fourth node is promoted before the dead one is demoted,
 * so there are never fewer than three voters. */
STORY(another_votes_first)
{
    world_open(w, 4);
    create_stream(w, 0, "s", 3);
    bool votes;
    unsigned dead = 0;
    while (count_voters(w, dead, &votes) != 3 || !votes || group_ready(controller_group(w, dead))) {
        dead++;
    }
    unsigned next = 0;
    for (bool standby = false; !standby; next += !standby) {
        bool one;
        standby = count_voters(w, next, &one) == 3 && !one;
    }
    struct client *c = dial(w, (dead + 1) % 4);
    node_down(w, dead, SIM_CRASH_POWER);
    const struct sim_disk slow = {
        .sync_ns = {1000 * MS, 1500 * MS}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}};
    sim_host_set_disk(w->nodes[next].host, &slow);
    for (unsigned t = 0; t < 60000 && votes; t += 5) {
        if (t % 10 == 0 && t < 20000) { /* keep the standby lagging */
            Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
            m.name = TEXT("s");
            m.retention_hours = 24 + t / 10 % 2;
            client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0);
            c->n_got = 0;
        }
        run_ms(w, 5);
        CHECK(count_voters(w, dead, &votes) >= 3);
    }
    CHECK(!votes);
}

/* ---- sealed from the first record on ---- */

/* Counts of the stream's sealed and clear batches in a node's journal. */
struct batches {
    struct world *w;
    unsigned sealed, clear;
};

static bool count_batch(void *arg, struct sim_host *h, const char *path, const struct jf_dirent *d)
{
    struct batches *b = arg;
    uint8_t head[4];
    if (d->kind == JOURNAL_ENTRY && d->group == b->w->group && d->len > BATCH_HEADER_SIZE &&
        sim_disk_read(h, path, head, sizeof head, d->pos) == sizeof head &&
        head[1] == ENTRY_BATCH) {
        b->sealed += head[3] == BATCH_SEALED;
        b->clear += head[3] == BATCH_CLEAR;
    }
    return false;
}

static struct batches batches_on(struct world *w, unsigned node)
{
    struct batches b = {.w = w};
    journal_walk(w->nodes[node].host, "data/lane-0", count_batch, &b);
    journal_walk(w->nodes[node].host, "data/lane-1", count_batch, &b);
    return b;
}

static void one_voter(struct settings *s, unsigned node)
{
    (void)node;
    s->controller_nodes = 1;
    s->lanes = 2;
}

/* Two nodes have lost their copies of the keys, and the controller's only voter is down. Their
 * shards refuse puts, because they cannot determine whether to encrypt. */
STORY(no_record_before_it_is_known_whether_to_seal)
{
    w->tune = one_voter;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 3);
    unsigned voter = w->nodes[0].node->map->controller[0].node - 1;
    for (unsigned i = 0; i < 3; i++) {
        CHECK(i == voter || env_unlink(w->nodes[i].node->shared.env, "data/keys") == 0);
        node_down(w, i, SIM_CRASH_KILL);
    }
    node_up(w, (voter + 1) % 3);
    node_up(w, (voter + 2) % 3);
    unsigned l = await_leader(w, NO_NODE);
    CHECK(put(dial(w, l), NULL, 0, 1).code == SLUICE_E_NOT_READY);
    node_up(w, voter);
    struct client *c = dial(w, l);
    for (unsigned i = 0; i < 300; i++) { /* while the map and the keys arrive */
        put_send(c, NULL, 0, 1, 50);
        run_ms(w, 5);
    }
    run_ms(w, 5000);
    put_some(w, 10);
    struct batches b = batches_on(w, l);
    CHECK(b.clear == 0 && b.sealed >= 13);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(asked_at_two_nodes_at_once),
        cmocka_unit_test(asked_again_after_a_restart),
        cmocka_unit_test(a_vault_opens_what_is_on_the_disk),
        cmocka_unit_test(retried_after_a_conflict),
        cmocka_unit_test(another_votes_first),
        cmocka_unit_test(no_record_before_it_is_known_whether_to_seal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
