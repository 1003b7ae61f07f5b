/* convert_command.c: sluice-query convert: one Parquet object for a worker's delivery.
 *
 * The process may run as another user than the worker, so it shares no files with it. Numbers have
 * four bytes, the lowest first.
 *
 *   input   the length of a packed DeliveryObjects; that message, for its compression and columns;
 *           then a JSON object on each line, until the input ends
 *   output  the number of rows that do not fit their columns; the index of each, ascending; then
 *           the Parquet object, which leaves those rows out
 *
 * Exit status 0, or 1 with the reason on the standard error. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "client/query/commands/command.h"
#include "client/query/engine/lockdown.h"
#include "client/query/db/parquet.h"
#include "proto/base.h"
#include "proto/util/cursor.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

enum { MEMORY_MAX = 1 << 30, FORMAT_BYTES_MAX = 4 << 20, CHUNK_BYTES = 64 << 10 };

/* A file in memory. DuckDB opens it by its path, which Landlock allows for such files. */
struct memory_file {
    FILE *stream;
    char path[32];
};

static bool memory_file_open(struct memory_file *f, char err[ERR_MAX])
{
    int fd = memfd_create("parquet", MFD_CLOEXEC);
    f->stream = fd >= 0 ? fdopen(fd, "r+") : NULL;
    if (f->stream == NULL) {
        snprintf(err, 512, "cannot create a file in memory: %s", strerror(errno));
    }
    snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", fd);
    return f->stream != NULL;
}

static bool stream_copy(FILE *from, FILE *to, char err[ERR_MAX])
{
    char chunk[CHUNK_BYTES];
    size_t n;
    while ((n = fread(chunk, 1, sizeof chunk, from)) > 0 && fwrite(chunk, 1, n, to) == n) {
    }
    bool ok = n == 0 && !ferror(from) && fflush(to) == 0;
    if (!ok) {
        snprintf(err, 512, "cannot copy the rows or the object: %s", strerror(errno));
    }
    return ok;
}

/* Returns NULL if the input does not begin with a packed DeliveryObjects. */
static Sluice__DeliveryObjects *format_read(void)
{
    uint8_t head[4];
    if (fread(head, 1, sizeof head, stdin) != sizeof head || get_u32(head) > FORMAT_BYTES_MAX) {
        return NULL;
    }
    size_t n = get_u32(head);
    uint8_t *packed = xmalloc(n + 1);
    Sluice__DeliveryObjects *m =
        fread(packed, 1, n, stdin) == n ? sluice__delivery_objects__unpack(NULL, n, packed) : NULL;
    free(packed);
    return m;
}

static const char *compression_name(Sluice__DeliveryObjects__Compression compression)
{
    switch (compression) {
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP:
        return "gzip";
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD:
        return "zstd";
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__SNAPPY:
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__HADOOP_SNAPPY:
        return "snappy";
    default:
        return "uncompressed";
    }
}

static void refused_add(int64_t row, void *user)
{
    uint8_t index[4];
    put_u32(index, (uint32_t)row);
    out_append(user, index, sizeof index);
}

static bool convert_rows(struct duckdb *d, const struct memory_file *rows,
                         const struct memory_file *object, char err[ERR_MAX])
{
    Sluice__DeliveryObjects *format = format_read();
    if (format == NULL) {
        snprintf(err, 512, "the command 'convert' is for sluice-worker, which supplies its input");
        return false;
    }
    struct parquet_column *columns = xcalloc(format->n_columns + 1, sizeof *columns);
    for (size_t i = 0; i < format->n_columns; i++) {
        columns[i] = (struct parquet_column){.name = format->columns[i]->name,
                                             .type = format->columns[i]->type,
                                             .path = format->columns[i]->path};
    }
    struct out_buffer head = {0};
    refused_add(0, &head); /* space for the count */
    const struct parquet_options o = {.rows = rows->path,
                                      .to = object->path,
                                      .in_place = true,
                                      .compression = compression_name(format->compression),
                                      .columns = columns,
                                      .n_columns = format->n_columns,
                                      .refused = refused_add,
                                      .user = &head};
    bool ok = stream_copy(stdin, rows->stream, err) && parquet_write(d, &o, err);
    put_u32(head.data, (uint32_t)(head.len / 4 - 1));
    ok = ok && fwrite(head.data, 1, head.len, stdout) == head.len &&
         stream_copy(object->stream, stdout, err);
    out_free(&head);
    free(columns);
    sluice__delivery_objects__free_unpacked(format, NULL);
    return ok;
}

int command_convert(bool unprotected)
{
    char err[ERR_MAX] = "";
    struct memory_file rows, object;
    /* With one thread the rows keep their order, so the same rows give the same bytes. */
    struct duckdb *d = duckdb_start(MEMORY_MAX, 1, err);
    bool ok = d != NULL && memory_file_open(&rows, err) && memory_file_open(&object, err) &&
              (unprotected || lockdown_enter_converting(err)) &&
              duckdb_run(d, "SET temp_directory = ''", err) && convert_rows(d, &rows, &object, err);
    if (!ok) {
        fprintf(stderr, "sluice-query: %s\n", err);
    }
    if (d != NULL) {
        duckdb_end(d);
    }
    return ok ? 0 : 1;
}
