/* controller_store_probe.c: STORE_PROBE from another node. This node tests a store that is about to
 * be set, or reports the local and stored bytes of the shards that it leads. */
#include "server/tiering/control/store_control_impl.h"

#include <stdlib.h>

#include "proto/unpack.h"
#include "server/lane/lane.h"
#include "server/tiering/control/store_damage_report.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/store/store_probe.h"
#include "server/tiering/verify/store_verify.h"

enum { PROBES_MAX = 8 };

struct store_peer_probe {
    LIST_ENTRY(store_peer_probe) link;
    struct controller *c;
    uint64_t correlation, deadline_ms;
    control_reply reply;
    void *arg;
    struct object_store *objects;
    struct store_probe *probe;
};

struct store_status_query {
    struct controller *c;
    void (*done)(void *arg, const Sluice__StoreProbeReply *status);
    void *arg;
};

/* ---- status ---- */

static int compare_usage(const void *a, const void *b)
{
    return memcmp(((const struct store_usage *)a)->stream_id,
                  ((const struct store_usage *)b)->stream_id, 16);
}

static void on_usage(void *arg, struct store_usage *all, size_t n, const char *error)
{
    struct store_status_query *q = arg;
    struct lane_store *store = q->c->o.node->lanes[0]->store;
    Sluice__StoreProbeReply status = SLUICE__STORE_PROBE_REPLY__INIT;
    Sluice__StoreStream *streams = xcalloc(n + 1, sizeof *streams);
    status.streams = xcalloc(n + 1, sizeof *status.streams);
    status.error =
        store != NULL && store->error[0] != '\0' ? store->error : (char *)(uintptr_t)error;
    struct damage_report damage = {0};
    qsort(all, n, sizeof *all, compare_usage);
    for (size_t i = 0; i < n; i++) {
        damage_report_add_list(&damage, all[i].damage, q->c->map);
        free(all[i].damage);
        if (i == 0 || compare_usage(&all[i - 1], &all[i]) != 0) {
            Sluice__StoreStream *first = &streams[status.n_streams];
            sluice__store_stream__init(first);
            first->id = (ProtobufCBinaryData){.len = 16, .data = all[i].stream_id};
            status.streams[status.n_streams++] = first;
        }
        streams[status.n_streams - 1].local_bytes += all[i].local_bytes;
        streams[status.n_streams - 1].stored_bytes += all[i].stored_bytes;
    }
    status.damage = damage.v;
    status.n_damage = damage.n;
    q->done(q->arg, &status);
    damage_report_deinit(&damage);
    free(status.streams);
    free(streams);
    free(all);
    controller_async_done(q->c);
    free(q);
}

void store_collect_status(struct controller *c,
                          void (*done)(void *arg, const Sluice__StoreProbeReply *status), void *arg)
{
    struct store_status_query *q = xmalloc(sizeof *q);
    *q = (struct store_status_query){.c = c, .done = done, .arg = arg};
    c->async++;
    c->o.store_usage(c->o.arg, on_usage, q);
}

/* ---- requests ---- */

static void send_reply(void *arg, const Sluice__StoreProbeReply *m)
{
    struct store_peer_probe *p = arg;
    size_t len;
    void *frame = frame_encode(FRAME_STORE_PROBE_REPLY, p->correlation, m, 0, &len);
    sluice_assert(frame != NULL);
    p->reply(p->arg, frame, len);
    free(p);
}

static void send_outcome(struct store_peer_probe *p, const char *error)
{
    Sluice__StoreProbeReply m = SLUICE__STORE_PROBE_REPLY__INIT;
    m.error = (char *)(uintptr_t)error;
    m.plain = !p->c->settings->encryption || !p->c->o.node->settings.encryption;
    send_reply(p, &m);
}

static void end_probe(void *arg, const char *error)
{
    struct store_peer_probe *p = arg;
    LIST_REMOVE(p, link);
    object_store_close(p->objects);
    send_outcome(p, error);
}

static void start_probe(struct store_peer_probe *p, const Sluice__StoreProbe *m)
{
    struct controller *c = p->c;
    unsigned running = 0;
    for (struct store_peer_probe *other = LIST_FIRST(&c->store->probes); other != NULL;
         other = LIST_NEXT(other, link)) {
        running++;
    }
    char err[ERR_MAX] = "too many earlier tests are still waiting for a store";
    p->objects = running < PROBES_MAX ? store_control_open(c, m->config, err) : NULL;
    if (p->objects == NULL) {
        send_outcome(p, err);
        return;
    }
    p->deadline_ms = controller_now(c) + CALL_TIMEOUT_MS;
    p->probe = store_probe_start(&(struct store_probe_options){.store = p->objects,
                                                               .nonce = m->nonce,
                                                               .node = c->self,
                                                               .writer = m->writer,
                                                               .done = end_probe,
                                                               .arg = p});
    LIST_INSERT_HEAD(&c->store->probes, p, link);
}

void controller_store_handle_probe(struct controller *c, uint64_t correlation, const void *message,
                                   size_t len, control_reply reply, void *arg)
{
    struct store_peer_probe *p = xmalloc(sizeof *p);
    *p = (struct store_peer_probe){.c = c, .correlation = correlation, .reply = reply, .arg = arg};
    Sluice__StoreProbe *m = sluice__store_probe__unpack(unpack_memory(), len, message);
    if (m == NULL || c->closing) {
        send_outcome(p, sluice_error_text(m == NULL ? SLUICE_E_PROTOCOL : SLUICE_E_SHUTTING_DOWN));
    } else if (m->config != NULL) {
        start_probe(p, m);
    } else if (m->verify != NULL) {
        store_verify_repair_here(c, m->verify);
        send_outcome(p, "");
    } else {
        store_collect_status(c, send_reply, p);
    }
    sluice__store_probe__free_unpacked(m, NULL);
}

void store_probes_expire(struct controller *c)
{
    struct store_peer_probe *next;
    for (struct store_peer_probe *p = LIST_FIRST(&c->store->probes); p != NULL; p = next) {
        next = LIST_NEXT(p, link);
        if (c->closing || controller_now(c) >= p->deadline_ms) {
            store_probe_cancel(p->probe);
            end_probe(p, c->closing ? "the node is stopping" : "the store does not respond");
        }
    }
}
