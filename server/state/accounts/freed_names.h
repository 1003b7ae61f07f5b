/* freed_names.h: when each user name was last freed by a deletion. Pure and deterministic.
 *
 * A new user keeps that time for life, as UserInfo.name_freed_ms. It distinguishes the user from
 * earlier users of the name, and excludes their certificates.
 *
 * The body of the ACCESS_FREED_NAMES object (feature level 15):
 *   u64 floor_ms | for each name, newest first: u64 FNV-1a of account and name | u64 freed_ms
 * floor_ms is the newest time that was dropped at the limit. It applies to all unlisted names. */
#ifndef SLUICE_STATE_FREED_NAMES_H
#define SLUICE_STATE_FREED_NAMES_H

#include "proto/feature_levels.h"
#include "server/state/access_state.h"

/* Every new cluster creates this user, and keeps it when it restores a backup file. */
#define FIRST_USER "admin"

enum { FREED_NAMES_MAX = 8192, FREED_NAMES_BYTES_MAX = 8 + 16 * FREED_NAMES_MAX };

/* Returns the latest time at which the name can have been freed, or 0. `s` may be NULL. */
uint64_t freed_names_find(const struct access_state *s, const char *account, const char *name);
/* Records a user's deletion, even if the state is full. */
void freed_names_add(struct access_state **state, const struct access_entry *deletion,
                     uint64_t time_ms);
/* Fills in an entry that adds the names in `body` to those of `s`. Returns the entry's body, which
 * the caller frees, or NULL if `body` is malformed. */
uint8_t *freed_names_merge(const struct access_state *s, const uint8_t *body, size_t n,
                           struct access_entry *out);

#endif
