/* controller_store_setup.c: the leader tests a store before it commits a SET or TAKE_OVER.
 *
 * SET: write the marker and check that the prefix is unused (first time only), check the claims,
 * probe the store here, let every other live node probe it, read what one of them wrote, and delete
 * the probes' objects. A move then has its copy verified. TAKE_OVER only
 * lists the claims, to find the next owner number. A standby's check only runs the probes. */
#include "server/tiering/control/store_control_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_claim.h"
#include "server/tiering/store/store_probe.h"
#include "server/tiering/verify/store_verify.h"

/* Together with the wait for the claim, these stay below CALL_TIMEOUT_MS. */
enum { TEST_TIMEOUT_MS = 7000, CLEANUP_TIMEOUT_MS = 1000, MOVE_WAIT_MS = 1500 };

enum setup_phase { SETUP_TESTING, SETUP_CLEANING, SETUP_FINISHED, SETUP_COMPARING };

struct store_setup {
    struct controller *c;
    struct call *call; /* NULL if `tested` gets the result instead */
    store_tested tested;
    Sluice__StoreConfig *next;
    bool first;  /* the cluster has no store yet */
    bool moves;  /* the URL or address changes */
    bool forced; /* it moves to a location that may lack objects, or be empty */
    bool take_over;
    enum setup_phase phase;
    uint64_t nonce, deadline_ms;
    struct object_store *objects;
    struct object_request *request;
    struct store_probe *probe;
    uint32_t nodes[NODES_MAX]; /* those that may have written objects, this one first */
    unsigned n_nodes, replies_pending;
    bool created_marker;
    int code; /* of the first failure */
    char error[ERR_MAX];
};

/* A request to another node, which may outlive the setup. */
struct store_setup_peer {
    struct controller *c;
    uint64_t nonce;
    uint32_t node;
};

static void submit_request(struct store_setup *x, struct object_request *r, object_done_cb done)
{
    x->request = r;
    object_store_submit(x->objects, r, done, x);
}

static void cancel_requests(struct store_setup *x)
{
    object_request_cancel(x->request);
    store_probe_cancel(x->probe);
    x->request = NULL;
    x->probe = NULL;
}

/* Keeps the first failure. `node` is 0 unless the reason concerns one node. */
static void record_failure(struct store_setup *x, int code, uint32_t node, const char *reason)
{
    if (x->code == SLUICE_E_OK) {
        x->code = code;
        if (node != 0) {
            err_set(x->error, "node %" PRIu32 " cannot use the object store: ", node);
        }
        err_append(x->error, "%s", reason);
    }
}

static void on_cleaned(struct object_request *r)
{
    struct store_setup *x = r->user;
    x->request = NULL;
    x->phase = SETUP_FINISHED; /* leftovers are harmless */
    object_request_free(r);
}

/* Ends the tests and deletes their objects. After a refusal that includes a marker that this setup
 * created, which would otherwise make an empty mount point look like the store. */
static void clean_up(struct store_setup *x)
{
    cancel_requests(x);
    struct object_request *r = object_request_new(OBJECT_DELETE, "");
    r->entries = xcalloc(x->n_nodes * STORE_PROBE_OBJECTS + 1, sizeof *r->entries);
    for (unsigned i = 0; i < x->n_nodes * STORE_PROBE_OBJECTS; i++) {
        store_probe_name(x->nonce, x->nodes[i / STORE_PROBE_OBJECTS], i % STORE_PROBE_OBJECTS,
                         r->entries[r->n_entries++].name);
    }
    if (x->code != SLUICE_E_OK && x->created_marker && controller_ready(x->c)) {
        memcpy(r->entries[r->n_entries++].name, OBJECT_STORE_MARKER, sizeof OBJECT_STORE_MARKER);
    }
    x->phase = r->n_entries > 0 ? SETUP_CLEANING : SETUP_FINISHED;
    x->deadline_ms = controller_now(x->c) + CLEANUP_TIMEOUT_MS;
    if (r->n_entries > 0) {
        submit_request(x, r, on_cleaned);
    } else {
        object_request_free(r);
    }
}

static void refuse(struct store_setup *x, int code, uint32_t node, const char *reason)
{
    record_failure(x, code, node, reason);
    clean_up(x);
}

