/* vault.c: see vault.h. All of a vault lies in locked memory.
 *
 * What a provider or the file is needed for is a task: one at a time, on a helper thread, which touches only `work` and the provider. When it is done, what it found is taken over.
 *
 *   CHECK   every pair is unlocked; the first time there is none: it is made. What the provider `file` left open is locked by the present one
 *   RENEW   a new pair, before the present one
 *   FORGET  the older pair goes
 *
 *   closed --CHECK--> open --CHECK fails--> open, in trouble --for grace_ms--> closed, in trouble --CHECK--> open */
#include "server/keys/vault.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/secret.h"
#include "server/keys/vault_file.h"

enum task { TASK_CHECK, TASK_RENEW, TASK_FORGET };

struct work {
    struct env_job job;
    struct env *env;
    const char *path;
    struct vault_provider *provider;
    enum task task;
    struct vault_file file;                       /* in and out */
    uint8_t secrets[VAULT_PAIRS][CRYPT_KEY];      /* out, of the file's pairs */
    uint8_t fresh[CRYPT_KEY];                     /* in: a new pair's secret */
    uint8_t random[VAULT_PAIRS][32];              /* in: for the provider */
    unsigned calls, failures;                     /* out, of the provider */
    int status;
    char why[VAULT_TEXT];
};

