/* dev.c: `sluice dev` runs a node and a worker for development until it is interrupted. */
#include <errno.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/dev/children.h"
#include "client/cli/dev/demo.h"
#include "client/cli/dev/host.h"
#include "client/common/program_path.h"
#include "proto/version.h"

enum { READY_POLL_MS = 25, READY_NOTICE_MS = 10000, IDLE_MS = 60000, KAFKA_PORT = 9092 };
enum dev_port { PORT_NATIVE, PORT_KINESIS, PORT_CONSOLE, PORTS };

static const struct {
    const char *option;
    uint16_t otherwise;
} port_options[PORTS] = {{"port", 4570}, {"kinesis-port", 4567}, {"console-port", 4571}};

struct dev_cluster {
    bool demo;
    uint16_t ports[PORTS];
    char addresses[PORTS][24];
    uint16_t kafka_port;      /* 0 if it is disabled */
    bool kafka_required;      /* the port was specified, so it is an error if it is in use */
    char kafka_address[24];   /* "" if the port is not served */
    bool is_default_endpoint; /* the caller's `sluice` commands reach this cluster */
    char self[PATH_MAX], node[PATH_MAX], worker[PATH_MAX];
    bool has_worker, sql_sandboxed, functions_sandboxed;
    struct dev_directory directory;
    struct dev_children children;
};

static bool parse_ports(const struct cli *c, struct dev_cluster *d)
{
    for (int i = 0; i < PORTS; i++) {
        uint64_t port;
        if (!cli_number(c, port_options[i].option, port_options[i].otherwise, 1, 65535, &port)) {
            return false;
        }
        d->ports[i] = (uint16_t)port;
        snprintf(d->addresses[i], sizeof d->addresses[i], DEV_HOST ":%u", d->ports[i]);
        for (int k = 0; k < i; k++) {
            if (d->ports[k] == port) {
                cli_usage(c, "--%s and --%s cannot both be %u", port_options[k].option,
                          port_options[i].option, d->ports[i]);
                return false;
            }
        }
    }
    return true;
}

static bool kafka_port_collides(const struct dev_cluster *d)
{
    for (int i = 0; i < PORTS; i++) {
        if (d->ports[i] == d->kafka_port) {
            return true;
        }
    }
    return false;
}

static bool parse_kafka_port(const struct cli *c, struct dev_cluster *d)
{
    uint64_t port;
    if (!cli_number(c, "kafka-port", KAFKA_PORT, 0, 65535, &port)) {
        return false;
    }
    d->kafka_port = (uint16_t)port;
    d->kafka_required = port != 0 && cli_value(c, "kafka-port") != NULL;
    if (d->kafka_required && kafka_port_collides(d)) {
        cli_usage(c, "--kafka-port must differ from the other ports");
        return false;
    }
    return true;
}

/* ---- checks before the start ---- */

static bool check_ports(const struct dev_cluster *d)
{
    for (int i = 0; i < PORTS; i++) {
        if (!dev_port_check(d->ports[i], port_options[i].option)) {
            return false;
        }
    }
    return true;
}

/* The default port is optional, because Apache Kafka or another `sluice dev` may have it. */
static bool check_kafka_port(struct dev_cluster *d)
{
    if (d->kafka_port == 0 || kafka_port_collides(d)) {
        return true;
    }
    if (!dev_port_claim(d->kafka_port, d->kafka_required ? "kafka-port" : NULL)) {
        return !d->kafka_required;
    }
    snprintf(d->kafka_address, sizeof d->kafka_address, DEV_HOST ":%u", d->kafka_port);
    return true;
}

static bool find_program(const char *name, const char *package, char path[PATH_MAX],
                         char err[ERR_MAX])
{
    return program_path_find(name, path) ||
           err_fail(err,
                    "%s is not in PATH or next to this program. Install the package %s, or run "
                    "deploy/build in the source tree",
                    name, package);
}

/* Checks that SQL can run, and whether the kernel can sandbox it. `sluice-query plan` loads DuckDB,
 * and exits with 0 or 1 if it gets as far as validating its input, which is empty here. */
