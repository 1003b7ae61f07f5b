/* A log may have been rotated any number of times since the last scan, or while the agent was
 * stopped, in one of these ways:
 * - app.log is renamed and a new one is created. The inode identifies the old file.
 * - app.log is copied and then truncated. The copy contains the data that was read.
 * - Either result is compressed later. An open file is read to its end; otherwise the compressed
 *   file contains the data that was read.
 * - app.log is replaced by a longer copy of itself, as rsync does. Reading continues in the copy.
 *   After a rotation at the source, that copy has a rotated name, and may arrive much later.
 *
 * Each file on disk is therefore matched first by inode, then by fingerprint against the log files
 * that have lost their inode. Any file that remains is new and is read from its start. */
#include "client/agent/rotation_scan.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/file_match.h"
#include "client/agent/generations.h"
#include "client/agent/loss.h"
#include "client/agent/padding.h"
#include "client/agent/resume.h"
#include "client/agent/rotation.h"
#include "client/agent/rotation_list.h"
#include "proto/base.h"

enum {
    SCAN_ATTEMPTS_MAX = 5, /* maximum number of consecutive scans while files are being renamed */
    /* how long scans search for a missing log file before it counts as lost */
    MISSING_TIMEOUT_MS = 10000,
    /* how long scans, at growing intervals, expect the rotated copy of an overwritten log */
    LATE_COPY_MS = 3600000
};

/* ---- matching a log file to a file on disk ---- */

/* Returns true if the inode of the closed log file c, now at s, still holds the same file. */
static bool is_same_file(const struct logfile *c, const struct file_entry *s)
{
    bool unchanged = file_mtime_ns(&s->st) == c->mtime_ns &&
                     (is_compressed(s->path) || (uint64_t)s->st.st_size == c->size);
    if ((c->head.n == 0 && c->read.position > 0) || /* imported from the Kinesis Agent */
        (unchanged && strcmp(c->path, s->path) == 0)) {
        return true;
    }
    uint64_t birth_ns = c->birth_ns != 0 ? file_birth_ns(s->path) : 0;
    if (birth_ns != 0 && birth_ns != c->birth_ns) {
        return false;
    }
    /* Even without a creation time, a finished archive is too costly to compare on each rename. */
    if (unchanged && (birth_ns != 0 || (c->finished && is_compressed(c->path)))) {
        return true;
    }
    /* the position in a file that is temporarily unreadable is kept */
    return (access(s->path, R_OK) != 0 && errno != ENOENT && errno != ENOTDIR) ||
           logfile_match_path(c, s->path) >=
               (c->finished ? LOGFILE_MATCH_PREFIX : LOGFILE_MATCH_ALL);
}

struct logfile *logfile_for_entry(struct flow *f, const struct file_entry *s)
{
    struct logfile *c = flow_find(f, s->st.st_dev, s->st.st_ino);
    if (c == NULL || c->fd >= 0 || is_same_file(c, s)) {
        return c;
    }
    if (logfile_is_at(c, s->path)) { /* otherwise s is out of date and proves nothing */
        flow_detach(f, c);
    }
    return NULL;
}

/* Opens the log file now, because it may be renamed and compressed at any time. Returns false if
 * its path no longer leads to its inode. */
static bool keep_open(struct logfile *c)
{
    int code = logfile_open(c);
    logfile_limit_open(c);
    if (code == -ENOENT || code == LOGFILE_MOVED) {
        c->located_in_scan = 0;
        return false;
    }
    return true;
}

/* Records that this scan found the log file c at s, and opens it if it is rotated and not finished.
 * Returns false if the file has moved again. */
static bool mark_located(struct flow *f, struct logfile *c, const struct file_entry *s,
                         uint64_t now_ms)
{
    /* s may be a second name of a file that has not moved */
    const char *path = logfile_is_at(c, c->name) ? c->name : s->path;
    if (strcmp(c->path, path) != 0) {
        free(c->path);
        c->path = xstrdup(path);
        if (!logfile_resolve_path(c) && path != c->name) {
            free(c->real_path);
            c->real_path = NULL;
        }
    }
    c->unwatched = false;
    c->located_in_scan = f->rotation_scans;
    c->missing_since_ms = c->replaced_ms = c->seen_s = 0;
    bool rotated = strcmp(c->path, c->name) != 0;
    f->counts.rotations += rotated && !c->rotated;
    c->rotated = rotated;
    if (c->fd < 0 && !is_compressed(s->path)) {
        c->size = (uint64_t)s->st.st_size;
    }
    if (c->finished && (!rotated || (logfile_data_size(c) > c->read.position && !c->footer))) {
        /* it is back, or data was appended after it was considered finished */
        c->finished = false;
        c->changed_ms = now_ms;
    }
    if (c->fd >= 0 || c->finished) {
        return true;
    }
    c->poll_due_ms = 0;
    return !c->rotated || keep_open(c);
}

