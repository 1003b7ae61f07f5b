/* controller_history.c: sends this node's measurements to the metric history
 * (server/state/history/metric_history.h).
 *
 * Once a minute the lanes hand over their measurements. These become numbered reports, which are
 * sent to the controller's leader one at a time and retried until it acknowledges them. The queue
 * is limited: during a long time without a leader, the oldest reports are dropped. Until all nodes
 * are upgraded nothing is sent, but the lanes are still drained, because they can buffer only a few
 * minutes. */
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/control/metrics/metrics.h"
#include "server/lane/meters.h"

enum {
    REPORT_INTERVAL_MS = 60000,
    REPORT_INTERVAL_MIN_MS = 500,
    REPORT_TIMEOUT_MS = 2000,
    RETRY_MS = 1000,
    WAITING_MAX = 64, /* maximum number of queued reports */
    POINT_BYTES_MAX = HISTORY_KEY_MAX + 64
};

struct queued_history_report {
    STAILQ_ENTRY(queued_history_report) next;
    uint64_t number;
    size_t len;
    uint8_t *figures;
};

/* ---- sending ---- */

static void send_next(struct controller *c);

static void drop_first(struct chronicle_telling *t)
{
    struct queued_history_report *w = STAILQ_FIRST(&t->waiting);
    STAILQ_REMOVE_HEAD(&t->waiting, next);
    t->n_waiting--;
    free(w->figures);
    free(w);
}

/* Calls the shutdown callback, if one is set, once the final report has been sent or has failed. */
static void finish_final_report(struct controller *c)
{
    void (*done)(void *) = c->chronicle.done;
    c->chronicle.done = NULL;
    if (done != NULL) {
        done(c->chronicle.done_arg);
    }
}

static void on_report_sent(struct controller *c, int code)
{
    struct chronicle_telling *t = &c->chronicle;
    t->out = false;
    if (code == SLUICE_E_OK && !STAILQ_EMPTY(&t->waiting)) {
        drop_first(t);
        send_next(c);
    } else {
        t->again_ms = controller_now(c) + RETRY_MS;
        finish_final_report(c);
    }
}

static void on_report_committed(void *arg, int code, const struct controller_result *r)
{
    (void)r;
    on_report_sent(arg, code);
}

static void on_leader_reply(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    (void)message;
    (void)len;
    on_report_sent(arg, code != 0 || kind == FRAME_ERROR ? SLUICE_E_TIMEOUT : SLUICE_E_OK);
}

static int send_report(struct controller *c, const struct history_report *r)
{
    uint32_t leader = controller_leader_node(c);
    if (controller_ready(c)) {
        struct controller_entry e = {.kind = CONTROLLER_CHRONICLE, .chronicle = *r};
        return controller_propose(c, &e, on_report_committed, c);
    }
    if (leader == 0 || leader == c->self) {
        return SLUICE_E_NO_CONTROLLER;
    }
    struct out_buffer out = {0};
    history_report_encode(r, &out);
    Sluice__ChronicleReport m = SLUICE__CHRONICLE_REPORT__INIT;
    m.report = (ProtobufCBinaryData){.len = out.len, .data = out.data};
    int code = peer_client_request(c->peers, leader, FRAME_CHRONICLE_REPORT, &m, REPORT_TIMEOUT_MS,
                                   on_leader_reply, c);
    free(out.data);
    return code;
}

static void send_next(struct controller *c)
{
    struct chronicle_telling *t = &c->chronicle;
    const struct queued_history_report *w = STAILQ_FIRST(&t->waiting);
    if (w == NULL || c->closing) {
        finish_final_report(c);
        return;
    }
    struct history_report r = {.node = c->self,
                               .life = c->o.node->identity.incarnation,
                               .number = w->number,
                               .points = w->figures,
                               .len = w->len};
    t->out = true;
    int code = send_report(c, &r);
    if (code != SLUICE_E_OK) {
        on_report_sent(c, code);
    }
}

/* ---- collecting ---- */

static int compare_points(const void *a, const void *b)
{
    const struct meter_point *x = a;
    const struct meter_point *y = b;
    int order = strcmp(x->key, y->key);
    return order != 0 ? order : (x->row.at > y->row.at) - (x->row.at < y->row.at);
}

