/* The keys of a node: from the first root to a keyring, over restarts without the controller, and to a new root after something was destroyed. The controller's log is played by apply(). */
#include "tests/unit/env/env_sim_fixture.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/keys/keys.h"

enum { NODE = 3, HOUR_MS = 3600 * 1000 };
static const uint8_t own_id[16] = {1}, user_id[16] = {2};

struct world {
    struct sim *sim;
    struct env *env;
    struct settings settings;
    struct log log;
    struct keys *keys;
    const struct cluster_keys *state;
    uint64_t index;
    unsigned changed;
    bool heard, stopped;
    char err[256];
};

static void on_change(void *arg) { ((struct world *)arg)->changed++; }
static bool on_heard(void *arg) { return ((struct world *)arg)->heard; }
static void on_stop(void *arg) { ((struct world *)arg)->stopped = true; }

static int start(struct world *w)
{
    struct keys_options o = {.env = w->env, .settings = &w->settings, .log = &w->log, .node = NODE, .arg = w, .changed = on_change, .heard = on_heard};
    return keys_start(&w->keys, &o, w->err);
}

static void stop(struct world *w)
{
    w->stopped = false;
    keys_stop(w->keys, on_stop, w);
    run_ms(w->sim, 1000);
    assert_true(w->stopped);
}

static struct world *world_make(void)
{
    struct world *w = xcalloc(1, sizeof *w);
    struct sim_options o = world_options(1);
    w->sim = sim_open(&o);
    assert_int_equal(sim_process_start(sim_host_add(w->sim, "n1"), keep_env, &w->env), 0);
    settings_defaults(&w->settings);
    snprintf(w->settings.data, sizeof w->settings.data, "/data");
    assert_int_equal(env_mkdir(w->env, "/data"), 0);
    w->log = (struct log){.env = w->env, .level = LOG_ERROR};
    w->heard = true;
    assert_int_equal(start(w), 0);
    return w;
}

static void world_free(struct world *w)
{
    stop(w);
    cluster_keys_unref(w->state);
    sim_close(w->sim);
    free(w);
}

/* An entry of the controller's log; the node hears of the state that it leads to. */
static void apply(struct world *w, struct key_entry *e)
{
    int code;
    struct cluster_keys *next = cluster_keys_apply(w->state, e, ++w->index, env_wall_ms(w->env), &code);
    assert_int_equal(code, 0);
    key_entry_deinit(e);
    cluster_keys_unref(w->state);
    w->state = next;
    keys_state(w->keys, w->state);
}

static void new_root(struct world *w)
{
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    struct keys_vaults to = {.node = NODE};
    struct key_entry e;
    assert_true(keys_vault(w->keys, pairs) > 0);
    memcpy(to.vault, pairs[0], CRYPT_PUBLIC);
    assert_int_equal(keys_new_root(w->keys, &to, 1, &e, NULL), 0);
    apply(w, &e);
}

static void create(struct world *w, const uint8_t id[16], bool own)
{
    struct key_entry e = {.kind = KEY_ENTRY_CREATE, .own = own};
    memcpy(e.key, id, 16);
    snprintf(e.account, sizeof e.account, "%s", own ? "" : "000000000000");
    assert_int_equal(keys_new_material(w->keys, id, 1, NULL, &e, NULL), 0);
    apply(w, &e);
}

static void change(struct world *w, const uint8_t id[16], enum key_change what, uint32_t days)
{
    struct key_entry e = {.kind = KEY_ENTRY_CHANGE, .change = what, .days = days};
    memcpy(e.key, id, 16);
    apply(w, &e);
}

static int usable(const struct world *w, const uint8_t id[16]) { return keyring_usable(keys_keyring(w->keys), id, NULL); }

static void test_a_node_serves_from_its_own_copy(void **state)
{
    (void)state;
    struct world *w = world_make();
    char why[ERR_MAX];
    assert_null(keys_keyring(w->keys));
    assert_true(keys_open(w->keys, why)); /* none are made yet */
    new_root(w);
    create(w, own_id, true);
    create(w, user_id, false);
    assert_true(keys_open(w->keys, why) && usable(w, user_id) == 0 && w->changed == 3);
    run_ms(w->sim, 100); /* DATA/keys is written */

    stop(w);
    w->heard = false;
    assert_int_equal(start(w), 0); /* no controller: open at once, from the disk */
    assert_true(keys_open(w->keys, why) && usable(w, user_id) == 0);
    run_ms(w->sim, HOUR_MS - 10000);
    assert_int_equal(usable(w, user_id), 0);
    run_ms(w->sim, 12000);
    assert_int_equal(usable(w, user_id), SLUICE_E_KEY_UNAVAILABLE); /* it may have been disabled since */
    assert_true(keys_open(w->keys, why));
    w->heard = true;
    run_ms(w->sim, 2000);
    assert_int_equal(usable(w, user_id), 0);
    world_free(w);
}

/* While the log is replayed, states come that are older than the copy. */
static void test_an_older_state_changes_nothing(void **state)
{
    (void)state;
    struct world *w = world_make();
    new_root(w);
    create(w, own_id, true);
    const struct cluster_keys *old = cluster_keys_ref(w->state);
    create(w, user_id, false);
    unsigned changed = w->changed;
    keys_state(w->keys, old);
    keys_state(w->keys, NULL);
    assert_true(w->changed == changed && usable(w, user_id) == 0);
    cluster_keys_unref(old);
    world_free(w);
}

