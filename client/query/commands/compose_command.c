/* compose_command.c: for `sluice query` and `sluice stream columns`, which cannot ask DuckDB themselves.
 *
 *   sluice-query complete [ENDPOINTS]         a packed Query comes in, and goes out as workers can run it (compose.h)
 *   sluice-query columns STREAM [ENDPOINTS]   the same with StreamColumns: their types are checked, or the stream's are found
 *                                             if there are none */
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client/query/shell/columns.h"
#include "client/query/commands/command.h"
#include "client/query/shell/compose.h"
#include "client/query/shell/session.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { QUESTION_MAX = 16 << 20 };
static const uint64_t MEMORY = 512 << 20;

static int failed(const char *why)
{
    fprintf(stderr, "sluice: %s\n", why);
    return 1;
}

static ProtobufCMessage *read_question(const ProtobufCMessageDescriptor *kind)
{
    uint8_t *data = xmalloc(QUESTION_MAX);
    size_t n = fread(data, 1, QUESTION_MAX, stdin);
    ProtobufCMessage *m = protobuf_c_message_unpack(kind, NULL, n, data);
    free(data);
    return m;
}

static int write_answer(const ProtobufCMessage *m)
{
    size_t n = protobuf_c_message_get_packed_size(m);
    uint8_t *data = xmalloc(n + 1);
    protobuf_c_message_pack(m, data);
    bool ok = fwrite(data, 1, n, stdout) == n && fflush(stdout) == 0;
    free(data);
    return ok ? 0 : failed("the answer cannot be written");
}

static bool open(struct session *s, const char *endpoints)
{
    char why[ERR_MAX];
    struct sluice_client_options client = {.endpoints = endpoints,
                                           .agent = "sluice-query/" SLUICE_VERSION};
    sluice_client_environment(&client);
    const struct session_options o = {.client = &client, .memory_max = MEMORY};
    return session_open(s, &o, why) || failed(why) == 0;
}

int command_complete(int n, char **words)
{
    struct session s;
    char why[ERR_MAX];
    Sluice__Query *q = (Sluice__Query *)read_question(&sluice__query__descriptor);
    if (q == NULL || !open(&s, n > 0 ? words[0] : NULL)) {
        return q == NULL ? failed("this is no query") : 1;
    }
    int status = compose_query(&s.streams, q, why) ? write_answer(&q->base) : failed(why);
    sluice__query__free_unpacked(q, NULL);
    session_close(&s);
    return status;
}

/* What the stream tells of each record has its names everywhere. */
static bool names_are_free(const Sluice__StreamColumns *c, char why[ERR_MAX])
{
    for (size_t i = 0; i < c->n_columns; i++) {
        for (size_t k = 0; k < STREAM_COLUMNS; k++) {
            const char *name = c->columns[i]->name;
            if (strcasecmp(name, stream_columns[k]) == 0) {
                return err_fail(
                    why,
                    "each stream has a column %s of its own. Call the member of that name "
                    "otherwise: %s_2 %.100s '$.%s'",
                    name, name, c->columns[i]->type, name);
            }
        }
    }
    return true;
}

int command_columns(int n, char **words)
{
    struct session s;
    char why[ERR_MAX] = "";
    bool empty = false;
    Sluice__StreamColumns *c =
        (Sluice__StreamColumns *)read_question(&sluice__stream_columns__descriptor);
    if (c == NULL || !open(&s, n > 1 ? words[1] : NULL)) {
        return c == NULL ? failed("these are no columns") : 1;
    }
    if (c->n_columns == 0) {
        sluice__stream_columns__free_unpacked(c, NULL);
        s.streams.undeclared = true; /* what was declared before is to be replaced */
        c = columns_of(&s.streams, words[0], &empty, why);
    }
    Sluice__StreamColumns *copy = c != NULL && names_are_free(c, why) ? columns_copy(c) : NULL;
    struct declared *declared = copy != NULL ? declared_open(s.duckdb, copy, why) : NULL;
    int status = declared == NULL ? failed(why[0] != '\0' ? why : "there is no such stream")
                 : empty ? failed("the stream has no records yet that would tell its columns")
                         : write_answer(&c->base);
    declared_close(s.duckdb, declared);
    if (c != NULL) {
        sluice__stream_columns__free_unpacked(c, NULL);
    }
    session_close(&s);
    return status;
}
