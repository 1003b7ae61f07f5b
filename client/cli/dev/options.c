/* options.c: see options.h. */
#include "client/cli/dev/options.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "client/cli/dev/aws_services.h"
#include "client/cli/dev/faults.h"
#include "client/common/clock.h"
#include "proto/util/str.h"

enum { SHARDS_MAX = 10000, DEFAULT_SEEDS = 1000000, DEFAULT_INIT_TIMEOUT_MS = 5 * 60000 };

#define WHITESPACE " \t\r\n"
#define SEPARATORS "," WHITESPACE

/* ---- arguments and variables ---- */

/* Returns the value of an option's variable, such as SLUICE_DEV_KAFKA_PORT, or NULL. */
static const char *option_variable(const char *name)
{
    char variable[64];
    snprintf(variable, sizeof variable, "SLUICE_DEV_%s", name);
    for (char *p = variable; *p != '\0'; p++) {
        *p = (char)(*p == '-' ? '_' : toupper((unsigned char)*p));
    }
    /* Kubernetes sets SLUICE_DEV_PORT=tcp://... wherever a service is named sluice-dev. */
    const char *value = dev_variable(variable, NULL);
    return value != NULL && str_has_prefix(value, "tcp://") ? NULL : value;
}

static const char *option_value(const struct cli *c, const char *name)
{
    return cli_value(c, name) != NULL ? cli_value(c, name) : option_variable(name);
}

typedef bool list_add_fn(const struct cli *c, struct dev_options *o, const char *item);

static bool list_split(const struct cli *c, struct dev_options *o, const char *list,
                       const char *separators, list_add_fn *add)
{
    bool ok = true;
    char *copy = xstrdup(list), *rest = NULL;
    for (char *item = strtok_r(copy, separators, &rest); ok && item != NULL;
         item = strtok_r(NULL, separators, &rest)) {
        ok = add(c, o, item);
    }
    free(copy);
    return ok;
}

/* Adds the items in a repeatable option's variable, and then its arguments. */
static bool list_parse(const struct cli *c, struct dev_options *o, const char *name,
                       const char *separators, list_add_fn *add)
{
    const char *item = option_variable(name);
    bool ok = item == NULL || list_split(c, o, item, separators, add);
    for (unsigned at = 0; ok && (item = cli_each_value(c, name, &at)) != NULL;) {
        ok = add(c, o, item);
    }
    return ok;
}

/* ---- node settings ---- */

/* Returns what to use instead of a setting that `sluice dev` manages, or NULL for another one. */
static const char *setting_replacement(const char *name, size_t len)
{
    static const char *const managed[][2] = {
        {"data", "use --dir"},
        {"listen", "use --bind and --port"},
        {"kinesis", "use --bind and --kinesis-port"},
        {"admin", "use --bind and --console-port"},
        {"kafka", "use --bind and --kafka-port"},
        {"cluster", "use --advertise, or run sluiced for several nodes"},
        {"join", "run sluiced to join a cluster"},
        {"config", "give each setting with --set"},
    };
    for (size_t i = 0; i < ARRAY_LEN(managed); i++) {
        if (strlen(managed[i][0]) == len && memcmp(managed[i][0], name, len) == 0) {
            return managed[i][1];
        }
    }
    return NULL;
}

/* The node validates the name and the value. */
static bool setting_add(const struct cli *c, struct dev_options *o, const char *item)
{
    size_t len = strcspn(item, "="), size = strlen(item) + sizeof "--";
    const char *replacement = setting_replacement(item, len);
    if (len == 0 || item[len] != '=') {
        cli_usage(c, "--set: expected NAME=VALUE, not '%s'", item);
    } else if (replacement != NULL) {
        cli_usage(c, "--set cannot change '%.*s': %s", (int)len, item, replacement);
    } else if (o->n_settings == DEV_LIST_MAX) {
        cli_usage(c, "--set: too many settings (the limit is %d)", DEV_LIST_MAX);
    } else {
        char *flag = o->settings[o->n_settings++] = xmalloc(size);
        snprintf(flag, size, "--%s", item);
        return true;
    }
    return false;
}

const char *dev_options_setting(const struct dev_options *o, const char *name,
                                const char *otherwise)
{
    size_t len = strlen(name);
    for (unsigned i = o->n_settings; i-- > 0;) {
        const char *item = o->settings[i] + strlen("--");
        if (strncmp(item, name, len) == 0 && item[len] == '=') {
            return item + len + 1;
        }
    }
    return otherwise;
}

