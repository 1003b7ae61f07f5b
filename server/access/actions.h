/* actions.h: what a client's request of the native protocol needs: actions by the names that AWS gives them, and what they are done to. Pure; knows nothing of callers or policies.
 *
 * A request needs everything in `all`, and of each of those one action in `any`: who may do one of them could learn, or do, as much in another way. The first of `any` is what it is called, in denials
 * and in the audit log. What only Sluice has is called "sluice:...". */
#ifndef SLUICE_ACCESS_ACTIONS_H
#define SLUICE_ACCESS_ACTIONS_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/internal_stream.h"

enum action_on {
    ACTION_ON_ALL,      /* "*": no single thing of the account */
    ACTION_ON_CLUSTER,  /* "*" too, but it concerns all accounts: a matter of the cluster's own */
    ACTION_ON_STREAM,
    ACTION_ON_CONSUMER, /* if none is named: any one of the stream */
    ACTION_ON_KEY, ACTION_ON_ALIAS,
    ACTION_ON_ALIASED,  /* the key that the alias names now */
    ACTION_ON_KEY_SEEN, /* the same, but the cluster's own key is there for every account */
    ACTION_ON_USER, ACTION_ON_POLICY,
    ACTION_ON_APPLICATION, /* of the hidden stream that is named; nothing, if another one is */
    ACTION_ON_JOB,         /* a delivery, mapping or query, with the ARN that AWS gives it */
    ACTION_ON_CONNECTION,
    ACTION_ON_LOG_GROUP,
    ACTION_ON_KAFKA_GROUP,
    ACTION_ON_KAFKA_TRANSACTION /* action_subject.kafka_group is the transactional id */
};
struct action { const char *name; enum action_on on; };
enum { ACTIONS_ANY_MAX = 9, ACTIONS_ALL_MAX = 20, ACTIONS_DERIVED_MAX = 10, ACTIONS_DETAIL_MAX = 320 };
struct action_choice { struct action any[ACTIONS_ANY_MAX + 1]; }; /* ends with a name that is NULL */

/* What a message names: "", NULL or 0 where it names none. */
struct action_subject { const char *account, *stream, *consumer, *key, *alias, *user, *policy; const uint8_t *stream_id; uint64_t consumer_id; const char *job, *connection; int job_kind; /* Sluice__JobKind */
                        const char *log_group, *kafka_group; };
/* Tags that the request sets or takes away; all lie in the message. */
struct action_tags { Sluice__Tag *const *set; size_t n_set; char *const *drop; size_t n_drop; };
struct actions {
    unsigned n;                                      /* 0: nothing is needed */
    const struct action_choice *all[ACTIONS_ALL_MAX]; /* static, or in `derived` */
    struct action_choice derived[ACTIONS_DERIVED_MAX]; /* storage for choices from descriptors */
    struct action_subject subject;                   /* its texts lie in the message */
    struct action_tags tags;
    struct internal_name stream; /* the subject's, if the message names none */
    char job[200]; /* the subject's, if it is a version or an alias */
    char detail[ACTIONS_DETAIL_MAX];                 /* for the audit log: what the subject's name does not tell, as "node 3"; mostly empty */
    ProtobufCMessage *message;
};

/* Requests for a shard: PUT, FENCE, FETCH, POSITION, RESOLVE (on the stream), SUBSCRIBE (on the consumer), ITEMS and APPLICATION_... (on the application). NULL: another kind. */
const struct action_choice *actions_of_shard(uint8_t kind);
/* Returns true if this permission on a stream also covers the stream's compacted copy. */
bool actions_apply_to_copy(const struct action_choice *c);
/* Returns the permission to describe a stream. */
const struct action_choice *actions_describing(void);
/* Returns the permission that a migration's requests need in addition to their usual one. */
const struct action_choice *actions_migrating(void);
/* What it takes to look at an application. */
const struct action_choice *actions_looking(void);
enum kafka_group_action {
    KAFKA_GROUP_FIND, /* its coordinator */
    KAFKA_GROUP_USE,
    KAFKA_GROUP_DESCRIBE,
    KAFKA_GROUP_SET_OFFSETS, /* a commit from outside the group, which is how a reset ends */
    KAFKA_GROUP_RESET,
    KAFKA_GROUP_DELETE,
    /* These apply to a transactional id instead of a group. */
    KAFKA_TRANSACTION_USE,
    KAFKA_TRANSACTION_DESCRIBE,
    KAFKA_TRANSACTION_ABORT
};
const struct action_choice *actions_of_kafka_group(enum kafka_group_action action);
/* Any other request, by its message. False: malformed, or no such request of clients; nothing is to be freed then. */
bool actions_read(struct actions *a, uint8_t kind, const void *message, size_t n);
/* Adds what a STREAM_UPDATE needs if segment.ms and segment.bytes apply to its stream. */
void actions_require_trim_for_segments(struct actions *a);
void actions_free(struct actions *a);

#endif
