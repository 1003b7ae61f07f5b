/* controller_move.c: the leader verifies the copy before the store gets another URL or address.
 *
 * If an object written at the new location appears at the current one, both are the same store, and
 * nothing is compared. Otherwise the store must stay paused. The comparison outlives the request,
 * which the client repeats. */
#include "server/tiering/verify/controller_verify_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/message.h"
#include "server/tiering/store/store_probe.h"
#include "server/tiering/verify/store_compare.h"

enum { RESULT_VALID_MS = 3600000 };

struct store_move {
    struct controller *c;
    Sluice__StoreConfig *next;
    struct object_store *copy;
    Sluice__StoreVerification header;
    struct verify_report report;
    struct object_request *request; /* of the test for the same store */
    char probe[OBJECT_NAME_MAX];
    bool is_same;
    struct store_compare *compare;
    uint64_t ended_at_ms; /* 0: it is running */
};

void store_move_cancel(struct controller *c)
{
    struct store_move *x = c->store->verifier->move;
    if (x != NULL) {
        object_request_cancel(x->request);
        store_compare_free(x->compare);
        object_store_close(x->copy);
        verify_report_deinit(&x->report);
        sluice__store_config__free_unpacked(x->next, NULL);
        free(x);
        c->store->verifier->move = NULL;
    }
}

static void finish(struct store_move *x)
{
    x->header.ended_ms = controller_time(x->c);
    x->ended_at_ms = controller_now(x->c);
}

static void fail(struct store_move *x, const char *problem, const char *reason)
{
    err_set(x->report.error, "%s%s%s", problem, reason[0] != '\0' ? ": " : "", reason);
    object_request_cancel(x->request);
    store_compare_free(x->compare);
    x->request = NULL;
    x->compare = NULL;
    finish(x);
}

void store_move_abort(struct controller *c)
{
    fail(c->store->verifier->move, "the verification was canceled", "");
}

/* ---- the test for the same store ---- */

static void submit(struct store_move *x, struct object_store *to, struct object_request *r,
                   object_done_cb done)
{
    x->request = r;
    object_store_submit(to, r, done, x);
}

static void on_probe_deleted(struct object_request *r)
{
    struct store_move *x = r->user;
    struct controller *c = x->c;
    x->request = NULL;
    object_request_free(r);
    if (x->is_same || x->report.error[0] != '\0') {
        finish(x);
    } else if (!c->store->config.m->paused) {
        fail(x, "this is another location",
             "run 'sluice store pause', copy all objects there, and try again");
    } else {
        x->compare =
            store_compare_start(c->o.node->lanes[0], &c->store->objects, &x->copy, &x->report);
    }
}

static void on_probe_read(struct object_request *r)
{
    struct store_move *x = r->user;
    x->is_same = r->status == 0;
    if (r->status != 0 && r->status != -ENOENT) {
        err_set(x->report.error, "cannot read the current location: %s; if it is lost, add --force",
                r->error);
    }
    struct object_request *deletion = object_request_new(OBJECT_DELETE, "");
    deletion->entries = xcalloc(1, sizeof *deletion->entries);
    memcpy(deletion->entries[deletion->n_entries++].name, x->probe, sizeof x->probe);
    submit(x, x->copy, deletion, on_probe_deleted);
    object_request_free(r);
}

static void on_probe_written(struct object_request *r)
{
    struct store_move *x = r->user;
    x->request = NULL;
    if (r->status != 0) {
        fail(x, "cannot write to the new location", r->error);
    } else {
        struct object_request *get = object_request_new(OBJECT_GET, x->probe);
        get->len = 1;
        submit(x, x->c->store->objects, get, on_probe_read);
    }
    object_request_free(r);
}

/* ---- requests ---- */

static bool is_for(const struct store_move *x, const Sluice__StoreConfig *next)
{
    return x != NULL && strcmp(x->next->url, next->url) == 0 &&
           strcmp(x->next->address, next->address) == 0;
}

static bool has_failed(const struct store_move *x)
{
    return x->report.error[0] != '\0' || x->report.damaged > 0;
}