static void enqueue_report(struct controller *c, struct out_buffer *figures)
{
    struct chronicle_telling *t = &c->chronicle;
    bool known = controller_machine_level(c->machine) >= FEATURE_LEVEL_CHRONICLE;
    if (t->n_waiting == WAITING_MAX && !t->out) {
        drop_first(t);
    }
    if (t->n_waiting == WAITING_MAX || figures->len == 0 || !known) {
        free(figures->data);
    } else {
        struct queued_history_report *w = xcalloc(1, sizeof *w);
        *w = (struct queued_history_report){
            .number = ++t->number, .len = figures->len, .figures = figures->data};
        STAILQ_INSERT_TAIL(&t->waiting, w, next);
        t->n_waiting++;
    }
    *figures = (struct out_buffer){0};
}

static void on_collected(void *arg, struct meter_point *all, size_t n)
{
    struct controller *c = arg;
    struct out_buffer out = {0};
    struct history_point last = {0};
    if (n > 0) {
        qsort(all, n, sizeof *all, compare_points);
    }
    for (size_t i = 0; i < n; i++) {
        if (i + 1 < n && compare_points(&all[i], &all[i + 1]) == 0) {
            /* the same series and minute from several lanes */
            history_stat_merge(&all[i + 1].row.stat, &all[i].row.stat);
        } else {
            history_point_encode(&last, all[i].key, &all[i].row, &out);
        }
        if (out.len + POINT_BYTES_MAX > HISTORY_REPORT_MAX) {
            enqueue_report(c, &out);
            last = (struct history_point){0};
        }
        free(all[i].key);
    }
    free(all);
    enqueue_report(c, &out);
    c->chronicle.measuring = false;
    if (!c->chronicle.out) {
        send_next(c);
    }
    controller_async_done(c);
}

static void collect_from_lanes(struct controller *c)
{
    uint64_t scale = max_u64((uint64_t)c->settings->time_scale, 1);
    c->chronicle.next_ms =
        controller_now(c) + max_u64(REPORT_INTERVAL_MS / scale, REPORT_INTERVAL_MIN_MS);
    c->chronicle.measuring = true;
    c->async++;
    c->o.chronicle(c->o.arg, on_collected, c);
}

void controller_history_tick(struct controller *c)
{
    struct chronicle_telling *t = &c->chronicle;
    uint64_t now = controller_now(c);
    if (c->closing || t->measuring) {
        return;
    }
    if (now >= t->next_ms) {
        collect_from_lanes(c);
    } else if (!t->out && !STAILQ_EMPTY(&t->waiting) && now >= t->again_ms) {
        send_next(c);
    }
}

void controller_history_flush(struct controller *c, void (*done)(void *arg), void *arg)
{
    sluice_assert(c->chronicle.done == NULL);
    c->chronicle.done = done;
    c->chronicle.done_arg = arg;
    if (controller_machine_level(c->machine) < FEATURE_LEVEL_CHRONICLE) {
        finish_final_report(c);
    } else if (!c->chronicle.measuring) {
        collect_from_lanes(c);
    }
}

void controller_history_close(struct controller *c)
{
    while (!STAILQ_EMPTY(&c->chronicle.waiting)) {
        drop_first(&c->chronicle);
    }
}

/* ---- receiving reports on the leader ---- */

void controller_history_handle_report(struct controller *c, uint64_t correlation,
                                      const void *message, size_t len, control_reply reply,
                                      void *arg)
{
    Sluice__ChronicleReport *m = sluice__chronicle_report__unpack(unpack_memory(), len, message);
    struct controller_entry e = {.kind = CONTROLLER_CHRONICLE};
    struct cursor bytes = {.p = m != NULL ? m->report.data : NULL,
                           .left = m != NULL ? m->report.len : 0};
    history_report_decode(&e.chronicle, &bytes);
    controller_propose_report(c, &e, &bytes, (struct report_sender){correlation, reply, arg});
    sluice__chronicle_report__free_unpacked(m, NULL);
}
