/* quota_message.h: converts between struct quota_values and the message QuotaValues. */
#ifndef SLUICE_PROTO_QUOTA_MESSAGE_H
#define SLUICE_PROTO_QUOTA_MESSAGE_H

#include <string.h>

#include "proto/quota_kinds.h"
#include "sluice.pb-c.h"

/* Returns the name of the kind's field, such as "bytes_in". */
static inline const char *quota_kind_name(enum quota_kind kind)
{
    return sluice__quota_values__descriptor.fields[kind].name;
}

/* Returns QUOTA_KINDS if no kind has this name. */
static inline enum quota_kind quota_kind_find(const char *name)
{
    enum quota_kind kind = 0;
    while (kind < QUOTA_KINDS && strcmp(name, quota_kind_name(kind)) != 0) {
        kind++;
    }
    return kind;
}

/* `m` may be NULL. */
static inline struct quota_values quota_values_from_message(const Sluice__QuotaValues *m)
{
    if (m == NULL) {
        return (struct quota_values){0};
    }
    return (struct quota_values){{(uint64_t)m->bytes_in, (uint64_t)m->bytes_out,
                                  (uint64_t)m->connections, (uint64_t)m->shards,
                                  (uint64_t)m->stored_bytes}};
}

static inline Sluice__QuotaValues quota_values_to_message(struct quota_values v)
{
    Sluice__QuotaValues m = SLUICE__QUOTA_VALUES__INIT;
    m.bytes_in = (int64_t)v.of[QUOTA_BYTES_IN];
    m.bytes_out = (int64_t)v.of[QUOTA_BYTES_OUT];
    m.connections = (int64_t)v.of[QUOTA_CONNECTIONS];
    m.shards = (int64_t)v.of[QUOTA_SHARDS];
    m.stored_bytes = (int64_t)v.of[QUOTA_STORED_BYTES];
    return m;
}

#endif
