/* A log may have been rotated any number of times since the last scan, or while the agent was
 * stopped, in one of these ways:
 * - app.log is renamed and a new one is created. The inode identifies the old file.
 * - app.log is copied and then truncated. The copy contains the data that was read.
 * - Either result is compressed later. An open file is read to its end; otherwise the compressed
 *   file contains the data that was read.
 *
 * Each file on disk is therefore matched first by inode, then by fingerprint against the log files
 * that have lost their inode. Any file that remains is new and is read from its start. Modification
 * times serve only to skip files older than the flow, because they have a granularity of several
 * milliseconds and copies get new ones. */
#include "client/agent/rotation_scan.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/rotation.h"
#include "proto/base.h"

enum {
    SCAN_ATTEMPTS_MAX = 5, /* maximum number of consecutive scans while files are being renamed */
    /* how long scans search for a missing log file before it counts as lost */
    MISSING_TIMEOUT_MS = 10000,
    /* tolerance for equal mtimes: compression keeps the mtime but may drop its fraction */
    SAME_TIME_S = 2
};
#define COPYING_NS 5000000000u /* a file unmodified for this long is not a copy in progress */

/* ---- matching a log file to a file on disk ---- */

struct logfile *logfile_for_entry(struct flow *f, const struct file_entry *s)
{
    struct logfile *c = flow_find(f, s->st.st_dev, s->st.st_ino);
    /* position imported from the Kinesis Agent, without a fingerprint */
    if (c == NULL || c->fd >= 0 || (c->head.n == 0 && c->read.position > 0) ||
        (file_mtime_ns(&s->st) == c->mtime_ns &&
         (is_compressed(s->path) || (uint64_t)s->st.st_size == c->size)) ||
        logfile_match_path(c, s->path) >=
            (c->finished ? LOGFILE_MATCH_PREFIX : LOGFILE_MATCH_ALL)) {
        return c;
    }
    flow_detach(f, c);
    return NULL;
}

/* Opens the log file now, because it may be renamed and compressed at any time. Returns false, and
 * detaches it, if its path no longer leads to its inode. */
static bool keep_open(struct flow *f, struct logfile *c)
{
    struct stat st;
    int code = logfile_open(c);
    if (code == -ENOENT || (code == 0 && (fstat(c->fd, &st) != 0 || st.st_ino != c->ino))) {
        flow_detach(f, c);
        return false;
    }
    return true;
}

/* Records that this scan found the log file c at s, and opens it if it is rotated and not finished.
 * Returns false if the file has moved again. */
static bool mark_located(struct flow *f, struct logfile *c, const struct file_entry *s,
                         uint64_t now_ms)
{
    if (strcmp(c->path, s->path) != 0) {
        free(c->path);
        c->path = xstrdup(s->path);
    }
    c->located_in_scan = f->rotation_scans;
    c->missing_since_ms = c->seen_s = 0;
    bool rotated = strcmp(c->path, c->name) != 0;
    f->counts.rotations += rotated && !c->rotated;
    c->rotated = rotated;
    if (c->fd < 0 && !is_compressed(s->path)) {
        c->size = (uint64_t)s->st.st_size;
    }
    if (c->finished && c->size > c->read.position && !c->footer) {
        /* data was appended after it was considered finished */
        c->finished = false;
        c->changed_ms = now_ms;
    }
    if (c->fd >= 0 || c->finished) {
        return true;
    }
    c->poll_due_ms = 0;
    return !c->rotated || keep_open(f, c);
}

static void report_lost(struct flow *f, struct logfile *c)
{
    uint64_t rest = c->size > c->read.position ? c->size - c->read.position : 0;
    c->finished = true;
    if (c->footer) {
        return;
    }
    f->counts.lost_bytes += rest;
    if (rest > 0) {
        agent_log(
            "%s was replaced or deleted before its last %llu bytes were read, and no copy of it is "
            "beside it",
            c->name, (unsigned long long)rest);
    } else if (is_compressed(c->path)) {
        agent_log("%s, which was made of %s, was deleted before all of it was read", c->path,
                  c->name);
    }
}

/* ---- copies ---- */

/* Returns true if s is in the directory of c and its name could be that of a rotation of c. */
static bool is_related(const struct logfile *c, const struct file_entry *s)
{
    size_t folder = (size_t)(file_basename(c->name) - c->name);
    const char *name = s->path + folder;
    return strncmp(c->name, s->path, folder) == 0 && strchr(name, '/') == NULL &&
           (rotation_same_stem(c->name + folder, name) ||
            rotation_classify(c->name + folder, name) != ROTATION_NONE);
}

/* Returns true if the (decompressed) data of s has nothing after the read position of c. */
static bool ends_at_read_position(const struct logfile *c, const struct file_entry *s)
{
    char byte;
    struct logfile other = {.path = s->path, .fd = -1};
    bool ends = logfile_open(&other) == 0 && logfile_read(&other, c->read.position, &byte, 1) == 0;
    logfile_close(&other);
    free(other.real_path);
    return ends;
}

