/* See audit_limit.h. */
#include "server/audit/audit_limit.h"

#include "proto/util/hash_bytes.h"

enum { KEYS_MAX = 65536, SWEEP_MS = 10000 };

static uint64_t recovered_at(const struct audit_limit *limit, uint64_t key, uint64_t now_ms)
{
    return max_u64((uintptr_t)id_table_get(&limit->recovered_ms, key), now_ms);
}

static void forget_recovered(struct id_table *t, uint64_t now_ms)
{
    for (size_t i = 0; i < t->cap;) {
        if (t->slots[i].value != NULL && (uintptr_t)t->slots[i].value <= now_ms) {
            id_table_take(t, t->slots[i].id);
        } else {
            i++;
        }
    }
}

bool audit_limit_allows(const struct audit_limit *limit, uint64_t key, struct audit_rate rate,
                        uint64_t now_ms)
{
    return recovered_at(limit, key, now_ms) <= now_ms + (rate.burst - 1) * rate.interval_ms;
}

bool audit_limit_take(struct audit_limit *limit, uint64_t key, struct audit_rate rate,
                      uint64_t now_ms)
{
    struct id_table *t = &limit->recovered_ms;
    if (!audit_limit_allows(limit, key, rate, now_ms)) {
        return false;
    }
    if (now_ms >= limit->sweep_ms) {
        limit->sweep_ms = now_ms + SWEEP_MS;
        forget_recovered(t, now_ms);
    }
    if (t->n < KEYS_MAX || id_table_get(t, key) != NULL) {
        uintptr_t at_ms = recovered_at(limit, key, now_ms) + rate.interval_ms;
        id_table_put(t, key, (void *)at_ms);
    }
    return true;
}

void audit_limit_deinit(struct audit_limit *limit)
{
    id_table_deinit(&limit->recovered_ms);
}

uint64_t audit_key_with(uint64_t key, const char *s)
{
    return hash_mix(key) ^ hash_bytes(s, strlen(s));
}

uint64_t audit_key_of(const struct caller *caller)
{
    if (caller == NULL) {
        return 0;
    }
    return caller->kind == CALLER_USER
               ? audit_key_with(audit_key_with(0, caller->account), caller->user)
               : audit_key_with(0, caller->source);
}
