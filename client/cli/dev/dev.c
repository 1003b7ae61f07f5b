/* dev.c: `sluice dev` runs a local cluster until it is interrupted, or until its command exits. */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/dev/aws_services.h"
#include "client/cli/dev/command.h"
#include "client/cli/dev/demo.h"
#include "client/cli/dev/faults.h"
#include "client/cli/dev/init.h"
#include "client/cli/dev/temporary.h"
#include "client/common/program_path.h"

enum { IDLE_MS = 60000, NODE_PORT_STEP = 10 };

/* ---- checks before the start ---- */

/* Reserves the ports with a number first, so that none of them is chosen as a free port. */
static bool reserve_ports(struct dev_cluster *d)
{
    for (int pass = 0; pass < 2; pass++) {
        for (int i = 0; i < DEV_PORTS; i++) {
            const struct dev_port_option *p = &d->options.ports[i];
            uint16_t port = p->number;
            if (p->off || (port == 0) != (pass == 1)) {
                continue;
            }
            if (dev_port_reserve(&d->options.bind, &port, p->optional ? NULL : p->name)) {
                d->ports[i] = port;
            } else if (!p->optional) {
                return false;
            }
        }
    }
    return true;
}

/* With several nodes, the URLs belong to load balancers. Other clients connect to each node, so
 * those ports are predictable if possible, and a container can publish them. */
static bool reserve_node_port(struct dev_cluster *d, unsigned index, enum dev_port i)
{
    const struct dev_options *o = &d->options;
    bool balanced = d->n_nodes > 1 && (i == DEV_PORT_KINESIS || i == DEV_PORT_CONSOLE);
    uint16_t *port = &d->nodes[index].ports[i];
    *port = d->ports[i];
    if (*port == 0 || (index == 0 && !balanced)) {
        return true;
    }
    *port = (uint16_t)min_u64(*port + index * NODE_PORT_STEP, UINT16_MAX);
    if (!balanced && o->ports[i].number != 0 && dev_port_reserve(&o->bind, port, NULL)) {
        return true;
    }
    *port = 0;
    return dev_port_reserve(&o->bind, port, o->ports[i].name);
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
        if ((status == 0 || status == 1) && d->options.queries == NULL) {
            d->queries = d->options.bind.loopback ? "unprotected" : "off";
        }
    }
    return status == 0 || status == 1;
}

/* Only the demo requires the worker and SQL. Otherwise, their absence is a warning. */
static bool check_jobs(struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    char err[ERR_MAX];
    /* Even in a sandbox, a function can reach everything that this machine can. */
    d->functions = o->functions != NULL ? o->functions
                   : !o->bind.loopback  ? "off"
                   : geteuid() == 0     ? "protected"
                                        : "unprotected";
    d->queries = o->queries != NULL ? o->queries : "protected";
    d->has_worker = find_program("sluice-worker", "sluice-worker", d->worker, err);
    d->has_sql = d->has_worker && strcmp(d->queries, "off") != 0 && check_sql(d, err);
    if (d->has_worker && strcmp(d->queries, "off") == 0) {
        if (o->demo) {
            cli_error("cannot run the demo: SQL is off; choose how it runs with --queries");
        }
        return !o->demo;
    }
    if (d->has_sql || !dev_children_wait(&d->children, 0)) {
        return d->has_sql;
    }
    cli_error("%s: %s",
              o->demo         ? "cannot run the demo"
              : d->has_worker ? "warning: SQL is unavailable"
                              : "warning: jobs will not run",
              err);
    return !o->demo;
}

static bool check_host(struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    char err[ERR_MAX];
    if (!program_path_self(d->self)) {
        cli_error("cannot resolve " PROGRAM_SELF ": %s. Is /proc mounted?", strerror(errno));
        return false;
    }
    if (!find_program("sluiced", "sluice", d->node, err)) {
        cli_error("cannot start the node: %s", err);
        return false;
    }
    if (o->runtimes != NULL && realpath(o->runtimes, d->runtimes) == NULL) {
        cli_error("cannot use --runtimes %s: %s", o->runtimes, strerror(errno));
        return false;
    }
    if ((!o->temporary && !dev_directory_check_unused(o->directory)) || !reserve_ports(d)) {
        return false;
    }
    d->n_nodes = o->faults != NULL ? FAULT_NODES : 1;
    for (unsigned i = 0; i < d->n_nodes * DEV_PORTS; i++) {
        if (!reserve_node_port(d, i / DEV_PORTS, i % DEV_PORTS)) {
            return false;
        }
    }
    d->cli->endpoints = dev_address_list(d, o->bind.local, DEV_PORT_NATIVE, d->endpoint);
    d->is_default_endpoint = dev_environment_reset(d->endpoint);
    return check_jobs(d);
}

