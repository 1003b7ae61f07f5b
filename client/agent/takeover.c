#include "client/agent/takeover.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/agent/checkpoint.h"
#include "proto/base.h"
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

/* Imports one row, whose columns are the flow ("kinesis:STREAM:PATTERN" or "fh:DELIVERY:PATTERN"),
 * path, file key, offset, size and time of the last update. Returns false if the row is invalid or
 * no flow reads the file. */
static bool import_row(sqlite3_stmt *row, struct flow *flows, size_t n, uint64_t now_ms)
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
    snprintf(stream, sizeof stream, "%s%.*s", delivery ? ">" : "", (int)strcspn(name, ":"), name);
    struct flow *f = checkpoint_find_flow(flows, n, stream, path, dev, ino);
    if (f == NULL) {
        return false;
    }
    struct logfile *c = logfile_new(
        path, &(struct stat){.st_dev = dev,
                             .st_ino = ino,
                             .st_size = (off_t)max_u64((uint64_t)size, (uint64_t)offset)});
    c->read.position = c->acked.position = (uint64_t)offset;
    c->changed_ms = now_ms;
    flow_add(f, c);
    f->continued = true;
    f->read_before_ns = max_u64(f->read_before_ns, (uint64_t)written_s * 1000000000u);
    return true;
}

int takeover_import(const char *path, struct flow *flows, size_t n, uint64_t now_ms,
                    char err[ERR_MAX])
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
    while (code == SQLITE_OK || code == SQLITE_ROW) {
        code = sqlite3_step(row);
        files += code == SQLITE_ROW && import_row(row, flows, n, now_ms);
    }
    if (code != SQLITE_DONE) {
        err_set(err, "%s", db != NULL ? sqlite3_errmsg(db) : sqlite3_errstr(code));
        files = -1;
    }
    sqlite3_finalize(row);
    sqlite3_close(db);
    return files;
}
