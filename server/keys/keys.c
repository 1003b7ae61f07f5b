/* keys.c: see keys.h. Whatever happens (a newer state, news from the vault, a second has passed, DATA/keys is written) ends in step(), which looks at all of it and does what is to be done next. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/keys/keys_impl.h"
#include "server/keys/secret.h"

enum {
    TICK_MS = 1000, SAVE_AGAIN_MS = 10000,
    EXPIRED_MS = 5 * 60 * 1000 /* so long after its day the node itself closes imported material, by its own clock, if the controller has not dropped it */
};

/* ---- root and keyring ---- */

static void open_root(struct keys *k)
{
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    if (vault_public(k->vault, pairs) == 0) {
        explicit_bzero(k->root, sizeof *k->root);
        return;
    }
    if (k->state == NULL || k->root->number == k->state->root) {
        return;
    }
    const struct key_share *s = cluster_keys_share(k->state, k->o.node);
    if (s != NULL && vault_open_box(k->vault, KEYS_ROOT_PURPOSE, (struct crypt_bytes){s->box, sizeof s->box}, k->root->key)) {
        k->root->number = k->state->root;
    }
}

static bool root_open(const struct keys *k) { return k->state != NULL && k->root->number != 0 && k->root->number == k->state->root; }

static const char *access_text(enum keys_access a)
{
    switch (a) {
    case KEYS_CLOSED: return "this node's vault is not open";
    case KEYS_CARRIED:
        return "the cluster's root key is not yet shared with this node's vault: another node must "
               "share it; a single node needs its previous vault file";
    case KEYS_OWN:
        return "no contact with the controller for too long: the key may have been disabled";
    default: return "cannot decrypt this key's material with the cluster's root key";
    }
}

static enum keys_access access_now(const struct keys *k)
{
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    if (k->state == NULL) {
        return KEYS_NONE;
    }
    if (vault_public(k->vault, pairs) == 0) {
        return KEYS_CLOSED;
    }
    if (env_now_ms(k->o.env) - k->heard_ms > KEYS_STALE_MS) {
        return KEYS_OWN;
    }
    return root_open(k) ? KEYS_ALL : KEYS_CARRIED;
}

/* Some material has reached its end since the keyring was made. */
static bool any_expired(const struct keys *k, uint64_t now)
{
    bool any = false;
    for (unsigned i = 0; i < k->state->n_keys && !any; i++) {
        uint64_t end = k->state->keys[i].expires_ms;
        any = end > k->ring_ms && end <= now;
    }
    return any;
}

static void show_keyring(struct keys *k)
{
    enum keys_access access = access_now(k);
    uint64_t wall = env_wall_ms(k->o.env), now = wall - min_u64(wall, EXPIRED_MS);
    if (access == KEYS_NONE || (k->ring != NULL && keyring_keys(k->ring) == k->state && access == k->access && !any_expired(k, now))) {
        return;
    }
    struct keyring *old = k->ring;
    struct keyring_options o = {.root = root_open(k) ? k->root->key : NULL, .old = old, .own_alone = access == KEYS_OWN, .now_ms = now, .why = access_text(access)};
    k->ring_ms = now;
    k->ring = access == KEYS_CLOSED ? keyring_make_closed(k->state, o.why) : keyring_make_by(k->state, &o);
    k->access = access;
    keyring_unref(old);
    if (k->started) {
        k->o.changed(k->o.arg);
    }
}

/* ---- pairs of the vault, DATA/keys ---- */

static void step(struct keys *k);

static void tend_pairs(struct keys *k)
{
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    unsigned n = vault_public(k->vault, pairs);
    if (n == 0 || k->state == NULL) {
        return;
    }
    const struct key_share *s = cluster_keys_share(k->state, k->o.node);
    if (n == 1 && cluster_keys_must_renew(k->state, k->o.node, pairs[0])) {
        vault_renew(k->vault);
    } else if (n > 1 && s != NULL && memcmp(s->vault, pairs[0], CRYPT_PUBLIC) == 0 && k->kept == k->state) {
        vault_forget(k->vault); /* not before what the new pair opens is durable here */
    }
}

static void save_work(struct env_job *j)
{
    struct keys_save *s = container_of(j, struct keys_save, job);
    s->status = keys_file_store(s->env, s->folder, &s->bytes);
}

