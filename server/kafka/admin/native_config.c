/* The native request TOPIC_CONFIG, which gives Sluice's own tools the table of topic settings. It
 * changes nothing: the client sends the resulting StreamUpdate, which is authorized as usual. */
#include "proto/unpack.h"
#include "server/control/map_confirm.h"
#include "server/kafka/admin/cluster.h"
#include "server/kafka/admin/topic_settings.h"
#include "server/lane/lane.h"
#include "server/shard/request.h"
#include "server/state/controller_entry.h"

enum { MESSAGE_MAX_BYTES = 64 << 10, RETRY_AFTER_MS = 100 };

struct config_query {
    struct request *request;
    Sluice__TopicConfig *message;
};

static void free_query(struct config_query *q)
{
    sluice__topic_config__free_unpacked(q->message, NULL);
    free(q);
}

static void fail_query(struct config_query *q, int code, const char *message)
{
    request_error(q->request, code, message, 0, code == SLUICE_E_NOT_READY ? RETRY_AFTER_MS : 0);
    free_query(q);
}

static bool apply_changes(const Sluice__TopicConfig *m, struct topic_values *v, char err[ERR_MAX])
{
    int16_t error = 0;
    for (size_t i = 0; i < m->n_set && error == 0; i++) {
        error = topic_values_change(v, TOPIC_SET, m->set[i]->key, m->set[i]->value, err);
    }
    for (size_t i = 0; i < m->n_unset && error == 0; i++) {
        error = topic_values_change(v, TOPIC_DELETE, m->unset[i], NULL, err);
    }
    /* Stored values that contradict each other must be readable, so that they can be fixed. */
    return error == 0 && (m->n_set + m->n_unset == 0 || topic_values_check(v, err) == 0);
}

static void send_reply(struct request *r, const struct topic_values *v,
                       Sluice__StreamUpdate *update)
{
    struct topic_values defaults = *v;
    topic_values_reset(&defaults);
    Sluice__TopicConfigValue rows[TOPIC_SETTINGS], *list[TOPIC_SETTINGS];
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        const struct topic_setting *setting = &topic_settings[id];
        list[id] = &rows[id];
        sluice__topic_config_value__init(&rows[id]);
        rows[id].name = (char *)setting->name;
        rows[id].value = (char *)topic_value_text(v, id);
        rows[id].is_set = v->of[id].is_set;
        rows[id].default_value = (char *)topic_value_text(&defaults, id);
        rows[id].help = (char *)setting->help;
        rows[id].choices = (char *)(setting->choices != NULL ? setting->choices : "");
    }
    Sluice__TopicConfigReply reply = SLUICE__TOPIC_CONFIG_REPLY__INIT;
    reply.values = list;
    reply.n_values = TOPIC_SETTINGS;
    reply.update = update;
    request_answer(r, FRAME_TOPIC_CONFIG_REPLY, &reply);
}

/* `s` is NULL for a stream that is yet to be created. */
static void evaluate_query(struct config_query *q, const struct map_stream *s)
{
    const struct lane *l = q->request->home;
    const Sluice__TopicConfig *m = q->message;
    struct topic_values values;
    char err[ERR_MAX];
    if (s != NULL) {
        topic_values_load(&values, &l->settings, s);
    } else {
        topic_values_init(&values, &l->settings,
                          m->replicas != 0 ? m->replicas : admin_replicas_default(l));
    }
    if (!apply_changes(m, &values, err)) {
        fail_query(q, SLUICE_E_INVALID, err);
        return;
    }
    struct topic_changes changes;
    Sluice__StreamUpdate update;
    topic_values_to_update(&values, s, &changes, &update);
    send_reply(q->request, &values, m->n_set + m->n_unset > 0 ? &update : NULL);
    free_query(q);
}

static void on_map_confirmed(int code, void *user)
{
    struct config_query *q = user;
    const struct map_stream *s =
        code == 0 ? cluster_map_stream(q->request->home->map, q->message->account, q->message->name)
                  : NULL;
    if (s != NULL) {
        evaluate_query(q, s);
    } else {
        fail_query(q, code != 0 ? code : SLUICE_E_NOT_FOUND, NULL);
    }
}

void request_topic_config(struct request *r, const struct frame *f)
{
    struct config_query *q = xcalloc(1, sizeof *q);
    q->request = r;
    if (f->message_len <= MESSAGE_MAX_BYTES) {
        q->message = sluice__topic_config__unpack(unpack_memory(), f->message_len, f->message);
    }
    Sluice__TopicConfig *m = q->message;
    if (m == NULL) {
        fail_query(q, SLUICE_E_PROTOCOL, "malformed or oversized TopicConfig");
        return;
    }
    request_default_account(r, &m->account);
    if (!request_message_allowed(r, &m->base)) {
        free_query(q);
    } else if (m->name[0] == '\0' || internal_stream_find(m->name, NULL) != NULL) {
        fail_query(q, SLUICE_E_INVALID, "'name' must name a stream that is not internal");
    } else if (r->home->map == NULL) {
        fail_query(q, SLUICE_E_NOT_READY, "the node has no cluster map yet");
    } else if (m->create) {
        evaluate_query(q, NULL);
    } else {
        const struct map_question question = {r->caller, m->account, m->name, NULL};
        map_confirm_start(r->home, &question, on_map_confirmed, q);
    }
}