static bool check_sql(struct dev_cluster *d, char err[ERR_MAX])
{
    char program[PATH_MAX];
    if (!find_program("sluice-query", "sluice-query", program, err)) {
        return false;
    }
    const char *locked[] = {program, "plan", "locked", NULL}, *open[] = {program, "plan", NULL};
    int status = dev_children_run(&d->children, locked, err);
    if (status != 0 && status != 1) {
        status = dev_children_run(&d->children, open, err);
        d->sql_sandboxed = status != 0 && status != 1;
    }
    return status == 0 || status == 1;
}

/* Only the demo requires the worker and SQL. Otherwise, their absence is a warning. */
static bool check_jobs(struct dev_cluster *d)
{
    char err[ERR_MAX];
    d->has_worker = find_program("sluice-worker", "sluice-worker", d->worker, err);
    if (d->has_worker && check_sql(d, err)) {
        return true;
    }
    if (!dev_children_wait(&d->children, 0)) {
        return false;
    }
    cli_error("%s: %s",
              d->demo         ? "cannot run the demo"
              : d->has_worker ? "warning: SQL is unavailable"
                              : "warning: jobs will not run",
              err);
    return !d->demo;
}

static bool check_host(struct dev_cluster *d, const char *directory)
{
    char err[ERR_MAX];
    if (!program_path_self(d->self)) {
        cli_error("cannot resolve " PROGRAM_SELF ": %s. Is /proc mounted?", strerror(errno));
        return false;
    }
    if (!find_program("sluiced", "sluice", d->node, err)) {
        cli_error("cannot start the node: %s", err);
        return false;
    }
    return dev_directory_check_unused(directory) && check_ports(d) && check_kafka_port(d) &&
           check_jobs(d);
}

/* ---- starting ---- */

static bool start_node(struct dev_cluster *d)
{
    /* clang-format off */
    const char *argv[] = {d->node,
                          "--data", d->directory.data,
                          "--listen", d->addresses[PORT_NATIVE],
                          "--kinesis", d->addresses[PORT_KINESIS],
                          "--kafka", d->kafka_address,
                          "--admin", d->addresses[PORT_CONSOLE],
                          NULL};
    /* clang-format on */
    const struct dev_child_options options = {
        .title = "the node", .log = "node.log", .essential = true, .argv = argv};
    if (!dev_children_start(&d->children, &options)) {
        return false;
    }
    /* There is no timeout, because recovering a large data directory can take long. */
    for (uint64_t ms = 0; dev_children_wait(&d->children, READY_POLL_MS); ms += READY_POLL_MS) {
        if (dev_node_is_ready(d->ports[PORT_CONSOLE])) {
            return true;
        }
        if (ms == READY_NOTICE_MS) {
            cli_error("still waiting for the node; see %s/%s", d->directory.logs, options.log);
        }
    }
    return false;
}

static bool start_worker(struct dev_cluster *d)
{
    /* clang-format off */
    const char *argv[] = {d->worker,
                          "--endpoints", d->addresses[PORT_NATIVE],
                          "--metrics", "",
                          "--file-directory", d->directory.files,
                          "--function-folder", d->directory.functions,
                          "--function-runtimes", d->directory.runtimes,
                          /* the system's launcher serves only the packaged worker */
                          "--function-service", "/nonexistent",
                          "--functions", d->functions_sandboxed ? "protected" : "unprotected",
                          "--queries", d->sql_sandboxed ? "protected" : "unprotected",
                          NULL};
    /* clang-format on */
    const struct dev_child_options options = {
        .title = "the worker", .log = "worker.log", .essential = true, .argv = argv};
    return !d->has_worker || dev_children_start(&d->children, &options);
}

/* ---- output ---- */

static void print_json(const struct dev_cluster *d)
{
    /* A path that is not valid UTF-8 is omitted. */
    cli_print_json(json_pack(
        "{s:s+, s:s, s:s+, s:o*, s:o*, s:o*, s:b, s:b, s:b, s:s*}", "console", "http://",
        d->addresses[PORT_CONSOLE], "native", d->addresses[PORT_NATIVE], "kinesis", "http://",
        d->addresses[PORT_KINESIS], "directory", json_string(d->directory.root), "logs",
        json_string(d->directory.logs), "files", json_string(d->directory.files), "worker",
        d->has_worker, "functions_sandboxed", d->functions_sandboxed, "sql_sandboxed",
        d->sql_sandboxed, "kafka", d->kafka_address[0] != '\0' ? d->kafka_address : NULL));
}

