/* audit_folder.c: see audit_folder.h.
 *
 * Every line must have the next number and fit to the tail of the one before. So it is enough to check the last signature of each file: all lines before it are bound to it. Only if that one is wrong are
 * the others looked at, to tell from where on. Behind a finding the walk goes on with what the line itself says, so that one change gives one finding, or two. */
#include "client/common/audit_folder.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"

enum { PATH_BYTES = 1200, FILE_BYTES_MAX = 2 * AUDIT_FILE_MAX };

struct walk {
    const struct audit_folder_options *o;
    struct audit_folder_sum *sum;
    uint8_t key[CRYPT_PUBLIC];
    struct audit_end end;
    bool noted;               /* there is an end that this key signed */
    uint64_t *firsts;         /* numbers of the files' first lines */
    size_t n_files;
    /* where it is */
    char file[AUDIT_FILE_NAME];
    uint64_t at;              /* line of the file */
    uint64_t next;            /* number that is expected */
    struct audit_tail tail;   /* of the line before */
    bool loose;               /* that one is not there, or is none: nothing to compare with */
    uint64_t deleted;         /* lines up to this one are gone by right */
    uint64_t rest_at;         /* what lies behind the last line that counts begins here; 0: nothing */
};

static void find(struct walk *w, uint64_t at, const char *format, ...) __attribute__((format(printf, 3, 4)));
static void find(struct walk *w, uint64_t at, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    w->sum->findings++;
    w->o->finding(w->o->arg, w->file, at, text);
}

/* ---- lines ---- */

/* The value of a member that the node writes as ,"name":VALUE. What a client sent cannot look like one: quotes in strings are escaped. NULL: there is none. */
static const char *member(const struct audit_line *l, const char *name)
{
    const char *p = memmem(l->text, l->body, name, strlen(name));
    return p != NULL ? p + strlen(name) : NULL;
}

static void note_time(struct walk *w, const struct audit_line *l)
{
    const char *p = member(l, ",\"time\":\"");
    const char *end = p != NULL ? memchr(p, '"', (size_t)(l->text + l->n - p)) : NULL;
    if (end != NULL && end - p < 32) {
        snprintf(w->sum->until, sizeof w->sum->until, "%.*s", (int)(end - p), p);
        if (w->sum->from[0] == '\0') {
            memcpy(w->sum->from, w->sum->until, sizeof w->sum->from);
        }
    }
}

/* The tail of the line before the oldest file, as its first line has it. */
static void take_tail_before(struct walk *w, const struct audit_line *l)
{
    const char *after = member(l, ",\"after\":\""), *end = after != NULL ? memchr(after, '"', (size_t)(l->text + l->n - after)) : NULL;
    w->loose = end == NULL || !audit_tail_read(&w->tail, after, (size_t)(end - after));
    if (w->loose) {
        find(w, w->at,
             "line %" PRIu64
             " does not link to the preceding line: it was modified, or earlier lines were removed",
             l->number);
    }
}

/* The first line of a file says what the node knew of those before it. rest: where the file before goes on behind its end, and its name. */
static void take_first(struct walk *w, const struct audit_line *l, uint64_t rest, const char *rest_file)
{
    const char *key = member(l, ",\"key\":\""), *deleted = member(l, ",\"deleted\":"), *trouble = member(l, ",\"trouble\":\"");
    uint8_t is[CRYPT_PUBLIC];
    if (key == NULL || l->text + l->body - key < 2 * CRYPT_PUBLIC || !audit_key_read(is, key, sizeof is * 2) || memcmp(is, w->key, sizeof is) != 0) {
        find(w, w->at, "line %" PRIu64 " is not a valid first line for this node's key", l->number);
    }
    if (deleted != NULL) {
        w->deleted = max_u64(w->deleted, strtoull(deleted, NULL, 10)); /* the tail ends the number at the latest */
    }
    if (trouble != NULL) {
        const char *end = memchr(trouble, '"', (size_t)(l->text + l->n - trouble));
        find(w, w->at, "the node reported at startup: %.*s", (int)(end - trouble), trouble);
    }
    if (rest != 0 && member(l, ",\"unfinished\":true") == NULL) {
        char here[AUDIT_FILE_NAME];
        memcpy(here, w->file, sizeof here);
        snprintf(w->file, sizeof w->file, "%s", rest_file);
        find(w, rest, "follows the end of the file: it was inserted");
        memcpy(w->file, here, sizeof here);
    }
}

