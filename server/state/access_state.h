/* access_state.h: users, access keys and policies as the controller's log has them: an immutable state, and the entry that leads to the next one. Pure and deterministic.
 * Jobs and connections are kept in the same way, in a state of their own (cluster_map.jobs).
 *
 * The state is a list of objects: each has a type, an account, a name and a body, which only access.c and controller_access.c understand. An entry puts one in the place of what its maker had seen
 * there, or takes it away; if that has changed meanwhile the entry is refused with CONFLICT and made anew. So all rules live on the leader, and the log needs but one kind of entry.
 * Secrets of access keys lie in the bodies sealed by the cluster's own key (keyring_encrypt()).
 *
 * It belongs to the cluster's map (cluster_map.access) and lies in the controller's snapshots in the same encoding. */
#ifndef SLUICE_ACCESS_STATE_H
#define SLUICE_ACCESS_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/feature_levels.h"
#include "proto/util/cursor.h"
#include "server/state/accounts/reserve.h"

enum access_type {
    ACCESS_USER = 1,    /* body: Sluice__UserInfo, with access keys (secrets sealed) and names of attached policies */
    ACCESS_POLICY = 2,  /* body: the JSON text, or versions (server/access/managed_policy.h) */
    ACCESS_ENDPOINT = 3, /* a private endpoint; body: names of the policies that bind it, like a user's */
    /* in the state of jobs: */
    ACCESS_CONNECTION = 4, /* body: Sluice__Connection, its secret sealed */
    ACCESS_JOB = 5,        /* body: Sluice__JobInfo. Name: "delivery:" and the job's (JOB_NAME_MAX) */
    ACCESS_STORE = 6,      /* the object store's configuration (server/tiering/store/store_config.h) */
    /* with users and policies: */
    ACCESS_ROLE = 7,       /* body: Sluice__RoleInfo */
    ACCESS_FREED_NAMES = 8, /* one object; see freed_names.h */
    ACCESS_QUOTA = 9,      /* see quota_state.h */
    ACCESS_PROVIDER = 10,  /* body: Sluice__OidcProvider */
    ACCESS_SUBJECT = 11,   /* a provider's subject that was disabled; body: Sluice__UserInfo */
    ACCESS_KAFKA_ACLS = 12 /* body: Sluice__KafkaAcls (server/access/kafka_acls.h) */
};
static inline bool access_type_of_jobs(enum access_type t) { return t > ACCESS_ENDPOINT && t < ACCESS_ROLE; }
enum { ACCESS_OBJECTS_MAX = 20000, ACCESS_BODY_MAX = 32768, ACCESS_QUERY_MAX = 256 << 10, ACCESS_BYTES_MAX = 6 << 20, ACCESS_NAME_MAX = 255 }; /* all of it goes to another node in one record, with the rest of the controller's state */

/* Returns the longest name of a type. Nodes below feature level 15 read at most 128 bytes. */
static inline size_t access_name_max(enum access_type type)
{
    return type == ACCESS_PROVIDER || type == ACCESS_SUBJECT ? ACCESS_NAME_MAX : 128;
}

/* Of an object's body. Queries have long texts and small tables; the first of them comes with feature level 9. */
uint32_t access_body_max(enum access_type type, const char *name);

/* An object counts toward the shares of its holder (server/control/state_usage.h). In entries and
 * snapshots, a type with the flag 128 is followed by the holder's name. */
enum { ACCESS_HOLDER_SIZE = 72 };

struct access_object {
    enum access_type type;
    char account[13];
    char name[ACCESS_NAME_MAX + 1];
    uint64_t index;        /* of the entry that put this body here */
    const uint8_t *body;
    uint32_t n;
    char holder[ACCESS_HOLDER_SIZE]; /* a user of the account, "role/NAME", or "" */
};
struct access_state {
    atomic_uint references;
    uint64_t version;      /* index of the entry that made this state */
    const struct access_object *objects; /* by (type, account, name) */
    unsigned n;
    uint64_t bytes;
};

struct access_state *access_state_ref(const struct access_state *s); /* NULL gives NULL */
void access_state_unref(const struct access_state *s);
const struct access_object *access_state_find(const struct access_state *s, enum access_type type, const char *account, const char *name); /* s may be NULL */
/* Where it is, or would be: an object of an account and those after it are found from name "". */
unsigned access_state_position(const struct access_state *s, enum access_type type, const char *account, const char *name);
static inline unsigned access_state_count(const struct access_state *s, enum access_type type)
{
    return access_state_position(s, type, "~", "") - access_state_position(s, type, "", "");
}
/* Returns the position after the last job. */
static inline unsigned access_state_jobs_end(const struct access_state *s)
{
    return access_state_position(s, ACCESS_STORE, "", "");
}

/* The entry (feature level 4): u8 type | text account | text name | u64 known | u32 n | body. known: index of the object that it replaces; 0: there is none yet. n = 0: it goes. */
struct access_entry { enum access_type type; char account[13]; char name[ACCESS_NAME_MAX + 1]; uint64_t known; const uint8_t *body; uint32_t n;
                      enum reserve_tier reserve; /* from the header of the controller's entry */
                      char holder[ACCESS_HOLDER_SIZE]; /* "" keeps the object's holder */ };
void access_entry_encode(const struct access_entry *e, struct out_buffer *out);
bool access_entry_decode(struct access_entry *e, struct cursor *c, bool jobs); /* body points into the cursor's bytes */
/* The state after the entry, with one reference; NULL: refused with *code (CONFLICT, NOT_FOUND, LIMIT, INVALID), nothing changes. old: NULL at first. */
struct access_state *access_state_apply(const struct access_state *old, const struct access_entry *e, uint64_t index, int *code);
/* Returns a new body for an object, or NULL to keep it. The body is malloc'ed, and its size *n is at
 * most the old one. */
typedef uint8_t *access_rewriter(const void *arg, const struct access_object *o, uint32_t *n);
/* Replaces *state if any body changes. The changed objects all get `index`. */
void access_state_rewrite(struct access_state **state, uint64_t index, access_rewriter *rewrite,
                          const void *arg);

void access_state_encode(const struct access_state *s, struct out_buffer *out);
struct access_state *access_state_decode(struct cursor *c, bool jobs); /* of jobs and connections, or of users and policies; NULL: malformed */

#endif
