/* managed_policy.h: reads and finds the policies that can be attached. Pure.
 *
 * The body of an ACCESS_POLICY object has one of two forms:
 *
 *   a JSON document                        as `sluice policy set` creates it
 *   u8 MANAGED_POLICY_FORMAT | ManagedPolicy   with path, tags and versions; feature level 14 */
#ifndef SLUICE_ACCESS_MANAGED_POLICY_H
#define SLUICE_ACCESS_MANAGED_POLICY_H

#include "proto/iam.h"
#include "server/state/access_state.h"
#include "sluice.pb-c.h"

enum { MANAGED_POLICY_FORMAT = 1, MANAGED_POLICY_VERSIONS_MAX = 5 };

static inline bool managed_policy_has_versions(const uint8_t *body, size_t n)
{
    return n > 0 && body[0] == MANAGED_POLICY_FORMAT;
}

/* Decodes a body of either form; a plain document becomes version 1. Returns NULL if the body is
 * malformed or lacks its default version. */
Sluice__ManagedPolicy *managed_policy_decode(ProtobufCAllocator *memory, const uint8_t *body,
                                             size_t n);
/* Returns the body, which the caller frees. */
ProtobufCBinaryData managed_policy_encode(const Sluice__ManagedPolicy *p);
/* Returns NULL if the policy does not have this version. */
Sluice__PolicyVersion *managed_policy_find_version(const Sluice__ManagedPolicy *p, uint32_t number);
/* Returns the default version's document, which the caller frees; "" if the body is malformed. */
char *managed_policy_copy_document(const uint8_t *body, size_t n);

/* Returns the stored or AWS managed policy with this account and name, and with this path unless it
 * is empty. Returns NULL if there is none. */
Sluice__ManagedPolicy *managed_policy_load(ProtobufCAllocator *memory, const struct access_state *s,
                                           const struct iam_name *name);
/* Writes the ARN of the policy that a role of `account` means by a name or ARN. A plain name means
 * the account's policy, or else AWS's. Returns false if there is no such policy. */
bool managed_policy_resolve(const struct access_state *s, const char *partition,
                            const char *account, const char *policy, char arn[IAM_ARN_SIZE]);

#endif
