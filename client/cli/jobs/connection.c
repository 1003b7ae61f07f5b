/* sluice connection create|list|describe|update|delete: manages connections, the named addresses
 * and secrets that jobs use.
 *
 * A secret is never passed on the command line, where every user of the machine could read it. */
#include "client/cli/cli.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/printable.h"
#include "client/cli/request_busy.h"
#include "proto/connection.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/s3_auth.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "proto/util/str.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define CHANGE(name) SLUICE__CONNECTION_CHANGE__CHANGE__##name
#define TLS(name) SLUICE__CONNECTION__TLS__##name
#define SECRET_VARIABLE CLI_SECRET_VARIABLE

enum { UPDATE_ATTEMPTS_MAX = 100, UNCHANGED_READS_MAX = 20, LAG_WAIT_MS = 100 };

/* Reads the connection's secret from --secret-file or the environment, or, if `interactive`, from
 * the terminal. Prints an error and returns NULL on failure. */
static char *read_secret(struct cli *c, bool interactive)
{
    char prompt[200];
    snprintf(prompt, sizeof prompt,
             "secret for connection '%.100s' (input is hidden; leave empty for none)", c->words[0]);
    return cli_secret(c, "secret-file", interactive ? prompt : NULL);
}

/* ---- output ---- */

static const struct {
    const char *name, *description;
} securities[] = {
    [CONNECTION_PLAIN] = {"off", "off"},
    [CONNECTION_OPTIONAL] = {"optional", "if the server offers it; the server is not verified"},
    [CONNECTION_UNVERIFIED] = {"unverified", "required; the server is not verified"},
    [CONNECTION_CHAIN_ONLY] = {"chain-only", "required; the server's host name is not verified"},
    [CONNECTION_VERIFIED] = {"verified", "required; the server is verified"},
};

/* Returns the connection's warning, or "". Older nodes send none, so it may be in `buffer`. */
static const char *get_warning(const Sluice__Connection *x, char buffer[CONNECTION_WARNING_MAX])
{
    connection_format_warning(x, true, buffer);
    return x->warning[0] != '\0' ? x->warning : buffer;
}

static void print_warning(const Sluice__Connection *x)
{
    char buffer[CONNECTION_WARNING_MAX];
    const char *warning = get_warning(x, buffer);
    if (warning[0] != '\0') {
        cli_print_diagnostic("warning: %s", warning);
    }
}

static json_t *connection_to_json(const Sluice__Connection *x)
{
    char created[32], updated[32], warning[CONNECTION_WARNING_MAX];
    cli_time_text(x->created_ms, created);
    cli_time_text(x->updated_ms, updated);
    json_t *o = json_pack("{s:s, s:s, s:s, s:s, s:s, s:b, s:b, s:s, s:s, s:s, s:s, s:s}", "name",
                          x->name, "kind", connection_noun(x->kind), "address", x->address, "user",
                          x->user, "region", x->region, "default", x->by_default, "own_authorities",
                          x->ca[0] != '\0', "created", created, "updated", updated, "tls",
                          securities[connection_get_security(x)].name, "warning",
                          get_warning(x, warning), "auth", x->auth);
    if (x->kind == SLUICE__CONNECTION__KIND__ICEBERG) {
        json_object_update_new(o, json_pack("{s:s, s:s, s:s, s:s}", "warehouse", x->warehouse,
                                            "oauth_url", x->oauth_url, "oauth_scope",
                                            x->oauth_scope, "store_credentials",
                                            x->store_credentials != 0 ? "catalog" : "connection"));
    }
    return o;
}

