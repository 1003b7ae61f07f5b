/* audit_files.c: see audit_files.h.
 *
 * Normally: what a flush has is one write behind the last line and a sync, then, when those who wait have been told, the note of the end. A file that is full is followed by another, whose first line says what came before it.
 * What can fail:
 *   - a write or sync: what is there now is not known, so the next flush begins a new file, after the last line that is known to be on disk, and its first line says that the old file has an
 *     unfinished rest. The records of the failed flush come again there.
 *   - the process, within a flush: the next start keeps the lines that are whole and signed, and goes on as above.
 *   - somebody changes or cuts the log: the note of the end tells. The chain goes on from the note, and a first line says what was found. Nothing that is there is overwritten. */
#include "server/audit/audit_files.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/keys/secret.h"
#include "storage/reserve_file.h"

enum {
    PATH_BYTES = 1200, READ_MAX = 2 * AUDIT_FILE_MAX,
    ROOM = 1 << 20, /* with less on the disk only changes that free some are written, with less than twice as much no other begins */
    KEPT = 256 << 10, KEPT_LEAST = KEPT / 4, BESIDE = 16 << 10 /* of the kept file (storage/reserve_file.h), whose room they have; beside the lines: the file system's own */
};

struct old_file { uint64_t first, bytes; };

struct audit_files {
    struct env *env;
    char folder[1100];
    uint32_t node;
    uint64_t file_max, bytes_max, bytes;
    uint8_t *secret, public_key[CRYPT_PUBLIC]; /* secret: locked memory */
    struct crypt_pair key;      /* both of them */
    struct old_file *files;     /* oldest first; the last one is being written if `file` is not NULL */
    size_t n_files;
    struct env_file *file;      /* NULL: the next write begins another */
    struct env_file *end;
    unsigned end_place;         /* the place that may be overwritten: the other one is durable */
    struct audit_end last;      /* the last line that is on disk */
    bool noted;                 /* the note of the end tells of it */
    bool full;
    uint64_t kept;              /* bytes of the kept file */
    bool unfinished;            /* something lies behind it in the newest file */
    char trouble[200];          /* what the start found; told in the next file's first line */
};

static void path_of(const struct audit_files *f, const char *name, char out[PATH_BYTES]) { snprintf(out, PATH_BYTES, "%s/%s", f->folder, name); }

static void path_of_log(const struct audit_files *f, uint64_t first, char out[PATH_BYTES])
{
    char name[AUDIT_FILE_NAME];
    audit_file_name(name, first);
    path_of(f, name, out);
}

uint64_t audit_files_bytes(const struct audit_files *f) { return f->bytes; }
const char *audit_files_trouble(const struct audit_files *f) { return f->trouble; }
bool audit_files_full(const struct audit_files *f) { return f->full; }

bool audit_files_spare(const struct audit_files *f) { return f->kept >= KEPT_LEAST; }

/* ---- room ---- */

static void look_at_room(struct audit_files *f, uint64_t *room)
{
    char path[PATH_BYTES];
    path_of(f, RESERVE_FILE_NAME, path);
    *room = UINT64_MAX;
    env_disk_free(f->env, f->folder, room);
    f->full = *room < 2 * ROOM;
    if (*room >= 4 * ROOM && f->kept < KEPT) {
        reserve_file_grow(f->env, path, KEPT - f->kept);
        f->kept = reserve_file_bytes(f->env, path);
    }
}

/* Of what somebody waits for, on a full disk: it is a change that was let through as it frees room. */
static bool kept_room(struct audit_files *f, const struct audit_record *r, uint64_t room, uint64_t need)
{
    while (r != NULL && r->done == NULL) {
        r = r->next;
    }
    if (r == NULL || f->kept == 0) {
        return false;
    }
    if (room < need) {
        char path[PATH_BYTES];
        path_of(f, RESERVE_FILE_NAME, path);
        f->kept = reserve_file_release(f->env, path, need);
    }
    return true;
}