/* Begins the handling of a response. Returns false if the request failed, which ends the tests. */
static bool accept_response(struct object_request *r, const char *operation)
{
    struct store_setup *x = r->user;
    x->request = NULL;
    if (r->status != 0 && r->status != -EEXIST) {
        char err[ERR_MAX];
        err_set(err, "cannot %s: %s", operation, r->error);
        refuse(x, SLUICE_E_REFUSED, x->c->self, err);
        return false;
    }
    return true;
}

/* ---- probes ---- */

static void check_encryption(struct store_setup *x, uint32_t node, bool plain)
{
    if (plain && x->call != NULL && !x->next->plain) {
        record_failure(x, SLUICE_E_INVALID, node,
                       "its setting 'encryption' is false, so records would be stored "
                       "unencrypted: enable it, or accept that with --plain");
    }
}

static void on_peer_object_read(void *arg, const char *error)
{
    struct store_setup *x = arg;
    x->probe = NULL;
    if (error[0] != '\0') {
        record_failure(x, SLUICE_E_REFUSED, x->c->self, error);
    }
    clean_up(x);
}

static void finish_peer_probes(struct store_setup *x)
{
    if (x->code != SLUICE_E_OK || x->n_nodes == 1) {
        clean_up(x);
        return;
    }
    x->probe = store_probe_start(&(struct store_probe_options){.store = x->objects,
                                                               .nonce = x->nonce,
                                                               .writer = x->nodes[1],
                                                               .done = on_peer_object_read,
                                                               .arg = x});
}

static void record_silent_peer(struct store_setup *x, uint32_t node, int code)
{
    char err[ERR_MAX];
    err_set(err, "it did not complete the test (%s): check the node and its access to the store",
            sluice_error_name(code));
    record_failure(x, SLUICE_E_REFUSED, node, err);
    /* This node may be partitioned, and a new leader may rely on the marker by now. */
    x->created_marker = false;
}

static void on_peer_reply(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    const struct store_setup_peer peer = *(struct store_setup_peer *)arg;
    struct store_setup *x = peer.c->store->setup;
    free(arg);
    if (x == NULL || x->nonce != peer.nonce) {
        return;
    }
    Sluice__StoreProbeReply *reply =
        code == SLUICE_E_OK && kind == FRAME_STORE_PROBE_REPLY
            ? sluice__store_probe_reply__unpack(unpack_memory(), len, message)
            : NULL;
    if (reply == NULL) {
        record_silent_peer(x, peer.node, code != SLUICE_E_OK ? code : SLUICE_E_PROTOCOL);
    } else if (reply->error[0] != '\0') {
        record_failure(x, SLUICE_E_REFUSED, peer.node, reply->error);
    } else {
        check_encryption(x, peer.node, reply->plain);
    }
    sluice__store_probe_reply__free_unpacked(reply, NULL);
    if (--x->replies_pending == 0) {
        finish_peer_probes(x);
    }
}

static void probe_peer(struct store_setup *x, uint32_t node)
{
    struct controller *c = x->c;
    Sluice__StoreProbe m = SLUICE__STORE_PROBE__INIT;
    m.config = x->next;
    m.nonce = x->nonce;
    m.writer = c->self;
    struct store_setup_peer *peer = xmalloc(sizeof *peer);
    *peer = (struct store_setup_peer){.c = c, .nonce = x->nonce, .node = node};
    uint64_t left = x->deadline_ms - min_u64(controller_now(c), x->deadline_ms - 1);
    int code = controller_ask(c, node, FRAME_STORE_PROBE, &m, left, on_peer_reply, peer);
    if (code != SLUICE_E_OK) {
        free(peer);
        record_silent_peer(x, node, code);
        return;
    }
    x->nodes[x->n_nodes++] = node;
    x->replies_pending++;
}

static void on_probed_here(void *arg, const char *error)
{
    struct store_setup *x = arg;
    struct controller *c = x->c;
    x->probe = NULL;
    if (error[0] != '\0') {
        refuse(x, SLUICE_E_REFUSED, c->self, error);
        return;
    }
    for (unsigned i = 0; i < c->map->n_nodes; i++) {
        const struct map_node *n = &c->map->nodes[i];
        bool live = n->state == NODE_ALIVE || (n->state != NODE_REMOVED && node_up(c, n->id));
        if (live && n->id != c->self) {
            probe_peer(x, n->id);
        }
    }
    if (x->replies_pending == 0) {
        finish_peer_probes(x);
    }
}

