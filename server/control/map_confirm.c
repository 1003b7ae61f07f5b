/* See map_confirm.h. */
#include "server/control/map_confirm.h"

#include <stdlib.h>

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/lane/lane.h"
#include "sluice.pb-c.h"

enum { REPLY_TIMEOUT_MS = 3000, MAP_POLL_MS = 5, MAP_POLLS_MAX = 200 };

struct map_confirm {
    struct lane *lane;
    struct lane_control *request;
    Sluice__StreamReply *reply;
    struct env_timer timer;
    bool has_timer;
    unsigned polls;
    map_confirm_cb cb;
    void *user;
};

void map_confirm_cancel(struct map_confirm *c)
{
    if (c == NULL) {
        return;
    }
    if (c->request != NULL) {
        lane_control_forget(c->request);
    }
    env_timer_close(&c->timer);
    sluice__stream_reply__free_unpacked(c->reply, NULL);
    free(c);
}

static void finish_confirm(struct map_confirm *c, int code)
{
    map_confirm_cb cb = c->cb;
    void *user = c->user;
    map_confirm_cancel(c);
    cb(code, user);
}

/* Compares contents, because equal maps on two nodes can have different versions. */
static bool map_includes(const struct cluster_map *map, const Sluice__StreamInfo *info)
{
    const struct map_stream *s = cluster_map_stream_by_id(map, info->id.data);
    if (s == NULL || s->settings.version < info->settings_version ||
        s->n_partitions < info->partitions) {
        return false;
    }
    for (size_t i = 0; map->version < info->map_version && i < info->n_shards; i++) {
        const struct map_shard *shard = cluster_map_shard(s, info->shards[i]->shard);
        if (shard == NULL || shard->coming || (info->shards[i]->has_base && !shard->has_base)) {
            return false;
        }
    }
    return true;
}

static void check_map(struct env_timer *timer)
{
    struct map_confirm *c = container_of(timer, struct map_confirm, timer);
    if (c->reply != NULL && map_includes(c->lane->map, c->reply->stream)) {
        finish_confirm(c, 0);
    } else if (c->reply == NULL || !c->has_timer || c->polls++ == MAP_POLLS_MAX) {
        finish_confirm(c, SLUICE_E_NOT_READY);
    } else {
        env_timer_start_ms(&c->timer, MAP_POLL_MS);
    }
}

static void on_description(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct map_confirm *c = arg;
    c->request = NULL;
    if (kind == FRAME_ERROR) {
        Sluice__Error *e = sluice__error__unpack(unpack_memory(), len, message);
        int code = e != NULL && e->code != 0 ? (int)e->code : SLUICE_E_NOT_READY;
        sluice__error__free_unpacked(e, NULL);
        finish_confirm(c, code);
        return;
    }
    c->reply = sluice__stream_reply__unpack(unpack_memory(), len, message);
    const Sluice__StreamInfo *info = c->reply != NULL && c->reply->fresh ? c->reply->stream : NULL;
    if (info == NULL || info->id.len != 16) {
        finish_confirm(c, SLUICE_E_NOT_READY);
    } else if (info->status == SLUICE__STREAM_INFO__STATUS__DELETING) {
        finish_confirm(c, SLUICE_E_NOT_FOUND);
    } else {
        check_map(&c->timer);
    }
}

struct map_confirm *map_confirm_start(struct lane *l, const struct map_question *q,
                                      map_confirm_cb cb, void *user)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.account = (char *)q->account;
    m.fresh = true;
    if (q->name != NULL) {
        m.name = (char *)q->name;
    } else {
        m.stream_id = (ProtobufCBinaryData){16, (uint8_t *)q->id};
    }
    size_t len;
    uint8_t *bytes = message_pack(&m.base, &len);
    struct map_confirm *c = xmalloc(sizeof *c);
    *c = (struct map_confirm){.lane = l, .cb = cb, .user = user};
    c->has_timer = env_timer_init(l->env, &c->timer, check_map) == 0;
    if (c->has_timer) {
        env_timer_start_ms(&c->timer, REPLY_TIMEOUT_MS);
    }
    const struct control_as as = {.caller = q->caller};
    c->request = lane_control(l, FRAME_STREAM_DESCRIBE, bytes, len, &as, on_description, c);
    free(bytes);
    return c;
}
