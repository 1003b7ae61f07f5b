/* node.c: starts the node of `sluice dev`. */
#include <stdarg.h>
#include <stdlib.h>

#include "client/cli/dev/cluster.h"
#include "client/remote/http.h"

enum { READY_POLL_MS = 20, READY_NOTICE_MS = 10000, OWN_FLAGS_MAX = 12, FLAG_SIZE = 2048 };

const char *dev_address(const struct dev_cluster *d, const char *host, enum dev_port port,
                        char out[DEV_ADDRESS_SIZE])
{
    out[0] = '\0';
    if (d->ports[port] != 0) {
        snprintf(out, DEV_ADDRESS_SIZE, "%s:%u", host, d->ports[port]);
    }
    return out;
}

const char *dev_url(const struct dev_cluster *d, const char *host, enum dev_port port,
                    char out[DEV_ADDRESS_SIZE])
{
    bool tls = dev_options_tls(&d->options) ||
               (port == DEV_PORT_KINESIS &&
                dev_options_setting(&d->options, "kinesis-tls-cert", "")[0] != '\0');
    snprintf(out, DEV_ADDRESS_SIZE, "%s://%s:%u", tls ? "https" : "http", host, d->ports[port]);
    return out;
}

/* ---- the node's flags ---- */

/* Of two flags for the same setting, the node uses the later one. */
struct node_flags {
    const char *argv[1 + OWN_FLAGS_MAX + DEV_LIST_MAX + 1];
    char own[OWN_FLAGS_MAX][FLAG_SIZE];
    unsigned n, n_own;
};

__attribute__((format(printf, 2, 3))) static void flag_add(struct node_flags *f, const char *format,
                                                           ...)
{
    sluice_assert(f->n_own < OWN_FLAGS_MAX);
    va_list args;
    va_start(args, format);
    vsnprintf(f->own[f->n_own], FLAG_SIZE, format, args);
    va_end(args);
    f->argv[f->n++] = f->own[f->n_own++];
}

static void flags_add_addresses(struct node_flags *f, struct dev_cluster *d)
{
    static const char *const settings[DEV_PORTS] = {"listen", "kinesis", "admin", "kafka"};
    const struct dev_options *o = &d->options;
    char address[DEV_ADDRESS_SIZE];
    for (enum dev_port i = 0; i < DEV_PORTS; i++) {
        flag_add(f, "--%s=%s", settings[i], dev_address(d, o->bind.name, i, address));
    }
    struct dev_listener given;
    if (!dev_options_listener(o, "kafka-advertised-listeners", "DEFAULT", &given)) {
        flag_add(f, "--kafka-advertise=%s", dev_address(d, o->advertised, DEV_PORT_KAFKA, address));
    }
    /* The node refuses this setting if it has authentication without TLS. */
    if (dev_options_tls(o) || !dev_options_auth(o)) {
        flag_add(f, "--cluster=%s=%s", dev_options_setting(o, "node-id", "1"),
                 dev_address(d, o->advertised, DEV_PORT_NATIVE, d->advertised));
    }
    if (!o->bind.loopback && !dev_options_tls(o)) {
        flag_add(f, "--tls=off");
    }
}

static void flags_fill(struct node_flags *f, struct dev_cluster *d)
{
    const struct dev_options *o = &d->options;
    f->argv[f->n++] = d->node;
    flag_add(f, "--data=%s", d->directory.data);
    flags_add_addresses(f, d);
    for (unsigned i = 0; i < o->n_settings; i++) {
        f->argv[f->n++] = o->settings[i];
    }
    flag_add(f, "--region=%s", d->region);
    /* The node already serves browsers that open it by its IP address. */
    if (strcmp(o->advertised, o->bind.local) != 0) {
        char console[DEV_ADDRESS_SIZE];
        flag_add(f, "--allowed-origins=%s,%s", dev_url(d, o->advertised, DEV_PORT_CONSOLE, console),
                 dev_options_setting(o, "allowed-origins", ""));
    }
}

