/* settings.c: see settings.h. Here: the table, one value, and what must hold between several. Where values come from: settings_load.c. */
#include "server/settings_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/batch.h"
#include "proto/error.h"
#include "proto/origin.h"
#include "proto/util/ini.h"
#include "server/kafka_listeners.h"
#include "server/private_endpoints.h"
#include "server/limits.h"
#include "server/log.h"
#include "server/memory_budget.h"
#include "storage/env.h"

/* Defaults are text or numbers depending on the type: one macro each picks the fitting one. */
#define DEFAULT_TEXT_TEXT(def) def
#define DEFAULT_TEXT_NUMBER(def) NULL
#define DEFAULT_TEXT_SIZE(def) NULL
#define DEFAULT_TEXT_BOOL(def) NULL
#define DEFAULT_NUMBER_TEXT(def) 0
#define DEFAULT_NUMBER_NUMBER(def) def
#define DEFAULT_NUMBER_SIZE(def) def
#define DEFAULT_NUMBER_BOOL(def) def

static const struct setting table[] = {
#define X(type, field, name, def, min, max, applies, text) \
    { name, TYPE_##type, offsetof(struct settings, field), DEFAULT_TEXT_##type(def), DEFAULT_NUMBER_##type(def), min, max, APPLIES_##applies, text },
    SLUICE_SETTINGS(X)
#undef X
};

void settings_defaults(struct settings *s)
{
    memset(s, 0, sizeof *s);
    for (size_t i = 0; i < ARRAY_LEN(table); i++) {
        const struct setting *t = &table[i];
        void *field = (char *)s + t->at;
        switch (t->type) {
        case TYPE_TEXT: snprintf(field, SETTING_MAX, "%s", t->text_default); break;
        case TYPE_BOOL: *(bool *)field = t->number_default != 0; break;
        case TYPE_NUMBER:
        case TYPE_SIZE: *(uint64_t *)field = t->number_default; break;
        }
    }
}

const struct setting *setting_at(size_t i) { return i < ARRAY_LEN(table) ? &table[i] : NULL; }

const struct setting *setting_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(table); i++) {
        if (strcmp(table[i].name, name) == 0) {
            return &table[i];
        }
    }
    return NULL;
}

/* Edit distance of two short names (bounded at 63 characters). */
static unsigned distance(const char *a, const char *b)
{
    size_t n = strnlen(a, 63);
    size_t m = strnlen(b, 63);
    unsigned row[64];
    for (size_t j = 0; j <= m; j++) {
        row[j] = (unsigned)j;
    }
    for (size_t i = 1; i <= n; i++) {
        unsigned diagonal = row[0];
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= m; j++) {
            unsigned up = row[j];
            unsigned best = diagonal + (a[i - 1] != b[j - 1]);
            best = up + 1 < best ? up + 1 : best;
            best = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
            row[j] = best;
            diagonal = up;
        }
    }
    return row[m];
}

/* Returns the setting that corresponds to a property of Apache Kafka's brokers, or NULL. The name
 * may also be spelled as in a variable of Kafka's container images. */
static const char *setting_for_kafka_property(const char *name)
{
    static const char *const properties[][2] = {
        {"listeners", "kafka-listeners"},
        {"advertised-listeners", "kafka-advertised-listeners"},
        {"listener-security-protocol-map", "kafka-listener-security"},
        {"ssl-principal-mapping-rules", "kafka-principal-rules"},
        {"auto-create-topics-enable", "kafka-auto-create"},
        {"transaction-max-timeout-ms", "kafka-transaction-max-ms"},
        {"num-partitions", "kafka-partitions"},
        {"log-retention-ms", "kafka-retention-ms"},
        {"log-retention-minutes", "kafka-retention-ms"},
        {"log-retention-hours", "kafka-retention-ms"},
        {"offsets-retention-minutes", "kafka-offsets-retention-ms"},
    };
    char plain[64];
    snprintf(plain, sizeof plain, "%s", name);
    for (char *p = plain; (p = strpbrk(p, "._")) != NULL;) {
        *p = '-';
    }
    const char *property = strncasecmp(plain, "kafka-", 6) == 0 ? plain + 6 : plain;
    for (size_t i = 0; i < ARRAY_LEN(properties); i++) {
        if (strcasecmp(property, properties[i][0]) == 0) {
            return properties[i][1];
        }
    }
    return NULL;
}