static void copy_file(struct world *w, const char *from, const char *to)
{
    struct env_file *f;
    uint8_t bytes[65536];
    assert_int_equal(env_file_open(w->env, from, ENV_OPEN_READ, &f), 0);
    ssize_t n = env_file_pread(w->env, f, bytes, sizeof bytes, 0);
    env_file_close(w->env, f);
    assert_true(n > 0 && n < (ssize_t)sizeof bytes);
    assert_int_equal(env_file_open(w->env, to, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &f), 0);
    assert_int_equal(env_file_truncate(w->env, f, 0), 0);
    assert_int_equal(env_file_pwrite(w->env, f, bytes, (size_t)n, 0), 0);
    env_file_close(w->env, f);
}

/* A key is destroyed: there is another pair, another root, and the old pair goes. An old copy of the keys, put back, is opened by nothing. */
static void test_what_is_destroyed_is_not_in_an_old_copy(void **state)
{
    (void)state;
    struct world *w = world_make();
    new_root(w);
    create(w, own_id, true);
    create(w, user_id, false);
    run_ms(w->sim, 100);
    copy_file(w, "/data/keys", "/old");
    uint8_t first[VAULT_PAIRS][CRYPT_PUBLIC], now[VAULT_PAIRS][CRYPT_PUBLIC];
    assert_int_equal(keys_vault(w->keys, first), 1);

    change(w, user_id, KEY_CHANGE_DELETE, 7);
    run_ms(w->sim, 8 * 24 * HOUR_MS);
    change(w, user_id, KEY_CHANGE_DESTROY, 0);
    assert_true(w->state->renew);
    run_ms(w->sim, 100);
    assert_int_equal(keys_vault(w->keys, now), 2);
    assert_memory_equal(now[1], first[0], CRYPT_PUBLIC);
    assert_int_equal(usable(w, own_id), 0);
    new_root(w);
    assert_int_equal(usable(w, own_id), 0);
    assert_int_equal(usable(w, user_id), SLUICE_E_KEY_NOT_FOUND);
    run_ms(w->sim, 100);
    assert_int_equal(keys_vault(w->keys, first), 1);
    assert_memory_equal(first[0], now[0], CRYPT_PUBLIC);

    stop(w);
    copy_file(w, "/data/keys", "/new");
    copy_file(w, "/old", "/data/keys");
    assert_int_equal(start(w), 0);
    assert_int_equal(usable(w, user_id), SLUICE_E_KEY_UNAVAILABLE);
    stop(w);
    copy_file(w, "/new", "/data/keys");
    assert_int_equal(start(w), 0);
    assert_int_equal(usable(w, own_id), 0);
    world_free(w);
}

/* A root that this node has no share of: what was open goes on until the share comes. */
static void test_a_node_without_a_share_goes_on(void **state)
{
    (void)state;
    struct world *w = world_make();
    new_root(w);
    create(w, own_id, true);
    struct key_entry e;
    struct keys_vaults other = {.node = 9};
    static const uint8_t secret[CRYPT_KEY] = {5};
    crypt_box_public(secret, other.vault);
    assert_int_equal(keys_new_root(w->keys, &other, 1, &e, NULL), 0);
    apply(w, &e);
    assert_int_equal(usable(w, own_id), 0);
    const char *why = "";
    assert_int_equal(keys_new_material(w->keys, user_id, 1, NULL, &e, &why), SLUICE_E_KEY_UNAVAILABLE); /* as a leader it makes nothing */
    assert_non_null(strstr(why, "no share"));
    world_free(w);
}

static void test_imported_material_comes_in_a_box(void **state)
{
    (void)state;
    struct world *w = world_make();
    new_root(w);
    create(w, own_id, true);
    struct key_entry e = {.kind = KEY_ENTRY_CREATE, .external = true, .account = "000000000000"};
    memcpy(e.key, user_id, 16);
    apply(w, &e);
    assert_int_equal(usable(w, user_id), SLUICE_E_KEY_STATE);
    uint8_t to[CRYPT_PUBLIC], box[CRYPT_KEY + CRYPT_BOX];
    static const uint8_t material[CRYPT_KEY] = {42}, once[CRYPT_KEY] = {6};
    assert_int_equal(keys_import_public(w->keys, to, NULL), 0);
    assert_true(crypt_box_close(once, to, KEYS_IMPORT, (struct crypt_bytes){material, sizeof material}, box));
    e = (struct key_entry){.kind = KEY_ENTRY_MATERIAL};
    memcpy(e.key, user_id, 16);
    box[50] ^= 1;
    assert_int_equal(keys_new_material(w->keys, user_id, 1, &(struct crypt_bytes){box, sizeof box}, &e, NULL), SLUICE_E_INVALID);
    box[50] ^= 1;
    assert_int_equal(keys_new_material(w->keys, user_id, 1, &(struct crypt_bytes){box, sizeof box}, &e, NULL), 0);
    apply(w, &e);
    assert_int_equal(usable(w, user_id), 0);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_node_serves_from_its_own_copy),
        cmocka_unit_test(test_an_older_state_changes_nothing),
        cmocka_unit_test(test_what_is_destroyed_is_not_in_an_old_copy),
        cmocka_unit_test(test_a_node_without_a_share_goes_on),
        cmocka_unit_test(test_imported_material_comes_in_a_box),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
