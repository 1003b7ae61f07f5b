/* compose_command.c: helpers for `sluice query` and `sluice stream columns`, which do not embed
 * DuckDB. Both read a packed message from standard input and write one to standard output.
 *
 * - `sluice-query complete [ENDPOINTS]` completes a Query so that workers can run it (compose.h).
 * - `sluice-query columns STREAM [ENDPOINTS]` validates the types in a StreamColumns or, if it is
 *   empty, infers the columns from the stream. */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client/query/shell/columns.h"
#include "client/query/commands/command.h"
#include "client/query/shell/compose.h"
#include "client/query/shell/session.h"
#include "proto/base.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "proto/version.h"

enum { REQUEST_MAX = 16 << 20 };
static const uint64_t MEMORY = 512 << 20;

static int print_error(const char *err)
{
    fprintf(stderr, "sluice: %s\n", err);
    return 1;
}

static ProtobufCMessage *read_request(const ProtobufCMessageDescriptor *kind)
{
    uint8_t *data = xmalloc(REQUEST_MAX);
    size_t n = fread(data, 1, REQUEST_MAX, stdin);
    ProtobufCMessage *m = protobuf_c_message_unpack(kind, NULL, n, data);
    free(data);
    return m;
}

static int write_reply(const ProtobufCMessage *m)
{
    size_t n;
    uint8_t *data = message_pack(m, &n);
    bool ok = fwrite(data, 1, n, stdout) == n && fflush(stdout) == 0;
    free(data);
    return ok ? 0 : print_error("cannot write the result");
}

static bool open_session(struct sql_session *s, const char *endpoints)
{
    char err[ERR_MAX];
    struct sluice_client_options client = {.endpoints = endpoints,
                                           .agent = "sluice-query/" SLUICE_VERSION};
    sluice_client_environment(&client);
    const struct session_options o = {.client = &client, .memory_max = MEMORY};
    return session_open(s, &o, err) || print_error(err) == 0;
}

int command_complete(int n, char **args)
{
    struct sql_session s;
    char notice[ERR_MAX], err[ERR_MAX];
    Sluice__Query *q = (Sluice__Query *)read_request(&sluice__query__descriptor);
    if (q == NULL || !open_session(&s, n > 0 ? args[0] : NULL)) {
        return q == NULL ? print_error("the input is not a valid query message") : 1;
    }
    bool ok = compose_query(&s.streams, q, notice, err);
    if (ok && notice[0] != '\0') {
        fprintf(stderr, "sluice: %s\n", notice);
    }
    int status = ok ? write_reply(&q->base) : print_error(err);
    sluice__query__free_unpacked(q, NULL);
    session_close(&s);
    return status;
}

/* Checks that no declared column has the name of a built-in stream column. Returns false and fills
 * err if one does. */
static bool check_reserved_names(const Sluice__StreamColumns *c, char err[ERR_MAX])
{
    for (size_t i = 0; i < c->n_columns; i++) {
        for (size_t k = 0; k < STREAM_COLUMNS; k++) {
            const char *name = c->columns[i]->name;
            if (strcasecmp(name, stream_columns[k]) == 0) {
                return err_fail(err,
                                "the column name %s is reserved for a built-in column. Declare the "
                                "field under another name: %s_2 %.100s '$.%s'",
                                name, name, c->columns[i]->type, name);
            }
        }
    }
    return true;
}

int command_columns(int n, char **args)
{
    struct sql_session s;
    char err[ERR_MAX] = "";
    bool empty = false;
    Sluice__StreamColumns *c =
        (Sluice__StreamColumns *)read_request(&sluice__stream_columns__descriptor);
    if (c == NULL || !open_session(&s, n > 1 ? args[1] : NULL)) {
        return c == NULL ? print_error("the input is not a valid column list") : 1;
    }
    if (c->n_columns == 0) {
        sluice__stream_columns__free_unpacked(c, NULL);
        /* ignore the declared columns, which are being replaced */
        s.streams.ignore_declared = true;
        c = columns_for_stream(&s.streams, args[0], &empty, err);
        while (c != NULL && c->n_columns > 0 && c->columns[c->n_columns - 1]->path[0] == '[') {
            sluice__query_column__free_unpacked(c->columns[--c->n_columns], NULL); /* of a change */
        }
    }
    if (c != NULL) {
        columns_clear_inferred(c->columns, c->n_columns); /* they become a declaration */
    }
    Sluice__StreamColumns *copy =
        c != NULL && check_reserved_names(c, err) ? message_clone(&c->base) : NULL;
    struct declared_columns *declared = copy != NULL ? declared_open(s.duckdb, copy, err) : NULL;
    int status = declared == NULL ? print_error(err[0] != '\0' ? err : "there is no such stream")
                 : empty ? print_error("cannot infer columns: the stream has no records yet")
                         : write_reply(&c->base);
    declared_close(s.duckdb, declared);
    if (c != NULL) {
        sluice__stream_columns__free_unpacked(c, NULL);
    }
    session_close(&s);
    return status;
}
