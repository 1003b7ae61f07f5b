/* controller_topics.c: requests about topic settings and partitions; see streams.h. */
#include "server/control/limit_messages.h"
#include "server/control/streams/streams.h"

#include <string.h>

#include "proto/migration.h"
#include "proto/util/err.h"
#include "server/control/streams/key_moves.h"
#include "server/control/streams/use_notice.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/map_partitions.h"
#include "server/state/scaling/scaling_plan.h"

enum { CONFIG_NAME_MAX = 128 };

/* ---- settings ---- */

static bool config_name_is_valid(const char *name)
{
    size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789._-");
    return len > 0 && len <= CONFIG_NAME_MAX && name[len] == '\0';
}

bool topic_value_is_valid(const char *value)
{
    size_t len = 0;
    while (value[len] >= ' ' && value[len] <= '~') {
        len++;
    }
    return len <= TAG_VALUE_BYTES && value[len] == '\0';
}

static bool configs_are_valid(const Sluice__TopicSettings *t, bool restored)
{
    bool valid = true;
    for (size_t i = 0; i < t->n_configs && valid; i++) {
        const char *name = t->configs[i]->key;
        bool reserved = strcmp(name, MIGRATION_MARKER) == 0 || map_origins_is_setting(name);
        valid = (config_name_is_valid(name) || (restored && reserved)) &&
                topic_value_is_valid(t->configs[i]->value);
    }
    for (size_t i = 0; i < t->n_unset && valid; i++) {
        valid = config_name_is_valid(t->unset[i]);
    }
    return valid;
}

int topic_settings_check(const Sluice__TopicSettings *t, uint32_t hours, bool restored,
                         const char **err)
{
    if (t->retention_ms != 0 && hours != 0) {
        *err = "specify the retention either in hours or in milliseconds";
    } else if (t->retention_ms < -1 ||
               (t->retention_ms > 0 && t->retention_ms < RETENTION_MIN_MS)) {
        *err = "the retention must be at least one minute, or -1 for forever";
    } else if (t->retention_bytes < -1) {
        *err = "the retention size must be positive, or -1 for no limit";
    } else if ((unsigned)t->cleanup > SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT_DELETE) {
        *err = "unknown cleanup policy";
    } else if (t->n_configs > TAGS_MAX || t->n_unset > TAGS_MAX) {
        *err = "at most 50 topic settings are allowed";
    } else if (!configs_are_valid(t, restored)) {
        *err = "a topic setting needs a name of 1 to 128 characters from a-z 0-9 . _ - and a value "
               "of at most 1024 printable ASCII characters";
    } else {
        return SLUICE_E_OK;
    }
    return SLUICE_E_INVALID;
}

struct topic_change topic_change_from_message(const Sluice__TopicSettings *t)
{
    if (t == NULL) {
        return (struct topic_change){0};
    }
    struct topic_change change = {
        .retention_ms = t->retention_ms < 0
                            ? RETENTION_FOREVER_MS
                            : min_u64((uint64_t)t->retention_ms, RETENTION_FOREVER_MS),
        .retention_bytes =
            t->retention_bytes < 0 ? RETENTION_BYTES_UNLIMITED : (uint64_t)t->retention_bytes,
        .cleanup = (uint8_t)t->cleanup,
        .replace = t->replace,
        .set = entry_tags(t->configs, t->n_configs),
        .n_set = (unsigned)t->n_configs,
        .unset = xcalloc(t->n_unset + 1, sizeof(struct map_tag)),
        .n_unset = (unsigned)t->n_unset};
    for (size_t i = 0; i < t->n_unset; i++) {
        change.unset[i] = (struct map_tag){t->unset[i], (char *)""};
    }
    return change;
}

void topic_settings_describe(Sluice__TopicSettings *out, struct tag_infos *configs,
                             const struct map_stream *s)
{
    const struct stream_settings *x = &s->settings;
    sluice__topic_settings__init(out);
    out->retention_ms = x->retention_ms < RETENTION_FOREVER_MS ? (int64_t)x->retention_ms : -1;
    out->retention_bytes = x->retention_bytes != 0 ? (int64_t)x->retention_bytes : -1;
    out->cleanup = (Sluice__TopicSettings__Cleanup)(x->cleanup + 1);
    tags_fill(configs, &s->configs, &out->n_configs, &out->configs);
}

bool makes_kafka_distribution_on_demand(const Sluice__StreamUpdate *m, const struct map_stream *s)
{
    return (m->distribution != 0 ? m->distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA
                                 : s->by_partition) &&
           (m->mode != 0 ? m->mode == SLUICE__STREAM_UPDATE__MODE__ON_DEMAND : s->on_demand);
}

const struct map_stream *controller_find_stream(struct controller *c, const char *account,
                                                const char *name, ProtobufCBinaryData id)
{
    const struct map_stream *s = cluster_map_stream(controller_fresh_map(c), account, name);
    if (s == NULL || id.len == 0) {
        return s;
    }
    return id.len == sizeof s->id && memcmp(id.data, s->id, id.len) == 0 ? s : NULL;
}

/* ---- partitions ---- */

