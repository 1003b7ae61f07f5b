/* rights.h: may the caller do what his request asks for? Brings together what the request needs (actions.h), what it is about (the cluster's map: names, tags, policies) and who may do what (access.h).
 * On any lane, by that lane's map and access. */
#ifndef SLUICE_ACCESS_RIGHTS_H
#define SLUICE_ACCESS_RIGHTS_H

#include "proto/util/err.h"
#include "server/access/access.h"
#include "server/access/actions.h"
#include "server/state/cluster_map.h"

enum { RIGHTS_ACTION_MAX = 64, RIGHTS_ARN_MAX = 576 };

struct cluster_key;
struct rights {
    const struct access *access;
    const struct cluster_map *map;
    const char *region, *account;         /* account: the cluster's own */
    uint64_t now_ms;                      /* by the wall clock */
    const struct request_context *brings; /* own */
    unsigned kafka_operation;             /* as in access_question */
};
/* What was asked for, as denials and the audit log call it. */
struct rights_asked { char action[RIGHTS_ACTION_MAX], resource[RIGHTS_ARN_MAX], detail[ACTIONS_DETAIL_MAX]; }; /* detail: see actions.h */

/* All of them: 0; DENIED with the reason; NOT_READY: this node does not know yet who may do what, or has no map. */

/* A request for a shard of s (actions_of_shard()). consumer: whose subscription it is; 0: none. *lasting as for access_allows(). *asked is filled in if it is denied. */
int rights_shard(const struct rights *r, const struct caller *caller, uint8_t kind,
                 const struct map_stream *s, uint64_t consumer, bool *lasting,
                 struct rights_asked *asked, char why[ERR_MAX]);
/* Authorizes a migration's put, after rights_shard() has allowed it. */
int rights_migration(const struct rights *r, const struct caller *caller,
                     const struct map_stream *s, struct rights_asked *asked, char err[ERR_MAX]);
/* Like rights_shard(), for a stream that may not exist. Callers report that it is missing only
 * after this has returned 0, so that a refusal does not reveal which streams exist. */
int rights_shard_by_name(const struct rights *r, const struct caller *caller, uint8_t kind,
                         const char *account, const char *stream, struct rights_asked *asked,
                         char why[ERR_MAX]);
/* Authorizes the use of the stream's key, as a part of rights_shard(). For a key without an
 * enforced policy, and without strict_keys, only a Deny refuses it. Reading a view also needs the
 * keys of its sources. */
int rights_stream_key(const struct rights *r, const struct caller *caller, bool write,
                      const struct map_stream *s, bool *lasting, struct rights_asked *asked,
                      char why[ERR_MAX]);
/* An action on a Kafka group or transactional id, which need not exist. Always fills in *asked. */
int rights_kafka_group(const struct rights *r, const struct caller *caller,
                       enum kafka_group_action action, const char *account, const char *group,
                       struct rights_asked *asked, char reason[ERR_MAX]);
/* Any other request, by its message, which names its account. *asked is filled in if a right is needed. PROTOCOL: malformed, or no such request. */
int rights_message(const struct rights *r, const struct caller *caller, uint8_t kind,
                   const void *message, size_t n, struct rights_asked *asked, char why[ERR_MAX]);

/* May the caller do that to a stream (x NULL), or to this consumer of it; to a key? For answers, which tell him no more than he may read. */
bool rights_on_stream(const struct rights *r, const struct caller *caller, const char *action, const struct map_stream *s, const struct map_consumer *x);
int rights_on_job(
    const struct rights *r, const struct caller *caller, const char *action, const char *account,
    int kind, const char *name,
    char why
        [ERR_MAX]); /* kind: Sluice__JobKind. 0, or DENIED with the reason, if `why` is not NULL */
int rights_on_connection(const struct rights *r, const struct caller *caller, const char *action,
                         const char *account, const char *name,
                         char why[ERR_MAX]); /* 0, or DENIED with the reason */
/* Returns DENIED with the reason only if a policy denies the action explicitly. */
int rights_deny_connection(const struct rights *r, const struct caller *caller, const char *action,
                           const char *account, const char *name, char why[ERR_MAX]);
int rights_deny_stream(const struct rights *r, const struct caller *caller, const char *action,
                       const char *account, const char *name, char why[ERR_MAX]);
/* Returns true if the caller may read the job's settings, a function's environment included. */
bool rights_may_describe_job(const struct rights *r, const struct caller *caller,
                             const char *account, int kind, const char *name);
bool rights_on_key(const struct rights *r, const struct caller *caller, const char *action, const struct cluster_key *k);

/* Writes the ARN by which policies and the audit log name a stream. */
void rights_stream_arn(const struct rights *r, const struct map_stream *s,
                       char out[RIGHTS_ARN_MAX]);

#endif
