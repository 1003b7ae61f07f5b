/* show_tables.c: see show_tables.h. */
#include "client/query/shell/show_tables.h"

#include <stdlib.h>

#include "client/query/db/sql.h"
#include "client/query/plan/script.h"
#include "proto/util/strbuf.h"

static int fetch_stream_names(struct sluice *handle, struct strbuf *names)
{
    char after[SCRIPT_NAME_MAX] = "";
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    m.after = after;
    for (bool more = true; more;) {
        ProtobufCMessage *reply;
        int code = sluice_request(handle, FRAME_STREAM_LIST, &m.base, NULL, &reply);
        if (code != 0) {
            return code;
        }
        const Sluice__StreamListReply *r = (const Sluice__StreamListReply *)reply;
        for (size_t i = 0; i < r->n_streams; i++) {
            strbuf_printf(names, "%s\n", r->streams[i]->name);
            snprintf(after, sizeof after, "%s", r->streams[i]->name);
        }
        more = r->more && r->n_streams > 0;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return 0;
}

char *show_tables_list_streams(struct streams *s, char err[ERR_MAX])
{
    struct strbuf names = {0};
    struct sluice *handle;
    int code = streams_acquire_connection(s, &handle);
    if (code == 0) {
        code = fetch_stream_names(handle, &names);
        streams_release_connection(s, handle);
    }
    if (code != 0) {
        strbuf_free(&names);
        err_set(err, "cannot list the streams: %s", sluice_error_text(code));
        return NULL;
    }
    return strbuf_detach(&names);
}

bool show_tables_matches(const char *statement)
{
    struct script_token t;
    return script_next(&statement, &t) && script_is(&t, "show") && script_next(&statement, &t) &&
           (script_is(&t, "tables") || script_is(&t, "streams") || script_is(&t, "topics")) &&
           script_next(&statement, &t) && (t.kind == SCRIPT_END || script_is(&t, ";"));
}

char *show_tables_build_query(struct streams *s, char err[ERR_MAX])
{
    char *names = show_tables_list_streams(s, err);
    if (names == NULL) {
        return NULL;
    }
    struct sql *sql =
        sql_statement("SELECT name FROM (SELECT unnest(string_split(%L, chr(10))) AS name UNION "
                      "SELECT name FROM (SHOW TABLES)) WHERE name <> '' ORDER BY name",
                      names);
    fclose(sql->out);
    free(names);
    return sql->text;
}