const char *setting_meant(const char *name)
{
    const char *equivalent = setting_for_kafka_property(name);
    if (equivalent != NULL) {
        return equivalent;
    }
    const char *nearest = NULL;
    unsigned best = 0;
    for (size_t i = 0; i < ARRAY_LEN(table); i++) {
        unsigned d = distance(name, table[i].name);
        if (nearest == NULL || d < best) {
            nearest = table[i].name;
            best = d;
        }
    }
    return (best <= 3 && 2 * best <= strlen(name)) || strstr(nearest, name) != NULL ? nearest : NULL;
}

int setting_refuse_unknown(const char *name, char err[256])
{
    const char *meant = setting_meant(name);
    if (meant != NULL) {
        snprintf(err, 256, "unknown setting \"%.60s\"; did you mean \"%s\"?", name, meant);
    } else {
        snprintf(err, 256, "unknown setting \"%.60s\"; --help lists all settings", name);
    }
    return SLUICE_E_INVALID;
}

/* A decimal number, for SIZE with an optional unit. False if it is none or does not fit. */
static bool number_parse(const char *text, bool size, uint64_t *out)
{
    if (*text < '0' || *text > '9') {
        return false;
    }
    errno = 0;
    char *end;
    unsigned long long v = strtoull(text, &end, 10);
    if (errno != 0) {
        return false;
    }
    unsigned shift = 0;
    if (size && *end != 0) {
        static const struct { const char *unit; unsigned shift; } units[] = {
            { "B", 0 }, { "K", 10 }, { "KB", 10 }, { "KiB", 10 }, { "M", 20 }, { "MB", 20 }, { "MiB", 20 }, { "G", 30 }, { "GB", 30 }, { "GiB", 30 }, { "TiB", 40 }
        };
        size_t i = 0;
        while (i < ARRAY_LEN(units) && strcasecmp(end, units[i].unit) != 0) {
            i++;
        }
        if (i == ARRAY_LEN(units)) {
            return false;
        }
        shift = units[i].shift;
        end += strlen(end);
    }
    if (*end != 0 || v > UINT64_MAX >> shift) {
        return false;
    }
    *out = (uint64_t)v << shift;
    return true;
}

static int set_bare(struct settings *s, const struct setting *t, const char *value, char err[256])
{
    const char *name = t->name;
    void *field = (char *)s + t->at;
    if (t->type == TYPE_TEXT) {
        snprintf(field, SETTING_TEXT_SIZE(t->max), "%s", value);
        return 0;
    }
    if (t->type == TYPE_BOOL) {
        if (strcmp(value, "1") == 0 || strcasecmp(value, "true") == 0 || strcasecmp(value, "on") == 0 || strcasecmp(value, "yes") == 0) {
            *(bool *)field = true;
        } else if (strcmp(value, "0") == 0 || strcasecmp(value, "false") == 0 || strcasecmp(value, "off") == 0 || strcasecmp(value, "no") == 0) {
            *(bool *)field = false;
        } else {
            snprintf(err, 256, "setting %s: \"%.60s\" is neither true nor false", name, value);
            return SLUICE_E_INVALID;
        }
        return 0;
    }
    uint64_t v;
    if (*value == 0) {
        snprintf(err, 256,
                 "setting %s is empty: specify a %s, or omit the setting to use the default", name,
                 t->type == TYPE_SIZE ? "size" : "number");
        return SLUICE_E_INVALID;
    }
    if (!number_parse(value, t->type == TYPE_SIZE, &v)) {
        snprintf(err, 256, "setting %s: \"%.60s\" is not %s", name, value, t->type == TYPE_SIZE ? "a size (bytes, or with KiB, MiB, GiB)" : "a whole number");
        return SLUICE_E_INVALID;
    }
    if (v < t->min || v > t->max) {
        snprintf(err, 256, "setting %s: %llu is not between %llu and %llu", name,
                 (unsigned long long)v, (unsigned long long)t->min, (unsigned long long)t->max);
        return SLUICE_E_INVALID;
    }
    *(uint64_t *)field = v;
    memory_budget_note_setting(s, field);
    return 0;
}

