/* controller_store_undelete.c: STORE_RESTORE of a single stream, into the running cluster.
 *
 * The stream comes from a restore point, or from the catalog of deleted streams. The restore's
 * number is committed and backed up first, so that no later restore uses it again. */
#include "server/tiering/control/store_restore.h"

#include <stdlib.h>

#include "server/state/deleted_principals.h"
#include "server/state/map_compaction.h"
#include "server/state/restore_image.h"

enum { REPLY_MARGIN_MS = 500, BACKUP_WAIT_MS = 3000 };

struct stream_restore {
    struct controller *c;
    struct call *call;
    Sluice__StoreRestore *m;
    uint64_t number;        /* proposed for this restore; 0: none yet */
    bool has_number;        /* it is committed */
    uint64_t covered_round; /* this round and later ones back up the number */
    uint64_t hurried_round; /* was started ahead of its time */
    uint64_t backup_until_ms;
};

/* ---- ending ---- */

/* Frees everything but the call. Returns the call if it still needs its reply. */
static struct call *release_call(struct stream_restore *x)
{
    struct call *call = x->call;
    x->c->store->stream_restore = NULL;
    call->pending--;
    if (call->answered) {
        call_retry(call, SLUICE_E_SHUTTING_DOWN); /* only frees it */
        return NULL;
    }
    return call;
}

static void free_restore(struct stream_restore *x)
{
    sluice__store_restore__free_unpacked(x->m, NULL);
    free(x);
}

static void refuse(struct stream_restore *x, int code, const char *err)
{
    struct call *call = release_call(x);
    if (call != NULL) {
        call_error(call, code, err);
    }
    free_restore(x);
}

void stream_restore_cancel(struct controller *c)
{
    struct stream_restore *x = c->store->stream_restore;
    if (x != NULL) {
        struct call *call = release_call(x);
        if (call != NULL) {
            call_retry(call, SLUICE_E_NOT_LEADER);
        }
        free_restore(x);
    }
}

/* ---- the source ---- */

/* The functions below return 0, SLUICE_E_NOT_READY to wait, or an error with its message. */

static int check_own_store(struct controller *c, const Sluice__StoreRestore *m, char err[ERR_MAX])
{
    const Sluice__StoreConfig *config = store_control_config(c);
    if (config == NULL || !store_config_backs_up(config)) {
        return err_code(SLUICE_E_NOT_FOUND, err, "this cluster has no continuous backup");
    }
    if (!store_urls_equal(m->url, config->url)) {
        return err_code(SLUICE_E_INVALID, err,
                        "a single stream can only be restored from this cluster's store, %s",
                        config->url);
    }
    if (config->fenced[0] != '\0') {
        return err_code(SLUICE_E_REFUSED, err, "this cluster does not own the store");
    }
    return SLUICE_E_OK;
}

static int check_name(struct controller *c, const Sluice__StoreRestore *m, char err[ERR_MAX])
{
    const struct map_stream *live = cluster_map_stream(c->map, m->account, m->stream);
    if (live == NULL) {
        return SLUICE_E_OK;
    }
    if (live->status == STREAM_DELETING) {
        return SLUICE_E_NOT_READY;
    }
    return err_code(SLUICE_E_EXISTS, err, "stream %s exists: only a deleted stream can be restored",
                    m->stream);
}

static bool has_requested_id(const Sluice__StoreRestore *m, const struct map_stream *s)
{
    char id[33] = "";
    hex_write(id, s->id, sizeof s->id);
    return m->stream_id[0] == '\0' || strcmp(id, m->stream_id) == 0;
}

static int find_deleted(struct stream_restore *x, struct stream_source *out, char err[ERR_MAX])
{
    struct controller *c = x->c;
    const struct store_rounds *rounds = &c->store->rounds;
    if (!rounds->loaded || (rounds->phase >= ROUND_WRITING && rounds->phase <= ROUND_COMMITTING)) {
        return SLUICE_E_NOT_READY; /* the next catalog may lack the stream */
    }
    size_t position = 0;
    unsigned matches = 0;
    const struct deleted_stream *found = NULL;
    const struct deleted_stream *d;
    while ((d = store_catalog_next_deleted(c, x->m->account, &position)) != NULL) {
        if (strcmp(d->stream->name, x->m->stream) == 0 && has_requested_id(x->m, d->stream)) {
            found = d;
            matches++;
        }
    }
    if (matches > 1) {
        return err_code(SLUICE_E_INVALID, err,
                        "%u deleted streams have the name %s: add --stream-id with an id from "
                        "'sluice store describe'",
                        matches, x->m->stream);
    }
    if (found == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, err,
                        "the backup has no deleted stream %s%s: 'sluice store describe' lists them",
                        x->m->stream, x->m->stream_id[0] != '\0' ? " with that id" : "");
    }
    if (map_stream_copy(c->map, found->stream) != NULL) {
        return SLUICE_E_NOT_READY; /* the compacted copy is about to follow it into the catalog */
    }
    const struct map_stream *compacted = store_catalog_deleted_copy(c, found->stream);
    out->stream = machine_stream_copy(found->stream);
    out->compacted = compacted != NULL ? machine_stream_copy(compacted) : NULL;
    out->table = &rounds->catalog.table;
    out->time_ms = found->deleted_ms;
    principals_retire_since(out->stream, found->deleted_ms, c->map);
    return SLUICE_E_OK;
}

