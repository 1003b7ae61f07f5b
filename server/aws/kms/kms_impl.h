/* kms_impl.h: what the operations of KMS share, beside the call itself (server/aws/endpoint/call.h).
 *
 * What is only read comes from the lane's map (cluster_map.keys), cryptography is the lane's keyring's (server/keys/keyring.h), changes are native requests (KEY_CHANGE) to the
 * controller. A node may lag behind: nothing is refused for what its map or keyring says before they are as the controller's leader knows them (call_refresh()). */
#ifndef SLUICE_KMS_IMPL_H
#define SLUICE_KMS_IMPL_H

#include "server/aws/endpoint/call.h"
#include "server/keys/keyring.h"

enum { KMS_ARN_SIZE = 512, KMS_LIST_LIMIT = 100 };

/* ---- names (kms_lookup.c) ----
 * NULL: answered, or the operation runs once more with a fresh map; so these come first in an operation. What is found is valid in this turn. */

/* By an id, "alias/NAME", or the ARN of either. */
const struct cluster_key *kms_key_named(struct call *c, struct aws_text name);
/* By the member KeyId. */
const struct cluster_key *kms_key(struct call *c);
/* The same, to be changed or to encrypt with: not the cluster's own key, which only streams use. */
const struct cluster_key *kms_customer_key_named(struct call *c, struct aws_text name);
const struct cluster_key *kms_customer_key(struct call *c);
const struct cluster_keys *kms_keys(const struct call *c); /* of the map; NULL: the cluster has none yet */
const char *kms_account_of(const struct call *c, const struct cluster_key *key); /* whose it is, for this caller */
bool kms_within(const struct call *c, const char *account);
void kms_key_arn(const struct call *c, const uint8_t id[16], char out[KMS_ARN_SIZE]);
void kms_alias_arn(const struct call *c, struct aws_text name, char out[KMS_ARN_SIZE]);
/* Members with the key's ARN or id. */
void kms_write_arn(struct call *c, struct aws_writer *w, const char *member, const uint8_t id[16]);
void kms_write_id(struct aws_writer *w, const char *member, const uint8_t id[16]);
/* Ends a page: Truncated, and NextMarker from the cursor (n bytes) if there is more. Answers. */
void kms_reply_page(struct call *c, struct aws_writer *w, bool more, const void *cursor, size_t n);

/* ---- changes and errors (kms_change.c) ---- */

/* What came of a native request in AWS's words. key: which it was about (16 bytes), NULL: none. */
void kms_error(struct call *c, int code, const char *message, const uint8_t *key);
/* Sends it. key: which is changed (m->key becomes its id); NULL: none. done gets successes alone. */
void kms_change(struct call *c, Sluice__KeyChange *m, const struct cluster_key *key, void (*done)(struct call *c, const Sluice__KeyReply *r));
/* Usual ends: an empty answer; the key's ARN as KeyId. */
void kms_changed(struct call *c, const Sluice__KeyReply *r);
void kms_changed_key(struct call *c, const Sluice__KeyReply *r);

/* ---- tags and policies (kms_policy.c) ---- */
/* The input's Tags in the arena. False: answered. */
bool kms_tags(struct call *c, Sluice__Tag ***tags, size_t *n);
/* The input's Policy; NULL: answered. */
char *kms_policy(struct call *c);

/* ---- using keys (kms_crypt.c) ---- */
/* The lane's keyring lets the key be used. False: answered, or the operation runs once more. */
bool kms_usable(struct call *c, const struct cluster_key *key);

/* ---- a function for each operation that there is ---- */
#define X(name) void kms_##name(struct call *c);
AWS_KMS_OPERATIONS(X)
#undef X

#endif