/* Quotes around a value are no part of it: a shell takes them off, but YAML's lists of arguments and containers' files of variables keep them. Nor is a line end behind it. */
int settings_set(struct settings *s, const char *name, const char *value, char err[256])
{
    const struct setting *t = setting_find(name);
    if (t == NULL) {
        return setting_refuse_unknown(name, err);
    }
    char bare[SETTING_NODES_MAX];
    size_t size = t->type == TYPE_TEXT ? SETTING_TEXT_SIZE(t->max) : SETTING_MAX;
    size_t n = strlen(value);
    while (n > 0 && (value[n - 1] == '\n' || value[n - 1] == '\r')) {
        n--;
    }
    if (n >= size) {
        snprintf(err, 256, "setting %s: the value is longer than %zu bytes", name, size - 1);
        return SLUICE_E_INVALID;
    }
    snprintf(bare, sizeof bare, "%.*s", (int)n, value);
    if (n > 0 && ini_quoted_length(bare) == n) {
        size_t quote = (unsigned char)bare[0] < 0x80 ? 1 : 3;
        bare[n - quote] = 0;
        return set_bare(s, t, bare + quote, err);
    }
    return set_bare(s, t, bare, err);
}

bool settings_tls(const struct settings *s) { return strcmp(s->tls, "on") == 0 || (s->tls[0] == 0 && s->tls_cert[0] != 0); }
bool settings_auth(const struct settings *s) { return strcmp(s->auth, "on") == 0 || (s->auth[0] == 0 && settings_tls(s)); }

struct write_limits settings_write_limits(const struct settings *s)
{
    return (struct write_limits){.bytes_per_s = s->shard_bytes_per_s != 0 ? s->shard_bytes_per_s : WRITE_BYTES_DEFAULT,
                                 .records_per_s = s->shard_records_per_s != 0 ? s->shard_records_per_s : WRITE_RECORDS_DEFAULT};
}

bool settings_loopback(const char *address)
{
    size_t n = (size_t)(strrchr(address, ':') - address);
    return (strncmp(address, "127.", 4) == 0 && strspn(address, "0123456789.") == n) || (n == 9 && strncmp(address, "localhost", 9) == 0) || (n == 5 && strncmp(address, "[::1]", 5) == 0);
}

int settings_refuse_plain(const char *name, const char *address, char err[256])
{
    snprintf(
        err, 256,
        "setting %.20s: other machines can reach %.60s, but there is no certificate: set tls-cert, "
        "tls-key and tls-ca (create them with `sluice cert`; see install.md), or set tls = off",
        name, address);
    return SLUICE_E_INVALID;
}

static int check_plain_private(const struct settings *s, char err[256])
{
    struct private_endpoint e[PRIVATE_ENDPOINTS_MAX];
    int n = private_endpoints_parse(s->private_endpoints, e, err);
    for (int i = 0; i < n; i++) {
        char address[300];
        bool v6 = strchr(e[i].host, ':') != NULL;
        snprintf(address, sizeof address, "%s%s%s:%u", v6 ? "[" : "", e[i].host, v6 ? "]" : "", e[i].port);
        if (!settings_loopback(address)) {
            return settings_refuse_plain("private-endpoints", address, err);
        }
    }
    return n < 0 ? SLUICE_E_INVALID : 0;
}

int settings_refuse_login(const char *name, const char *address, char err[256])
{
    snprintf(err, 256,
             "setting auth: other machines can reach %.20s = %.60s, and without TLS an "
             "eavesdropper could replay a login: set tls = on, or use a loopback address",
             name, address);
    return SLUICE_E_INVALID;
}

/* Whoever reads a connection on its way could say the proof of an access key, or the secret itself, once more. */
static int check_logins(const struct settings *s, char err[256])
{
    const struct { const char *name, *address; } ports[] = {{"listen", s->listen}, {"admin", s->admin}};
    for (size_t i = 0; i < ARRAY_LEN(ports) && settings_auth(s) && !settings_tls(s); i++) {
        if (ports[i].address[0] != 0 && !settings_loopback(ports[i].address)) {
            return settings_refuse_login(ports[i].name, ports[i].address, err);
        }
    }
    return 0;
}

