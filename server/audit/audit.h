/* audit.h: the audit log of a node: who was refused, and who changed what (formats and what they prove: README.md). Lane 0's; other lanes send their events there (lane_audit()).
 *
 * Files DATA/audit/NUMBER.log, a JSON object a line: number (rises by one), time, node, outcome, action, resource, detail, caller, reason, and a hash that chains it to the line before. What is written at once ends
 * with a line that the node has signed by its audit key. `sluice audit verify` tells what was changed, put in, taken out or cut off. */
#ifndef SLUICE_AUDIT_H
#define SLUICE_AUDIT_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "server/access/caller.h"
#include "server/log.h"
#include "storage/env.h"

enum audit_outcome {
    AUDIT_DONE,            /* carried out */
    AUDIT_FAILED,          /* allowed, but it was refused for another reason, or its outcome is unknown */
    AUDIT_DENIED,          /* not allowed */
    AUDIT_UNAUTHENTICATED  /* no credentials, or wrong ones */
};
struct audit_event {
    const char *action, *resource;   /* as for access_allows(); resource may be NULL */
    const char *detail;              /* what they do not tell, as "node 3"; may be NULL */
    const struct caller *caller;     /* may be NULL: the node itself */
    enum audit_outcome outcome;
    const char *reason;              /* may be NULL. Never a secret */
    const char *content;             /* SQL or a policy (audit_content.h); may be NULL */
};

struct audit;
struct audit_options { struct env *env; const struct log *log; const char *folder; uint32_t node; uint64_t bytes_max; /* of all files: the oldest go */
                       struct fair_pools *pools; /* reports its queues; may be NULL */ };
/* Blocks (before the node serves). 0, -errno, or SLUICE_E_INVALID with the reason. */
int audit_open(struct audit **out, const struct audit_options *o, char err[256]);
/* What was written before is flushed; done may run within the call. */
void audit_close(struct audit *a, void (*done)(void *arg), void *arg); /* done may be NULL */
/* False: the log cannot be written (the disk is full, or fails): control operations are refused until it can. a NULL: there is none, which is fine. */
bool audit_usable(const struct audit *a, char why[ERR_MAX]);
/* Then: the disk is full, but there is still room for the lines of changes that free some. */
bool audit_usable_to_free(const struct audit *a);
/* Copies the event. done runs in a later turn, when the line is on disk (status 0) or cannot be written now (-errno): then it is kept, and written as soon as it can be. done NULL: nobody waits, the
 * line is written within 0.1 s; and if the event is not AUDIT_DONE it may be only counted, and one line tells how many there were.
 * README.md has the limits. */
void audit_write(struct audit *a, const struct audit_event *e, void (*done)(void *arg, int status), void *arg);
/* The same in two steps, for other lanes: the record is made there, and taken on lane 0. Long content makes it a list of records. */
struct audit_record;
struct audit_record *audit_record_make(uint64_t wall_ms, uint32_t node, const struct audit_event *e, const char *more); /* more: further members of the JSON object, ",\"count\":3", or NULL */
void audit_record_free(struct audit_record *r);
void audit_take(struct audit *a, struct audit_record *r);
/* So many were refused elsewhere, and are only to be counted. */
struct audit_count { uint64_t denied, unauthenticated, failed, sign_ins; };
void audit_add(struct audit *a, const struct audit_count *c);

/* suppressed: events without a line of their own; failures: writes that failed; bytes: of all files. */
struct audit_stats { uint64_t events, denied, unauthenticated, suppressed, failures, bytes; };
void audit_stats(const struct audit *a, struct audit_stats *out);

#endif