/* ---- the note of the end ---- */

/* One place is always whole on the disk. Then the other one gets the same: an older note that stays would be good for cutting off what came since. */
static int note_end(struct audit_files *f)
{
    char place[AUDIT_END_PLACE];
    audit_end_write(place, &f->last, &f->key);
    int rc = env_file_pwrite(f->env, f->end, place, sizeof place, (uint64_t)f->end_place * AUDIT_END_PLACE);
    rc = rc == 0 ? env_file_sync(f->env, f->end) : rc;
    if (rc != 0) {
        return rc;
    }
    f->end_place ^= 1;
    f->noted = true;
    return env_file_pwrite(f->env, f->end, place, sizeof place, (uint64_t)f->end_place * AUDIT_END_PLACE);
}

/* ---- writing ---- */

struct out { char *p; size_t n; struct audit_end last; };

static void add_line(struct out *o, const char *text, size_t n, const struct crypt_pair *by)
{
    char *line = o->p + o->n;
    o->last.number++;
    int head = snprintf(line, 48, "{\"number\":%" PRIu64 ",", o->last.number);
    memcpy(line + head, text, n);
    size_t body = (size_t)head + n;
    audit_line_close(&o->last.tail, o->last.number, line, body, by);
    memcpy(line + body, o->last.tail.text, o->last.tail.n);
    line[body + o->last.tail.n] = '\n';
    o->n += body + o->last.tail.n + 1;
}

/* How many of the oldest files go when another one begins. */
static size_t surplus(const struct audit_files *f)
{
    size_t n = 0;
    uint64_t bytes = f->bytes;
    while (n < f->n_files && bytes + f->file_max > f->bytes_max) {
        bytes -= f->files[n++].bytes;
    }
    return n;
}

/* The first line of a file: the key, and what is to be known of the files before it. */
static void add_first_line(struct audit_files *f, struct out *o, size_t n_delete)
{
    char more[768], key[2 * CRYPT_KEY + 2], after[AUDIT_TAIL_DIGITS + 1];
    audit_key_write(key, f->public_key);
    int n = snprintf(more, sizeof more, ",\"key\":\"%.*s\"", 2 * CRYPT_KEY, key);
    if (audit_tail_write(&f->last.tail, after) > 0) {
        n += snprintf(more + n, sizeof more - (size_t)n, ",\"after\":\"%s\"", after);
    }
    if (n_delete > 0) {
        uint64_t until = n_delete < f->n_files ? f->files[n_delete].first - 1 : f->last.number;
        n += snprintf(more + n, sizeof more - (size_t)n, ",\"deleted\":%" PRIu64, until);
    }
    n += snprintf(more + n, sizeof more - (size_t)n, "%s", f->unfinished ? ",\"unfinished\":true" : "");
    if (f->trouble[0] != '\0') {
        snprintf(more + n, sizeof more - (size_t)n, ",\"trouble\":\"%s\"", f->trouble);
    }
    const struct audit_event e = {.action = "sluice:BeginAuditFile", .outcome = AUDIT_DONE};
    struct audit_record *r = audit_record_make(env_wall_ms(f->env), f->node, &e, more);
    add_line(o, r->text, r->n, &f->key);
    free(r);
}

/* The new file's first line, which says so, is durable. A file that cannot be deleted now is with the next ones. */
static void delete_oldest(struct audit_files *f, size_t n)
{
    size_t gone = 0;
    while (gone < n) {
        char path[PATH_BYTES];
        path_of_log(f, f->files[gone].first, path);
        int rc = env_unlink(f->env, path);
        if (rc != 0 && rc != -ENOENT) {
            break;
        }
        f->bytes -= f->files[gone++].bytes;
    }
    f->n_files -= gone;
    memmove(f->files, f->files + gone, f->n_files * sizeof *f->files);
}