/* False: it does not count. */
static bool take_line(struct walk *w, const struct audit_line *l)
{
    if (l->number < w->next) {
        find(w, w->at, "line %" PRIu64 " follows line %" PRIu64 ": it was moved or inserted",
             l->number, w->next - 1);
        return false;
    }
    if (l->number > w->next + 1) {
        find(w, w->at, "lines %" PRIu64 " to %" PRIu64 " are missing before it", w->next, l->number - 1);
    } else if (l->number > w->next) {
        find(w, w->at, "line %" PRIu64 " is missing before it", w->next);
    } else if (!w->loose && !audit_line_follows(l, &w->tail)) {
        find(w, w->at, "line %" PRIu64 " was modified, or the end of the preceding line was",
             l->number);
    }
    w->loose = false;
    w->next = l->number + 1;
    audit_line_tail(l, &w->tail);
    note_time(w, l);
    w->sum->lines++;
    if (w->o->line != NULL) {
        w->o->line(w->o->arg, l->text, l->n);
    }
    return true;
}

/* ---- files ---- */

/* The next line; false: none is left. *ok: it is one of the log. */
static bool next_line(const char *data, size_t n, size_t *pos, struct audit_line *l, bool *ok)
{
    if (*pos >= n) {
        return false;
    }
    const char *line = data + *pos, *end = memchr(line, '\n', n - *pos);
    size_t length = end != NULL ? (size_t)(end - line) : n - *pos;
    *ok = audit_line_parse(l, line, length) && end != NULL;
    *pos += length + 1;
    return true;
}

/* The last signature is wrong: from which line on are they? */
static void find_forged(struct walk *w, const char *data, size_t n)
{
    struct audit_line l;
    uint64_t good = 0, at = 0;
    bool ok;
    for (size_t pos = 0; next_line(data, n, &pos, &l, &ok);) {
        at++;
        if (ok && l.signature != NULL) {
            if (!audit_line_signed(&l, w->key)) {
                find(w, at,
                     "line %" PRIu64 " is not signed with the node's key: it was rewritten, or so "
                                     "was a line between it and line %" PRIu64 " of the file",
                     l.number, good);
                return;
            }
            good = at;
        }
    }
}

/* limit: the number that the next file begins with. */
static void walk_file(struct walk *w, const char *name, const char *data, size_t n, uint64_t limit)
{
    struct audit_line l, sealed = {0};
    uint64_t sealed_at = 0, rest = w->rest_at;
    char rest_file[AUDIT_FILE_NAME];
    memcpy(rest_file, w->file, sizeof rest_file);
    snprintf(w->file, sizeof w->file, "%s", name);
    bool ok, newest = limit == UINT64_MAX;
    w->at = 0;
    w->rest_at = 0;
    for (size_t pos = 0; next_line(data, n, &pos, &l, &ok);) {
        w->at++;
        bool over = w->next >= limit || (newest && w->noted && w->next > w->end.number); /* all that must be there was there */
        if ((!ok && over) || (ok && l.number >= limit)) {
            w->rest_at = w->rest_at != 0 ? w->rest_at : w->at;
        } else if (!ok) {
            find(w, w->at, "is not a valid log line: it was modified or truncated");
            w->next++;
            w->loose = true;
        } else {
            if (w->at == 1 && w->loose && w->sum->lines == 0) {
                take_tail_before(w, &l);
            }
            if (w->at == 1) {
                take_first(w, &l, rest, rest_file);
            }
            if (take_line(w, &l) && l.signature != NULL) {
                sealed = l;
                sealed_at = w->at;
            }
        }
    }
    if (sealed_at != 0 && !audit_line_signed(&sealed, w->key)) {
        find_forged(w, data, n);
    } else if (newest && w->at > 0 && (w->rest_at != 0 || sealed_at < w->at)) {
        find(w, w->rest_at != 0 ? w->rest_at : sealed_at + 1,
             "is incomplete or unsigned: it was inserted, or the node stopped while writing it (in "
             "which case the node reports this at its next start)");
    }
}

