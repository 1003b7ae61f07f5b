/* quota_state.h: the quotas of users and accounts, as objects of the access state. Pure.
 *
 * An ACCESS_QUOTA object (feature level 15) is named "account", "user:NAME" or "user:role/NAME".
 * The defaults are "default:user" and "default:account" in account 000000000000. The body:
 *   u8 version = 1 | u64 for each enum quota_kind (0: not set) */
#ifndef SLUICE_STATE_QUOTA_STATE_H
#define SLUICE_STATE_QUOTA_STATE_H

#include "proto/feature_levels.h"
#include "proto/quota_kinds.h"
#include "server/state/access_state.h"

enum { QUOTA_BODY_BYTES = 1 + 8 * QUOTA_KINDS };

/* Whose quota it is. The strings are borrowed, and "" where the scope has none. */
struct quota_subject {
    enum quota_scope scope;
    const char *account, *user;
};

/* Returns true if any quota is set. In all functions, `s` may be NULL. */
bool quota_state_any(const struct access_state *s);
/* Returns the values that are set for the subject itself, which may be QUOTA_UNLIMITED. */
struct quota_values quota_state_configured(const struct access_state *s, struct quota_subject who);
/* Returns the subject's values, or else the defaults. A value of 0 is no limit. */
struct quota_values quota_state_effective(const struct access_state *s, struct quota_subject who);

/* Returns the entry that stores the values in `body`, or deletes the object if none is set. `body`
 * has QUOTA_BODY_BYTES; GCC 11 would apply an array size to the wrong argument. */
struct access_entry quota_entry_make(const struct access_state *s, struct quota_subject who,
                                     const struct quota_values *values, uint8_t *body);
/* These return false if the name or the body is malformed. *out points into the strings. */
bool quota_name_parse(const char *account, const char *name, struct quota_subject *out);
bool quota_body_decode(const uint8_t *body, size_t n, struct quota_values *out);

#endif