static void add_file(struct audit_files *f, uint64_t first, uint64_t bytes)
{
    f->files = xrealloc(f->files, (f->n_files + 1) * sizeof *f->files);
    f->files[f->n_files++] = (struct old_file){.first = first, .bytes = bytes};
    f->bytes += bytes;
}

/* Nothing of a file of this name was ever acknowledged: it would be in use, or the note of the end would be behind it. */
static int begin_file(struct audit_files *f, const char *path)
{
    int rc = note_end(f); /* a start looks for the end in the newest file alone */
    if (rc == 0) {
        rc = env_unlink(f->env, path);
        rc = rc == -ENOENT ? 0 : rc;
    }
    return rc == 0 ? env_file_open(f->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, &f->file) : rc;
}

static void drop_file(struct audit_files *f)
{
    if (f->file != NULL) {
        env_file_close(f->env, f->file);
        f->file = NULL;
    }
}

static int write_out(struct audit_files *f, const struct out *o, bool first, uint64_t pos)
{
    int rc = env_file_pwrite(f->env, f->file, o->p, o->n, pos);
    rc = rc == 0 ? env_file_sync(f->env, f->file) : rc;
    return rc == 0 && first ? env_dir_sync(f->env, f->folder) : rc;
}

int audit_files_write(struct audit_files *f, const struct audit_record *records)
{
    uint64_t room;
    look_at_room(f, &room);
    size_t size = AUDIT_LINE_MAX;
    for (const struct audit_record *r = records; r != NULL; r = r->next) {
        size += r->n + AUDIT_TAIL_MAX + 48;
    }
    if (room < ROOM && !kept_room(f, records, room, size + BESIDE)) {
        return -ENOSPC;
    }
    if (f->file != NULL && f->files[f->n_files - 1].bytes >= f->file_max) {
        drop_file(f);
    }
    bool first = f->file == NULL;
    if (records == NULL && !first) {
        return 0;
    }
    struct out o = {.p = xmalloc(size), .last = f->last};
    size_t n_delete = first ? surplus(f) : 0;
    uint64_t number = f->last.number + 1;
    int rc = 0;
    if (first) {
        char path[PATH_BYTES];
        path_of_log(f, number, path);
        rc = begin_file(f, path);
        add_first_line(f, &o, n_delete);
    }
    for (const struct audit_record *r = records; r != NULL; r = r->next) {
        add_line(&o, r->text, r->n, r->next == NULL ? &f->key : NULL);
    }
    rc = rc == 0 ? write_out(f, &o, first, first ? 0 : f->files[f->n_files - 1].bytes) : rc;
    free(o.p);
    if (rc != 0) {
        drop_file(f);
        f->unfinished = true;
        return rc;
    }
    f->last = o.last;
    if (first) {
        f->unfinished = false;
        f->trouble[0] = '\0';
        add_file(f, number, 0);
        delete_oldest(f, n_delete);
    }
    f->files[f->n_files - 1].bytes += o.n;
    f->bytes += o.n;
    f->noted = false;
    return 0;
}

void audit_files_note(struct audit_files *f)
{
    if (!f->noted) {
        note_end(f); /* if that fails the next one says as much; no other file begins without it */
    }
}

/* ---- the key ---- */

static int store(struct audit_files *f, const char *name, const void *p, size_t n, unsigned flags)
{
    char path[PATH_BYTES];
    struct env_file *file;
    path_of(f, name, path);
    int rc = env_file_open(f->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE | flags, &file);
    if (rc != 0) {
        return rc;
    }
    rc = env_file_pwrite(f->env, file, p, n, 0);
    rc = rc == 0 ? env_file_sync(f->env, file) : rc;
    env_file_close(f->env, file);
    return rc;
}

/* The folder's own name, or all of it may be gone after a power cut. */
static int sync_parent(struct audit_files *f)
{
    char path[sizeof f->folder];
    memcpy(path, f->folder, sizeof path);
    char *slash = strrchr(path, '/');
    if (slash == NULL) {
        return env_dir_sync(f->env, ".");
    }
    slash[slash == path ? 1 : 0] = '\0';
    return env_dir_sync(f->env, path);
}