/* ---- starting ---- */

/* Stored policies and jobs contain ARNs, so a directory keeps its region when only the AWS
 * variables of the shell have changed. */
static void choose_region(struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    const char *previous = d->directory.region;
    d->region = o->region != NULL           ? o->region
                : previous[0] != '\0'       ? previous
                : o->default_region != NULL ? o->default_region
                                            : DEV_DEFAULT_REGION;
}

/* Stores the region, which the node has accepted. */
static bool record_region(const struct dev_cluster *d)
{
    const char *previous = d->directory.region, *wanted = d->options.default_region;
    if (previous[0] != '\0' && strcmp(previous, d->region) != 0) {
        cli_error("warning: the region has changed from %s to %s; update the ARNs in stored "
                  "policies and jobs",
                  previous, d->region);
    } else if (d->options.region == NULL && wanted != NULL && strcmp(wanted, d->region) != 0) {
        cli_error("warning: %s keeps its region %s; to change it, add --region %s",
                  d->directory.root, d->region, wanted);
    }
    return dev_directory_store(&d->directory, DEV_REGION_FILE, d->region);
}

static bool start_worker(struct dev_cluster *d)
{
    char aws_endpoint[DEV_ADDRESS_SIZE];
    dev_url(d, d->options.bind.local, DEV_PORT_KINESIS, aws_endpoint);
    const char *runtimes = d->runtimes[0] != '\0' ? d->runtimes : d->directory.runtimes;
    /* clang-format off */
    const char *argv[] = {d->worker,
                          "--endpoints", d->endpoint,
                          "--aws-endpoint", aws_endpoint,
                          "--metrics", "",
                          "--file-directory", d->directory.files,
                          "--function-folder", d->directory.functions,
                          "--function-runtimes", runtimes,
                          /* the system's launcher serves only the packaged worker */
                          "--function-service", "/nonexistent",
                          "--functions", d->functions,
                          "--function-endpoints", d->options.function_endpoints,
                          "--queries", d->queries,
                          NULL};
    /* clang-format on */
    const struct dev_child_options options = {
        .title = "the worker", .log = "worker.log", .essential = true, .argv = argv};
    return !d->has_worker || dev_children_start(&d->children, &options);
}

static bool start_cluster(struct dev_cluster *d, const char *directory)
{
    if (!dev_directory_open(&d->directory, directory) ||
        (d->options.faults != NULL && !dev_faults_open(d))) {
        return false;
    }
    choose_region(d);
    return dev_node_start(d) && record_region(d) && dev_setup_await_map(d) && start_worker(d) &&
           dev_setup_finish(d) &&
           (!d->options.demo || dev_demo_start(d->cli, &d->children, d->self));
}

/* ---- the command ---- */

static void serve(struct dev_cluster *d)
{
    if (d->faults != NULL) {
        dev_schedule_begin(d);
    }
    if (!dev_report(d) || (d->cli->program != NULL && !dev_command_start(d))) {
        return;
    }
    if (d->faults != NULL) {
        dev_schedule_run(d);
    }
    while (dev_children_wait(&d->children, IDLE_MS)) {
    }
}

static int supervise(struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    struct dev_temporary temporary = {0};
    struct dev_init init = {0};
    dev_children_init(&d->children, d->directory.logs);
    d->children.temporary = o->temporary;
    d->children.kill_at_stop = o->faults != NULL;
    if (o->exit_with_parent) {
        dev_children_watch_parent(&d->children);
    }
    if (dev_init_scan(&init, o->init) && check_host(d) &&
        (!o->temporary || dev_temporary_create(&temporary)) &&
        start_cluster(d, o->temporary ? temporary.path : o->directory) && dev_init_run(&init, d)) {
        serve(d);
    }
    dev_init_deinit(&init);
    dev_directory_clear_ready(&d->directory);
    dev_children_stop(&d->children);
    dev_temporary_delete(&temporary);
    dev_faults_close(d);
    if (d->cli->program != NULL) {
        return dev_children_finish(&d->children);
    }
    return d->children.stop_requested ? CLI_DONE : CLI_FAILED;
}

