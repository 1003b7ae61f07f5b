/* table_load.c: see table_load.h. */
#include "client/worker/queries/table_load.h"

#include <archive.h>
#include <archive_entry.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/remote/s3.h"
#include "client/worker/delivery/database.h"
#include "client/worker/delivery/fate.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/csv.h"
#include "proto/util/err.h"

enum {
    ROWS = 2000,      /* that are fetched at once */
    OBJECT_MS = 20000 /* a query that stops waits for it */
};

static const char too_large[] = "it has more than 64 MiB, which is the most for a table";

/* ---- gzip --------------------------------------------------------------------------------------- */

static bool unpack(struct archive *a, uint8_t *out, size_t *len)
{
    struct archive_entry *e;
    bool ok = archive_read_next_header(a, &e) == ARCHIVE_OK;
    la_ssize_t n = 0;
    while (ok && *len <= TABLE_BYTES_MAX &&
           (n = archive_read_data(a, out + *len, TABLE_BYTES_MAX + 1 - *len)) > 0) {
        *len += (size_t)n;
    }
    return ok && n >= 0;
}

bool table_unpack(uint8_t **data, size_t *len, char why[ERR_MAX])
{
    if (*len < 2 || (*data)[0] != 0x1f || (*data)[1] != 0x8b) {
        return true;
    }
    struct archive *a = archive_read_new();
    uint8_t *out = xmalloc(TABLE_BYTES_MAX + 1); /* of which what is not used is never touched */
    size_t n = 0;
    bool ok = a != NULL && archive_read_support_filter_gzip(a) == ARCHIVE_OK &&
              archive_read_support_format_raw(a) == ARCHIVE_OK &&
              archive_read_open_memory(a, *data, *len) == ARCHIVE_OK && unpack(a, out, &n);
    if (!ok) {
        const char *error = a != NULL ? archive_error_string(a) : NULL;
        err_set(why, "it cannot be unpacked: %.200s", error != NULL ? error : "no memory");
    } else if (n > TABLE_BYTES_MAX) {
        err_set(why, "%s", too_large);
        ok = false;
    }
    archive_read_free(a);
    if (!ok) {
        free(out);
        return false;
    }
    free(*data);
    *data = xrealloc(out, n + 1);
    *len = n;
    return true;
}

/* ---- S3 ----------------------------------------------------------------------------------------- */

static bool load_object(const Sluice__QueryTable *t, const Sluice__Connection *c, uint8_t **data,
                        size_t *len, char why[ERR_MAX])
{
    struct remote_options o = fate_remote(c);
    const char *wrong = "";
    struct s3 *s;
    o.timeout_ms = OBJECT_MS;
    struct s3_why refused = {.code = ""};
    if (s3_open(&o, &s, &wrong) != 0) {
        return err_fail(why, "connection '%.60s': %.180s", c->name, wrong);
    }
    int code = s3_get(s, t->bucket, t->object, TABLE_BYTES_MAX, data, len, &refused);
    s3_close(s);
    if (code == SLUICE_E_TOO_LARGE) {
        err_set(why, "%s", too_large);
    } else if (code != 0) {
        err_set(why, "%.60s: %.180s", refused.code, refused.message);
    }
    return code == 0;
}

/* ---- PostgreSQL --------------------------------------------------------------------------------- */

static void put_field(FILE *to, const char *text, bool quoted)
{
    if (!quoted) {
        return; /* NULL: nothing, where an empty text has quotes */
    }
    quoted_write(byte_writer_file(to), text, strlen(text), '"');
}

static void put_rows(FILE *to, const PGresult *r, const Sluice__QueryTable *t, bool head)
{
    int columns = PQnfields(r);
    const char *separator = t->separator[0] != '\0' ? t->separator : ",";
    if (t->format == SLUICE__QUERY_FORMAT__QUERY_JSON) {
        for (int i = 0; i < PQntuples(r); i++) {
            fprintf(to, "%s\n", PQgetvalue(r, i, 0));
        }
        return;
    }
    for (int i = head ? -1 : 0; i < PQntuples(r); i++) {
        for (int k = 0; k < columns; k++) {
            if (k > 0) {
                fputs(separator, to);
            }
            put_field(to, i < 0 ? PQfname(r, k) : PQgetvalue(r, i, k),
                      i < 0 || !PQgetisnull(r, i, k));
        }
        fputc('\n', to);
    }
}

