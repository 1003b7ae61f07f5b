/* report.c: what `sluice dev` prints when it is ready. */
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "client/cli/dev/cluster.h"
#include "client/cli/dev/demo.h"
#include "proto/version.h"

/* Completes the host as the node does: an empty one is that of `bound`, the listener's address, and
 * a wildcard is the node's. */
static void kafka_address_format(const struct dev_options *o, const char *address,
                                 const char *bound, struct dev_addresses *a)
{
    const char *port = strrchr(address, ':'), *source = port == address ? bound : address;
    const char *end = strrchr(source, ':');
    if (port == NULL || end == NULL) {
        return;
    }
    char host[256];
    snprintf(host, sizeof host, "%.*s", (int)(end - source), source);
    struct dev_host numeric;
    bool is_numeric = dev_host_parse(host, &numeric);
    bool is_wildcard = host[0] == '\0' || (is_numeric && strcmp(numeric.name, numeric.local) != 0);
    snprintf(a->kafka, sizeof a->kafka, "%s%s",
             is_wildcard  ? o->advertised
             : is_numeric ? numeric.name
                          : host,
             port);
}

/* Finds the address of the listener DEFAULT, or else of the first one with an advertised address,
 * or else of the first one. */
static void kafka_address_find(const struct dev_cluster *d, struct dev_addresses *a)
{
    const struct dev_options *o = &d->options;
    struct dev_listener own = {.name = "DEFAULT"}, given;
    const char *preferred =
        dev_options_listener(o, "kafka-advertised-listeners", NULL, &given) ? given.name : NULL;
    a->kafka[0] = '\0';
    if (dev_address(d, o->advertised, DEV_PORT_KAFKA, own.address)[0] == '\0' &&
        !dev_options_listener(o, "kafka-listeners", "DEFAULT", &own) &&
        !dev_options_listener(o, "kafka-listeners", preferred, &own)) {
        return;
    }
    const char *address = dev_options_setting(o, "kafka-advertise", "");
    if (dev_options_listener(o, "kafka-advertised-listeners", own.name, &given)) {
        address = given.address;
    } else if (address[0] == '\0' || strcasecmp(own.name, "DEFAULT") != 0) {
        address = own.address;
    }
    kafka_address_format(o, address, own.address, a);
}

void dev_addresses_find(const struct dev_cluster *d, struct dev_addresses *a)
{
    const char *host = d->options.advertised;
    dev_url(d, host, DEV_PORT_CONSOLE, a->console);
    dev_url(d, host, DEV_PORT_KINESIS, a->kinesis);
    dev_address_list(d, host, DEV_PORT_NATIVE, a->native);
    if (d->n_nodes > 1) {
        dev_address_list(d, host, DEV_PORT_KAFKA, a->kafka);
    } else {
        kafka_address_find(d, a);
    }
}

static bool mode_is(const char *mode, const char *value)
{
    return strcmp(mode, value) == 0;
}

/* A path that is not valid UTF-8 is omitted. */
static json_t *report_json(const struct dev_cluster *d, const struct dev_addresses *a)
{
    /* clang-format off */
    return json_pack(
        "{s:s, s:s, s:s, s:o*, s:o*, s:o*, s:b, s:b, s:b, s:s*, s:s, s:b, s:b, s:i, s:o*, s:o*}",
        "console", a->console,
        "native", a->native,
        "kinesis", a->kinesis,
        "directory", json_string(d->directory.root),
        "logs", json_string(d->directory.logs),
        "files", json_string(d->directory.files),
        "worker", d->has_worker,
        "functions_sandboxed", mode_is(d->functions, "protected"),
        "sql_sandboxed", mode_is(d->queries, "protected"),
        "kafka", a->kafka[0] != '\0' ? a->kafka : NULL,
        "region", d->region,
        "functions", d->has_worker && !mode_is(d->functions, "off"),
        "sql", d->has_sql && !mode_is(d->queries, "off"),
        "pid", (int)getpid(),
        "ca", d->certificates[0] != '\0' ? json_string(d->ca) : NULL,
        "credentials", d->credentials[0] != '\0' ? json_string(d->credentials) : NULL);
    /* clang-format on */
}