/* Plain text that other machines can reach is for those who say so. Not of settings_check(): the hosts of the simulator have names. */
int settings_check_plain(const struct settings *s, char err[256])
{
    bool kinesis_tls = settings_tls(s) || s->kinesis_tls_cert[0] != 0;
    const struct { const char *name, *address; bool tls; } ports[] = {{"listen", s->listen, settings_tls(s)}, {"kinesis", s->kinesis, kinesis_tls}, {"admin", s->admin, settings_tls(s)}};
    for (size_t i = 0; i < ARRAY_LEN(ports) && strcmp(s->tls, "off") != 0; i++) {
        if (!ports[i].tls && ports[i].address[0] != 0 && !settings_loopback(ports[i].address)) {
            return settings_refuse_plain(ports[i].name, ports[i].address, err);
        }
    }
    int code = check_logins(s, err);
    code = code == 0 ? kafka_listeners_check_plain(s, err) : code;
    return code != 0 || kinesis_tls || strcmp(s->tls, "off") == 0 ? code : check_plain_private(s, err);
}

/* host:port, [v6]:port; port 0 is allowed (a free one). */
static bool address_ok(const char *text)
{
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon == text || colon - text >= ADDRESS_HOST_MAX) {
        return false;
    }
    uint64_t port;
    return number_parse(colon + 1, false, &port) && port <= 65535;
}

static int refuse_address(const char *name, const char *value, const char *form, char err[256])
{
    bool too_long = strcspn(value, ":") >= ADDRESS_HOST_MAX;
    snprintf(err, 256, "setting %s: \"%.80s\" is not of the form %s%s", name, value, form,
             too_long ? ": a host name has at most 253 characters" : "");
    return SLUICE_E_INVALID;
}

bool settings_wildcard(const char *address)
{
    return strncmp(address, "0.0.0.0:", 8) == 0 || strncmp(address, "[::]:", 5) == 0;
}

static int check_tls(const struct settings *s, char err[256])
{
    if (s->tls[0] != 0 && strcmp(s->tls, "on") != 0 && strcmp(s->tls, "off") != 0) {
        snprintf(err, 256, "setting tls: \"%.40s\" is neither on nor off", s->tls);
        return SLUICE_E_INVALID;
    }
    if (s->auth[0] != 0 && strcmp(s->auth, "on") != 0 && strcmp(s->auth, "off") != 0) {
        snprintf(err, 256, "setting auth: \"%.40s\" is neither on nor off", s->auth);
        return SLUICE_E_INVALID;
    }
    const struct { const char *name, *value; } files[] = {{"tls-cert", s->tls_cert}, {"tls-key", s->tls_key}, {"tls-ca", s->tls_ca}, {"tls-clients-ca", s->tls_clients_ca}};
    bool wanted = strcmp(s->tls, "on") == 0;
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        wanted = wanted || (s->tls[0] == 0 && files[i].value[0] != 0);
    }
    for (size_t i = 0; wanted && i < 3; i++) { /* without the last no clients' certificates are taken */
        if (files[i].value[0] == 0) {
            snprintf(err, 256,
                     "setting %s is missing: TLS needs the node's certificate (tls-cert), its "
                     "private key (tls-key) and the nodes' CA certificates (tls-ca); create them "
                     "with `sluice cert` (see install.md)",
                     files[i].name);
            return SLUICE_E_INVALID;
        }
    }
    return 0;
}

static int check_cluster(const struct settings *s, char err[256])
{
    if (s->cluster[0] == 0) {
        if (s->join) {
            snprintf(err, 256,
                     "join needs the setting cluster, with the addresses of nodes in the cluster "
                     "to join");
            return SLUICE_E_INVALID;
        }
        return 0;
    }
    char copy[sizeof s->cluster];
    snprintf(copy, sizeof copy, "%s", s->cluster);
    bool self = false;
    uint64_t seen[NODES_MAX];
    unsigned n = 0;
    char *save = NULL;
    for (char *item = strtok_r(copy, ", ", &save); item != NULL; item = strtok_r(NULL, ", ", &save)) {
        char *eq = strchr(item, '=');
        uint64_t id = 0;
        if (eq != NULL) {
            *eq = 0;
        }
        if (eq == NULL || !number_parse(item, false, &id) || id == 0 || id > 65535 || !address_ok(eq + 1)) {
            if (eq != NULL) {
                *eq = '=';
            }
            return refuse_address("cluster", item, "id=host:port", err);
        }
        for (unsigned i = 0; i < n; i++) {
            if (seen[i] == id) {
                snprintf(err, 256, "setting cluster: node %llu is listed twice",
                         (unsigned long long)id);
                return SLUICE_E_INVALID;
            }
        }
        if (n == NODES_MAX) {
            snprintf(err, 256, "setting cluster: more than %d nodes", NODES_MAX);
            return SLUICE_E_INVALID;
        }
        seen[n++] = id;
        self = self || id == s->node_id;
    }
    if (!self && !s->join) {
        snprintf(err, 256,
                 "setting cluster does not list this node (node-id %llu); to join an existing "
                 "cluster, use --join",
                 (unsigned long long)s->node_id);
        return SLUICE_E_INVALID;
    }
    return 0;
}

