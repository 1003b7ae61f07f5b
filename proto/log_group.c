/* log_group.c: see log_group.h. */
#include "proto/log_group.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/md5.h"
#include "proto/utf8.h"

struct log_group_streams log_group_streams(const char *group)
{
    uint8_t hash[16];
    md5(group, strlen(group), hash);
    return (struct log_group_streams){internal_stream_name_by_id(INTERNAL_LOG_EVENTS, hash),
                                      internal_stream_name_by_id(INTERNAL_LOG_INDEX, hash)};
}

const char *log_group_name_of(const Sluice__StreamInfo *s)
{
    for (size_t i = 0; s->topic != NULL && i < s->topic->n_configs; i++) {
        const Sluice__Tag *config = s->topic->configs[i];
        if (strcmp(config->key, LOG_CONFIG_NAME) == 0 && log_group_name_ok(config->value)) {
            const struct log_group_streams names = log_group_streams(config->value);
            return strcmp(names.events.text, s->name) == 0 ? config->value : NULL;
        }
    }
    return NULL;
}

bool log_group_name_ok(const char *name)
{
    size_t n = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-/#");
    return n > 0 && n <= LOG_NAME_MAX && name[n] == '\0';
}

bool log_stream_name_ok(const char *name)
{
    size_t n = strcspn(name, ":*");
    return n > 0 && n <= LOG_NAME_MAX && name[n] == '\0' && utf8_valid(name, n);
}

ProtobufCBinaryData log_item_key(char out[LOG_ITEM_KEY_SIZE], const char *prefix, const char *name)
{
    snprintf(out, LOG_ITEM_KEY_SIZE, "%s%s", prefix, name);
    return (ProtobufCBinaryData){.len = strlen(out), .data = (uint8_t *)out};
}

Sluice__LogStreamItem log_item_decode(const Sluice__Item *item)
{
    Sluice__LogStreamItem result = SLUICE__LOG_STREAM_ITEM__INIT;
    Sluice__LogStreamItem *m =
        sluice__log_stream_item__unpack(NULL, item->value.len, item->value.data);
    if (m != NULL) {
        log_item_merge(&result, m);
        sluice__log_stream_item__free_unpacked(m, NULL);
    }
    return result;
}

ProtobufCBinaryData log_item_encode(const Sluice__LogStreamItem *s, uint8_t out[LOG_ITEM_VALUE_MAX])
{
    sluice_assert(sluice__log_stream_item__get_packed_size(s) <= LOG_ITEM_VALUE_MAX);
    return (ProtobufCBinaryData){.len = sluice__log_stream_item__pack(s, out), .data = out};
}

void log_item_merge(Sluice__LogStreamItem *to, const Sluice__LogStreamItem *from)
{
    to->created_ms = to->created_ms != 0 ? to->created_ms : from->created_ms;
    if (from->end_offset == 0) {
        return;
    }
    if (to->end_offset == 0) {
        to->first_offset = to->first_event_ms = UINT64_MAX;
    }
    to->first_offset = min_u64(to->first_offset, from->first_offset);
    to->first_event_ms = min_u64(to->first_event_ms, from->first_event_ms);
    to->end_offset = max_u64(to->end_offset, from->end_offset);
    to->last_event_ms = max_u64(to->last_event_ms, from->last_event_ms);
    to->last_ingestion_ms = max_u64(to->last_ingestion_ms, from->last_ingestion_ms);
}

void log_item_add_event(Sluice__LogStreamItem *to, uint64_t offset, uint64_t event_ms,
                        uint64_t ingestion_ms)
{
    log_item_merge(to, &(Sluice__LogStreamItem){.created_ms = ingestion_ms,
                                                .first_event_ms = event_ms,
                                                .last_event_ms = event_ms,
                                                .last_ingestion_ms = ingestion_ms,
                                                .first_offset = offset,
                                                .end_offset = offset + 1});
}