/* Returns true if the first bytes of s match the head fingerprint of c. Caches the fingerprint in
 * s, because most log files have heads of the same length. */
static bool head_matches(const struct logfile *c, struct file_entry *s)
{
    char p[LOGFILE_HEAD_BYTES];
    if (s->head.n != c->head.n) {
        struct logfile other = {.path = s->path, .fd = -1};
        long n = logfile_open(&other) == 0 ? logfile_read(&other, 0, p, c->head.n) : 0;
        s->head = fingerprint_make(p, n > 0 ? (size_t)n : 0);
        logfile_close(&other);
        free(other.real_path);
    }
    return s->head.n == c->head.n && s->head.hash == c->head.hash;
}

/* Returns how much of the data read from c, which has lost its inode, is in the possible copy s. */
static enum logfile_match match_copy(const struct flow *f, const struct logfile *c,
                                     struct file_entry *s)
{
    bool done = c->finished && c->size <= c->read.position;
    if ((done && !file_newer(&s->st, f->since_ns)) || !is_related(c, s) || !head_matches(c, s)) {
        return LOGFILE_MATCH_NONE;
    }
    enum logfile_match part = logfile_match_path(c, s->path);
    if (!done || part != LOGFILE_MATCH_ALL) {
        return part;
    }
    /* A short head may match an unrelated file by chance, so the mtimes must then agree too. */
    uint64_t a = file_mtime_ns(&s->st) / 1000000000u, b = c->mtime_ns / 1000000000u;
    bool own = c->head.n >= LOGFILE_BEFORE_BYTES || (a > b ? a - b : b - a) < SAME_TIME_S;
    return own && ends_at_read_position(c, s) ? LOGFILE_MATCH_ALL : LOGFILE_MATCH_NONE;
}

/* Returns true if c and s start with the same n bytes. */
static bool has_same_prefix(struct logfile *c, const struct file_entry *s, size_t n)
{
    char a[LOGFILE_HEAD_BYTES], b[LOGFILE_HEAD_BYTES];
    struct logfile other = {.path = s->path, .fd = -1};
    bool same = logfile_open(&other) == 0 && logfile_read(&other, 0, a, n) == (long)n &&
                logfile_open(c) == 0 && logfile_read(c, 0, b, n) == (long)n && memcmp(a, b, n) == 0;
    logfile_close(&other);
    free(other.real_path);
    return same;
}

/* Returns the file's creation time in ns, or 0 if the file system does not report it. */
static uint64_t birth_time_ns(const char *path)
{
    struct statx x;
    if (statx(AT_FDCWD, path, 0, STATX_BTIME, &x) != 0 || (x.stx_mask & STATX_BTIME) == 0) {
        return 0;
    }
    return (uint64_t)x.stx_btime.tv_sec * 1000000000u + x.stx_btime.tv_nsec;
}

/* Returns true if s is a copy of the log file c, which has not been truncated yet. Sets *growing if
 * s may be a copy that is still being written. */
static bool is_copy(const struct flow *f, struct logfile *c, const struct file_entry *s,
                    bool *growing)
{
    uint64_t size = (uint64_t)s->st.st_size;
    if (c->rotated || c->located_in_scan != f->rotation_scans || !is_related(c, s)) {
        return false;
    }
    if (birth_time_ns(s->path) < birth_time_ns(c->path)) { /* s is older than the log file */
        return false;
    }
    if (c->read.position > 0 && logfile_match_path(c, s->path) != LOGFILE_MATCH_NONE) {
        return true;
    }
    bool unread = c->read.position == 0 && size > 0;
    *growing = !is_compressed(s->path) && (c->read.position == 0 || size < c->read.position) &&
               (unread || file_mtime_ns(&s->st) + COPYING_NS > f->scanned_ns) &&
               has_same_prefix(c, s, min_u64(size, LOGFILE_HEAD_BYTES));
    return *growing;
}

/* ---- new log files ---- */

/* Sets the read position of c to just after its last complete line. */
static void start_at_end(struct logfile *c)
{
    char block[16384];
    uint64_t from = c->size > sizeof block ? c->size - sizeof block : 0;
    long n = logfile_read(c, from, block, sizeof block);
    const char *end =
        n > 0 && c->encoding <= ENCODING_UTF8 ? memrchr(block, '\n', (size_t)n) : NULL;
    size_t len = end != NULL ? (size_t)(end + 1 - block) : n > 0 ? (size_t)n & ~(size_t)3 : 0;
    size_t known = min_u64(len, LOGFILE_BEFORE_BYTES);
    c->read.position = from + len;
    c->read.before = fingerprint_make(block + len - known, known);
    c->acked = c->read;
}