static void print_connection(const Sluice__Connection *x)
{
    char created[32], updated[32];
    cli_time_text(x->created_ms, created);
    cli_time_text(x->updated_ms, updated);
    printf("name      %s\nkind      %s%s\n", x->name, connection_noun(x->kind),
           x->by_default ? ", the default" : "");
    cli_print_line("address   %s", x->address);
    const char *const optional[][2] = {{"user", x->user},           {"auth", x->auth},
                                       {"region", x->region},       {"warehouse", x->warehouse},
                                       {"oauth-url", x->oauth_url}, {"scope", x->oauth_scope}};
    for (size_t i = 0; i < ARRAY_LEN(optional); i++) {
        if (optional[i][1][0] != '\0') {
            cli_print_line("%-9s %s", optional[i][0], optional[i][1]);
        }
    }
    if (x->store_credentials != 0) {
        printf("store     with the credentials that the catalog vends\n");
    }
    printf("tls       %s%s\n", securities[connection_get_security(x)].description,
           x->tls == TLS(NO_VERIFY) ? " (--no-verify)" : "");
    if (x->ca[0] != '\0') {
        printf("ca        custom CA certificates\n");
    }
    printf("created   %s\nupdated   %s\n", created, updated);
    fflush(stdout);
    print_warning(x);
}

/* ---- list and describe ---- */

/* Fetches one connection, or all if `name` is empty. Returns 0 and sets *reply (release with
 * cli_free), or returns the exit status. */
static int fetch_connections(struct cli *c, const char *name, Sluice__ConnectionListReply **reply)
{
    Sluice__ConnectionList m = SLUICE__CONNECTION_LIST__INIT;
    m.name = TEXT(name);
    int status = cli_request(c, FRAME_CONNECTION_LIST, &m.base, NULL, reply);
    if (status == CLI_DONE && name[0] != '\0' && (*reply)->n_connections == 0) {
        cli_free(*reply);
        status = cli_error("the node's reply contains no connection");
    }
    return status;
}