/* ---- new log files ---- */

/* Sets the read position of c to just after its last complete line. */
static void start_at_end(const struct flow *f, struct logfile *c)
{
    char block[16384];
    size_t unit = charset_unit_size(c->encoding);
    uint64_t end = min_u64(c->size, (padding_find_start(c, 0) + unit - 1) / unit * unit);
    uint64_t from = end > sizeof block ? (end - sizeof block + unit - 1) / unit * unit : 0;
    long got = logfile_read(c, from, block, end - from);
    size_t n = got > 0 ? (size_t)got : 0;
    const struct record_splitter splitter = {.encoding = c->encoding,
                                             .cr_ends_line =
                                                 f->settings->container == CONTAINER_NONE &&
                                                 split_detect_cr(c->encoding, block, n)};
    size_t len = split_complete_lines(&splitter, block, n);
    if (len == 0 && from > 0) {
        len = n - n % unit;
        c->read.in_long_line = true;
    }
    size_t known = min_u64(len, LOGFILE_BEFORE_BYTES);
    c->read.position = from + len;
    c->read.before = fingerprint_make(block + len - known, known);
    c->acked = c->read;
    logfile_update_fingerprints(c);
}

bool flow_adopt_file(struct flow *f, const struct file_entry *s, const char *log, uint64_t now_ms)
{
    if (f->n_files >= FLOW_FILES_MAX) {
        if (!f->full) {
            agent_log(
                "the flow to %s has reached its limit of %d files: %s and other new files are "
                "not read until some are deleted",
                f->settings->stream, FLOW_FILES_MAX, s->path);
        }
        f->full = true;
        return true;
    }
    struct logfile *c = logfile_new(log, &s->st);
    c->size = 0; /* unknown if the file is compressed */
    logfile_set_path(c, s->path, &s->st);
    c->target = s->target != NULL ? xstrdup(s->target) : NULL;
    c->changed_ms = now_ms;
    c->located_in_scan = f->rotation_scans;
    c->matched = strcmp(s->path, log) == 0;
    c->rotated = !c->matched;
    flow_add(f, c);
    if (c->rotated && f->settings->container != CONTAINER_NONE) {
        generation_insert(f, c);
    }
    int code = logfile_open(c);
    if (code == -ENOENT || code == LOGFILE_MOVED) {
        flow_remove(f, c);
        return false;
    }
    bool from_start = !f->settings->from_end || resume_covers(f, log);
    bool skip =
        c->matched && !f->scanned && (!from_start || file_mtime_ns(&s->st) <= f->read_before_ns);
    if (code != 0) { /* followed all the same, so that it is retried, or reported if it vanishes */
        loss_report_unreadable(f, s->path, code, now_ms);
        c->read.position = c->acked.position = skip ? c->size : 0;
    } else {
        logfile_fingerprint_head(c);
        if (skip) {
            start_at_end(f, c);
        }
    }
    if (!from_start && c->read.position > 0) {
        agent_log("%s, byte %" PRIu64 ": starting here, because the file has no checkpoint and "
                  "initialPosition is END_OF_FILE",
                  s->path, c->read.position);
    }
    logfile_limit_open(c);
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
static bool match_by_fingerprint(struct flow *f, struct file_list *all, const char *log,
                                 enum logfile_match part, uint64_t now_ms)
{
    struct logfile *c;
    bool good = true;
    TAILQ_FOREACH_REVERSE(c, &f->files, content_list, flow_link)
    {
        if (c->superseded) {
            continue;
        }
        if (c->head.n == 0 && c->fd >= 0) { /* the file was empty when it was opened */
            logfile_fingerprint_head(c);
        }
        for (size_t i = all->n;
             i-- > 0 && c->located_in_scan != f->rotation_scans && c->head.n > 0;) {
            struct file_entry *s = &all->v[i];
            if (s->assigned || (c->fd >= 0 && !is_compressed(s->path)) ||
                file_match_moved(f, c, s, log) != part) {
                continue; /* an open file and an uncompressed copy may both still be appended to */
            }
            if (c->fd >= 0 && file_match_longer_rotation(c, s, log)) {
                continue; /* match_replacements() continues in it */
            }
            s->assigned = true;
            c->located_in_scan = f->rotation_scans;
            if (part == LOGFILE_MATCH_PREFIX) {
                finish_in_copy(f, c, s, now_ms);
            } else if (c->fd < 0 || c->finished) {
                /* otherwise it is read to its end through the open descriptor */
                uint64_t size = logfile_data_size(c);
                flow_move(f, c, s->path, &s->st);
                c->size = max_u64(c->size, size);
                c->footer = c->footer && is_compressed(s->path); /* a copy's footer may be later */
                c->poll_due_ms = c->finished ? UINT64_MAX : 0;
                c->changed_ms = now_ms;
                good = mark_located(f, c, s, now_ms) && good;
            }
        }
    }
    return good;
}

/* Continues the log file c in its replacement s. If c is open, a new log file takes over the old
 * inode, to which a writer may still append. Returns false if s has moved again. */
static bool continue_in_replacement(struct flow *f, struct logfile *c, const struct file_entry *s,
                                    uint64_t now_ms)
{
    struct stat st;
    struct logfile *old = NULL;
    if (c->fd >= 0 && fstat(c->fd, &st) == 0) {
        old = logfile_split(c);
        old->rotated = true;
        old->size = (uint64_t)st.st_size;
        uint64_t end = max_u64(logfile_data_size(old), old->read.position);
        old->superseded = logfile_equals_range(old, s->path, old->read.position, end);
        if (old->superseded) {
            old->read = old->acked =
                (struct read_position){.position = end, .header_position = c->read.header_position};
        }
    }
    flow_move(f, c, s->path, &s->st);
    c->footer = c->finished = false;
    c->changed_ms = now_ms;
    if (old != NULL) {
        flow_add(f, old);
        TAILQ_REMOVE(&f->files, old, flow_link);
        TAILQ_INSERT_BEFORE(c, old, flow_link);
    }
    return mark_located(f, c, s, now_ms) && keep_open(c);
}

/* Returns the log file that s is a replacement of, or NULL. Of the log files that have had the path
 * of s, only the last one qualifies. */
static struct logfile *find_replaced(const struct flow *f, struct file_entry *s, const char *log)
{
    struct logfile *c;
    TAILQ_FOREACH_REVERSE(c, &f->files, content_list, flow_link)
    {
        if (c->located_in_scan == f->rotation_scans || c->superseded || c->unzip != NULL) {
            continue;
        }
        if (file_match_longer_rotation(c, s, log)) {
            return c;
        }
        if (c->finished || is_compressed(s->path) || strcmp(c->name, log) != 0) {
            continue;
        }
        if (file_match_replacement(f, c, s, log)) {
            return c;
        }
        if (strcmp(s->path, log) == 0) {
            break;
        }
    }
    return NULL;
}

/* Matches unassigned entries to the log files that they have replaced. The entries are sorted by
 * mtime, so a rotated copy wins over the next log. Returns false if a file moved meanwhile. */
static bool match_replacements(struct flow *f, struct file_list *all, const char *log,
                               uint64_t now_ms)
{
    bool good = true;
    for (size_t i = 0; i < all->n; i++) {
        struct file_entry *s = &all->v[i];
        struct logfile *c = s->assigned ? NULL : find_replaced(f, s, log);
        if (c != NULL) {
            s->assigned = true;
            good = continue_in_replacement(f, c, s, now_ms) && good;
        }
    }
    return good;
}

/* Starts to follow s unless it is a copy of a followed log file. Returns false if the file moved
 * during the scan. */
static bool adopt_unless_copy(struct flow *f, struct file_entry *s, const char *log,
                              uint64_t now_ms)
{
    struct logfile *c;
    s->assigned = true;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        bool undecided = false, copy = file_match_copy(f, c, s, log, &undecided);
        logfile_limit_open(c);
        if (copy) {
            c->rotation_scan_due_ms = undecided ? now_ms + 1 : c->rotation_scan_due_ms;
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
        if (!s->assigned && s->own && file_newer(&s->st, resume_since_ns(f, log))) {
            good = adopt_unless_copy(f, s, log, now_ms) && good;
        }
    }
    if (own != before) {
        TAILQ_REMOVE(&f->files, own, flow_link);
        TAILQ_INSERT_TAIL(&f->files, own, flow_link);
    }
    return good;
}

/* Matches the listed files to the flow's log files. Returns false if a file moved meanwhile. */
static bool match_files(struct flow *f, struct file_list *all, const char *log, uint64_t now_ms)
{
    bool good = match_by_inode(f, all, true, now_ms);
    good = match_by_inode(f, all, false, now_ms) && good;
    good = match_by_fingerprint(f, all, log, LOGFILE_MATCH_ALL, now_ms) && good;
    good = match_by_fingerprint(f, all, log, LOGFILE_MATCH_PREFIX, now_ms) && good;
    return file_list_is_current(all) && good;
}

static bool is_missing(const struct flow *f, const struct logfile *c, const char *log)
{
    return c->rotated && !c->finished && c->fd < 0 && c->located_in_scan != f->rotation_scans &&
           strcmp(c->name, log) == 0;
}

/* Searches more widely for the missing log files. As that is costly, it is done only when a file
 * goes missing, and before it is given up. Returns true if any file was a candidate. */
static bool search_nearby(struct flow *f, struct file_list *all, const char *log, uint64_t now_ms)
{
    struct logfile *c;
    size_t before = all->n;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        if (is_missing(f, c, log) && c->head.n > 0 &&
            (c->missing_since_ms == 0 || now_ms - c->missing_since_ms >= MISSING_TIMEOUT_MS)) {
            rotation_list_nearby(f, c, all);
        }
    }
    if (all->n > before) {
        match_files(f, all, log, now_ms);
    }
    return all->n > before;
}