static void print_text(const struct dev_cluster *d)
{
    const char *no_kafka =
        d->kafka_port == 0 ? "off" : "off: its port is in use; choose another with --kafka-port";
    printf("Sluice " SLUICE_VERSION " is ready. Press Ctrl-C to stop it.\n\n"
           "  Console      http://%s\n"
           "  Native API   %s\n"
           "  Kinesis API  http://%s\n"
           "  Kafka API    %s\n"
           "  Data         %s\n"
           "  Logs         %s\n\n",
           d->addresses[PORT_CONSOLE], d->addresses[PORT_NATIVE], d->addresses[PORT_KINESIS],
           d->kafka_address[0] != '\0' ? d->kafka_address : no_kafka, d->directory.root,
           d->directory.logs);
    puts("Authentication is off: any user of this machine can connect.");
    if (d->has_worker && !(d->functions_sandboxed && d->sql_sandboxed)) {
        printf("%s run with your permissions, without a sandbox.\n",
               d->sql_sandboxed         ? "Functions"
               : d->functions_sandboxed ? "SQL jobs"
                                        : "Functions and SQL jobs");
    }
    if (!d->is_default_endpoint) {
        printf("To connect with the sluice command, first run:\n"
               "  unset SLUICE_CA SLUICE_CERT SLUICE_KEY; export SLUICE_ENDPOINTS=%s\n",
               d->addresses[PORT_NATIVE]);
    }
    if (d->demo) {
        puts("The demo is writing web requests to the stream " DEMO_REQUESTS ".\n"
             "On the first run, a traffic burst splits its shards within a minute.");
    }
}

/* ---- the command ---- */

static int run_dev(struct cli *c)
{
    const char *directory = cli_value(c, "dir") != NULL ? cli_value(c, "dir") : "sluice-dev";
    struct dev_cluster d = {
        .demo = cli_flag(c, "demo"), .sql_sandboxed = true, .functions_sandboxed = geteuid() == 0};
    if (directory[0] == '\0') {
        return cli_usage(c, "--dir cannot be empty");
    }
    if (!parse_ports(c, &d) || !parse_kafka_port(c, &d)) {
        return CLI_USAGE;
    }
    d.is_default_endpoint = dev_environment_reset(d.addresses[PORT_NATIVE]);
    c->endpoints = d.addresses[PORT_NATIVE];
    dev_children_init(&d.children, d.directory.logs);
    if (check_host(&d, directory) && dev_directory_open(&d.directory, directory) &&
        start_node(&d) && start_worker(&d) && (!d.demo || dev_demo_start(c, &d.children, d.self))) {
        (c->json ? print_json : print_text)(&d);
        fflush(stdout);
        while (dev_children_wait(&d.children, IDLE_MS)) {
        }
    }
    dev_children_stop(&d.children);
    c->endpoints = NULL;
    return d.children.stop_requested ? CLI_DONE : CLI_FAILED;
}

const struct cli_command cli_dev_command = {
    "dev",
    NULL,
    "",
    0,
    0,
    "Run a local cluster for development. The command starts one node, its web console and a "
    "worker on 127.0.0.1, without TLS or authentication, and stops them when you press Ctrl-C. "
    "Data is kept between runs. The command ignores --endpoint and all SLUICE_ variables except "
    "SLUICE_DUCKDB.",
    {{"demo", NULL, "add an hour of sample traffic, a query, a delivery and an application"},
     {"dir", "DIR", "directory for data, logs and delivered files (default: ./sluice-dev)"},
     {"port", "PORT", "port of the native API (default: 4570)"},
     {"kinesis-port", "PORT", "port of the Kinesis API (default: 4567)"},
     {"kafka-port", "PORT", "port for Kafka clients, or 0 for none (default: 9092, if it is free)"},
     {"console-port", "PORT", "port of the console, metrics and health checks (default: 4571)"}},
    run_dev};