static bool msk_cluster_ok(const char *cluster)
{
    int len = 0;
    (void)sscanf(cluster, "%*[A-Za-z0-9_-]/%*[A-Za-z0-9-]%n", &len);
    return len > 0 && cluster[len] == '\0';
}

/* It stands in ARNs and in the scope of signatures, between colons and slashes. */
static bool region_ok(const char *region)
{
    size_t n = strlen(region);
    return n > 0 && n < 64 && strspn(region, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.") == n;
}

/* The next "LANE:POSITION" of the text; NULL: it is none. */
static const char *next_loss(const char *text, unsigned long *lane, unsigned long long *position)
{
    char *end;
    bool disk = strncmp(text, "node", 4) == 0; /* "nodeN" counts as lane LANES_MAX + N */
    text += disk ? 4 : 0;
    *lane = strtoul(text, &end, 10) + (disk ? LANES_MAX : 0);
    if (end == text || *end != ':' || end[1] < '0' || end[1] > '9') {
        return NULL;
    }
    *position = strtoull(end + 1, &end, 10);
    return *end == ',' && end[1] != 0 ? end + 1 : *end == 0 ? end : NULL;
}

static bool losses_ok(const char *text)
{
    unsigned long lane;
    unsigned long long position;
    while (text != NULL && *text != 0) {
        text = next_loss(text, &lane, &position);
    }
    return text != NULL;
}

uint64_t settings_accept_loss(const struct settings *s, unsigned lane)
{
    unsigned long which;
    unsigned long long position;
    for (const char *text = s->accept_loss; text != NULL && *text != 0;) {
        text = next_loss(text, &which, &position);
        if (text != NULL && which == lane) {
            return position;
        }
    }
    return 0;
}

uint64_t settings_accept_disk_loss(const struct settings *s)
{
    return settings_accept_loss(s, LANES_MAX + (unsigned)s->node_id);
}

int settings_check(const struct settings *s, char err[256])
{
    err[0] = 0;
    enum log_level level;
    enum env_point point;
    uint64_t passage;
    struct origin_span origin;
    char reason[ERR_MAX];
    if (s->data[0] == 0) {
        snprintf(err, 256, "setting data: the path is empty");
    } else if (strlen(s->data) > 900) {
        snprintf(err, 256, "setting data: the path is too long");
    } else if (!address_ok(s->listen)) {
        refuse_address("listen", s->listen, "host:port", err);
    } else if (s->admin[0] != 0 && !address_ok(s->admin)) {
        refuse_address("admin", s->admin, "host:port", err);
    } else if (s->kinesis[0] != 0 && !address_ok(s->kinesis)) {
        refuse_address("kinesis", s->kinesis, "host:port", err);
    } else if ((s->kinesis_tls_cert[0] != 0) != (s->kinesis_tls_key[0] != 0)) {
        bool cert = s->kinesis_tls_cert[0] != 0;
        snprintf(err, 256, "setting kinesis-tls-%s needs kinesis-tls-%s too: set both or neither",
                 cert ? "cert" : "key", cert ? "key" : "cert");
    } else if (!losses_ok(s->accept_loss)) {
        snprintf(err, 256,
                 "setting accept-loss: \"%.80s\" is not of the form LANE:POSITION or "
                 "nodeID:NUMBER; use the value from the node's log",
                 s->accept_loss);
    } else if (strlen(s->zone) > 31) {
        snprintf(err, 256, "setting zone: longer than 31 bytes");
    } else if (!region_ok(s->region)) {
        snprintf(err, 256,
                 "setting region: \"%.64s\" is not a region name such as us-east-1: use at most 63 "
                 "letters, digits, - and _",
                 s->region);
    } else if (strlen(s->account) != 12 || strspn(s->account, "0123456789") != 12) {
        snprintf(err, 256, "setting account: \"%.40s\" is not 12 digits", s->account);
    } else if (!msk_cluster_ok(s->kafka_msk_cluster)) {
        snprintf(err, 256, "setting kafka-msk-cluster: use NAME/UUID, the end of a cluster's ARN");
    } else if (strcmp(s->console, "on") != 0 && strcmp(s->console, "read-only") != 0 && strcmp(s->console, "off") != 0) {
        snprintf(err, 256, "setting console: \"%.40s\" is not on, read-only or off", s->console);
    } else if (!origin_list_check(s->allowed_origins, &origin)) {
        snprintf(err, 256,
                 "setting allowed-origins: \"%.*s\" is not an origin; write scheme://host or "
                 "scheme://host:port, without a path or a trailing slash",
                 (int)min_u64(origin.n, 80), origin.p);
    } else if (strcmp(s->limits, "kinesis") != 0 && strcmp(s->limits, "off") != 0) {
        snprintf(err, 256, "setting limits: \"%.40s\" is neither kinesis nor off", s->limits);
    } else if (strcmp(s->scaling_border, "load") != 0 && strcmp(s->scaling_border, "middle") != 0) {
        snprintf(err, 256, "setting scaling-border: \"%.40s\" is neither load nor middle", s->scaling_border);
    } else if (settings_auth(s) && !settings_tls(s) && (s->cluster[0] != 0 || s->join)) {
        snprintf(err, 256,
                 "setting auth: nodes authenticate each other with certificates, so with other "
                 "nodes (cluster, join) auth = on needs tls = on or tls-cert");
    } else if (s->controller_nodes != 0 && s->controller_nodes % 2 == 0) {
        snprintf(err, 256, "setting controller-nodes: %llu; it must be 1, 3 or 5", (unsigned long long)s->controller_nodes);
    } else if (s->segment_first > s->segment_max) {
        snprintf(err, 256, "setting segment-first is larger than segment-max");
    } else if (s->election_ms < 3 * s->heartbeat_ms) {
        snprintf(err, 256, "setting election-ms must be at least three times heartbeat-ms");
    } else if (!log_level_parse(s->log_level, &level)) {
        snprintf(err, 256, "setting log-level: \"%.40s\" is not error, warn or info", s->log_level);
    } else if (strcmp(s->log_format, "text") != 0 && strcmp(s->log_format, "json") != 0) {
        snprintf(err, 256, "setting log-format: \"%.40s\" is neither text nor json", s->log_format);
    } else if (s->crash_at[0] != 0 && !env_point_parse(s->crash_at, &point, &passage)) {
        snprintf(err, 256,
                 "setting crash-at: \"%.80s\" is not a crash point (NAME or NAME:N); "
                 "--list-crash-points lists them",
                 s->crash_at);
    } else if (!memory_budget_check(s, reason)) {
        snprintf(err, 256, "%.255s", reason);
    } else {
        struct kafka_listeners listeners;
        int rc = check_tls(s, err);
        rc = rc == 0 ? kafka_listeners_parse(s, &listeners, err) : rc;
        return rc == 0 ? check_cluster(s, err) : rc;
    }
    return SLUICE_E_INVALID;
}

void settings_each(void (*cb)(void *arg, const char *name, const char *type, const char *def, const char *text), void *arg)
{
    for (size_t i = 0; i < ARRAY_LEN(table); i++) {
        const struct setting *t = &table[i];
        char number[32];
        snprintf(number, sizeof number, "%llu", (unsigned long long)t->number_default);
        static const char *const types[] = { "TEXT", "NUMBER", "SIZE", "true|false" };
        const char *def = t->type == TYPE_TEXT ? t->text_default : t->type == TYPE_BOOL ? (t->number_default != 0 ? "true" : "false") : number;
        cb(arg, t->name, types[t->type], def, t->text);
    }
}
