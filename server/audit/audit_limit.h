/* audit_limit.h: rate limits for any number of keys, such as users. Pure. */
#ifndef SLUICE_AUDIT_LIMIT_H
#define SLUICE_AUDIT_LIMIT_H

#include "proto/util/id_table.h"
#include "server/access/caller.h"

/* Allows `burst` events at once, and then one per interval. */
struct audit_rate {
    uint64_t burst, interval_ms;
};

/* Zeroed at first. It remembers up to 65,536 recent keys, and does not limit further ones. */
struct audit_limit {
    struct id_table recovered_ms; /* when each key has its whole burst again */
    uint64_t sweep_ms;
};

bool audit_limit_allows(const struct audit_limit *limit, uint64_t key, struct audit_rate rate,
                        uint64_t now_ms);
/* Counts an event and returns true if it is allowed. */
bool audit_limit_take(struct audit_limit *limit, uint64_t key, struct audit_rate rate,
                      uint64_t now_ms);
void audit_limit_deinit(struct audit_limit *limit);

/* Returns the key of a user or role, or else of the caller's address. `caller` may be NULL. */
uint64_t audit_key_of(const struct caller *caller);
/* Returns a key that also depends on the string. */
uint64_t audit_key_with(uint64_t key, const char *s);

#endif
