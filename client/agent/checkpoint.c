#include "client/agent/checkpoint.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/text.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/util/json_escape.h"

enum { VERSION = 1, RESERVE = 64 << 10 };

/* ---- writing ------------------------------------------------------------------------------------------ */

static void add_name(struct strbuf *out, const char *key, const char *value)
{
    struct strbuf plain = {0};
    strbuf_printf(out, "\"%s\": ", key);
    text_add_utf8(&plain, value, strlen(value));
    json_add_string(out, plain.data, plain.len);
    strbuf_free(&plain);
}

/* "POSITION:HASH" */
static void add_marks(struct strbuf *out, const struct content *c)
{
    strbuf_puts(out, ", \"marks\": [");
    for (size_t i = 0; i < CONTENT_MARKS && c->marks[i].position > 0; i++) {
        strbuf_printf(out, "%s\"%" PRIu64 ":%016" PRIx64 "\"", i > 0 ? ", " : "",
                      c->marks[i].position, c->marks[i].before.hash);
    }
    strbuf_puts(out, "]");
}

static void add_content(struct strbuf *out, const struct flow *f, const struct content *c)
{
    const struct place *at = &c->noted;
    strbuf_puts(out, "  {");
    add_name(out, "stream", f->settings->stream);
    strbuf_puts(out, ", ");
    add_name(out, "name", c->name);
    strbuf_puts(out, ", ");
    add_name(out, "file", c->real != NULL ? c->real : c->path);
    strbuf_printf(out,
                  ", \"position\": %" PRIu64 ", \"size\": %" PRIu64 ", \"modified\": %" PRIu64
                  ", \"device\": %" PRIu64 ", \"inode\": %" PRIu64 ", \"head\": \"%" PRIu32
                  ":%016" PRIx64 "\", \"before\": \"%" PRIu32 ":%016" PRIx64 "\"%s%s%s",
                  at->position, c->size, c->time_ns, (uint64_t)c->dev, (uint64_t)c->ino, c->head.n,
                  c->head.hash, at->before.n, at->before.hash,
                  at->in_long_line ? ", \"in_long_line\": true" : "",
                  c->rotated ? ", \"rotated\": true" : "",
                  c->finished ? ", \"finished\": true" : "");
    if (c->marks[0].position > 0) {
        add_marks(out, c);
    }
    strbuf_add(out, "}", 1);
}

void checkpoint_print(struct flow *flows, size_t n, struct strbuf *out)
{
    const char *comma = "";
    strbuf_printf(out, "{\"version\": %d,\n \"flows\": [", VERSION);
    for (size_t i = 0; i < n; i++) {
        const struct flow_settings *s = flows[i].settings;
        for (size_t k = 0; k < s->n_patterns && flows[i].scanned; k++, comma = ",") {
            strbuf_printf(out, "%s\n  {", comma);
            add_name(out, "stream", s->stream);
            strbuf_puts(out, ", ");
            add_name(out, "pattern", s->patterns[k]);
            strbuf_printf(out, ", \"since\": %" PRIu64 "}", flows[i].since_ns);
        }
    }
    strbuf_puts(out, "],\n \"files\": [");
    comma = "";
    for (size_t i = 0; i < n; i++) {
        const struct content *c;
        TAILQ_FOREACH(c, &flows[i].contents, others)
        {
            strbuf_printf(out, "%s\n", comma);
            add_content(out, &flows[i], c);
            comma = ",";
        }
    }
    strbuf_puts(out, "]}\n");
}

/* ---- reading ------------------------------------------------------------------------------------------ */

/* "BYTES:HASH" */
static struct print read_print(const json_t *o, const char *key)
{
    const char *text = json_string_value(json_object_get(o, key));
    char *end = NULL;
    unsigned long n = text != NULL ? strtoul(text, &end, 10) : 0;
    if (text == NULL || *end != ':' || n > CONTENT_HEAD) {
        return (struct print){0};
    }
    return (struct print){.n = (uint32_t)n, .hash = strtoull(end + 1, NULL, 16)};
}

static void read_marks(const json_t *o, struct content *c)
{
    const json_t *all = json_object_get(o, "marks");
    for (size_t i = 0; i < min_u64(json_array_size(all), CONTENT_MARKS); i++) {
        const char *text = json_string_value(json_array_get(all, i));
        char *end = NULL;
        uint64_t position = text != NULL ? strtoull(text, &end, 10) : 0;
        if (position < CONTENT_BEFORE || *end != ':') {
            return;
        }
        c->marks[i] =
            (struct mark){.position = position,
                          .before = {.n = CONTENT_BEFORE, .hash = strtoull(end + 1, NULL, 16)}};
    }
}

static uint64_t number(const json_t *o, const char *key)
{
    json_int_t v = json_integer_value(json_object_get(o, key));
    return v > 0 ? (uint64_t)v : 0;
}

static bool finds(const struct flow *f, const char *name)
{
    for (size_t i = 0; i < f->settings->n_patterns; i++) {
        if (fnmatch(f->settings->patterns[i], name, FNM_PATHNAME | FNM_PERIOD) == 0) {
            return true;
        }
    }
    return false;
}

struct flow *checkpoint_owner(struct flow *flows, size_t n, const char *stream, const char *name,
                              dev_t dev, ino_t ino)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(flows[i].settings->stream, stream) == 0 && finds(&flows[i], name) &&
            (ino == 0 || flow_find(&flows[i], dev, ino) == NULL) &&
            flows[i].n_contents < CONTENTS_MAX) {
            return &flows[i];
        }
    }
    return NULL;
}