/* The key comes last, under its name at once: where it is, the note of the end is, too. */
static int make_key(struct audit_files *f)
{
    char text[2 * CRYPT_KEY + 2], path[PATH_BYTES], beside[PATH_BYTES], both[AUDIT_END_BYTES];
    env_random(f->env, f->secret, CRYPT_KEY);
    crypt_sign_public(f->secret, f->public_key);
    const struct audit_end none = {0};
    audit_end_write(both, &none, &f->key);
    audit_end_write(both + AUDIT_END_PLACE, &none, &f->key);
    int rc = store(f, "end", both, sizeof both, 0);
    audit_key_write(text, f->public_key);
    rc = rc == 0 ? store(f, "key.pub", text, 2 * CRYPT_KEY + 1, 0) : rc;
    audit_key_write(text, f->secret);
    rc = rc == 0 ? store(f, "key.new", text, 2 * CRYPT_KEY + 1, ENV_OPEN_PRIVATE) : rc;
    explicit_bzero(text, sizeof text);
    path_of(f, "key.new", beside);
    path_of(f, "key", path);
    rc = rc == 0 ? env_dir_sync(f->env, f->folder) : rc;
    rc = rc == 0 ? env_rename(f->env, beside, path) : rc;
    rc = rc == 0 ? env_dir_sync(f->env, f->folder) : rc;
    return rc == 0 ? sync_parent(f) : rc;
}

/* Bytes read, or -errno. */
static ssize_t read_small(struct audit_files *f, const char *name, void *p, size_t n)
{
    char path[PATH_BYTES];
    struct env_file *file;
    path_of(f, name, path);
    int rc = env_file_open(f->env, path, ENV_OPEN_READ, &file);
    if (rc != 0) {
        return rc;
    }
    ssize_t got = env_file_pread(f->env, file, p, n, 0);
    env_file_close(f->env, file);
    return got;
}

/* The key that is there, checked against what it has signed and against its public half. Damaged: another one is made; the log then says so, and its old lines can be checked by the old public key alone.
 * *made: there was none that could be used. */
static int load_key(struct audit_files *f, bool *made, char err[256])
{
    char text[2 * CRYPT_KEY + 2], other[2 * CRYPT_KEY + 2] = "", both[AUDIT_END_BYTES] = "";
    ssize_t n = read_small(f, "key", text, sizeof text);
    bool ok = n > 0 && audit_key_read(f->secret, text, (size_t)n);
    explicit_bzero(text, sizeof text);
    int rc = n < 0 && n != -ENOENT ? (int)n : 0;
    if (ok) {
        struct audit_end end;
        crypt_sign_public(f->secret, f->public_key);
        audit_key_write(text, f->public_key);
        bool same = read_small(f, "key.pub", other, sizeof other) == 2 * CRYPT_KEY + 1 && memcmp(text, other, 2 * CRYPT_KEY + 1) == 0;
        ok = same || (read_small(f, "end", both, sizeof both) > 0 && audit_end_read(&end, both, f->public_key, NULL));
        rc = ok && !same ? store(f, "key.pub", text, 2 * CRYPT_KEY + 1, 0) : 0;
    }
    *made = rc == 0 && !ok;
    rc = *made ? make_key(f) : rc;
    if (rc != 0) {
        snprintf(err, 256, "cannot %s the audit log's key in %.120s: %s", *made ? "create" : "read",
                 f->folder, strerror(-rc));
    }
    return rc;
}

/* ---- where to go on ---- */

struct found { struct audit_files *f; int rc; };