struct vault {
    struct env *env;
    char path[1024];
    struct vault_provider *provider;
    uint64_t grace_ms;
    void *arg;
    void (*changed)(void *arg);
    struct env_timer timer;                       /* the next CHECK */
    struct vault_file file;
    uint8_t secrets[VAULT_PAIRS][CRYPT_KEY];
    uint64_t answered_ms;                         /* when the last CHECK went well */
    struct vault_state state;
    struct work work;
    bool busy, stopping;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

/* ---- tasks, on the helper thread ---- */

static int unlock(struct work *w, const struct vault_pair *pair, uint8_t secret[CRYPT_KEY])
{
    uint8_t public_key[CRYPT_PUBLIC];
    w->calls++;
    int rc = w->provider->unlock(w->provider, pair->locked, pair->n, secret, w->why);
    if (rc == 0) {
        crypt_box_public(secret, public_key);
        if (memcmp(public_key, pair->public_key, CRYPT_PUBLIC) != 0) {
            snprintf(w->why, sizeof w->why, "the vault file was locked with another %s",
                     w->provider->name);
            rc = SLUICE_E_INVALID;
        }
    }
    w->failures += rc != 0;
    return rc;
}

static int lock(struct work *w, unsigned which, const uint8_t secret[CRYPT_KEY])
{
    struct vault_pair *pair = &w->file.pairs[which];
    memset(pair, 0, sizeof *pair);
    crypt_box_public(secret, pair->public_key);
    size_t n = 0;
    w->calls++;
    int rc = w->provider->lock(w->provider, secret, w->random[which], pair->locked, &n, w->why);
    w->failures += rc != 0;
    sluice_assert(n <= VAULT_LOCKED_MAX);
    pair->n = (uint16_t)n;
    return rc;
}

/* The secrets of a file that nobody locked lie in it as they are. */
static int lock_again(struct work *w)
{
    int rc = 0;
    for (unsigned i = 0; rc == 0 && i < w->file.n; i++) {
        uint8_t secret[CRYPT_KEY];
        memcpy(secret, w->file.pairs[i].locked, CRYPT_KEY);
        rc = lock(w, i, secret);
        explicit_bzero(secret, sizeof secret);
    }
    return rc;
}

/* What cannot be unlocked is not stored. */
static int perform(struct work *w)
{
    struct vault_file *f = &w->file;
    bool changes = w->task != TASK_CHECK || f->n == 0 || f->provider != w->provider->kind;
    int rc = 0;
    if (f->n > 0 && f->provider != w->provider->kind) {
        rc = lock_again(w);
    } else if (w->task == TASK_RENEW || f->n == 0) {
        f->pairs[1] = f->pairs[0];
        f->n++;
        rc = lock(w, 0, w->fresh);
    } else if (w->task == TASK_FORGET) {
        f->n = 1;
        explicit_bzero(&f->pairs[1], sizeof f->pairs[1]);
    }
    f->provider = w->provider->kind;
    for (unsigned i = 0; rc == 0 && i < f->n; i++) {
        rc = unlock(w, &f->pairs[i], w->secrets[i]);
    }
    return rc == 0 && changes ? vault_file_store(w->env, w->path, f, w->why) : rc;
}

static void work_here(struct env_job *j)
{
    struct work *w = container_of(j, struct work, job);
    w->status = perform(w);
}

/* ---- on the loop ---- */

static void fill(struct vault *v, enum task task)
{
    struct work *w = &v->work;
    memset(w, 0, sizeof *w);
    w->env = v->env;
    w->path = v->path;
    w->provider = v->provider;
    w->task = task;
    w->file = v->file;
    env_random(v->env, w->fresh, sizeof w->fresh);
    env_random(v->env, w->random, sizeof w->random);
}

/* A provider that has not answered for grace_ms: its keys are not used any more. Returns whether they were. */
static bool give_up(struct vault *v)
{
    bool over = v->state.open && !v->provider->local && env_now_ms(v->env) - v->answered_ms >= v->grace_ms;
    if (over) {
        v->state.open = false;
        explicit_bzero(v->secrets, sizeof v->secrets);
    }
    return over;
}

/* Takes over what a task found. Returns whether that is news. */
static bool settle(struct vault *v)
{
    struct work *w = &v->work;
    struct vault_state *s = &v->state;
    bool was_open = s->open, ok = w->status == 0;
    bool news = w->task != TASK_CHECK || strcmp(s->trouble, ok ? "" : w->why) != 0;
    s->calls += w->calls;
    s->failures += w->failures;
    memcpy(s->trouble, ok ? "" : w->why, ok ? 1 : sizeof s->trouble);
    if (ok) {
        v->file = w->file;
        memcpy(v->secrets, w->secrets, sizeof v->secrets);
        v->answered_ms = env_now_ms(v->env);
        s->open = true;
    } else {
        give_up(v);
    }
    explicit_bzero(w, sizeof *w);
    return news || s->open != was_open;
}

static void finish(struct vault *v)
{
    void (*stopped)(void *) = v->stopped;
    void *arg = v->stopped_arg;
    v->provider->close(v->provider);
    secret_free(v);
    if (stopped != NULL) {
        stopped(arg);
    }
}

static void work_done(struct env_job *j)
{
    struct vault *v = container_of(container_of(j, struct work, job), struct vault, work);
    v->busy = false;
    if (v->stopping) {
        finish(v);
        return;
    }
    bool news = settle(v);
    bool trouble = v->state.trouble[0] != '\0';
    if (trouble || !v->provider->local) {
        env_timer_start_ms(&v->timer, min_u64(trouble ? VAULT_RETRY_MS : VAULT_RENEW_MS, v->grace_ms / 4 + 1));
    }
    if (news) {
        v->changed(v->arg);
    }
}

static uint64_t soon_ms(const struct vault *v) { return min_u64(VAULT_RETRY_MS, v->grace_ms / 4 + 1); }

static void begin(struct vault *v, enum task task)
{
    v->busy = true;
    if (!v->provider->local) {
        env_timer_start_ms(&v->timer, soon_ms(v));
    }
    fill(v, task);
    env_job_submit(v->env, v->provider->local ? ENV_QUEUE_BULK : ENV_QUEUE_ASK, &v->work.job, work_here, work_done);
}

static void on_time(struct env_timer *t)
{
    struct vault *v = container_of(t, struct vault, timer);
    if (!v->busy) {
        begin(v, TASK_CHECK);
        return;
    }
    /* It hangs, maybe for ever, and its time runs all the same. */
    bool news = v->state.trouble[0] == '\0';
    if (news) {
        v->state.failures++;
        snprintf(v->state.trouble, sizeof v->state.trouble, "the %s is not responding",
                 v->provider->name);
    }
    news = give_up(v) || news;
    env_timer_start_ms(&v->timer, soon_ms(v));
    if (news) {
        v->changed(v->arg);
    }
}

/* Not while there is trouble: the next CHECK that goes well is news, and whoever hears of it asks again. */
static bool may_change(const struct vault *v) { return !v->busy && v->state.open && v->state.trouble[0] == '\0'; }

void vault_renew(struct vault *v)
{
    if (may_change(v) && v->file.n < VAULT_PAIRS) {
        begin(v, TASK_RENEW);
    }
}

void vault_forget(struct vault *v)
{
    if (may_change(v) && v->file.n > 1) {
        begin(v, TASK_FORGET);
    }
}

void vault_state(const struct vault *v, struct vault_state *out) { *out = v->state; }

unsigned vault_public(const struct vault *v, uint8_t out[VAULT_PAIRS][CRYPT_PUBLIC])
{
    unsigned n = v->state.open ? v->file.n : 0;
    for (unsigned i = 0; i < n; i++) {
        memcpy(out[i], v->file.pairs[i].public_key, CRYPT_PUBLIC);
    }
    return n;
}

bool vault_open_box(const struct vault *v, const char *purpose, struct crypt_bytes box, void *out)
{
    for (unsigned i = 0; v->state.open && i < v->file.n; i++) {
        if (crypt_box_open(&(struct crypt_pair){v->secrets[i], v->file.pairs[i].public_key}, purpose, box, out)) {
            return true;
        }
    }
    return false;
}

/* ---- life ---- */

int vault_start(struct vault **out, const struct vault_options *o, char err[VAULT_TEXT])
{
    struct vault *v = secret_alloc(sizeof *v);
    v->env = o->env;
    v->provider = o->provider;
    v->grace_ms = o->grace_ms;
    v->arg = o->arg;
    v->changed = o->changed;
    int rc = strlen(o->path) < sizeof v->path ? 0 : SLUICE_E_INVALID;
    snprintf(v->path, sizeof v->path, "%s", o->path);
    if (rc != 0) {
        snprintf(err, VAULT_TEXT, "the path of the vault file is too long");
    } else {
        rc = vault_file_load(v->env, v->path, &v->file, err);
    }
    if (rc == 0 && v->file.n > 0 && v->file.provider != v->provider->kind && v->file.provider != VAULT_BY_FILE) {
        static const char *const kinds[] = {"an unknown provider", "file", "passphrase", "pkcs11", "kms"};
        snprintf(err, VAULT_TEXT,
                 "setting vault: the value is %s, but the vault file %.100s was locked by %s: "
                 "restore the node's secret, and its settings vault and vault-secret",
                 v->provider->name, v->path,
                 kinds[v->file.provider < ARRAY_LEN(kinds) ? v->file.provider : 0]);
        rc = SLUICE_E_INVALID;
    }
    if (rc == 0 && v->provider->local) {
        fill(v, TASK_CHECK);
        work_here(&v->work.job);
        rc = v->work.status;
        memcpy(err, v->work.why, VAULT_TEXT);
        settle(v);
    }
    if (rc == 0) {
        rc = env_timer_init(v->env, &v->timer, on_time);
    }
    if (rc != 0) {
        finish(v);
        return rc;
    }
    if (!v->provider->local) {
        env_timer_start_ms(&v->timer, 0);
    }
    *out = v;
    return 0;
}

void vault_stop(struct vault *v, void (*done)(void *arg), void *arg)
{
    v->stopping = true;
    v->stopped = done;
    v->stopped_arg = arg;
    env_timer_close(&v->timer);
    if (!v->busy) {
        finish(v);
    }
}
