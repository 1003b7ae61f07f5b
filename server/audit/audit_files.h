/* audit_files.h: the audit log on disk: its key, its files, what may be appended and where a start goes on (formats: proto/audit_line.h, README.md).
 *
 * Blocks. One thread at a time: the node's start, then the helper thread that writes, then the node's end. */
#ifndef SLUICE_AUDIT_FILES_H
#define SLUICE_AUDIT_FILES_H

#include "proto/audit_line.h"
#include "proto/util/fair_pool.h"
#include "server/audit/audit.h"

/* An event as the members of its line: all but the number and the tail. */
struct audit_record {
    struct audit_record *next;
    void (*done)(void *arg, int status); /* may be NULL */
    void *arg;
    enum audit_outcome outcome;
    uint64_t who;      /* audit_key_of() */
    char account[TENANT_ACCOUNT_SIZE], user[TENANT_USER_SIZE]; /* "" unless the caller is a user */
    struct fair_pool *pool; /* that counts it; NULL if a reply waited for it */
    struct fair_share *share;
    size_t n;
    char text[];
};

enum { AUDIT_TEXT_MAX = AUDIT_LINE_MAX - AUDIT_TAIL_MAX - 48 };

struct audit_files;
int audit_files_open(struct audit_files **out, const struct audit_options *o, char err[256]);
void audit_files_close(struct audit_files *f); /* NULL is fine */
/* All records are on the disk, signed, or none counts: 0 or -errno. After an error the next call begins another file, as a failed sync says nothing about what is there. With no records it
 * finds out whether there is room again. */
int audit_files_write(struct audit_files *f, const struct audit_record *first);
/* After each write that went well; nobody need wait for it. */
void audit_files_note(struct audit_files *f);
uint64_t audit_files_bytes(const struct audit_files *f);
/* What the start found wrong, for the log; "": nothing. */
const char *audit_files_trouble(const struct audit_files *f);
/* After a write: there is room for what is under way, but no more should begin. */
bool audit_files_full(const struct audit_files *f);
/* But for changes that free room: what is kept for their lines is enough for some more. */
bool audit_files_spare(const struct audit_files *f);

#endif
