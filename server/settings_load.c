/* settings_load.c: loads the settings. In order of precedence: flags, environment, configuration
 * file, the file's defaults, built-in defaults. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "proto/util/str.h"
#include "server/settings_impl.h"

enum { NAME_MAX_BYTES = 64 };

/* ---- the environment ---- */

/* Converts an environment entry to a setting name and value: SLUICE_SHARD_BYTES_PER_S becomes
 * shard-bytes-per-s. Returns false if the entry lacks the SLUICE_ prefix or its name is too
 * long. */
static bool variable_to_setting_name(const char *variable, char name[NAME_MAX_BYTES],
                                     const char **value)
{
    if (strncmp(variable, "SLUICE_", 7) != 0) {
        return false;
    }
    const char *eq = strchr(variable, '=');
    if (eq == NULL || eq - variable - 7 >= NAME_MAX_BYTES || eq - variable == 7) {
        return false;
    }
    size_t n = 0;
    for (const char *p = variable + 7; p < eq; p++) {
        char c = *p;
        name[n++] = (char)(c == '_' ? '-' : c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
    }
    name[n] = 0;
    *value = eq + 1;
    return true;
}

/* Returns true for variables that configure clients. A server started from the same shell ignores
 * them. */
static bool is_client_variable(const char *name)
{
    static const char *const names[] = {"endpoint", "endpoints", "ca",     "cert",
                                        "key",      "output",    "profile"};
    return str_in_list(name, names, ARRAY_LEN(names));
}

bool settings_is_service_variable(const char *name, const char *value)
{
    const char *port = strstr(name, "port-");
    size_t n = strlen(name);
    return strstr(name, "service-host") != NULL || strstr(name, "service-port") != NULL ||
           (port != NULL && port[5] >= '0' && port[5] <= '9') ||
           (n >= 4 && strcmp(name + n - 4, "port") == 0 && strstr(value, "://") != NULL);
}

/* Appends an unknown variable to the warning in `text`, with a suggested spelling if there is
 * one. */
static void append_ignored_variable(const char *variable, const char *name, char text[256])
{
    size_t n = strlen(text);
    const char *meant = setting_meant(name);
    n += (size_t)snprintf(text + n, 256 - n, "%s%.*s",
                          n == 0 ? "ignoring environment variables that match no setting: " : ", ",
                          (int)strcspn(variable, "="), variable);
    if (meant != NULL && n < 256) {
        snprintf(text + n, 256 - n, " (did you mean %s?)", meant);
    }
}

/* Applies the SLUICE_ environment variables. Unknown ones only produce a warning in `text`, because
 * Kubernetes and other programs may set variables with this prefix. */
static int load_environment(struct settings *s, char **environment, char text[256])
{
    char name[NAME_MAX_BYTES], err[ERR_MAX];
    const char *value;
    for (char **e = environment; e != NULL && *e != NULL; e++) {
        if (!variable_to_setting_name(*e, name, &value) || strcmp(name, "config") == 0 ||
            is_client_variable(name) || settings_is_service_variable(name, value)) {
            continue;
        }
        if (setting_find(name) == NULL) {
            append_ignored_variable(*e, name, text);
            continue;
        }
        int rc = settings_set(s, name, value, err);
        if (rc != 0) {
            snprintf(text, 256, "environment %.*s: %.180s", (int)strcspn(*e, "="), *e, err);
            return rc;
        }
    }
    return 0;
}

/* ---- flags ---- */

/* Splits the flag argv[i] into name and value. *used receives the number of additional arguments
 * consumed. */
static int flag_parse(int argc, char **argv, int i, char name[NAME_MAX_BYTES], const char **value,
                      int *used, char err[256])
{
    const char *arg = argv[i];
    if (strncmp(arg, "--", 2) != 0 || arg[2] == 0) {
        snprintf(err, 256, "unexpected argument \"%.100s\": settings are given as --name value",
                 arg);
        return SLUICE_E_INVALID;
    }
    arg += 2;
    size_t n = strcspn(arg, "=");
    if (n >= NAME_MAX_BYTES) {
        snprintf(err, 256, "unknown setting \"%.60s...\"", arg);
        return SLUICE_E_INVALID;
    }
    memcpy(name, arg, n);
    name[n] = 0;
    *used = 0;
    if (arg[n] == '=') {
        *value = arg + n + 1;
        return 0;
    }
    const struct setting *t = setting_find(name);
    if (t != NULL && t->type == TYPE_BOOL &&
        (i + 1 >= argc || strncmp(argv[i + 1], "--", 2) == 0)) {
        *value = "true";
        return 0;
    }
    if (t == NULL && strcmp(name, "config") != 0) {
        return setting_refuse_unknown(name, err);
    }
    if (i + 1 >= argc) {
        snprintf(err, 256, "setting %s: the value is missing", name);
        return SLUICE_E_INVALID;
    }
    *value = argv[i + 1];
    *used = 1;
    return 0;
}

/* Parses all flags, and applies them to `s` unless it is NULL. *config receives the value of the
 * last --config. */
static int load_flags(struct settings *s, int argc, char **argv, const char **config, char err[256])
{
    char name[NAME_MAX_BYTES];
    const char *value = NULL;
    int used = 0;
    for (int i = 1; i < argc; i += 1 + used) {
        int rc = flag_parse(argc, argv, i, name, &value, &used, err);
        if (rc == 0 && strcmp(name, "config") == 0) {
            *config = value;
        } else if (rc == 0 && s != NULL) {
            rc = settings_set(s, name, value, err);
        }
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

/* Loads CONFIG.defaults if it exists. An installer puts settings there that must survive when the
 * user replaces the configuration file, and that upgraded installations must not get. */
static int load_file_defaults(struct settings *s, const char *config, char err[256])
{
    char path[PATH_MAX + sizeof ".defaults"];
    snprintf(path, sizeof path, "%s.defaults", config);
    bool is_absent = access(path, F_OK) != 0 && (errno == ENOENT || errno == ENAMETOOLONG);
    return is_absent || access(config, F_OK) != 0 ? 0 : settings_load_file(s, path, err);
}

int settings_load(struct settings *s, int argc, char **argv, char **environment, bool *help,
                  char err[256])
{
    err[0] = 0;
    *help = false;
    settings_defaults(s);
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0 ||
            strcmp(argv[i], "--version") == 0) {
            *help = true;
            return 0;
        }
    }
    const char *config = NULL;
    for (char **e = environment; e != NULL && *e != NULL; e++) {
        if (strncmp(*e, "SLUICE_CONFIG=", 14) == 0) {
            config = *e + 14;
        }
    }
    char empty[256] = "", ignored[256] = "";
    int rc = load_flags(NULL, argc, argv, &config, err);
    if (rc == 0 && config != NULL) {
        rc = load_file_defaults(s, config, err);
        rc = rc == 0 ? settings_load_file(s, config, err) : rc;
        snprintf(empty, sizeof empty, "%s", err);
    }
    if (rc == 0) {
        rc = load_environment(s, environment, ignored);
        snprintf(err, 256, "%s", ignored);
    }
    rc = rc == 0 ? load_flags(s, argc, argv, &config, err) : rc;
    rc = rc == 0 ? settings_check(s, err) : rc;
    rc = rc == 0 ? settings_check_plain(s, err) : rc;
    if (rc == 0) {
        snprintf(err, 256, "%.120s%s%s", empty, empty[0] != 0 && ignored[0] != 0 ? "; " : "",
                 ignored);
    }
    return rc;
}