bool dev_options_listener(const struct dev_options *o, const char *setting, const char *name,
                          struct dev_listener *out)
{
    const char *list = dev_options_setting(o, setting, "");
    for (list += strspn(list, SEPARATORS); *list != '\0'; list += strspn(list, SEPARATORS)) {
        if (sscanf(list, "%63[^:" SEPARATORS "]://%261[^" SEPARATORS "]", out->name,
                   out->address) == 2 &&
            (name == NULL || strcasecmp(out->name, name) == 0)) {
            return true;
        }
        list += strcspn(list, SEPARATORS);
    }
    return false;
}

static bool setting_is_on(const struct dev_options *o, const char *name, bool if_empty)
{
    const char *value = dev_options_setting(o, name, "");
    return value[0] == '\0' ? if_empty : strcmp(value, "on") == 0;
}

bool dev_options_tls(const struct dev_options *o)
{
    return setting_is_on(o, "tls", dev_options_setting(o, "tls-cert", "")[0] != '\0');
}

bool dev_options_auth(const struct dev_options *o)
{
    return setting_is_on(o, "auth", dev_options_tls(o));
}

const char *dev_options_tls_file(const struct dev_options *o)
{
    static const char *const names[] = {"tls-cert", "tls-key", "tls-ca"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (dev_options_setting(o, names[i], "")[0] != '\0') {
            return names[i];
        }
    }
    return NULL;
}

/* ---- streams ---- */

/* The node validates the name. */
static bool stream_add(const struct cli *c, struct dev_options *o, const char *item)
{
    size_t len = strcspn(item, ":");
    uint64_t shards = 0;
    if (len == 0 || (item[len] == ':' && (!cli_parse_number(item + len + 1, &shards) ||
                                          shards == 0 || shards > SHARDS_MAX))) {
        cli_usage(c, "--stream: expected NAME or NAME:SHARDS, with 1 to %d shards, not '%s'",
                  SHARDS_MAX, item);
        return false;
    }
    if (o->n_streams == DEV_LIST_MAX) {
        cli_usage(c, "--stream: too many streams (the limit is %d)", DEV_LIST_MAX);
        return false;
    }
    char *name = xstrdup(item);
    name[len] = '\0';
    o->streams[o->n_streams++] = (struct dev_stream){.name = name, .shards = (uint32_t)shards};
    return true;
}

/* ---- addresses ---- */

static bool port_parse(const struct cli *c, struct dev_port_option *p)
{
    const char *text = option_value(c, p->name);
    uint64_t number = p->number;
    if (text != NULL && (!cli_parse_number(text, &number) || number > UINT16_MAX)) {
        cli_usage(c, "--%s: expected a number from 0 to 65535, not '%s'", p->name, text);
        return false;
    }
    p->number = (uint16_t)number;
    return true;
}

/* Returns true if a listener of the setting kafka-listeners has the port. */
static bool kafka_listeners_use(const struct dev_options *o, uint16_t port)
{
    const char *p = dev_options_setting(o, "kafka-listeners", "");
    while ((p = strchr(p, ':')) != NULL) {
        char *end;
        if (strtoul(++p, &end, 10) == port && strchr(SEPARATORS, *end) != NULL) {
            return true;
        }
    }
    return false;
}

static bool kafka_port_parse(const struct cli *c, struct dev_options *o)
{
    struct dev_port_option *kafka = &o->ports[DEV_PORT_KAFKA];
    const char *text = option_value(c, kafka->name);
    if (text == NULL) {
        /* Apache Kafka or another `sluice dev` may have the default port. */
        kafka->optional = kafka->number != 0;
        struct dev_listener own;
        kafka->off = (kafka->optional && kafka_listeners_use(o, kafka->number)) ||
                     dev_options_listener(o, "kafka-listeners", "DEFAULT", &own);
        return true;
    }
    kafka->off = strcmp(text, "off") == 0;
    if (kafka->off || !port_parse(c, kafka)) {
        return kafka->off;
    }
    /* A release defined 0 as "off". It accepted 0 for no other port. */
    kafka->off = kafka->number == 0;
    for (int i = 0; i < DEV_PORT_KAFKA; i++) {
        kafka->off = kafka->off && o->ports[i].number != 0;
    }
    return true;
}

static bool ports_differ(const struct cli *c, const struct dev_options *o)
{
    for (int i = 0; i < DEV_PORTS; i++) {
        const struct dev_port_option *p = &o->ports[i];
        for (int k = 0; k < i && p->number != 0 && !p->off && !p->optional; k++) {
            if (o->ports[k].number == p->number) {
                cli_usage(c, "--%s and --%s cannot both be %u", o->ports[k].name, p->name,
                          p->number);
                return false;
            }
        }
    }
    return true;
}