/* Returns the subject of a sentence about the jobs that run without a sandbox, or NULL. */
static const char *unsandboxed_jobs(const struct dev_cluster *d)
{
    bool functions = d->has_worker && mode_is(d->functions, "unprotected");
    bool sql = d->has_sql && mode_is(d->queries, "unprotected");
    return functions && sql ? "Functions and SQL jobs"
           : functions      ? "Functions"
           : sql            ? "SQL jobs"
                            : NULL;
}

bool dev_admits_only_owner(const struct dev_cluster *d)
{
    return d->options.bind.loopback && !dev_options_auth(&d->options) &&
           unsandboxed_jobs(d) != NULL;
}

static void text_print(const struct dev_cluster *d, const struct dev_addresses *a)
{
    const char *no_kafka = d->options.ports[DEV_PORT_KAFKA].off
                               ? "off"
                               : "off: its port is in use; choose another with --kafka-port";
    printf("Sluice " SLUICE_VERSION " is ready. Press Ctrl-C to stop it.\n\n"
           "  Console      %s\n"
           "  Native API   %s\n"
           "  Kinesis API  %s\n"
           "  Kafka API    %s\n"
           "  Region       %s\n"
           "  Data         %s%s\n"
           "  Logs         %s\n\n",
           a->console, a->native, a->kinesis, a->kafka[0] != '\0' ? a->kafka : no_kafka, d->region,
           d->directory.root, d->options.temporary ? " (deleted at exit)" : "", d->directory.logs);
    if (d->certificates[0] != '\0') {
        printf("TLS is on. Clients must trust the CA certificate in %s.\n", d->ca);
    }
    if (d->credentials[0] != '\0') {
        printf("Authentication is on. The first user's access key is in %s.\n", d->credentials);
    } else if (dev_admits_only_owner(d)) {
        puts("Authentication is off: only your user and root can connect.");
    } else if (d->options.bind.loopback) {
        puts("Authentication is off: any user of this machine can connect.");
    }
    if (unsandboxed_jobs(d) != NULL) {
        printf("%s run with your permissions, without a sandbox.\n", unsandboxed_jobs(d));
    }
    if (!d->is_default_endpoint && !dev_options_tls(&d->options)) {
        printf("To connect with the sluice command, first run:\n"
               "  unset SLUICE_CA SLUICE_CERT SLUICE_KEY; export SLUICE_ENDPOINTS=%s\n",
               a->native);
    }
    if (d->options.demo) {
        puts("The demo is writing web requests to the stream " DEMO_REQUESTS ".\n"
             "On the first run, a traffic burst splits its shards within a minute.");
    }
}

static void exposure_warn(const struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    if (o->bind.loopback) {
        return;
    }
    if (!dev_options_auth(o)) {
        bool runs_code =
            unsandboxed_jobs(d) != NULL || (d->has_worker && !mode_is(d->functions, "off"));
        cli_error("warning: listening on %s without authentication. Anyone who can reach these "
                  "ports can read and delete all data%s, and make this machine connect to others.",
                  o->bind.name, runs_code ? ", run code here" : "");
    }
    if (d->has_worker && o->functions == NULL) {
        cli_error("functions are off, because they run the code of any client. To allow that, add "
                  "--functions %s.",
                  geteuid() == 0 ? "protected" : "unprotected");
    }
    if (d->has_sql && o->queries == NULL && mode_is(d->queries, "off")) {
        cli_error("SQL is off, because this kernel cannot sandbox it. To run it with your "
                  "permissions, add --queries unprotected.");
    }
}

bool dev_report(const struct dev_cluster *d)
{
    /* The parent may have died before this program could note its ID. */
    if (d->options.exit_with_parent && dev_output_is_abandoned()) {
        cli_error("stopping, because nothing reads the output");
        return false;
    }
    struct dev_addresses a;
    dev_addresses_find(d, &a);
    json_t *report = report_json(d, &a);
    char *line = json_dumps(report, JSON_COMPACT);
    sluice_assert(line != NULL); /* the node has validated the strings that are not paths */
    bool stored = dev_directory_store(&d->directory, DEV_READY_FILE, line);
    free(line);
    if (stored) {
        exposure_warn(d);
        dev_node_check_disk(d);
    }
    if (stored && d->cli->program == NULL) { /* a command owns the standard output */
        if (d->cli->json) {
            cli_print_json(json_incref(report));
        } else {
            text_print(d, &a);
        }
    }
    json_decref(report);
    fflush(stdout);
    return stored;
}