static void finish(struct keys *k)
{
    void (*stopped)(void *) = k->stopped;
    void *arg = k->stopped_arg;
    keyring_unref(k->ring);
    cluster_keys_unref(k->state);
    cluster_keys_unref(k->kept);
    secret_free(k->root);
    free(k);
    if (stopped != NULL) {
        stopped(arg);
    }
}

static void save_done(struct env_job *j)
{
    struct keys_save *s = container_of(j, struct keys_save, job);
    struct keys *k = container_of(s, struct keys, save);
    k->saving = false;
    free(s->bytes.data);
    const struct cluster_keys *state = s->state;
    s->state = NULL;
    if (s->status == 0) {
        cluster_keys_unref(k->kept);
        k->kept = state;
    } else {
        cluster_keys_unref(state);
        k->save_ms = env_now_ms(k->o.env) + SAVE_AGAIN_MS;
        if (!k->stopping) {
            log_warn(k->o.log, "cannot write the local copy of the cluster's keys",
                     "folder=\"%s\" reason=\"%s\"", s->folder, strerror(-s->status));
        }
    }
    if (!k->stopping) {
        step(k);
    } else if (k->vault == NULL) {
        finish(k);
    }
}

static void save(struct keys *k)
{
    if (k->state == k->kept || k->saving || env_now_ms(k->o.env) < k->save_ms) {
        return;
    }
    k->saving = true;
    k->save = (struct keys_save){.env = k->o.env, .folder = k->o.settings->data, .state = cluster_keys_ref(k->state)};
    keys_file_encode(k->state, &k->save.bytes);
    env_job_submit(k->o.env, ENV_QUEUE_BULK, &k->save.job, save_work, save_done);
}

static void step(struct keys *k)
{
    open_root(k);
    show_keyring(k);
    tend_pairs(k);
    save(k);
}

/* ---- what comes from outside ---- */

void keys_state(struct keys *k, const struct cluster_keys *state)
{
    /* After a start the controller's log is replayed, and its states may be older than the copy. */
    if (state != NULL && state != k->state && (k->state == NULL || state->version > k->state->version)) {
        cluster_keys_unref(k->state);
        k->state = cluster_keys_ref(state);
    }
    step(k);
}

static void on_tick(struct env_timer *t)
{
    struct keys *k = container_of(t, struct keys, tick);
    if (k->o.heard(k->o.arg)) {
        k->heard_ms = env_now_ms(k->o.env);
    }
    env_timer_start_ms(&k->tick, TICK_MS);
    step(k);
}

/* Whoever keeps copies of the vault's file has to know. */
static void tell_pair(struct keys *k)
{
    uint8_t pairs[VAULT_PAIRS][CRYPT_PUBLIC];
    unsigned n = vault_public(k->vault, pairs);
    if (n == 0 || memcmp(k->pair, pairs[0], CRYPT_PUBLIC) == 0) {
        return;
    }
    static const uint8_t none[CRYPT_PUBLIC];
    const struct key_share *s = k->kept != NULL ? cluster_keys_share(k->kept, k->o.node) : NULL;
    if (memcmp(k->pair, none, sizeof none) != 0) {
        log_info(
            k->o.log,
            "the vault has a new key pair: earlier copies of the vault file are no longer usable",
            NULL);
    } else if (s != NULL && memcmp(s->vault, pairs[0], CRYPT_PUBLIC) != 0 && (n == 1 || memcmp(s->vault, pairs[1], CRYPT_PUBLIC) != 0)) {
        log_warn(k->o.log,
                 "the vault differs from the one this node had before: its file was missing, or "
                 "was replaced with another node's",
                 NULL);
    }
    memcpy(k->pair, pairs[0], CRYPT_PUBLIC);
}

static void vault_changed(void *arg)
{
    struct keys *k = arg;
    struct vault_state s;
    tell_pair(k);
    vault_state(k->vault, &s);
    if (s.trouble[0] != '\0') {
        log_warn(k->o.log, "vault error", "open=%s reason=\"%s\"", s.open ? "yes" : "no",
                 s.trouble);
    } else if (!k->vault_open) {
        log_info(k->o.log, "the vault is open", NULL);
    }
    k->vault_open = s.open && s.trouble[0] == '\0';
    step(k);
}

/* ---- what others ask ---- */

struct keyring *keys_keyring(const struct keys *k) { return k->ring; }

unsigned keys_vault(const struct keys *k, uint8_t out[VAULT_PAIRS][CRYPT_PUBLIC]) { return vault_public(k->vault, out); }