static void file_found(void *arg, const char *name)
{
    struct walk *w = arg;
    uint64_t first = audit_file_first(name);
    if (first != 0) {
        w->firsts = xrealloc(w->firsts, (w->n_files + 1) * sizeof *w->firsts);
        w->firsts[w->n_files++] = first;
    }
}

/* Reads all of a file (malloc'ed). 0 or -errno. */
static int read_all(const struct audit_folder_options *o, const char *name, char **data, size_t *n)
{
    char path[PATH_BYTES];
    struct env_file *file;
    *data = NULL;
    *n = 0;
    if ((size_t)snprintf(path, sizeof path, "%s/%s", o->folder, name) >= sizeof path) {
        return -ENAMETOOLONG;
    }
    int rc = env_file_open(o->env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    int64_t size = env_file_size(o->env, file);
    if (size >= 0 && size <= FILE_BYTES_MAX) {
        *data = xmalloc((size_t)size + 1);
        ssize_t got = env_file_pread(o->env, file, *data, (size_t)size, 0);
        *n = got > 0 ? (size_t)got : 0;
        rc = got < 0 ? (int)got : 0;
    } else {
        rc = size < 0 ? (int)size : -EFBIG;
    }
    env_file_close(o->env, file);
    return rc;
}

static int read_key(struct walk *w, char err[256])
{
    if (w->o->key != NULL) {
        memcpy(w->key, w->o->key, sizeof w->key);
        return 0;
    }
    char *data;
    size_t n;
    int rc = read_all(w->o, "key.pub", &data, &n);
    if (rc == 0 && !audit_key_read(w->key, data, n)) {
        rc = -EINVAL;
    }
    free(data);
    if (rc != 0) {
        snprintf(err, 256, "%.150s is not an audit log: cannot read key.pub: %s", w->o->folder,
                 strerror(-rc));
    }
    return rc;
}

static void read_end(struct walk *w)
{
    char *data;
    size_t n;
    w->noted = read_all(w->o, "end", &data, &n) == 0 && n == AUDIT_END_BYTES && audit_end_read(&w->end, data, w->key, NULL);
    free(data);
}

static void check_ends(struct walk *w)
{
    if (w->n_files > 0 && w->firsts[0] - 1 > w->deleted) {
        audit_file_name(w->file, w->firsts[0]);
        find(w, 0,
             "lines up to %" PRIu64
             " are missing before this file, and their deletion was not logged",
             w->firsts[0] - 1);
    }
    if (!w->noted) {
        snprintf(w->file, sizeof w->file, "end");
        find(w, 0, "the log has no signed end marker: lines may have been truncated");
    } else if (w->next <= w->end.number) {
        audit_file_name(w->file, w->n_files > 0 ? w->firsts[w->n_files - 1] : 1);
        find(w, w->at + 1, "the log is truncated: lines %" PRIu64 " to %" PRIu64 " are missing",
             w->next, w->end.number);
    }
}

int audit_folder_read(const struct audit_folder_options *o, struct audit_folder_sum *sum, char err[256])
{
    struct walk w = {.o = o, .sum = sum, .next = 1};
    *sum = (struct audit_folder_sum){0};
    int rc = read_key(&w, err);
    if (rc != 0) {
        return rc;
    }
    read_end(&w); /* first: lines that come meanwhile are behind it */
    rc = env_dir_list(o->env, o->folder, file_found, &w);
    if (rc != 0) {
        snprintf(err, 256, "cannot read %.150s: %s", o->folder, strerror(-rc));
    }
    if (w.n_files > 0) {
        w.next = w.firsts[0];
        w.loose = w.next > 1;
    }
    for (size_t i = 0; i < w.n_files && rc == 0; i++) {
        char *data, name[AUDIT_FILE_NAME];
        size_t n;
        audit_file_name(name, w.firsts[i]);
        rc = read_all(o, name, &data, &n);
        if (rc == 0) {
            walk_file(&w, name, data, n, i + 1 < w.n_files ? w.firsts[i + 1] : UINT64_MAX);
        } else {
            snprintf(err, 256, "cannot read %.150s/%s: %s", o->folder, name, strerror(-rc));
        }
        free(data);
    }
    if (rc == 0) {
        check_ends(&w);
    }
    free(w.firsts);
    return rc;
}