/* A cursor takes a SELECT and nothing else, and one that reads only. Lines of JSON are the server's own work. */
static char *declare_cursor(const Sluice__QueryTable *t)
{
    size_t n = strlen(t->sql);
    while (n > 0 && strchr("; \t\r\n", t->sql[n - 1]) != NULL) {
        n--;
    }
    bool json = t->format == SLUICE__QUERY_FORMAT__QUERY_JSON;
    char *sql = NULL;
    sluice_assert(asprintf(&sql, "DECLARE sluice NO SCROLL CURSOR FOR %s%.*s%s",
                           json ? "SELECT row_to_json(sluice_row) FROM (" : "", (int)n, t->sql,
                           json ? "\n) AS sluice_row" : "") > 0);
    return sql;
}

static bool select_rows(struct database_use *u, const Sluice__QueryTable *t, FILE *to,
                        char why[ERR_MAX])
{
    char *declare = declare_cursor(t), fetch[64];
    snprintf(fetch, sizeof fetch, "FETCH %d FROM sluice", ROWS);
    bool ok = database_run(u, "BEGIN READ ONLY") && database_run(u, declare), head = true;
    free(declare);
    for (int n = ROWS; ok && n == ROWS; head = false) {
        PGresult *r = database_do(u, fetch, 0, NULL);
        ok = r != NULL;
        if (ok) {
            n = PQntuples(r);
            put_rows(to, r, t, head);
        }
        PQclear(r);
        if (ok && ftello(to) > TABLE_BYTES_MAX) {
            err_set(why, "%s", too_large);
            database_run(u, "ROLLBACK");
            return false;
        }
    }
    if (!ok) {
        err_set(why, "%s", u->trouble);
    }
    if (!u->lost) {
        database_run(u, "ROLLBACK");
    }
    return ok;
}

static bool load_rows(const Sluice__QueryTable *t, const Sluice__Connection *c,
                      const atomic_bool *cancel, uint8_t **data, size_t *len, char why[ERR_MAX])
{
    struct database *d = database_open(c, why);
    struct database_use u;
    if (d == NULL) {
        return false;
    }
    char *text = NULL;
    bool ok = database_begin(d, cancel, &u);
    if (ok) {
        FILE *to = open_memstream(&text, len);
        sluice_assert(to != NULL);
        ok = select_rows(&u, t, to, why);
        fclose(to);
        database_end(&u);
    } else {
        err_set(why, "%s", u.trouble);
    }
    database_close(d);
    if (!ok) {
        free(text);
        text = NULL;
    }
    *data = (uint8_t *)text;
    return ok;
}

/* ---- all of them -------------------------------------------------------------------------------- */

static const Sluice__Connection *connection(const Sluice__JobTaskReply *task, const char *name)
{
    const struct sink_options all = {.connections =
                                         (const Sluice__Connection *const *)task->connections,
                                     .n_connections = task->n_connections};
    return sink_connection(&all, name);
}

bool table_load(const Sluice__QueryTable *t, const Sluice__JobTaskReply *task,
                const atomic_bool *cancel, uint8_t **data, size_t *len, char why[ERR_MAX])
{
    bool ok;
    const Sluice__Connection *c = connection(task, t->connection);
    *data = NULL;
    *len = 0;
    if (t->data.len > 0) {
        *len = t->data.len;
        *data = xmalloc(*len + 1);
        memcpy(*data, t->data.data, *len);
        ok = true;
    } else if (c == NULL) {
        err_set(why, "there is no connection '%.100s': sluice connection create", t->connection);
        ok = false;
    } else if (t->sql[0] != '\0') {
        return load_rows(t, c, cancel, data, len, why);
    } else {
        ok = load_object(t, c, data, len, why);
    }
    if (ok && !table_unpack(data, len, why)) {
        free(*data);
        *data = NULL;
        ok = false;
    }
    return ok;
}
