/* controller_store_watch.c: see store_watch.h. */
#include "server/tiering/control/store_watch.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/tiering/store/backup_capture.h"
#include "server/tiering/store/owner_watch.h"

enum {
    IDLE_MS = 300000,       /* a watch ends if no request has needed it for this long */
    HURRIED_MAX_MS = 25000, /* the CLI of an earlier release gives up after 30 s */
    REPLY_MARGIN_MS = 500,
    ROUND_MAX_MS = 60000
};

#define WATCH_MARK "watching"

struct store_watch {
    struct owner_watch watch;
    Sluice__StoreConfig *config;
    struct object_store *objects;
    uint8_t cluster_id[16];
    uint64_t asked_ms; /* of the last request */
    bool withdrawn;    /* it only deletes its challenge */
};

static void withdraw(struct store_watch *x)
{
    x->withdrawn = true;
    owner_watch_withdraw(&x->watch);
}

void store_watch_cancel(struct controller *c)
{
    struct store_watch *x = c->store->watch;
    if (x != NULL) {
        owner_watch_end(&x->watch);
        object_store_close(x->objects);
        sluice__store_config__free_unpacked(x->config, NULL);
        free(x);
        c->store->watch = NULL;
    }
}

void store_watch_tick(struct controller *c)
{
    struct store_watch *x = c->store->watch;
    if (x == NULL) {
        return;
    }
    if (c->store->restore != NULL) {
        x->asked_ms = controller_now(c); /* it may read the backup for a long time */
    }
    if (controller_now(c) >= max_u64(x->asked_ms, x->watch.silent_at_ms) + IDLE_MS) {
        withdraw(x);
    }
    owner_watch_tick(&x->watch);
    if (x->withdrawn && owner_watch_is_over(&x->watch)) {
        store_watch_cancel(c);
    }
}

bool store_watch_has_challenge(const struct controller *c, const char *name)
{
    return c->store->watch != NULL && strcmp(c->store->watch->watch.challenge, name) == 0;
}

/* ---- starting ---- */

static void start_watch(struct controller *c, const Sluice__StoreConfig *config,
                        struct owner_watch_options o, bool take_over)
{
    struct store_watch *x = xcalloc(1, sizeof *x);
    x->config = message_clone(&config->base);
    x->asked_ms = controller_now(c);
    memcpy(x->cluster_id, c->map->cluster_id, sizeof x->cluster_id);
    c->store->watch = x;
    x->objects = store_control_open(c, config, x->watch.error);
    if (x->objects == NULL) {
        x->watch.verdict = OWNER_FAILED;
        x->watch.ended = true;
        return;
    }
    o.env = c->o.env;
    o.store = x->objects;
    o.is_directory = config->url[0] == 'f';
    /* A new cluster's claim is from an attempt that failed, whereas a clone shares its id. */
    o.own_cluster = take_over ? NULL : x->cluster_id;
    o.own_config = take_over && config->fenced[0] == '\0' ? x->config : NULL;
    owner_watch_start(&x->watch, &o);
}

/* The state of an earlier release has the times of its own round and of the one before. */
static uint64_t estimate_round_ms(const struct controller *c, const struct adoption *newest)
{
    struct cluster_map *map = controller_machine_map(newest->machine);
    const struct access_object *o = store_find_object(map, STORE_BACKUP_NAME);
    Sluice__StoreBackup *before =
        o != NULL ? sluice__store_backup__unpack(unpack_memory(), o->n, o->body) : NULL;
    uint64_t gap_ms = 0;
    if (before != NULL && before->owner == newest->name.owner) {
        gap_ms =
            newest->catalog.recovery_ms - min_u64(before->recovery_ms, newest->catalog.recovery_ms);
    }
    sluice__store_backup__free_unpacked(before, NULL);
    cluster_map_unref(map);
    return max_u64(backup_round_ms(c->settings), min_u64(gap_ms, ROUND_MAX_MS));
}

/* Returns true, and uses the watch up, if it has found the owner of this store silent. Withdraws a
 * watch of another store. */
static bool take_silence(struct controller *c, const Sluice__StoreConfig *config)
{
    struct store_watch *x = c->store->watch;
    if (x == NULL || x->withdrawn) {
        return false;
    }
    bool same = store_urls_equal(x->config->url, config->url) &&
                store_urls_equal(x->config->address, config->address);
    bool silent = same && x->watch.verdict == OWNER_SILENT;
    if (silent || !same) {
        withdraw(x);
    }
    return silent;
}

bool store_watch_permits_restore(struct controller *c, const Sluice__StoreConfig *config,
                                 const char *mark, const struct adoption *newest, uint32_t *owner)
{
    if (take_silence(c, config)) {
        *owner = c->store->watch->watch.owner;
        return true;
    }
    if (c->store->watch == NULL) {
        start_watch(c, config,
                    (struct owner_watch_options){.round_ms = estimate_round_ms(c, newest),
                                                 .recovery_ms = newest->catalog.recovery_ms,
                                                 .hurried = mark[0] == '\0'},
                    false);
    }
    return false;
}