static bool ports_parse(const struct cli *c, struct dev_options *o)
{
    static const struct dev_port_option defaults[DEV_PORTS] = {
        {.name = "port", .number = 4570},
        {.name = "kinesis-port", .number = 4567},
        {.name = "console-port", .number = 4571},
        {.name = "kafka-port", .number = 9092}};
    for (int i = 0; i < DEV_PORTS; i++) {
        o->ports[i] = defaults[i];
        if (c->program != NULL || o->ports[DEV_PORT_NATIVE].number == 0) {
            o->ports[i].number = 0;
        }
        if (i != DEV_PORT_KAFKA && !port_parse(c, &o->ports[i])) {
            return false;
        }
    }
    return kafka_port_parse(c, o) && ports_differ(c, o);
}

static bool advertised_parse(const char *text, char out[DEV_HOST_SIZE])
{
    static const char name_characters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    struct dev_host numeric;
    size_t len = strlen(text);
    if (dev_host_parse(text, &numeric)) {
        snprintf(out, DEV_HOST_SIZE, "%s", numeric.name);
        return strcmp(numeric.name, numeric.local) == 0; /* not a wildcard */
    }
    snprintf(out, DEV_HOST_SIZE, "%s", text);
    return len > 0 && len < DEV_HOST_SIZE && strspn(text, name_characters) == len;
}

static bool hosts_parse(const struct cli *c, struct dev_options *o)
{
    const char *bind = option_value(c, "bind"), *advertised = option_value(c, "advertise");
    bool is_localhost = bind == NULL || strcmp(bind, "localhost") == 0;
    if (!dev_host_parse(is_localhost ? DEV_HOST : bind, &o->bind)) {
        cli_usage(c, "--bind: expected an IP address without a port, such as 0.0.0.0, not '%s'",
                  bind);
        return false;
    }
    o->bind.is_localhost = is_localhost;
    if (!advertised_parse(advertised != NULL ? advertised : o->bind.local, o->advertised)) {
        cli_usage(c,
                  "--advertise: expected the host name or IP address at which clients reach this "
                  "machine, without a port and with at most %d characters, not '%s'",
                  DEV_HOST_SIZE - 1, advertised);
        return false;
    }
    return true;
}

/* ---- faults ---- */

static bool fault_add(const struct cli *c, struct dev_options *o, const char *name)
{
    enum dev_fault fault = dev_fault_find(name);
    if (fault == DEV_FAULTS && strcmp(name, "all") != 0) {
        cli_usage(c, "--faults: expected all, manual, or a list of " DEV_FAULT_NAMES "; not '%s'",
                  name);
        return false;
    }
    o->scheduled |= fault == DEV_FAULTS ? (1U << DEV_FAULTS) - 1 : 1U << fault;
    o->names_split |= fault == DEV_FAULT_SPLIT;
    return true;
}

/* Returns a setting that three nodes cannot share, or NULL. */
static const char *find_single_node_setting(const struct dev_options *o)
{
    static const char *const names[] = {"node-id", "kafka-listeners", "kafka-advertise",
                                        "kafka-advertised-listeners", "private-endpoints"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (dev_options_setting(o, names[i], NULL) != NULL) {
            return names[i];
        }
    }
    return NULL;
}

static bool faults_parse(const struct cli *c, struct dev_options *o)
{
    const char *seed = option_value(c, "seed"), *setting = find_single_node_setting(o);
    o->faults = option_value(c, "faults");
    o->seed = clock_read_ms(CLOCK_REALTIME) % DEFAULT_SEEDS;
    if (o->faults == NULL && cli_value(c, "seed") == NULL) {
        return true;
    }
    if (o->faults == NULL) {
        cli_usage(c, "--seed requires --faults");
    } else if (o->faults[strspn(o->faults, SEPARATORS)] == '\0') {
        cli_usage(c, "--faults: expected one list, such as leader,split");
    } else if (seed != NULL && !cli_parse_number(seed, &o->seed)) {
        cli_usage(c, "--seed: expected a number, not '%s'", seed);
    } else if (setting != NULL) {
        cli_usage(c,
                  "--faults cannot be combined with the setting '%s', which needs a separate "
                  "configuration for each node",
                  setting);
    } else if (dev_options_tls(o) && dev_options_tls_file(o) != NULL) {
        cli_usage(c,
                  "--faults cannot be combined with the setting '%s', because each node needs its "
                  "own certificate. Replace tls-cert, tls-key and tls-ca with --set tls=on, which "
                  "creates them, or give your certificate to only the AWS endpoint, with "
                  "kinesis-tls-cert and kinesis-tls-key",
                  dev_options_tls_file(o));
    } else if (dev_options_auth(o) && !dev_options_tls(o)) {
        cli_usage(c, "with --faults, authentication needs TLS; add --set tls=on");
    } else {
        return strcmp(o->faults, "manual") == 0 ||
               list_split(c, o, o->faults, SEPARATORS, fault_add);
    }
    return false;
}