bool partitions_are_ready(const struct map_stream *s)
{
    for (unsigned i = 0; i < s->n_partitions; i++) {
        if (s->partitions[i].wanted) {
            return false;
        }
    }
    return s->n_reshards == 0;
}

static void on_partitions_added(struct call *call, const struct controller_result *r)
{
    if (r->code == SLUICE_E_INVALID) {
        call_error(call, r->code, "the number of partitions can only rise, to at most 10000");
    } else if (r->code == SLUICE_E_TOO_LARGE) {
        call_error(call, r->code,
                   limit_explain_shards(call->c, "cannot add partitions", call->reason));
    } else if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
    } else {
        memcpy(call->stream_id, r->stream_id, sizeof call->stream_id);
        call->state = CALL_WAIT_SHARDS;
        calls_map_changed(call->c);
    }
}

/* Replies to a request for no more shards than a stream with distribution KAFKA has partitions. */
static void reply_without_adding(struct call *call, const struct map_stream *s, uint32_t shards)
{
    if (shards == s->n_partitions) {
        struct controller_result done = {.code = SLUICE_E_OK};
        memcpy(done.stream_id, s->id, sizeof done.stream_id);
        on_partitions_added(call, &done);
        return;
    }
    char err[ERR_MAX];
    err_set(err,
            "stream %.64s cannot have %u shards: with distribution kafka, each of its %u "
            "partitions needs one, and the number of partitions can only rise",
            s->name, shards, s->n_partitions);
    call_error(call, SLUICE_E_INVALID, err);
}

static void on_notice_recorded(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
        return;
    }
    Sluice__StreamReply reply = SLUICE__STREAM_REPLY__INIT;
    reply.map_version = call->c->map->version;
    call_answer(call, FRAME_STREAM_RESHARD_REPLY, &reply);
}

bool reshard_is_of_partitions(const Sluice__StreamReshard *m, const struct map_stream *s)
{
    return m->kind > SLUICE__STREAM_RESHARD__KIND__COUNT ||
           (m->kind == SLUICE__STREAM_RESHARD__KIND__COUNT && s->by_partition);
}

static void lead_read_notice(struct call *call, const struct map_stream *s, bool of_group)
{
    const struct settings *settings = call->c->settings;
    uint64_t pause_ms =
        of_group ? use_notice_group_pause_ms(settings) : use_notice_read_pause_ms(settings);
    uint64_t needed_ms = controller_time(call->c) + pause_ms;
    if (map_scaling_limits(s->scaling).read_until_ms >= needed_ms) {
        on_notice_recorded(call, &(struct controller_result){0}); /* another node was first */
        return;
    }
    struct controller_entry e = {.kind = CONTROLLER_PARTITION, .partition_op = PARTITION_OP_READ};
    e.time_ms = needed_ms + (of_group ? pause_ms : use_notice_margin_ms(settings));
    memcpy(e.stream_id, s->id, sizeof e.stream_id);
    call_propose(call, &e, on_notice_recorded);
}

void lead_partitions(struct call *call, const Sluice__StreamReshard *m, const struct map_stream *s)
{
    if (m->kind == SLUICE__STREAM_RESHARD__KIND__KAFKA_READ) {
        lead_read_notice(call, s, m->group[0] != '\0');
        return;
    }
    uint64_t pause_ms = settings_retention_ms(call->c->settings, SCALING_PAUSE_HOURS);
    bool pauses = s->on_demand || (m->kind == SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE &&
                                   use_notice_is_recorded(call->c->map, s));
    uint64_t needed_ms = pauses ? controller_time(call->c) + pause_ms : 0;
    struct controller_entry e = {.kind = CONTROLLER_PARTITION, .target = m->target};
    e.time_ms = pauses ? needed_ms + use_notice_margin_ms(call->c->settings) : 0;
    memcpy(e.stream_id, s->id, sizeof e.stream_id);
    if (m->kind == SLUICE__STREAM_RESHARD__KIND__COUNT && m->target <= s->n_partitions) {
        reply_without_adding(call, s, m->target);
        return;
    }
    if (m->kind != SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE) {
        if (!scaling_admits_partitions(s, m->target, call->reason)) {
            call_error(call, SLUICE_E_LIMIT, call->reason);
            return;
        }
        int code = key_moves_check_reshard(call, m, s);
        if (code != SLUICE_E_OK) {
            call_error(call, code, call->reason);
            return;
        }
        e.partition_op = PARTITION_OP_ADD;
        memcpy(e.request_id, m->request_id.data, sizeof e.request_id);
        call_propose(call, &e, on_partitions_added);
        return;
    }
    const struct map_partition *p = map_partition(s, m->target);
    bool keyed = !m->keyless || call->c->map->level < FEATURE_LEVEL_SCALING_LIMITS;
    if (p == NULL) {
        call_error(call, SLUICE_E_NOT_FOUND, "no such partition");
    } else if ((map_partition_is_idle(p) && !p->wanted) ||
               use_notice_write_pause_end_ms(s, keyed) < needed_ms) {
        e.partition_op = keyed ? PARTITION_OP_WRITE : PARTITION_OP_WRITE_KEYLESS;
        call_propose(call, &e, on_notice_recorded);
    } else { /* another node has sent the same notice */
        on_notice_recorded(call, &(struct controller_result){0});
    }
}
