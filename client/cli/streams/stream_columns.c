/* sluice stream columns: shows or declares the columns of a stream's records, for `sluice sql` and
 * continuous queries. */
#include "client/cli/sql/query_program.h"
#include "client/common/column_text.h"
#include "proto/util/err.h"

static int fetch_columns(struct cli *c, Sluice__StreamReply **reply)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.columns = true;
    return cli_request(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, reply);
}

static int print_columns(struct cli *c, const Sluice__StreamColumns *all)
{
    static const Sluice__StreamColumns none = SLUICE__STREAM_COLUMNS__INIT;
    struct cli_table t = {.columns = 3};
    json_t *list = json_array();
    all = all != NULL ? all : &none;
    cli_table_cell(&t, "NAME");
    cli_table_cell(&t, "TYPE");
    cli_table_cell(&t, "PATH");
    for (size_t i = 0; i < all->n_columns; i++) {
        const Sluice__QueryColumn *x = all->columns[i];
        json_array_append_new(
            list, json_pack("{s:s, s:s, s:s}", "name", x->name, "type", x->type, "path", x->path));
        cli_table_cell(&t, "%s", x->name);
        cli_table_cell(&t, "%s", x->type);
        cli_table_cell(&t, "%s", x->path);
    }
    if (!c->json && all->n_columns == 0) {
        fprintf(stderr, "%s has no declared columns: SQL infers them from the newest records\n",
                c->words[0]);
        cli_table_free(&t);
        json_decref(list);
        return CLI_DONE;
    }
    return cli_print_list(c, list, &t);
}

static int store_columns(struct cli *c, Sluice__StreamColumns *declared)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    Sluice__StreamReply *reply;
    m.name = (char *)(uintptr_t)c->words[0];
    m.columns = declared;
    int status = cli_request(c, FRAME_STREAM_UPDATE, &m.base, NULL, &reply);
    if (status == CLI_DONE) {
        cli_free(reply);
    }
    return status;
}

/* Runs sluice-query to validate the column types with DuckDB, or to infer the columns if none are
 * given. Returns the exit status. */
static int resolve_columns(struct cli *c, const Sluice__StreamColumns *wanted,
                           Sluice__StreamColumns **out)
{
    const char *arguments[] = {"sluice-query", "columns", c->words[0], c->endpoints, NULL};
    return query_program_call(arguments, &wanted->base, &sluice__stream_columns__descriptor, out);
}

static int run_columns(struct cli *c)
{
    char err[ERR_MAX];
    bool infer = cli_flag(c, "infer"), clear = cli_flag(c, "clear"), given = c->n_words == 2;
    Sluice__StreamColumns none = SLUICE__STREAM_COLUMNS__INIT, *wanted = NULL, *all = NULL;
    Sluice__StreamReply *reply;
    if (infer + clear + given > 1) {
        return cli_usage(c, "use only one of COLUMNS, --infer and --clear");
    }
    if (infer + clear + given == 0) {
        int status = fetch_columns(c, &reply);
        if (status == CLI_DONE) {
            status = print_columns(c, reply->stream->columns);
            cli_free(reply);
        }
        return status;
    }
    if (given && (wanted = column_text_read(c->words[1], err)) == NULL) {
        return cli_usage(c, "%s", err);
    }
    int status = clear ? CLI_DONE : resolve_columns(c, wanted != NULL ? wanted : &none, &all);
    status = status == CLI_DONE ? store_columns(c, clear ? &none : all) : status;
    if (status == CLI_DONE) {
        status = print_columns(c, all);
    }
    cli_free(wanted);
    cli_free(all);
    return status;
}

const struct cli_command cli_stream_columns = {
    "stream",
    "columns",
    "NAME [COLUMNS]",
    1,
    2,
    "Show or declare a stream's SQL columns. COLUMNS is a list such as 'id BIGINT, price DOUBLE'. "
    "If no columns are declared, they are inferred from the newest records.",
    {{"infer", NULL, "declare the columns inferred from the newest records"},
     {"clear", NULL, "remove the declaration"}},
    run_columns};