static void log_unreadable(struct flow *f, const char *path, int code, uint64_t now_ms)
{
    if (now_ms - f->unreadable_logged_ms > 60000 || f->unreadable_logged_ms == 0) {
        agent_log("cannot read %s: %s%s", path, strerror(-code),
                  code == -EACCES
                      ? ". The agent's user needs the right to read it (group adm, as a rule)"
                      : "");
        f->unreadable_logged_ms = now_ms;
    }
}

bool flow_adopt_file(struct flow *f, const struct file_entry *s, const char *log, uint64_t now_ms)
{
    if (f->n_files >= FLOW_FILES_MAX) {
        if (!f->full) {
            agent_log(
                "the flow to %s has %d files, which is the most: %s and other new ones wait until "
                "some are gone",
                f->settings->stream, FLOW_FILES_MAX, s->path);
        }
        f->full = true;
        return true;
    }
    struct logfile *c = logfile_new(s->path, &s->st);
    int code = logfile_open(c);
    struct stat st;
    if (code != 0 || fstat(c->fd, &st) != 0 || st.st_ino != s->st.st_ino) {
        if (code != 0 && code != -ENOENT) {
            log_unreadable(f, s->path, code, now_ms);
        }
        logfile_free(c);
        return code != 0 && code != -ENOENT;
    }
    logfile_fingerprint_head(c);
    c->changed_ms = now_ms;
    c->located_in_scan = f->rotation_scans;
    c->matched = strcmp(s->path, log) == 0;
    c->rotated = !c->matched;
    free(c->name);
    c->name = xstrdup(log);
    bool from_start = f->settings->from_start || f->continued;
    if (c->matched && !f->scanned && (!from_start || file_mtime_ns(&s->st) <= f->read_before_ns)) {
        start_at_end(c);
    }
    flow_add(f, c);
    return true;
}

/* ---- the scan ---- */

/* Matches the entries whose `own` flag equals the argument to log files by inode. The caller passes
 * true first, so that a log's current name wins over an earlier one. Returns false if a file moved
 * during the scan. */
static bool match_by_inode(struct flow *f, struct file_list *all, bool own, uint64_t now_ms)
{
    bool good = true;
    for (size_t i = 0; i < all->n; i++) {
        struct file_entry *s = &all->v[i];
        struct logfile *c = s->own == own ? logfile_for_entry(f, s) : NULL;
        if (c != NULL && c->fd >= 0 && !logfile_is_intact(c)) { /* truncated and rewritten */
            flow_detach(f, c);
            c = NULL;
        }
        if (c != NULL) {
            s->assigned = true;
            good =
                (c->located_in_scan == f->rotation_scans || mark_located(f, c, s, now_ms)) && good;
        }
    }
    return good;
}

/* Finishes the log file c, whose only remaining copy s has no unread data. Postponed while batches
 * of c are in flight. */
static void finish_in_copy(struct flow *f, struct logfile *c, const struct file_entry *s,
                           uint64_t now_ms)
{
    if (c->batches_in_flight > 0) {
        /* after a crash, the unacknowledged records must be read again from the copy */
        c->rotation_scan_due_ms = now_ms + 1;
        return;
    }
    c->finished = true;
    flow_move(f, c, s->path, &s->st);
    c->poll_due_ms = UINT64_MAX;
}

/* Matches unassigned entries by fingerprint to the log files that this scan has not located,
 * accepting matches of kind `part`. Among identical copies the newest wins. Returns false if a file
 * moved during the scan. */
static bool match_by_fingerprint(struct flow *f, struct file_list *all, enum logfile_match part,
                                 uint64_t now_ms)
{
    struct logfile *c;
    bool good = true;
    TAILQ_FOREACH_REVERSE(c, &f->files, content_list, flow_link)
    {
        if (c->head.n == 0 && c->fd >= 0) { /* the file was empty when it was opened */
            logfile_fingerprint_head(c);
        }
        for (size_t i = all->n;
             i-- > 0 && c->located_in_scan != f->rotation_scans && c->head.n > 0;) {
            struct file_entry *s = &all->v[i];
            if (s->assigned || (c->fd >= 0 && !is_compressed(s->path)) ||
                match_copy(f, c, s) != part) {
                continue; /* an open file and an uncompressed copy may both still be appended to */
            }
            if (part == LOGFILE_MATCH_PREFIX && strcmp(s->path, c->name) == 0) {
                continue; /* the log was rewritten with the same start; it is not a copy */
            }
            s->assigned = true;
            c->located_in_scan = f->rotation_scans;
            if (part == LOGFILE_MATCH_PREFIX) {
                finish_in_copy(f, c, s, now_ms);
            } else if (c->fd < 0 || c->finished) {
                /* otherwise it is read to its end through the open descriptor */
                uint64_t size = c->size;
                flow_move(f, c, s->path, &s->st);
                c->size = max_u64(c->size, size);
                c->poll_due_ms = c->finished ? UINT64_MAX : 0;
                c->changed_ms = now_ms;
                good = mark_located(f, c, s, now_ms) && good;
            }
        }
    }
    return good;
}