/* ---- starting ---- */

/* Returns true if the node's health check passes, and otherwise sets the reason. Waits about 2 s at
 * most. The first request of the setup verifies the certificate, and reports its errors. */
static bool node_is_ready(const char *url, char reason[ERR_MAX])
{
    const struct remote_options options = {
        .address = url, .no_verify = true, .no_proxy = true, .timeout_ms = 1000};
    const struct remote_request request = {.method = "GET", .path = "/health/ready"};
    struct remote_response response = {0};
    struct remote *node;
    const char *err;
    if (remote_open(&options, &node, &err) == 0) {
        remote_call(node, &request, &response);
    }
    const char *body = response.body != NULL ? (char *)response.body : "no response";
    err_set(reason, "%.*s", (int)strcspn(body, "\n"), body);
    bool ready = response.status == 200;
    remote_response_free(&response);
    remote_close(node);
    return ready;
}

void dev_node_check_disk(const struct dev_cluster *d)
{
    char url[DEV_ADDRESS_SIZE], reason[ERR_MAX];
    node_is_ready(dev_url(d, d->options.bind.local, DEV_PORT_CONSOLE, url), reason);
    const char *warning = strstr(reason, "records are refused");
    if (warning != NULL) {
        cli_error("warning: %s", warning);
    }
}

/* There is no timeout, because recovering a large data directory can take long. */
static bool node_await_ready(struct dev_cluster *d)
{
    char url[DEV_ADDRESS_SIZE], reason[ERR_MAX];
    dev_url(d, d->options.bind.local, DEV_PORT_CONSOLE, url);
    for (uint64_t ms = 0; dev_children_wait(&d->children, READY_POLL_MS); ms += READY_POLL_MS) {
        if (node_is_ready(url, reason)) {
            return true;
        }
        if (ms == READY_NOTICE_MS) {
            cli_error("still waiting for the node (%s); see %s/node.log", reason,
                      d->directory.logs);
        }
    }
    return false;
}

void dev_credentials_explain(const struct dev_cluster *d)
{
    if (d->credentials[0] != '\0') {
        cli_error("this command logs in with the access key in %s. To use another one, write an "
                  "administrator's key and secret on one line, and add --set administrator=FILE",
                  d->credentials);
    }
}

/* Puts the first user's access key into the environment, for the worker and the setup. */
static bool credentials_export(struct dev_cluster *d)
{
    const char *file = dev_options_setting(&d->options, "administrator", "");
    snprintf(d->credentials, sizeof d->credentials, "%s%s",
             file[0] != '\0' ? file : d->directory.data, file[0] != '\0' ? "" : "/administrator");
    char *text = cli_read_text(d->credentials, 4), *rest = NULL;
    if (text == NULL) {
        dev_credentials_explain(d);
        return false;
    }
    const char *key = strtok_r(text, " \t\r\n", &rest), *secret = strtok_r(NULL, " \t\r\n", &rest);
    bool complete = key != NULL && secret != NULL;
    if (complete) {
        dev_variable_set("AWS_ACCESS_KEY_ID", key);
        dev_variable_set("AWS_SECRET_ACCESS_KEY", secret);
    } else {
        cli_error("%s does not contain an access key and its secret", d->credentials);
    }
    free(text);
    return complete;
}

bool dev_node_start(struct dev_cluster *d)
{
    if (dev_options_tls(&d->options)) {
        dev_variable_set("SLUICE_CA", dev_options_setting(&d->options, "tls-ca", ""));
        dev_variable_set("SLUICE_WORKER_CA", dev_options_setting(&d->options, "tls-ca", ""));
    }
    struct node_flags flags = {0};
    flags_fill(&flags, d);
    const struct dev_child_options options = {
        .title = "the node", .log = "node.log", .essential = true, .argv = flags.argv};
    return dev_children_start(&d->children, &options) && node_await_ready(d) &&
           (!dev_options_auth(&d->options) || credentials_export(d));
}