static void file_found(void *arg, const char *name)
{
    struct found *x = arg;
    uint64_t first = audit_file_first(name);
    char path[PATH_BYTES];
    struct env_file *file;
    if (first == 0 || x->rc != 0) {
        return;
    }
    path_of(x->f, name, path);
    x->rc = env_file_open(x->f->env, path, ENV_OPEN_READ, &file);
    if (x->rc == 0) {
        int64_t bytes = env_file_size(x->f->env, file);
        env_file_close(x->f->env, file);
        x->rc = bytes < 0 ? (int)bytes : 0;
        add_file(x->f, first, bytes < 0 ? 0 : (uint64_t)bytes);
    }
}

static int read_newest(struct audit_files *f, char **data, size_t *n)
{
    const struct old_file *newest = &f->files[f->n_files - 1];
    char path[PATH_BYTES];
    *n = (size_t)min_u64(newest->bytes, READ_MAX);
    *data = xmalloc(*n + 1);
    char name[AUDIT_FILE_NAME];
    audit_file_name(name, newest->first);
    path_of(f, name, path);
    ssize_t got = read_small(f, name, *data, *n);
    *n = got > 0 ? (size_t)got : 0;
    return got < 0 ? (int)got : 0;
}

/* The next line of the data; false: it is none, or not whole; *pos is behind it. */
static bool next_line(const char *data, size_t n, size_t *pos, struct audit_line *l)
{
    const char *line = data + *pos, *end = n > *pos ? memchr(line, '\n', n - *pos) : NULL;
    if (end == NULL) {
        *pos = n;
        return false;
    }
    *pos += (size_t)(end - line) + 1;
    return audit_line_parse(l, line, (size_t)(end - line));
}

/* Behind the line that the note tells there may be newer ones: those count up to the last that is signed. Returns where they end; 0: the noted line is not there. */
static size_t follow(struct audit_files *f, const char *data, size_t n)
{
    struct audit_line l;
    size_t pos = 0, end = 0;
    bool there = f->files[f->n_files - 1].first == f->last.number + 1; /* then the file begins behind it */
    while (!there && pos < n) {
        if (next_line(data, n, &pos, &l) && l.number == f->last.number) {
            there = l.n - l.body == f->last.tail.n && memcmp(l.text + l.body, f->last.tail.text, f->last.tail.n) == 0;
            end = there ? pos : 0;
        }
    }
    struct audit_end at = f->last;
    while (there && next_line(data, n, &pos, &l) && l.number == at.number + 1 && audit_line_follows(&l, &at.tail)) {
        at.number = l.number;
        audit_line_tail(&l, &at.tail);
        if (audit_line_signed(&l, f->public_key)) {
            f->last = at;
            end = pos;
        }
    }
    return end;
}

/* Without a note that can be believed: behind whatever the newest file has. */
static void guess(struct audit_files *f, const char *data, size_t n)
{
    struct audit_line l;
    f->last = (struct audit_end){.number = f->files[f->n_files - 1].first};
    for (size_t pos = 0; pos < n;) {
        if (next_line(data, n, &pos, &l) && l.number >= f->last.number) {
            f->last.number = l.number;
            audit_line_tail(&l, &f->last.tail);
        }
    }
}

static int continue_newest(struct audit_files *f)
{
    char path[PATH_BYTES];
    path_of_log(f, f->files[f->n_files - 1].first, path);
    return env_file_open(f->env, path, ENV_OPEN_WRITE, &f->file);
}