static void start(struct controller *c, const Sluice__StoreConfig *next)
{
    struct store_move *x = c->store->verifier->move = xcalloc(1, sizeof *x);
    char err[ERR_MAX];
    x->c = c;
    x->next = message_clone(&next->base);
    sluice__store_verification__init(&x->header);
    x->header.id = env_random_below(c->o.env, UINT32_MAX) + 1;
    x->header.began_ms = controller_time(c);
    x->header.url = x->next->url;
    x->copy = store_control_open(c, next, err);
    if (x->copy == NULL) {
        fail(x, "cannot open the new location", err);
    } else if (c->store->objects == NULL) {
        fail(x, "cannot open the current location", "if it is lost, add --force");
    } else {
        store_probe_name(env_random_u64(c->o.env), c->self, 0, x->probe);
        struct object_request *r = object_request_new(OBJECT_PUT, x->probe);
        r->data = xcalloc(1, 1);
        r->len = 1;
        submit(x, x->copy, r, on_probe_written);
    }
}

void store_move_begin(struct controller *c, const Sluice__StoreConfig *next)
{
    struct store_move *x = c->store->verifier->move;
    char err[ERR_MAX];
    if (!is_for(x, next) || (has_failed(x) && x->compare == NULL && x->request == NULL)) {
        store_move_cancel(c);
        start(c, next);
    } else if (x->ended_at_ms != 0 && has_failed(x)) {
        struct object_store *copy = store_control_open(c, next, err); /* with new credentials */
        if (copy != NULL) {
            object_store_close(x->copy);
            x->copy = copy;
        }
        x->header.ended_ms = x->ended_at_ms = 0;
        store_compare_resume(x->compare);
    }
}

int store_move_status(struct controller *c, const Sluice__StoreConfig *next, char err[ERR_MAX])
{
    const struct store_move *x = c->store->verifier->move;
    if (!is_for(x, next) || x->ended_at_ms == 0) {
        return err_code(SLUICE_E_IN_USE, err,
                        "the store has not moved yet, because its copy is being verified: repeat "
                        "the command when 'sluice store describe' shows the result");
    }
    if (x->report.error[0] != '\0') {
        return err_code(SLUICE_E_REFUSED, err, "%s", x->report.error);
    }
    if (x->report.damaged > 0) {
        return err_code(SLUICE_E_REFUSED, err,
                        "the copy is incomplete (missing or damaged objects: %s%" PRIu64
                        ", such as %s): copy them, and repeat the command",
                        x->report.damaged >= REPORT_DAMAGE_MAX ? "at least " : "",
                        x->report.damaged, x->report.damage[0].object.name);
    }
    return SLUICE_E_OK;
}

void store_move_forced(struct controller *c)
{
    c->store->verifier->moved = true;
}

void store_move_tick(struct controller *c)
{
    struct store_move *x = c->store->verifier->move;
    if (x == NULL) {
        return;
    }
    if (x->compare != NULL && !c->store->config.m->paused) {
        fail(x, "the store was resumed, so its copy is outdated", "");
    } else if (x->ended_at_ms == 0 && x->compare != NULL && store_compare_tick(x->compare)) {
        finish(x);
    } else if (x->ended_at_ms != 0 && !has_failed(x) &&
               controller_now(c) > x->ended_at_ms + RESULT_VALID_MS) {
        store_move_cancel(c);
    }
}

bool store_move_is_running(const struct controller *c)
{
    const struct store_move *x = c->store->verifier->move;
    return x != NULL && x->ended_at_ms == 0;
}

bool store_move_is_newer(const struct controller *c, uint64_t ended_at_ms)
{
    const struct store_move *x = c->store->verifier->move;
    return x != NULL && (x->ended_at_ms == 0 || x->ended_at_ms > ended_at_ms);
}

Sluice__StoreVerification *store_move_describe(const struct controller *c)
{
    const struct store_move *x = c->store->verifier->move;
    return verify_report_describe(&x->report, &x->header);
}