/* ---- the other options ---- */

static bool mode_parse(const struct cli *c, const char *name, const char **out)
{
    static const char *const modes[] = {"protected", "unprotected", "off"};
    *out = option_value(c, name);
    if (*out != NULL && !str_in_list(*out, modes, ARRAY_LEN(modes))) {
        cli_usage(c, "--%s: expected protected, unprotected or off, not '%s'", name, *out);
        return false;
    }
    return true;
}

static bool directories_parse(const struct cli *c, struct dev_options *o)
{
    o->temporary =
        cli_flag(c, "temporary") || (c->program != NULL && option_value(c, "dir") == NULL);
    o->directory = option_value(c, "dir") != NULL ? option_value(c, "dir") : "sluice-dev";
    o->runtimes = option_value(c, "runtimes");
    if (o->directory[0] == '\0') {
        cli_usage(c, "--dir cannot be empty");
    } else if (o->temporary && cli_value(c, "dir") != NULL) {
        cli_usage(c, "--temporary cannot be combined with --dir");
    } else {
        return true;
    }
    return false;
}

static bool function_endpoints_parse(const struct cli *c, struct dev_options *o)
{
    const char *value = option_value(c, "function-endpoints");
    o->function_endpoints = value != NULL ? value : "always";
    if (value != NULL && strcmp(value, "always") != 0 && strcmp(value, "role") != 0) {
        cli_usage(c, "--function-endpoints: expected always or role, not '%s'", value);
        return false;
    }
    return true;
}

static bool aws_service_add(const struct cli *c, struct dev_options *o, const char *name)
{
    if (!dev_aws_service_add(&o->aws_service_bits, name)) {
        cli_usage(c, "--aws-services: expected a list of " DEV_AWS_SERVICE_NAMES "; not '%s'",
                  name);
        return false;
    }
    return true;
}

static bool aws_services_parse(const struct cli *c, struct dev_options *o)
{
    const char *list = o->aws_services = option_value(c, "aws-services");
    if (list != NULL && list[strspn(list, SEPARATORS)] == '\0') {
        cli_usage(c, "--aws-services: expected one list, such as kinesis,dynamodb");
        return false;
    }
    return list == NULL || list_split(c, o, list, SEPARATORS, aws_service_add);
}

static bool init_parse(const struct cli *c, struct dev_options *o)
{
    const char *timeout = option_value(c, "init-timeout");
    o->init = option_value(c, "init");
    o->init_timeout_ms = DEFAULT_INIT_TIMEOUT_MS;
    if (o->init != NULL && o->init[0] == '\0') {
        cli_usage(c, "--init: expected one path. To run several files, put them in a directory");
    } else if (timeout != NULL && (!units_parse_duration(timeout, 1000, &o->init_timeout_ms) ||
                                   o->init_timeout_ms == 0)) {
        cli_usage(c, "--init-timeout: expected a duration such as 90s or 10m, not '%s'", timeout);
    } else {
        return true;
    }
    return false;
}

static void region_parse(const struct cli *c, struct dev_options *o)
{
    const char *variable = option_variable("region");
    variable = variable != NULL ? variable : dev_variable("SLUICE_REGION", NULL);
    o->region = cli_value(c, "region") != NULL ? cli_value(c, "region")
                                               : dev_options_setting(o, "region", variable);
    o->default_region = c->region;
}

bool dev_options_parse(const struct cli *c, struct dev_options *o)
{
    o->demo = cli_flag(c, "demo");
    o->exit_with_parent = cli_flag(c, "exit-with-parent");
    if (!list_parse(c, o, "set", WHITESPACE, setting_add) ||
        !list_parse(c, o, "stream", SEPARATORS, stream_add)) {
        return false;
    }
    region_parse(c, o);
    return directories_parse(c, o) && hosts_parse(c, o) && ports_parse(c, o) &&
           faults_parse(c, o) && mode_parse(c, "functions", &o->functions) &&
           mode_parse(c, "queries", &o->queries) && function_endpoints_parse(c, o) &&
           aws_services_parse(c, o) && init_parse(c, o);
}

void dev_options_free(struct dev_options *o)
{
    while (o->n_settings > 0) {
        free(o->settings[--o->n_settings]);
    }
    while (o->n_streams > 0) {
        free(o->streams[--o->n_streams].name);
    }
}