/* Schedules another scan if c was overwritten by the next log, and has no rotated copy yet. */
static void await_late_copy(const struct flow *f, struct logfile *c, uint64_t now_ms)
{
    if (c->located_in_scan == f->rotation_scans || !logfile_is_displaced(c) ||
        access(c->name, F_OK) != 0) {
        return;
    }
    c->replaced_ms = c->replaced_ms != 0 ? c->replaced_ms : now_ms;
    uint64_t waited_ms = now_ms - c->replaced_ms;
    if (waited_ms < LATE_COPY_MS) {
        c->rotation_scan_due_ms = min_u64(c->rotation_scan_due_ms, now_ms + 1 + waited_ms / 4);
    }
}

/* Schedules the next search for each missing log file, or gives it up. `stable` means that no file
 * moved during the scan. */
static void handle_missing_files(struct flow *f, const char *log, bool stable, uint64_t now_ms)
{
    struct logfile *c;
    TAILQ_FOREACH(c, &f->files, flow_link)
    {
        if (!stable && strcmp(c->name, log) == 0) {
            c->rotation_scan_due_ms = now_ms + 1;
        } else if (strcmp(c->name, log) == 0) {
            await_late_copy(f, c, now_ms);
        }
        if (!is_missing(f, c, log)) {
            continue;
        }
        if (c->ino != 0 && stable) {
            flow_detach(f, c);
        }
        c->missing_since_ms = c->missing_since_ms == 0 ? now_ms : c->missing_since_ms;
        c->rotation_scan_due_ms = now_ms + 1;
        if (stable && !c->finished && now_ms - c->missing_since_ms >= MISSING_TIMEOUT_MS) {
            loss_report_vanished(f, c);
        }
    }
}

void rotation_scan(struct flow *f, const char *log, uint64_t now_ms)
{
    struct logfile *c;
    char *name = xstrdup(log);
    bool good = false, searched = false;
    for (int tries = 0; !good && tries < SCAN_ATTEMPTS_MAX; tries++) {
        struct file_list all = rotation_list(f, name);
        TAILQ_FOREACH(c, &f->files, flow_link)
        {
            if (strcmp(c->name, name) == 0) {
                c->rotation_scan_due_ms = UINT64_MAX;
            }
        }
        f->rotation_scans++;
        good = match_files(f, &all, name, now_ms);
        if (good && !searched && search_nearby(f, &all, name, now_ms)) {
            searched = true;
            good = false; /* list again: the log's other rotations may be in the same directory */
        }
        if (good || tries == SCAN_ATTEMPTS_MAX - 1) {
            /* wait for a stable listing: a file that was just compressed may be listed twice */
            good = match_replacements(f, &all, name, now_ms) && good;
            good = adopt_new_files(f, &all, name, now_ms) && good;
        }
        file_list_free(&all);
    }
    handle_missing_files(f, name, good, now_ms);
    free(name);
}
