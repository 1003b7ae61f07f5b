/* Not twice, and not before: what is asked for several times is done once; what others rely on
 * comes first. On whole simulated nodes. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "tests/unit/storage/journal_walk.h"
#include "server/keys/keys.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

static uint64_t send_create(struct client *c, uint8_t request)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT; /* CREATE: makes something new each time */
    uint8_t id[16];
    memset(id, request, sizeof id);
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    return client_send(c, FRAME_KEY_CHANGE, &m, NULL, 0);
}

static void made(struct client *c, uint64_t correlation, uint8_t key[16])
{
    const struct got *g = client_await(c, correlation, 20000);
    CHECK(g != NULL && g->kind == FRAME_KEY_CHANGE_REPLY);
    Sluice__KeyReply *r = sluice__key_reply__unpack(NULL, g->len, g->message);
    CHECK(r != NULL && r->key->id.len == 16);
    memcpy(key, r->key->id.data, 16);
    sluice__key_reply__free_unpacked(r, NULL);
}

static unsigned keys(struct world *w) /* beside the cluster's own */
{
    run_ms(w, 1000);
    return w->nodes[0].node->map->keys->n_keys - 1;
}

/* A client that gets no answer asks another node while the first one still has the request: then
 * two entries of it are on their way. */
STORY(asked_at_two_nodes_at_once)
{
    uint8_t key[2][16];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[2] = {dial(w, 0), dial(w, 1)};
    for (uint8_t i = 1; i <= 20; i++) {
        uint64_t asked[2] = {send_create(c[0], i), send_create(c[1], i)};
        made(c[0], asked[0], key[0]);
        made(c[1], asked[1], key[1]);
        CHECK(memcmp(key[0], key[1], 16) == 0);
    }
    CHECK(keys(w) == 20);
}

static void often(struct settings *s, unsigned node)
{
    (void)node;
    s->snapshot_bytes = s->trailing_bytes = 1;
}

/* What was carried out is in the snapshot, too: the log that had it is gone. */
STORY(asked_again_after_a_restart)
{
    uint8_t first[16], again[16];
    w->tune = often;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c = dial(w, 0);
    made(c, send_create(c, 1), first);
    for (uint8_t i = 2; i <= 10; i++) {
        made(c, send_create(c, i), again);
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
    made(c, send_create(c, 1), again);
    CHECK(memcmp(first, again, 16) == 0 && keys(w) == 10);
}

/* Vaults get new pairs while a node cannot write down the cluster's keys as they are for the new
 * one: it keeps the old pair, which opens what it has, and starts alone by that. */
STORY(a_vault_opens_what_is_on_the_disk)
{
    enum { AT = 1 };
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    /* In the way of the file that would take the place of data/keys. */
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

/* A change that was made from what another one has changed meanwhile is made anew, within the same
 * request: its id does not stand for the refusal. */
STORY(made_anew_after_a_conflict)
{
    enum { MANY = 250 };
    uint64_t asked[MANY], renewed;
    uint8_t key[16];
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    struct client *c[3] = {dial(w, 0), dial(w, 1), dial(w, 2)};
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__RENEW;
    m.key = TEXT(KEY_OWN_ALIAS);
    renewed = client_send(c[0], FRAME_KEY_CHANGE, &m, NULL, 0);
    for (unsigned i = 0; i < MANY; i++) {
        asked[i] = send_create(c[i % 3], (uint8_t)(i + 1));
        run_ms(w, 2);
    }
    for (unsigned i = 0; i < MANY; i++) {
        made(c[i % 3], asked[i], key);
    }
    CHECK(client_await(c[0], renewed, 20000)->kind == FRAME_KEY_CHANGE_REPLY);
    CHECK(keys(w) == MANY && w->nodes[0].node->map->keys->root == 2);
}

/* ---- voters ---- */

static const struct group *controller_group(struct world *w, unsigned i)
{
    const struct node *n = w->nodes[i].node;
    return n != NULL ? groups_find(n->shared.lanes[0]->groups, CONTROLLER_GROUP) : NULL;
}

/* Of the controller group, as its leader has them: how many, and is this node one? 0: no leader. */
static unsigned voters(struct world *w, unsigned node, bool *votes)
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

/* A voter of the controller stays dead. The fourth node votes before the dead one ceases to: there
 * are never fewer than three. */
STORY(another_votes_first)
{
    world_open(w, 4);
    create_stream(w, 0, "s", 3);
    bool votes;
    unsigned dead = 0;
    while (voters(w, dead, &votes) != 3 || !votes || group_ready(controller_group(w, dead))) {
        dead++;
    }
    unsigned next = 0;
    for (bool standby = false; !standby; next += !standby) {
        bool one;
        standby = voters(w, next, &one) == 3 && !one;
    }
    struct client *c = dial(w, (dead + 1) % 4);
    node_down(w, dead, SIM_CRASH_POWER);
    const struct sim_disk slow = {.sync_ns = {1000 * MS, 1500 * MS}, .write_ns = {10000, 50000},
                                  .read_ns = {10000, 50000}};
    sim_host_set_disk(w->nodes[next].host, &slow);
    for (unsigned t = 0; t < 60000 && votes; t += 5) {
        if (t % 10 == 0 && t < 20000) { /* it lags behind */
            Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
            m.name = TEXT("s");
            m.retention_hours = 24 + t / 10 % 2;
            client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0);
            c->n_got = 0;
        }
        run_ms(w, 5);
        CHECK(voters(w, dead, &votes) >= 3);
    }
    CHECK(!votes);
}

/* ---- sealed from the first record on ---- */

/* Batches of the stream in the journal of a node, by whether they are sealed. */
struct batches { struct world *w; unsigned sealed, clear; };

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

/* Two nodes have lost their copies of the keys, and the controller's only voter is down: what they
 * lead takes nothing, since they cannot know that it would have to be sealed. */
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
    for (unsigned i = 0; i < 300; i++) { /* while the map and the keys come */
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
        cmocka_unit_test(made_anew_after_a_conflict),
        cmocka_unit_test(another_votes_first),
        cmocka_unit_test(no_record_before_it_is_known_whether_to_seal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