static bool take_file(struct flow *flows, size_t n, const json_t *o, uint64_t now_ms)
{
    const char *stream = json_string_value(json_object_get(o, "stream")),
               *name = json_string_value(json_object_get(o, "name")),
               *file = json_string_value(json_object_get(o, "file"));
    uint64_t time_ns = number(o, "modified");
    const struct stat st = {
        .st_dev = number(o, "device"),
        .st_ino = number(o, "inode"),
        .st_size = (off_t)number(o, "size"),
        .st_mtim = {(time_t)(time_ns / 1000000000u), (long)(time_ns % 1000000000u)}};
    if (stream == NULL || name == NULL || file == NULL || name[0] != '/' || file[0] != '/') {
        return false;
    }
    struct place at = {.position = number(o, "position"),
                       .before = read_print(o, "before"),
                       .in_long_line = json_is_true(json_object_get(o, "in_long_line"))};
    struct flow *f = checkpoint_owner(flows, n, stream, name, st.st_dev, st.st_ino);
    if (at.before.n > at.position) {
        return false;
    }
    if (f == NULL) { /* nobody reads it any more */
        return true;
    }
    struct content *c = content_new(file, &st);
    free(c->name);
    c->name = xstrdup(name);
    c->real = xstrdup(file);
    c->head = read_print(o, "head");
    read_marks(o, c);
    c->read = c->noted = at;
    c->rotated = json_is_true(json_object_get(o, "rotated"));
    c->finished = json_is_true(json_object_get(o, "finished"));
    c->look_ms = c->finished || c->ino == 0 ? UINT64_MAX : 0;
    c->grew_ms = now_ms;
    flow_add(f, c);
    return true;
}

/* A flow was there before if one of its patterns was, for the same stream. */
static void take_flow(struct flow *flows, size_t n, const json_t *o)
{
    const char *stream = json_string_value(json_object_get(o, "stream")),
               *pattern = json_string_value(json_object_get(o, "pattern"));
    for (size_t i = 0; i < n && stream != NULL && pattern != NULL; i++) {
        const struct flow_settings *s = flows[i].settings;
        for (size_t k = 0; k < s->n_patterns && strcmp(s->stream, stream) == 0; k++) {
            if (strcmp(s->patterns[k], pattern) == 0) {
                flows[i].continued = true;
                flows[i].since_ns = number(o, "since");
            }
        }
    }
}

int checkpoint_take(struct flow *flows, size_t n, const char *text, size_t len, uint64_t now_ms,
                    char why[ERR_MAX])
{
    json_error_t e;
    json_t *root = json_loadb(text, len, 0, &e);
    const json_t *o;
    size_t i;
    int code = 0;
    if (root == NULL || !json_is_array(json_object_get(root, "files"))) {
        err_set(why, "%s", root == NULL ? e.text : "it has no list of files");
        json_decref(root);
        return -1;
    }
    if (number(root, "version") != VERSION) {
        err_set(why, "a later version of the agent wrote it");
        json_decref(root);
        return -1;
    }
    json_array_foreach(json_object_get(root, "flows"), i, o)
    {
        take_flow(flows, n, o);
    }
    json_array_foreach(json_object_get(root, "files"), i, o)
    {
        if (!take_file(flows, n, o, now_ms)) {
            err_set(why, "its file %zu cannot be read", i + 1);
            code = -1;
            break;
        }
    }
    json_decref(root);
    return code;
}

/* ---- files --------------------------------------------------------------------------------------------- */

static int write_all(int fd, const char *p, size_t n)
{
    while (n > 0) {
        ssize_t done = write(fd, p, n);
        if (done < 0 && errno != EINTR) {
            return -errno;
        }
        p += done > 0 ? done : 0;
        n -= done > 0 ? (size_t)done : 0;
    }
    return 0;
}

/* The former version keeps its place on the disk, and some more, for the next one. */
static int write_over(int fd, const char *text, size_t n)
{
    struct stat st;
    int code = write_all(fd, text, n);
    if (code == 0 &&
        (fstat(fd, &st) != 0 || (st.st_size > (off_t)n && ftruncate(fd, (off_t)n) != 0))) {
        code = -errno;
    }
    if (code == 0) { /* a full disk, or one that cannot do it, is no failure yet */
        int reserved = fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)(2 * n + RESERVE));
        (void)reserved;
    }
    return code == 0 && fsync(fd) != 0 ? -errno : code;
}

int file_replace(const char *path, const char *text, size_t n)
{
    char *new = NULL;
    if (asprintf(&new, "%s.new", path) < 0) {
        return -ENOMEM;
    }
    int fd = open(new, O_WRONLY | O_CREAT | O_CLOEXEC, 0644), code = fd >= 0 ? 0 : -errno;
    if (code == 0) {
        code = write_over(fd, text, n);
        close(fd);
    }
    if (code == 0 && renameat2(AT_FDCWD, new, AT_FDCWD, path, RENAME_EXCHANGE) != 0 &&
        rename(new, path) != 0) { /* there is none yet, or the file system cannot exchange them */
        code = -errno;
    }
    free(new);
    return code;
}

char *file_read(const char *path, size_t max, size_t *n)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct strbuf t = {0};
    ssize_t got = fd >= 0 ? 1 : -1;
    while (got > 0 && t.len <= max) {
        got = read(fd, strbuf_reserve(&t, 65536), 65536);
        strbuf_commit(&t, got > 0 ? (size_t)got : 0);
        got = got < 0 && errno == EINTR ? 1 : got;
    }
    int error = got < 0 ? errno : t.len > max ? EFBIG : 0;
    if (fd >= 0) {
        close(fd);
    }
    if (error != 0) {
        strbuf_free(&t);
        errno = error;
        return NULL;
    }
    *n = t.len;
    return t.data;
}