/* Starts to follow s unless it is a copy of a followed log file. Returns false if the file moved
 * during the scan. */
static bool adopt_unless_copy(struct flow *f, struct file_entry *s, const char *log,
                              uint64_t now_ms)
{
    bool growing = false;
    struct logfile *c;
    s->assigned = true;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        if (is_copy(f, c, s, &growing)) {
            c->rotation_scan_due_ms = growing ? now_ms + 1 : c->rotation_scan_due_ms;
            return true;
        }
    }
    return flow_adopt_file(f, s, log, now_ms);
}

/* Treats all ambiguous names as rotations of this log once one of them has matched data read from
 * it. */
static void resolve_ambiguous_names(const struct flow *f, struct file_list *all, const char *log)
{
    const struct logfile *c;
    const char *name = file_basename(log);
    bool known = false;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        known = known || (strcmp(c->name, log) == 0 &&
                          rotation_classify(name, file_basename(c->path)) == ROTATION_AMBIGUOUS);
    }
    for (size_t i = 0; known && i < all->n; i++) {
        struct file_entry *s = &all->v[i];
        s->own = s->own || rotation_classify(name, file_basename(s->path)) == ROTATION_AMBIGUOUS;
    }
}

/* Starts to follow the entries that no log file matched. The current log is adopted first, because
 * the others may be copies of it, but is queued to be read last. Returns false if a file moved
 * during the scan. */
static bool adopt_new_files(struct flow *f, struct file_list *all, const char *log, uint64_t now_ms)
{
    bool good = true;
    struct logfile *before = TAILQ_LAST(&f->files, content_list);
    resolve_ambiguous_names(f, all, log);
    for (size_t i = 0; i < all->n; i++) {
        struct file_entry *s = &all->v[i];
        if (!s->assigned && s->own && strcmp(s->path, log) == 0) {
            good = adopt_unless_copy(f, s, log, now_ms);
        }
    }
    struct logfile *own = TAILQ_LAST(&f->files, content_list);
    for (size_t i = 0; i < all->n; i++) {
        struct file_entry *s = &all->v[i];
        if (!s->assigned && s->own && file_newer(&s->st, f->since_ns)) {
            good = adopt_unless_copy(f, s, log, now_ms) && good;
        }
    }
    if (own != before) {
        TAILQ_REMOVE(&f->files, own, flow_link);
        TAILQ_INSERT_TAIL(&f->files, own, flow_link);
    }
    return good;
}

void rotation_scan(struct flow *f, const char *log, uint64_t now_ms)
{
    struct logfile *c;
    char *name = xstrdup(log);
    bool good = false;
    for (int tries = 0; !good && tries < SCAN_ATTEMPTS_MAX; tries++) {
        struct file_list all = file_list_rotations(name);
        TAILQ_FOREACH(c, &f->files, flow_link)
        {
            if (strcmp(c->name, name) == 0) {
                c->rotation_scan_due_ms = UINT64_MAX;
                if (c->fd < 0 && !c->finished && c->real_path != NULL) {
                    /* also check the former target of the symbolic link */
                    file_list_add(&all, c->real_path, false);
                }
            }
        }
        f->rotation_scans++;
        good = match_by_inode(f, &all, true, now_ms);
        good = match_by_inode(f, &all, false, now_ms) && good;
        good = match_by_fingerprint(f, &all, LOGFILE_MATCH_ALL, now_ms) && good;
        good = match_by_fingerprint(f, &all, LOGFILE_MATCH_PREFIX, now_ms) && good;
        good = file_list_is_current(&all) && good;
        if (good || tries == SCAN_ATTEMPTS_MAX - 1) {
            /* wait for a stable listing: a file that was just compressed may be listed twice */
            good = adopt_new_files(f, &all, name, now_ms) && good;
        }
        file_list_free(&all);
    }
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        if (strcmp(c->name, name) != 0) {
            continue;
        }
        if (!good) { /* files are still being renamed */
            c->rotation_scan_due_ms = now_ms + 1;
        }
        if (c->rotated && !c->finished && c->fd < 0 && c->located_in_scan != f->rotation_scans) {
            if (c->ino != 0) {
                flow_detach(f, c);
            }
            c->missing_since_ms = c->missing_since_ms == 0 ? now_ms : c->missing_since_ms;
            c->rotation_scan_due_ms = now_ms + 1;
            if (good && now_ms - c->missing_since_ms >= MISSING_TIMEOUT_MS) {
                report_lost(f, c);
            }
        }
    }
    free(name);
}