static int find_end(struct audit_files *f, bool key_made)
{
    char both[AUDIT_END_BYTES] = "", path[PATH_BYTES];
    unsigned which = 1;
    ssize_t got = read_small(f, "end", both, sizeof both);
    bool noted = got >= 0 && audit_end_read(&f->last, both, f->public_key, &which);
    const uint64_t noted_before = f->last.number;
    path_of(f, "end", path);
    int rc = got < 0 && got != -ENOENT ? (int)got : env_file_open(f->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &f->end);
    rc = rc == 0 ? env_file_sync(f->env, f->end) : rc; /* before the other place is overwritten */
    f->end_place = which ^ 1;
    struct found x = {.f = f, .rc = rc};
    if (rc == 0) {
        rc = env_dir_list(f->env, f->folder, file_found, &x);
        rc = rc == 0 ? x.rc : rc;
    }
    if (rc != 0) {
        return rc;
    }
    if (key_made && f->n_files > 0) {
        snprintf(f->trouble, sizeof f->trouble, "the key of the log was gone or damaged: another one was made");
    } else if (!noted) {
        snprintf(f->trouble, sizeof f->trouble, "the note of the log's end was gone or changed: lines before this one may be missing");
    }
    if (f->n_files == 0) {
        if (f->trouble[0] == '\0' && f->last.number > 0) {
            snprintf(f->trouble, sizeof f->trouble, "all files of the log were gone: the lines up to %" PRIu64 " are missing", f->last.number);
        }
        return 0;
    }
    char *data;
    size_t n;
    rc = read_newest(f, &data, &n);
    if (rc == 0 && f->trouble[0] == '\0' && f->files[f->n_files - 1].first <= f->last.number + 1) {
        uint64_t noted_number = f->last.number;
        size_t end = follow(f, data, n);
        bool begun = f->files[f->n_files - 1].first <= noted_number; /* some of its lines were on disk */
        if (end == 0 && begun) {
            snprintf(f->trouble, sizeof f->trouble, "line %" PRIu64 ", the last one, was gone or changed", noted_number);
        } else if (end == 0) { /* a crash came before its first line was whole: it begins anew */
            f->bytes -= f->files[--f->n_files].bytes;
            f->unfinished = true;
        } else if (end == f->files[f->n_files - 1].bytes) {
            rc = continue_newest(f);
        } else {
            f->unfinished = true;
        }
    } else if (rc == 0) {
        if (f->trouble[0] == '\0') {
            snprintf(f->trouble, sizeof f->trouble, "the note of the log's end was an older one: lines before this one may be missing");
        }
        guess(f, data, n);
    }
    free(data);
    f->noted = f->trouble[0] != '\0' || (f->last.number == noted_before && memcmp(both, both + AUDIT_END_PLACE, AUDIT_END_PLACE) == 0);
    return rc == 0 && !f->noted ? note_end(f) : rc;
}

int audit_files_open(struct audit_files **out, const struct audit_options *o, char err[256])
{
    struct audit_files *f = xcalloc(1, sizeof *f);
    *f = (struct audit_files){.env = o->env, .node = o->node, .bytes_max = o->bytes_max, .file_max = min_u64(AUDIT_FILE_MAX, o->bytes_max / 16), .secret = secret_alloc(CRYPT_KEY)};
    f->key = (struct crypt_pair){f->secret, f->public_key};
    bool made = false;
    int rc = (size_t)snprintf(f->folder, sizeof f->folder, "%s", o->folder) < sizeof f->folder ? env_mkdir(f->env, f->folder) : -ENAMETOOLONG;
    if (rc != 0) {
        snprintf(err, 256, "cannot create the audit log directory %.120s: %s", o->folder,
                 strerror(-rc));
    } else {
        rc = load_key(f, &made, err);
    }
    if (rc == 0) {
        rc = find_end(f, made);
        if (rc != 0) {
            snprintf(err, 256, "cannot read the audit log in %.120s: %s", f->folder, strerror(-rc));
        }
    }
    if (rc != 0) {
        audit_files_close(f);
        return rc;
    }
    uint64_t room;
    char path[PATH_BYTES];
    path_of(f, RESERVE_FILE_NAME, path);
    f->kept = reserve_file_bytes(f->env, path);
    look_at_room(f, &room);
    *out = f;
    return 0;
}

void audit_files_close(struct audit_files *f)
{
    if (f == NULL) {
        return;
    }
    drop_file(f);
    if (f->end != NULL) {
        env_file_close(f->env, f->end);
    }
    secret_free(f->secret);
    free(f->files);
    free(f);
}