static int run_list(struct cli *c)
{
    static const char *const titles[] = {"NAME", "KIND", "ADDRESS", "USER"};
    Sluice__ConnectionListReply *reply;
    int status = fetch_connections(c, "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *all = json_array();
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    for (size_t i = 0; i < reply->n_connections; i++) {
        const Sluice__Connection *x = reply->connections[i];
        json_array_append_new(all, connection_to_json(x));
        cli_table_cell(&t, "%s", x->name);
        cli_table_cell(&t, "%s%s", connection_noun(x->kind), x->by_default ? " (default)" : "");
        cli_table_cell(&t, "%s", x->address);
        cli_table_cell(&t, "%s", x->user);
    }
    status = cli_print_list(c, all, &t);
    fflush(stdout);
    for (size_t i = 0; i < reply->n_connections && !c->json; i++) {
        print_warning(reply->connections[i]);
    }
    cli_free(reply);
    return status;
}

const struct cli_command cli_connection_list = {
    "connection",     "list",  "", 0, 0, "List the connections. Secrets are never shown.",
    {{.name = NULL}}, run_list};

static int run_describe(struct cli *c)
{
    Sluice__ConnectionListReply *reply;
    int status = fetch_connections(c, c->words[0], &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(connection_to_json(reply->connections[0]));
    } else {
        print_connection(reply->connections[0]);
    }
    cli_free(reply);
    return CLI_DONE;
}

const struct cli_command cli_connection_describe = {
    "connection",     "describe",  "NAME", 1, 1, "Show a connection, without its secret.",
    {{.name = NULL}}, run_describe};

/* ---- create, update and delete ---- */

/* Prints the result of a change, and frees the reply. */
static int print_change(struct cli *c, Sluice__ConnectionChange__Change what,
                        const Sluice__Connection *x, Sluice__ConnectionReply *reply)
{
    const char *done = what == CHANGE(CREATE)   ? "created"
                       : what == CHANGE(UPDATE) ? "updated"
                                                : "deleted";
    if (!c->json) {
        fprintf(stderr, "%s connection %s\n", done, x->name);
        print_warning(reply->connection);
    } else if (what == CHANGE(DELETE)) {
        cli_print_json(json_pack("{s:s}", "deleted", x->name));
    } else {
        cli_print_json(connection_to_json(reply->connection));
    }
    cli_free(reply);
    return CLI_DONE;
}

/* `version` is that of the stored connection, or 0. */
static int send_change(struct cli *c, Sluice__ConnectionChange__Change what, Sluice__Connection *x,
                       uint64_t version)
{
    Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
    Sluice__ConnectionReply *reply;
    m.change = what;
    m.connection = x;
    m.version = version;
    int status = cli_request(c, FRAME_CONNECTION_CHANGE, &m.base, NULL, &reply);
    return status == CLI_DONE ? print_change(c, what, x, reply) : status;
}

/* Sets x->tls from --verify and --no-verify. Without them an opt-out ends when the address or the
 * CA certificates change. Returns false after printing a usage error. */
static bool apply_tls_options(struct cli *c, Sluice__Connection *x,
                              const Sluice__Connection *stored)
{
    bool verify = cli_flag(c, "verify"), no_verify = cli_flag(c, "no-verify");
    if (no_verify && (verify || cli_value(c, "ca") != NULL)) {
        cli_usage(c, "--no-verify cannot be combined with --verify or --ca");
        return false;
    }
    x->tls = no_verify ? TLS(NO_VERIFY) : verify ? TLS(VERIFY) : TLS(UNSET);
    x->tls = connection_choose_tls(stored, x);
    if (no_verify) {
        job_string_set(&x->ca, "", 0);
    }
    /* --verify also ends the use of the worker's credentials, for which a warning recommends it. */
    bool ends_warning = verify && stored != NULL && stored->warning[0] != '\0';
    if ((verify || no_verify) && !ends_warning &&
        connection_get_security(x) < CONNECTION_UNVERIFIED) {
        cli_usage(c,
                  "--%s requires an --address that enforces TLS: https://HOST or "
                  "HOST:PORT/DATABASE?sslmode=require",
                  verify ? "verify" : "no-verify");
        return false;
    }
    return true;
}

/* Applies the options to x. `stored` is NULL for a new connection. x owns its
 * strings, including the secret. Returns false after printing an error. */
static bool apply_options(struct cli *c, Sluice__Connection *x, const Sluice__Connection *stored)
{
    const bool is_new = stored == NULL;
    char err[ERR_MAX];
    job_string_set(&x->warning, "", 0);
    x->tls_by_default |= is_new;
    if (!cli_connection_apply_options(c, x, is_new) || !apply_tls_options(c, x, stored)) {
        return false;
    }
    if (!connection_ok(x, err) || !connection_check_security(x, err)) {
        cli_usage(c, "%s", err);
        return false;
    }
    if (s3_auth_get(x) == S3_AUTH_WORKER && cli_value(c, "secret-file") == NULL) {
        return true;
    }
    bool needs_new_secret =
        !is_new && (cli_value(c, "address") != NULL || connection_needs_secret(stored, x) != NULL);
    bool expects_secret = x->user[0] != '\0' || x->auth[0] != '\0' ||
                          !connection_kind_find(x->kind)->secret_needs_user;
    char *secret = read_secret(c, needs_new_secret || (is_new && expects_secret));
    if (secret == NULL) {
        return false;
    }
    job_string_set(&x->secret, secret, strlen(secret));
    str_free_secret(secret);
    if (is_new && x->user[0] != '\0' && x->secret[0] == '\0') {
        cli_usage(c,
                  "user '%s' requires a secret: use --secret-file, set " SECRET_VARIABLE
                  ", or enter it at a terminal",
                  x->user);
        return false;
    }
    return true;
}

static void free_connection(Sluice__Connection *x)
{
    if (x->secret[0] != '\0') {
        explicit_bzero(x->secret, strlen(x->secret));
    }
    cli_free(x);
}

static int run_create(struct cli *c)
{
    Sluice__Connection *x = job_message_create(&sluice__connection__descriptor);
    job_string_set(&x->name, c->words[0], strlen(c->words[0]));
    int status = apply_options(c, x, NULL) ? send_change(c, CHANGE(CREATE), x, 0) : CLI_USAGE;
    free_connection(x);
    return status;
}

/* Moves the update x from the version `read` to `current`: each setting that it leaves unchanged
 * gets the current value. The options cannot be applied again, since they may have read a pipe. */
static bool rebase_update(struct cli *c, Sluice__Connection *x, const Sluice__Connection *read,
                          const Sluice__Connection *current)
{
    const ProtobufCMessageDescriptor *d = x->base.descriptor;
    for (const ProtobufCFieldDescriptor *f = d->fields; f < d->fields + d->n_fields; f++) {
        char **own = (char **)((char *)x + f->offset);
        if (f->type == PROTOBUF_C_TYPE_STRING &&
            strcmp(*own, *(char *const *)((const char *)read + f->offset)) == 0) {
            const char *value = *(char *const *)((const char *)current + f->offset);
            job_string_set(own, value, strlen(value));
        }
    }
    x->kind = x->kind == read->kind ? current->kind : x->kind;
    x->by_default = x->by_default == read->by_default ? current->by_default : x->by_default;
    return apply_tls_options(c, x, current);
}

/* Sends the update x of the connection in *read, which it replaces after each conflict. */
static int send_update(struct cli *c, Sluice__Connection *x, Sluice__ConnectionListReply **read)
{
    unsigned unchanged = 0;
    for (unsigned attempt = 1; attempt < UPDATE_ATTEMPTS_MAX; attempt++) {
        Sluice__ConnectionChange m = SLUICE__CONNECTION_CHANGE__INIT;
        Sluice__ConnectionReply *reply;
        m.change = CHANGE(UPDATE);
        m.connection = x;
        m.version = (*read)->connections[0]->updated_ms;
        int status = cli_request_unless_refused(c, FRAME_CONNECTION_CHANGE, &m.base, &reply);
        if (status != CLI_REFUSED) {
            return status == CLI_DONE ? print_change(c, m.change, x, reply) : status;
        }
        Sluice__ConnectionListReply *current;
        status = fetch_connections(c, x->name, &current);
        if (status != CLI_DONE) {
            return status;
        }
        if (current->connections[0]->updated_ms <= m.version) {
            cli_free(current);
            if (++unchanged == UNCHANGED_READS_MAX) {
                break;
            }
            cli_sleep(c, LAG_WAIT_MS); /* the node may lag behind the controller's leader */
            continue;
        }
        bool valid = rebase_update(c, x, (*read)->connections[0], current->connections[0]);
        cli_free(*read);
        *read = current;
        if (!valid) {
            return CLI_USAGE;
        }
    }
    return send_change(c, CHANGE(UPDATE), x, (*read)->connections[0]->updated_ms);
}

static int run_update(struct cli *c)
{
    Sluice__ConnectionListReply *read;
    int status = fetch_connections(c, c->words[0], &read);
    if (status == CLI_DONE) {
        Sluice__Connection *x = message_clone(&read->connections[0]->base);
        status = apply_options(c, x, read->connections[0]) ? send_update(c, x, &read) : CLI_USAGE;
        free_connection(x);
        cli_free(read);
    }
    return status;
}

static int run_delete(struct cli *c)
{
    Sluice__Connection x = SLUICE__CONNECTION__INIT;
    x.name = TEXT(c->words[0]);
    return send_change(c, CHANGE(DELETE), &x, 0);
}

struct cli_command cli_connection_create = {
    "connection",
    "create",
    "NAME",
    1,
    1,
    "Store an external system's address and credentials. Jobs refer to the connection by name. The "
    "cluster encrypts the secret.",
    .run = run_create};
struct cli_command cli_connection_update = {
    "connection",
    "update",
    "NAME",
    1,
    1,
    "Update a connection. Omitted options, including the secret, keep their values. Deliveries "
    "pick up the change within seconds.",
    .run = run_update};
const struct cli_command cli_connection_delete = {
    "connection",     "delete",  "NAME", 1, 1, "Delete a connection that no job uses.",
    {{.name = NULL}}, run_delete};