bool keys_open(const struct keys *k, char why[ERR_MAX])
{
    struct vault_state s;
    vault_state(k->vault, &s);
    why[0] = '\0';
    const char *text = access_text(KEYS_CLOSED);
    bool made = k->state != NULL && k->state->own != NULL;
    if (made ? keyring_usable(k->ring, k->state->own->id, &text) == 0 : s.open) {
        return true;
    }
    return err_fail(why, "%s%s%.180s", text, s.trouble[0] != '\0' ? ": " : "", s.trouble);
}

void keys_stats(const struct keys *k, struct keys_stats *out)
{
    char why[ERR_MAX];
    *out = (struct keys_stats){.open = keys_open(k, why)};
    vault_state(k->vault, &out->vault);
    if (k->state != NULL) {
        out->keys = k->state->n_keys;
        out->materials = k->state->n_materials;
    }
    if (k->state != NULL && k->state->own != NULL) {
        const struct cluster_key *own = k->state->own;
        uint64_t made = own->materials[own->n_materials - 1].made_ms, now = env_wall_ms(k->o.env);
        out->own_age_ms = now > made ? now - made : 0;
    }
}

/* ---- life ---- */

static int load_state(struct keys *k, char err[256])
{
    int rc = keys_file_load(k->o.env, k->o.settings->data, &k->kept);
    if (rc == ENV_EXIT_DAMAGE) {
        log_warn(k->o.log,
                 "the local copy of the cluster's keys is damaged; it will be restored from the "
                 "controller",
                 "file=\"%s/keys\"", k->o.settings->data);
        return 0;
    }
    if (rc != 0) {
        snprintf(err, 256, "%.180s/keys: %s", k->o.settings->data, rc == ENV_EXIT_FORMAT ? "it was written by a newer version" : strerror(-rc));
    }
    k->state = cluster_keys_ref(k->kept);
    return rc;
}

static int start_vault(struct keys *k, char err[256])
{
    const struct settings *s = k->o.settings;
    struct vault_provider *provider;
    int rc = vault_provider_make(k->o.env, s, &provider, err);
    if (rc != 0) {
        return rc;
    }
    char path[1100], usual[1100];
    snprintf(usual, sizeof usual, "%s/vault", s->data);
    snprintf(path, sizeof path, "%s", s->vault_file[0] != '\0' ? s->vault_file : usual);
    struct env_file *left;
    if (strcmp(path, usual) != 0 && env_file_open(k->o.env, usual, ENV_OPEN_READ, &left) == 0) {
        env_file_close(k->o.env, left);
        snprintf(err, 256,
                 "setting vault-file: %.60s still exists and also unlocks the keys: move it to "
                 "%.60s, or delete it if that file is already in use",
                 usual, path);
        provider->close(provider);
        return SLUICE_E_INVALID;
    }
    struct vault_options o = {.env = k->o.env, .path = path, .provider = provider, .grace_ms = s->vault_grace_s * 1000, .arg = k, .changed = vault_changed};
    return vault_start(&k->vault, &o, err);
}

int keys_start(struct keys **out, const struct keys_options *o, char err[256])
{
    struct keys *k = xcalloc(1, sizeof *k);
    k->o = *o;
    k->root = secret_alloc(sizeof *k->root);
    k->heard_ms = env_now_ms(o->env);
    int rc = load_state(k, err);
    rc = rc == 0 ? env_timer_init(o->env, &k->tick, on_tick) : rc;
    rc = rc == 0 ? start_vault(k, err) : rc;
    if (rc != 0) {
        env_timer_close(&k->tick);
        finish(k);
        return rc;
    }
    env_timer_start_ms(&k->tick, TICK_MS);
    struct vault_state s;
    vault_state(k->vault, &s);
    k->vault_open = s.open;
    tell_pair(k);
    if (!o->settings->encryption) {
        log_warn(o->log,
                 "encryption = false: records of streams without a KMS key are stored unencrypted "
                 "on all replicas",
                 NULL);
    }
    open_root(k);
    show_keyring(k);
    k->started = true;
    *out = k;
    return 0;
}

static void vault_stopped(void *arg)
{
    struct keys *k = arg;
    k->vault = NULL;
    if (!k->saving) {
        finish(k);
    }
}

void keys_stop(struct keys *k, void (*done)(void *arg), void *arg)
{
    k->stopping = true;
    k->stopped = done;
    k->stopped_arg = arg;
    env_timer_close(&k->tick);
    vault_stop(k->vault, vault_stopped, k);
}
