/* node.c: starts the nodes of `sluice dev`. */
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/dev/faults.h"
#include "client/remote/http.h"
#include "proto/dev_ready.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

enum { READY_POLL_MS = 20, READY_NOTICE_MS = 10000, OWN_FLAGS_MAX = 20, FLAG_SIZE = 2048 };

static const char *address_join(const char *host, uint16_t port, char out[DEV_ADDRESS_SIZE])
{
    out[0] = '\0';
    if (port != 0) {
        snprintf(out, DEV_ADDRESS_SIZE, "%s:%u", host, port);
    }
    return out;
}

const char *dev_address(const struct dev_cluster *d, const char *host, enum dev_port port,
                        char out[DEV_ADDRESS_SIZE])
{
    return address_join(host, d->ports[port], out);
}

const char *dev_address_list(const struct dev_cluster *d, const char *host, enum dev_port port,
                             char out[DEV_ADDRESS_LIST_SIZE])
{
    struct strbuf list = strbuf_fixed(out, DEV_ADDRESS_LIST_SIZE);
    out[0] = '\0';
    for (unsigned i = 0; d->ports[port] != 0 && i < d->n_nodes; i++) {
        strbuf_printf(&list, "%s%s:%u", i > 0 ? "," : "", host, d->nodes[i].ports[port]);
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

static void flags_add_addresses(struct node_flags *f, struct dev_cluster *d, const uint16_t *ports)
{
    static const char *const settings[DEV_PORTS] = {"listen", "kinesis", "admin", "kafka"};
    const struct dev_options *o = &d->options;
    char address[DEV_ADDRESS_SIZE];
    const char *host = o->bind.is_localhost ? "localhost" : o->bind.name;
    for (enum dev_port i = 0; i < DEV_PORTS; i++) {
        flag_add(f, "--%s=%s", settings[i], address_join(host, ports[i], address));
    }
    struct dev_listener given;
    if (!dev_options_listener(o, "kafka-advertised-listeners", "DEFAULT", &given)) {
        flag_add(f, "--kafka-advertise=%s",
                 address_join(o->advertised, ports[DEV_PORT_KAFKA], address));
    }
    /* The node refuses this setting if it has authentication without TLS. */
    if (dev_options_tls(o) || !dev_options_auth(o)) {
        char others[DEV_ADDRESS_LIST_SIZE] = "";
        struct strbuf list = strbuf_fixed(others, sizeof others);
        for (unsigned i = 1; i < d->n_nodes; i++) {
            strbuf_printf(&list, ",%u=%s:%u", i + 1, o->advertised,
                          d->nodes[i].ports[DEV_PORT_NATIVE]);
        }
        flag_add(f, "--cluster=%s=%s%s", dev_options_setting(o, "node-id", "1"),
                 dev_address(d, o->advertised, DEV_PORT_NATIVE, d->advertised), others);
    }
    if ((!o->bind.loopback || d->n_nodes > 1) && !dev_options_tls(o)) {
        flag_add(f, "--tls=off");
    }
}

static void flags_add_certificate(struct node_flags *f, const struct dev_cluster *d, unsigned index)
{
    char number[16];
    snprintf(number, sizeof number, "%u", index + 1);
    const char *id = dev_options_setting(&d->options, "node-id", number);
    flag_add(f, "--tls-cert=%s/node-%s.pem", d->certificates, id);
    flag_add(f, "--tls-key=%s/node-%s.key", d->certificates, id);
    flag_add(f, "--tls-ca=%s", d->ca);
}

static void flags_fill(struct node_flags *f, struct dev_cluster *d, unsigned index)
{
    const struct dev_options *o = &d->options;
    f->argv[f->n++] = d->node;
    flag_add(f, DEV_READY_FLAG "%s/" DEV_READY_FILE, d->directory.root);
    flag_add(f, "--data=%s", d->nodes[index].data);
    flags_add_addresses(f, d, d->nodes[index].ports);
    if (d->faults != NULL) {
        flag_add(f, "--node-id=%u", index + 1);
        flag_add(f, "--lanes=1"); /* the nodes share this machine's cores */
    }
    for (unsigned i = 0; i < o->n_settings; i++) {
        f->argv[f->n++] = o->settings[i];
    }
    if (d->certificates[0] != '\0') {
        flags_add_certificate(f, d, index);
    }
    flag_add(f, "--region=%s", d->region);
    /* The node already serves browsers that open it by its IP address. */
    if (strcmp(o->advertised, o->bind.local) != 0) {
        char console[DEV_ADDRESS_SIZE];
        flag_add(f, "--allowed-origins=%s,%s", dev_url(d, o->advertised, DEV_PORT_CONSOLE, console),
                 dev_options_setting(o, "allowed-origins", ""));
    }
    if (dev_admits_only_owner(d)) {
        flag_add(f, DEV_OWNER_FLAG);
    }
    if (d->faults != NULL) {
        flag_add(f, FAULT_BOARD_FLAG);
    }
}

/* ---- starting ---- */

/* Waits about 2 s at most. The first request of the setup verifies the certificate, and reports its
 * errors. */
bool dev_node_is_ready(const struct dev_cluster *d, unsigned index, char reason[ERR_MAX])
{
    char url[DEV_ADDRESS_SIZE];
    snprintf(url, sizeof url, "%s://%s:%u", dev_options_tls(&d->options) ? "https" : "http",
             d->options.bind.local, d->nodes[index].ports[DEV_PORT_CONSOLE]);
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
    bool ready = response.status == 200 || str_has_prefix(body, DEV_READY_PENDING);
    remote_response_free(&response);
    remote_close(node);
    return ready;
}

void dev_node_check_disk(const struct dev_cluster *d)
{
    char reason[ERR_MAX];
    dev_node_is_ready(d, 0, reason);
    const char *warning = strstr(reason, "records are refused");
    if (warning != NULL) {
        cli_error("warning: %s", warning);
    }
}

/* There is no timeout, because recovering a large data directory can take long. */
static bool node_await_ready(struct dev_cluster *d, unsigned index)
{
    const struct dev_child *child = &d->children.all[index];
    char reason[ERR_MAX];
    for (uint64_t ms = 0; dev_children_wait(&d->children, READY_POLL_MS); ms += READY_POLL_MS) {
        if (dev_node_is_ready(d, index, reason)) {
            return true;
        }
        if (ms == READY_NOTICE_MS) {
            cli_error("still waiting for %s (%s); see %s", child->title, reason, child->log);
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
    snprintf(d->credentials, sizeof d->credentials, "%s", file);
    bool found = file[0] != '\0';
    for (unsigned i = 0; !found && i < d->n_nodes; i++) { /* only the user's creator has the file */
        snprintf(d->credentials, sizeof d->credentials, "%s/administrator", d->nodes[i].data);
        found = access(d->credentials, F_OK) == 0;
    }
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

bool dev_node_spawn(struct dev_cluster *d, unsigned index)
{
    /* A cluster with faults never uses the data of one without them. */
    static const struct {
        const char *title, *log, *data;
    } names[1 + FAULT_NODES] = {{"the node", "node.log", "node-data"},
                                {"node 1", "node-1.log", "node-1-data"},
                                {"node 2", "node-2.log", "node-2-data"},
                                {"node 3", "node-3.log", "node-3-data"}};
    unsigned row = d->faults != NULL ? index + 1 : 0;
    if (!dev_subdirectory_create(d->nodes[index].data, d->directory.root, names[row].data)) {
        return false;
    }
    struct node_flags flags = {0};
    flags_fill(&flags, d, index);
    const struct dev_child_options options = {
        .title = names[row].title,
        .log = names[row].log,
        .essential = true,
        .argv = flags.argv,
        .fd = d->faults != NULL ? d->faults->shared_fd : 0,
        .replaces = index < d->children.n ? &d->children.all[index] : NULL};
    return dev_children_start(&d->children, &options);
}

bool dev_node_start(struct dev_cluster *d)
{
    bool ok = dev_certificates_prepare(d);
    if (dev_options_tls(&d->options)) {
        dev_variable_set("SLUICE_CA", d->ca);
        dev_variable_set("SLUICE_WORKER_CA", d->ca);
    }
    for (unsigned i = 0; ok && i < d->n_nodes; i++) {
        ok = dev_node_spawn(d, i);
    }
    for (unsigned i = 0; ok && i < d->n_nodes; i++) {
        ok = node_await_ready(d, i);
    }
    if (ok && d->faults != NULL) {
        ok = dev_balancer_start(d, DEV_PORT_KINESIS) && dev_balancer_start(d, DEV_PORT_CONSOLE);
    }
    return ok && (!dev_options_auth(&d->options) || credentials_export(d));
}