bool store_watch_permits_take_over(struct call *call, const char *mark)
{
    struct controller *c = call->c;
    const Sluice__StoreConfig *config = c->store->config.m;
    if (store_watch_defers(call, config->url, mark)) {
        return false;
    }
    if (take_silence(c, config)) {
        return true;
    }
    if (c->store->watch == NULL) {
        start_watch(c, config,
                    (struct owner_watch_options){.round_ms = backup_round_ms(c->settings),
                                                 .hurried = mark[0] == '\0'},
                    true);
    }
    call_wait(call);
    return false;
}

/* ---- replies ---- */

static void reply_watching(struct call *call, const struct owner_watch *w, uint64_t wait_ms)
{
    Sluice__OwnerWatch watch = SLUICE__OWNER_WATCH__INIT;
    watch.mark = (char *)WATCH_MARK;
    watch.wait_ms = wait_ms;
    watch.last_seen_ms = w->last_seen_ms;
    watch.owner = w->owner;
    if (call->kind == FRAME_STORE_RESTORE) {
        Sluice__StoreRestoreReply reply = SLUICE__STORE_RESTORE_REPLY__INIT;
        reply.watch = &watch;
        call_answer(call, FRAME_STORE_RESTORE_REPLY, &reply);
    } else {
        Sluice__StoreReply reply = SLUICE__STORE_REPLY__INIT;
        reply.watch = &watch;
        call_answer(call, FRAME_STORE_CHANGE_REPLY, &reply);
    }
}

bool store_reply_is_watch(uint8_t kind, const void *message, size_t len)
{
    bool watches = false;
    if (kind == FRAME_STORE_RESTORE_REPLY) {
        Sluice__StoreRestoreReply *r =
            sluice__store_restore_reply__unpack(unpack_memory(), len, message);
        watches = r != NULL && r->watch != NULL;
        sluice__store_restore_reply__free_unpacked(r, NULL);
    } else if (kind == FRAME_STORE_CHANGE_REPLY) {
        Sluice__StoreReply *r = sluice__store_reply__unpack(unpack_memory(), len, message);
        watches = r != NULL && r->watch != NULL;
        sluice__store_reply__free_unpacked(r, NULL);
    }
    return watches;
}

static void reply_to_earlier_release(struct call *call, uint64_t wait_ms)
{
    char err[ERR_MAX];
    err_set(err,
            "the cluster is checking that the store's owner has stopped, and has changed nothing "
            "yet: repeat the command in %" PRIu64 " s",
            wait_ms / 1000 + 1);
    call_error(call, wait_ms <= HURRIED_MAX_MS ? SLUICE_E_CONFLICT : SLUICE_E_REFUSED, err);
}

static void refuse(struct call *call, const struct owner_watch *w)
{
    char err[ERR_MAX];
    if (w->verdict == OWNER_FAILED) {
        err_set(err, "cannot check whether the store's owner is running: %s", w->error);
    } else {
        err_set(err,
                "another cluster is running and uses this store, so nothing was changed. For a "
                "drill, restore with --read-only. To replace that cluster, stop it first, or add "
                "--force, which makes it refuse puts");
    }
    call_error(call, w->verdict == OWNER_FAILED ? SLUICE_E_REFUSED : SLUICE_E_IN_USE, err);
}

bool store_watch_defers(struct call *call, const char *url, const char *mark)
{
    struct store_watch *x = call->c->store->watch;
    if (x == NULL || !store_urls_equal(x->config->url, url)) {
        return false;
    }
    const struct owner_watch *w = &x->watch;
    uint64_t now = controller_now(call->c);
    bool refuses = w->verdict == OWNER_ALIVE || w->verdict == OWNER_FAILED;
    bool is_new_command =
        mark[0] != '\0' && strcmp(mark, WATCH_MARK) != 0 && x->asked_ms < call->began_ms;
    if (refuses && is_new_command) {
        withdraw(x); /* an interrupted command has left this verdict */
    }
    x->asked_ms = now;
    bool waits = x->withdrawn || w->verdict == OWNER_UNKNOWN;
    if (waits && call->kind == FRAME_STORE_CHANGE && now + REPLY_MARGIN_MS >= call->deadline_ms) {
        call_error(call, SLUICE_E_REFUSED,
                   "cannot check whether the store's owner is running: the store did not respond "
                   "in time");
    } else if (waits) {
        call_wait(call);
    } else if (refuses) {
        withdraw(x);
        refuse(call, w);
    } else if (w->verdict == OWNER_SILENT) {
        return false;
    } else if (mark[0] != '\0') {
        reply_watching(call, w, w->silent_at_ms - min_u64(now, w->silent_at_ms));
    } else {
        reply_to_earlier_release(call, w->silent_at_ms - min_u64(now, w->silent_at_ms));
    }
    return true;
}