static void free_source(struct stream_source *source)
{
    if (source->stream != NULL) {
        machine_stream_free(source->stream);
    }
    if (source->compacted != NULL) {
        machine_stream_free(source->compacted);
    }
}

/* ---- the restore's number ---- */

static void on_number_committed(void *arg, int code, const struct controller_result *r)
{
    struct controller *c = arg;
    struct stream_restore *x = c->store->stream_restore;
    (void)r;
    if (x == NULL || x->has_number || x->number == 0) {
        return;
    }
    const Sluice__StoreBackup *status = store_backup_status(c);
    x->has_number = code == SLUICE_E_OK && status->restores == x->number;
    x->number = x->has_number ? x->number : 0;
    x->covered_round = status->round + (c->store->rounds.phase == ROUND_IDLE ? 1 : 2);
    x->backup_until_ms = min_u64(controller_now(c) + BACKUP_WAIT_MS,
                                 x->call->deadline_ms - 2 * (uint64_t)REPLY_MARGIN_MS);
}

static uint64_t choose_number(struct controller *c, const struct map_stream *s)
{
    return max_u64(store_backup_status(c)->restores, restore_number_of_stream(s)) + 1;
}

static void propose_number(struct stream_restore *x, uint64_t number)
{
    Sluice__StoreBackup next = *store_backup_status(x->c);
    next.restores = number;
    if (store_control_propose(x->c, STORE_BACKUP_NAME, &next, on_number_committed)) {
        x->number = number;
    }
}

/* Returns true while the number is not in the backup. The wait is short, because a paused or
 * failing backup must not prevent a restore. */
static bool await_backup(struct stream_restore *x)
{
    struct controller *c = x->c;
    uint64_t round = store_backup_status(c)->round;
    if (round >= x->covered_round || controller_now(c) >= x->backup_until_ms ||
        !store_config_is_writable(c->store->config.m)) {
        return false;
    }
    if (c->store->rounds.phase == ROUND_IDLE && x->hurried_round <= round) {
        x->hurried_round = round + 1;
        c->store->rounds.next_ms = 0;
    }
    return true;
}

/* ---- progress ---- */

static void adopt(struct stream_restore *x, struct stream_source *source)
{
    struct call *call = release_call(x);
    if (call != NULL) {
        store_adopt_stream(call, source);
    }
    free_restore(x);
}

static void advance(struct stream_restore *x)
{
    struct controller *c = x->c;
    if (x->number != 0 && (!x->has_number || await_backup(x))) {
        return;
    }
    char err[ERR_MAX] = "";
    struct stream_source source = {.number = x->number};
    int code = call_still_allowed(x->call, err);
    code = code != SLUICE_E_OK ? code : check_own_store(c, x->m, err);
    code = code != SLUICE_E_OK ? code : check_name(c, x->m, err);
    code = code != SLUICE_E_OK ? code : find_deleted(x, &source, err);
    if (code == SLUICE_E_OK && x->number == 0 && c->map->level >= FEATURE_LEVEL_POINTS) {
        source.number = choose_number(c, source.stream);
        if (!x->m->dry_run) {
            propose_number(x, source.number);
            code = SLUICE_E_NOT_READY;
        }
    }
    if (code == SLUICE_E_OK) {
        adopt(x, &source);
    } else if (code != SLUICE_E_NOT_READY) {
        refuse(x, code, err);
    }
    free_source(&source);
}

void stream_restore_tick(struct controller *c)
{
    struct stream_restore *x = c->store->stream_restore;
    if (x != NULL && controller_now(c) + REPLY_MARGIN_MS >= x->call->deadline_ms) {
        refuse(x, SLUICE_E_BUSY, "the backup was not ready in time; see 'sluice store describe'");
    } else if (x != NULL) {
        advance(x);
    }
}

void stream_restore_start(struct call *call, Sluice__StoreRestore *m)
{
    struct stream_restore *x = xmalloc(sizeof *x);
    *x = (struct stream_restore){.c = call->c, .call = call, .m = m};
    call->pending++;
    call->state = CALL_CONFIRMING; /* nothing has been proposed yet */
    call->c->store->stream_restore = x;
    advance(x);
}
