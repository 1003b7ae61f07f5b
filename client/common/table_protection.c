/* See table_protection.h. */
#include "client/common/table_protection.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

void table_protection_prepare(struct table_protection_request *r, const char *application)
{
    static const char *const suffixes[LEASE_TABLES_MAX] = {LEASE_TABLE_SUFFIXES};
    sluice__items__init(&r->message);
    for (size_t i = 0; i < LEASE_TABLES_MAX; i++) {
        snprintf(r->texts[i], sizeof r->texts[i], LEASE_TABLE_KEYS "%s%s", application,
                 suffixes[i]);
        r->keys[i] = (ProtobufCBinaryData){strlen(r->texts[i]), (uint8_t *)r->texts[i]};
    }
    r->message.get = r->keys;
    r->message.n_get = LEASE_TABLES_MAX;
    r->message.fresh = true;
}

/* The Python package has no JSON parser. Nodes store compact JSON, in which a string cannot contain
 * this text, and the members that users name have only strings as values. */
const char *table_protection_find(const struct table_protection_request *r,
                                  const Sluice__ItemsReply *reply)
{
    static const char member[] = "\"DeletionProtectionEnabled\":true";
    for (size_t i = 0; i < reply->n_items && i < LEASE_TABLES_MAX; i++) {
        const ProtobufCBinaryData value = reply->items[i]->value;
        if (value.len > 0 && memmem(value.data, value.len, member, strlen(member)) != NULL) {
            return r->texts[i] + strlen(LEASE_TABLE_KEYS);
        }
    }
    return NULL;
}