static void probe_here(struct store_setup *x)
{
    x->nodes[x->n_nodes++] = x->c->self;
    x->probe = store_probe_start(&(struct store_probe_options){.store = x->objects,
                                                               .nonce = x->nonce,
                                                               .node = x->c->self,
                                                               .done = on_probed_here,
                                                               .arg = x});
}

/* ---- ownership ---- */

static void on_extents_listed(struct object_request *r)
{
    struct store_setup *x = r->user;
    if (!accept_response(r, "list objects")) {
        object_request_free(r);
        return;
    }
    if (r->n_entries > 0) { /* the sweep would delete them */
        refuse(x, SLUICE_E_IN_USE, 0,
               "the prefix already has objects under " STORE_EXTENTS ": choose an unused prefix");
    } else {
        probe_here(x);
    }
    object_request_free(r);
}

static void prepare_take_over(struct store_setup *x, const struct store_owners *found)
{
    Sluice__StoreConfig *next = x->next;
    uint32_t highest = found->highest > next->owner ? found->highest : next->owner;
    if (highest == UINT32_MAX) {
        refuse(x, SLUICE_E_LIMIT, 0, "the store has a claim with the highest owner number");
        return;
    }
    next->owner = highest + 1;
    next->serial = 1;
    next->tokens[0] = env_random_u64(x->c->o.env);
    next->n_tokens = 1;
    next->claimed_ms = controller_time(x->c);
    if (next->fenced[0] != '\0') { /* an empty string is not allocated */
        next->fenced[0] = '\0';
    }
    clean_up(x);
}

static void check_owners(struct store_setup *x, const struct store_owners *found)
{
    if (x->take_over) {
        prepare_take_over(x, found);
    } else if ((x->first || (x->moves && !found->has_own)) && found->claims > 0) {
        x->created_marker = false; /* the other cluster may rely on it */
        refuse(x, SLUICE_E_IN_USE, 0,
               x->first ? "another cluster owns this prefix: choose an unused one, or use 'sluice "
                          "cluster restore' to restore that cluster"
                        : "this location has no recent claim of this cluster: it belongs to "
                          "another cluster, or is an outdated copy");
    } else if (x->moves && !found->has_own && !x->forced) {
        refuse(x, SLUICE_E_REFUSED, 0,
               "this location lacks the cluster's objects, so released records would be lost: "
               "run 'sluice store pause', copy all objects there, and try again");
    } else if (x->first || (x->moves && !found->has_own)) {
        struct object_request *r = object_request_new(OBJECT_LIST, STORE_EXTENTS);
        r->len = 1;
        submit_request(x, r, on_extents_listed);
    } else {
        probe_here(x);
    }
}

static void on_owners_listed(struct object_request *r)
{
    struct store_setup *x = r->user;
    if (accept_response(r, x->moves ? "find this cluster's claim there" : "list objects")) {
        struct store_owners found;
        store_owners_evaluate(x->next, r, &found);
        check_owners(x, &found);
    }
    object_request_free(r);
}

static void on_marker_written(struct object_request *r)
{
    struct store_setup *x = r->user;
    if (accept_response(r, "write an object")) {
        x->created_marker = r->status == 0;
        submit_request(x, store_owners_request(x->take_over ? x->next->owner : 0),
                       on_owners_listed);
    }
    object_request_free(r);
}

/* ---- a setup's start and end ---- */

static bool is_forced(const struct call *call)
{
    Sluice__StoreChange *m =
        sluice__store_change__unpack(unpack_memory(), call->len, call->message);
    bool force = m->force;
    sluice__store_change__free_unpacked(m, NULL);
    return force;
}

static struct store_setup *begin_setup(struct controller *c, const Sluice__StoreConfig *next)
{
    struct store_setup *x = c->store->setup = xcalloc(1, sizeof *x);
    x->c = c;
    x->next = message_clone(&next->base);
    x->nonce = env_random_u64(c->o.env);
    x->deadline_ms = controller_now(c) + TEST_TIMEOUT_MS;
    return x;
}

