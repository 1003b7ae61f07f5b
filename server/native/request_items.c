/* request_items.c: FRAME_ITEMS, which reads and writes an application's items. */
#include <string.h>

#include "proto/lease_table.h"
#include "proto/unpack.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

static bool is_table_key(ProtobufCBinaryData key)
{
    size_t n = strlen(LEASE_TABLE_KEYS);
    return key.len >= n && memcmp(key.data, LEASE_TABLE_KEYS, n) == 0;
}

static bool covers_table_keys(ProtobufCBinaryData prefix)
{
    return prefix.len == 0 || (prefix.len < strlen(LEASE_TABLE_KEYS) &&
                               memcmp(prefix.data, LEASE_TABLE_KEYS, prefix.len) == 0);
}

/* Classifies the request for DynamoDB actions, which may access the items of tables but not leases,
 * checkpoints or logs. */
static enum front_use front_use_of(const Sluice__Items *m)
{
    size_t n = (m->limit > 0) + m->n_get + m->n_writes;
    size_t tables = m->limit > 0 && is_table_key(m->prefix);
    for (size_t i = 0; i < m->n_get; i++) {
        tables += is_table_key(m->get[i]);
    }
    for (size_t i = 0; i < m->n_writes; i++) {
        tables += is_table_key(m->writes[i]->key);
    }
    bool includes_tables = tables > 0 || (m->limit > 0 && covers_table_keys(m->prefix));
    return tables < n        ? (includes_tables ? FRONT_USE_MIXED_ITEMS : FRONT_USE_NONE)
           : m->n_writes > 0 ? FRONT_USE_TABLE_WRITE
                             : FRONT_USE_TABLE_READ;
}

void request_items(struct request *r, const struct frame *f)
{
    Sluice__Items *m = sluice__items__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL || m->stream_id.len != 16) {
        if (m != NULL) {
            sluice__items__free_unpacked(m, NULL);
        }
        request_error(r, SLUICE_E_PROTOCOL, "malformed Items", 0, 0);
        return;
    }
    memcpy(r->stream_id, m->stream_id.data, 16);
    r->shard = m->shard;
    r->front_use = front_use_of(m);
    /* permission to describe an application suffices for reading its items */
    r->right = m->n_writes == 0 ? FRAME_APPLICATION : 0;
    sluice__items__free_unpacked(m, NULL);
    if (request_keep_message(r, f)) {
        request_to_shard(r, shard_items);
    }
}
