/* key_rights.h: decisions that follow from the policy of a KMS key. Pure; on any lane.
 * key_rights.c also has rights_stream_key(). */
#ifndef SLUICE_ACCESS_KEY_RIGHTS_H
#define SLUICE_ACCESS_KEY_RIGHTS_H

#include "server/access/rights.h"

/* Returns the stream whose keys protect the records of `s` from the caller, or NULL if none do. */
const struct map_stream *key_rights_find_subject(const struct rights *r,
                                                 const struct caller *caller,
                                                 const struct map_stream *s);
/* Authorizes reading a batch of `s` that `key` encrypts, after rights_shard() has allowed the
 * request. That has checked neither a stream's earlier keys nor any key of a log group. */
int key_rights_check_batch(const struct rights *r, const struct caller *caller,
                           const struct map_stream *s, const uint8_t key[16],
                           struct rights_asked *asked, char err[ERR_MAX]);
/* Returns false if the policy and tags that a key would get do not let the caller replace that
 * policy. Below FEATURE_LEVEL_SAFE_DEFAULTS, no policy can prevent that. */
bool key_rights_avoid_lockout(const struct rights *r, const struct caller *caller,
                              const struct cluster_key *key);
/* Authorizes replacing a stream's key, after which the old key's policy no longer protects the
 * rewritten records. Returns 0, or DENIED if that policy does not let the caller read them. */
int key_rights_check_replacement(const struct rights *r, const struct caller *caller,
                                 const struct map_stream *s, char err[ERR_MAX]);

#endif