void store_setup_test(struct controller *c, const Sluice__StoreConfig *config, store_tested tested)
{
    struct store_setup *x = begin_setup(c, config);
    char err[ERR_MAX];
    x->tested = tested;
    x->objects = store_control_open(c, config, err);
    if (x->objects == NULL) {
        refuse(x, SLUICE_E_INVALID, c->self, err);
    } else {
        probe_here(x);
    }
}

void store_setup_start(struct call *call, const Sluice__StoreConfig *next, bool take_over)
{
    struct controller *c = call->c;
    const Sluice__StoreConfig *old = c->store->config.m;
    struct store_setup *x = begin_setup(c, next);
    x->call = call;
    x->first = old == NULL;
    x->moves = old != NULL &&
               (strcmp(old->url, next->url) != 0 || strcmp(old->address, next->address) != 0);
    x->forced = x->moves && is_forced(call);
    x->take_over = take_over;
    call->pending++;
    call->state = CALL_CONFIRMING; /* nothing has been proposed yet */
    char err[ERR_MAX];
    bool encrypts = c->settings->encryption && c->o.node->settings.encryption;
    check_encryption(x, c->self, !take_over && !encrypts);
    x->objects = store_control_open(c, next, err);
    if (x->objects == NULL || x->code != SLUICE_E_OK) {
        refuse(x, SLUICE_E_INVALID, c->self, x->objects == NULL ? err : "");
    } else if (x->first || x->forced) {
        /* Other setups never write the marker: its absence may mean that a mount is missing. */
        struct object_request *r = object_request_new(OBJECT_PUT, OBJECT_STORE_MARKER);
        r->data = (uint8_t *)xstrdup(STORE_MARKER_TEXT);
        r->len = strlen(STORE_MARKER_TEXT);
        submit_request(x, r, on_marker_written);
    } else {
        submit_request(x, store_owners_request(x->take_over ? x->next->owner : 0),
                       on_owners_listed);
    }
}

static void end_call(struct store_setup *x, bool cancelled)
{
    struct call *call = x->call;
    call->pending--;
    if (!cancelled && x->code == SLUICE_E_OK) {
        x->code = call_still_allowed(call, x->error);
    }
    if (cancelled || call->answered) {
        call_retry(call, SLUICE_E_NOT_LEADER);
    } else if (x->code != SLUICE_E_OK) {
        call_error(call, x->code, x->error[0] != '\0' ? x->error : NULL);
    } else {
        if (x->forced) {
            store_move_forced(x->c);
        }
        store_change_commit(call, x->next);
    }
}

static void end_setup(struct store_setup *x, bool cancelled)
{
    cancel_requests(x);
    object_store_close(x->objects);
    x->c->store->setup = NULL;
    if (x->call != NULL) {
        end_call(x, cancelled);
    } else if (!cancelled) {
        x->tested(x->c, x->code, x->error);
    }
    sluice__store_config__free_unpacked(x->next, NULL);
    free(x);
}

void store_setup_tick(struct controller *c)
{
    struct store_setup *x = c->store->setup;
    if (x == NULL) {
        return;
    }
    bool late = controller_now(c) >= x->deadline_ms;
    bool tested = x->phase == SETUP_FINISHED || (x->phase == SETUP_CLEANING && late);
    if (tested && x->code == SLUICE_E_OK && x->moves && !x->forced) {
        cancel_requests(x);
        store_move_begin(c, x->next);
        x->phase = SETUP_COMPARING;
        x->deadline_ms =
            min_u64(controller_now(c), x->call->began_ms + TEST_TIMEOUT_MS) + MOVE_WAIT_MS;
    } else if (x->phase == SETUP_COMPARING) {
        x->code = store_move_status(c, x->next, x->error);
        if (x->code != SLUICE_E_IN_USE || late) {
            call_set_reason(x->call, SLUICE_REASON_STORE_MOVING); /* applies only to IN_USE */
            end_setup(x, false);
        }
    } else if (tested) {
        end_setup(x, false);
    } else if (late && x->replies_pending == 0) { /* requests to peers time out by themselves */
        refuse(x, SLUICE_E_REFUSED, c->self, "the store did not complete the test within 7 s");
    }
}

void store_setup_cancel(struct controller *c)
{
    if (c->store->setup != NULL) {
        end_setup(c->store->setup, true);
    }
}
