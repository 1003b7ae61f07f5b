#include "client/agent/takeover.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/file_list.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"

bool takeover_possible(const char *path)
{
    static const char begin[16] = "SQLite format 3";
    char first[sizeof begin];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n = fd >= 0 ? read(fd, first, sizeof first) : 0;
    if (fd >= 0) {
        close(fd);
    }
    return n == sizeof first && memcmp(first, begin, sizeof first) == 0;
}

/* Parses a Java file key, "(dev=HEX,ino=NUMBER)". Returns false if it is malformed. */
static bool parse_file_id(const char *text, uint64_t *dev, uint64_t *ino)
{
    char *end;
    if (strncmp(text, "(dev=", 5) != 0) {
        return false;
    }
    *dev = strtoull(text + 5, &end, 16);
    if (strncmp(end, ",ino=", 5) != 0) {
        return false;
    }
    *ino = strtoull(end + 5, &end, 10);
    return *end == ')';
}

struct takeover_state {
    struct flow *flows;
    size_t n;
    struct retained_entries *retained;
    bool second_pass; /* for the rows whose flow has another destination now, or was removed */
    uint64_t now_ms;
};

/* Returns the first flow that selects `path`, is not full, and does not yet follow the inode, or
 * NULL. The flow must send to `stream`, unless that is NULL. */
static struct flow *find_flow(const struct takeover_state *t, const char *stream, const char *path,
                              dev_t dev, ino_t ino)
{
    for (struct flow *f = t->flows; f < t->flows + t->n; f++) {
        if ((stream == NULL || strcmp(f->settings->stream, stream) == 0) &&
            file_is_selected(f->settings, path) && (ino == 0 || flow_find(f, dev, ino) == NULL) &&
            f->n_files < FLOW_FILES_MAX) {
            return f;
        }
    }
    return NULL;
}

/* Imports one row, whose columns are the flow ("kinesis:STREAM:PATTERN" or "fh:DELIVERY:PATTERN"),
 * path, file key, offset, size and time of the last update. Returns false if the row is invalid or
 * no flow reads the file. */
static bool import_row(sqlite3_stmt *row, const struct takeover_state *t)
{
    const char *flow = (const char *)sqlite3_column_text(row, 0),
               *path = (const char *)sqlite3_column_text(row, 1),
               *file = (const char *)sqlite3_column_text(row, 2);
    int64_t offset = sqlite3_column_int64(row, 3), size = sqlite3_column_int64(row, 4),
            written_s = sqlite3_column_int64(row, 5);
    uint64_t dev, ino;
    char stream[200];
    if (flow == NULL || path == NULL || path[0] != '/' || file == NULL || offset < 0 || size < 0 ||
        written_s < 0 || !parse_file_id(file, &dev, &ino)) {
        return false;
    }
    bool delivery = strncmp(flow, "fh:", 3) == 0;
    const char *name = strchr(flow, ':');
    name = name != NULL ? name + 1 : flow;
    snprintf(stream, sizeof stream, "%s%.*s",
             delivery ? internal_kind_get(INTERNAL_DIRECT_PUTS)->prefix : "",
             (int)strcspn(name, ":"), name);
    if (t->second_pass && find_flow(t, stream, path, 0, 0) != NULL) {
        return false;
    }
    struct flow *f = find_flow(t, t->second_pass ? NULL : stream, path, dev, ino);
    struct stat st;
    if (f == NULL && t->second_pass && stat(path, &st) == 0 &&
        (st.st_ino != ino || st.st_size != offset)) {
        retained_report(t->retained, path, st.st_ino == ino ? (uint64_t)offset : 0,
                        (uint64_t)st.st_size, stream);
    }
    if (f == NULL) {
        return false;
    }
    bool sends_all = t->second_pass && !f->settings->from_end;
    if (sends_all && stat(path, &st) == 0 && st.st_ino == ino) {
        return false; /* the new destination receives the whole file */
    }
    struct logfile *c = logfile_new(
        path, &(struct stat){.st_dev = dev,
                             .st_ino = ino,
                             .st_size = (off_t)max_u64((uint64_t)size, (uint64_t)offset)});
    c->read.position = c->acked.position = (uint64_t)offset;
    c->changed_ms = t->now_ms;
    flow_add(f, c);
    f->continued = true;
    if (!sends_all) {
        f->read_before_ns = max_u64(f->read_before_ns, (uint64_t)written_s * 1000000000u);
    }
    return true;
}

int takeover_import(const char *path, struct flow *flows, size_t n,
                    struct retained_entries *retained, uint64_t now_ms, char err[ERR_MAX])
{
    static const char query[] =
        "select flow, path, fileId, offset, size, cast(strftime('%s', lastUpdated) as integer)"
        " from FILE_CHECKPOINTS order by lastUpdated";
    sqlite3 *db = NULL;
    sqlite3_stmt *row = NULL;
    int files = 0, code = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, NULL);
    if (code == SQLITE_OK) {
        code = sqlite3_prepare_v2(db, query, -1, &row, NULL);
    }
    struct takeover_state t = {.flows = flows, .n = n, .retained = retained, .now_ms = now_ms};
    while (code == SQLITE_OK || code == SQLITE_ROW) {
        code = sqlite3_step(row);
        files += code == SQLITE_ROW && import_row(row, &t);
        if (code == SQLITE_DONE && !t.second_pass) {
            t.second_pass = true;
            code = sqlite3_reset(row);
        }
    }
    if (code != SQLITE_DONE) {
        err_set(err, "%s", db != NULL ? sqlite3_errmsg(db) : sqlite3_errstr(code));
        files = -1;
    }
    sqlite3_finalize(row);
    sqlite3_close(db);
    return files;
}