static int run_dev(struct cli *c)
{
    struct dev_cluster d = {.cli = c, .environment = dev_environment_copy()};
    int status = dev_options_parse(c, &d.options) ? supervise(&d) : CLI_USAGE;
    dev_options_free(&d.options);
    free(d.environment);
    c->endpoints = NULL;
    return status;
}

const struct cli_command cli_dev_command = {
    "dev",
    NULL,
    "[-- COMMAND...]",
    0,
    0,
    "Run a local cluster for development and tests. The command starts one node, its web console "
    "and a worker on localhost, without TLS or authentication, and stops them when you press "
    "Ctrl-C. Data is kept between runs. With -o json, it prints one line with the addresses when "
    "everything is ready. Each option with a value is also a variable, such as SLUICE_DEV_STREAM; "
    "separate repeated values with spaces. The command ignores --endpoint and all other SLUICE_ "
    "variables except SLUICE_REGION and SLUICE_DUCKDB. With COMMAND, it runs that command with "
    "the clients' variables set and exits with its status; the ports then default to free ones, "
    "and the directory to a temporary one.",
    {{"demo", NULL, "add an hour of sample traffic, a query, a delivery and an application"},
     {"dir", "DIR", "directory for data, logs and delivered files (default: ./sluice-dev)"},
     {"temporary", NULL, "use a new directory in TMPDIR, and delete it at exit"},
     {"exit-with-parent", NULL, "stop when the process that started the command exits"},
     {"stream", "NAME[:SHARDS]", "create a stream unless it exists; may be repeated",
      CLI_REPEATABLE},
     {"init", "PATH",
      "before the cluster is ready, run this script or SQL file, or those in this directory in "
      "the order of their names; a file that has succeeded on this data does not run again"},
     {"init-timeout", "DURATION", "time limit for each file of --init (default: 5m)"},
     {"aws-services", "LIST",
      "direct only these services of COMMAND and --init to the cluster, and leave the other "
      "endpoint variables as they are: " DEV_AWS_SERVICE_NAMES},
     {"set", "NAME=VALUE", "give the node a setting (see sluiced --help); may be repeated",
      CLI_REPEATABLE},
     {"faults", "LIST",
      "run three nodes and inject these faults: " DEV_FAULT_NAMES "; or all; or manual, for only "
      "those of 'sluice dev fault'"},
     {"seed", "N", "seed for the schedule of faults (default: a new one, which is printed)"},
     {"region", "REGION",
      "region in ARNs (default: SLUICE_REGION, that of the directory's previous run, AWS_REGION, "
      "AWS_DEFAULT_REGION or us-east-1)"},
     {"port", "PORT",
      "port of the native API (default: 4570); 0 chooses a free port, and makes that the default "
      "for the other ports"},
     {"kinesis-port", "PORT", "port of the Kinesis API, or 0 for a free one (default: 4567)"},
     {"kafka-port", "PORT",
      "port for Kafka clients, or off (default: 9092, if it is free); 0 chooses a free port if "
      "another port is also 0, and otherwise means off"},
     {"console-port", "PORT",
      "port of the console, metrics and health checks, or 0 for a free one (default: 4571)"},
     {"bind", "ADDRESS",
      "IP address to listen on (default: localhost, which is 127.0.0.1 and ::1); anyone who can "
      "reach it has full access, but a loopback address admits only you and root while code runs "
      "without a sandbox"},
     {"advertise", "HOST",
      "host that clients are given (default: the bind address, or 127.0.0.1 for 0.0.0.0)"},
     {"functions", "protected|unprotected|off",
      "run functions in a sandbox, without one, or not at all (default: protected for root, "
      "unprotected for other users, off unless the bind address is a loopback address)"},
     {"function-endpoints", "always|role",
      "point the AWS SDKs of functions at this cluster always (default), or only if they use an "
      "existing role; a function's own endpoint variables take precedence"},
     {"queries", "protected|unprotected|off",
      "run SQL in a sandbox, without one, or not at all (default: protected if the kernel supports "
      "it; otherwise unprotected on a loopback address, and off on any other)"},
     {"runtimes", "DIR", "directory with function runtimes (default: runtimes in --dir)"}},
    run_dev};
