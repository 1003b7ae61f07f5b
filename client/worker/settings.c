#include "client/worker/settings.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/util/ini.h"
#include "proto/version.h"
#include "proto/zone.h"

enum { FILE_MAX = 1 << 20, FUNCTION_IDLE_MS = 300000, SECONDS_MAX = 3600, STATEMENTS_MAX = 100 };

static const struct {
    const char *name, *def, *text;
    size_t at;
} settings[] = {
#define X(field, name, def, text) {name, def, text, offsetof(struct worker_settings, field)},
    WORKER_SETTINGS(X)
#undef X
};

static int set_setting(struct worker_settings *s, const char *name, const char *value,
                       char err[ERR_MAX])
{
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        if (strcmp(settings[i].name, name) == 0) {
            if (strlen(value) >= sizeof s->endpoints) {
                return err_code(-1, err, "%s: the value is longer than %zu bytes", name,
                                sizeof s->endpoints - 1);
            }
            snprintf((char *)s + settings[i].at, sizeof s->endpoints, "%s", value);
            return 0;
        }
    }
    return err_code(-1, err, "unknown setting '%.60s': see sluice-worker --help", name);
}

/* ---- configuration file ---- */

static int read_lines(struct worker_settings *s, const char *path, char *text, char reason[ERR_MAX])
{
    struct ini_reader r = ini_open(text, INI_WORKER);
    for (enum ini_result result; (result = ini_next(&r)) != INI_END;) {
        char err[ERR_MAX];
        err_set(err, result == INI_BAD_QUOTE ? "unterminated quote" : "expected key = value");
        if (result != INI_PAIR || set_setting(s, r.key, r.value, err) != 0) {
            return err_code(-1, reason, "%.60s, line %u: %.160s", path, r.line, err);
        }
    }
    return 0;
}

static int read_file(struct worker_settings *s, const char *path, char err[ERR_MAX])
{
    FILE *file = fopen(path, "re");
    char *text = xmalloc(FILE_MAX + 1);
    size_t n = file != NULL ? fread(text, 1, FILE_MAX + 1, file) : 0;
    const char *problem =
        file == NULL || ferror(file) ? strerror(errno)
        : n > FILE_MAX               ? "it is larger than 1 MiB"
        : n >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0)
            ? "it is in UTF-16: save it as UTF-8"
        : memchr(text, 0, n) != NULL ? "it is not a text file: save it as UTF-8"
                                     : NULL;
    if (file != NULL) {
        fclose(file);
    }
    int code = -1;
    if (problem != NULL) {
        err_set(err, "cannot read %.100s: %s", path, problem);
    } else {
        text[n] = '\0';
        code = read_lines(s, path, text, err);
    }
    free(text);
    return code;
}

/* ---- flags, environment and validation ---- */

static void print_help(void)
{
    puts("Usage: sluice-worker [--config FILE] [--SETTING VALUE]...\n\n"
         "Runs the cluster's jobs: deliveries, functions, mappings and continuous "
         "queries.\n\nSettings:");
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        printf("  --%-10s %s\n", settings[i].name, settings[i].text);
        if (settings[i].def[0] != '\0') {
            printf("  %-12s Default: %s\n", "", settings[i].def);
        }
    }
    puts("\nEach setting can also be given in the configuration file ('memory = 1GiB') or in the\n"
         "environment (SLUICE_WORKER_MEMORY).");
}

static int read_environment(struct worker_settings *s, char err[ERR_MAX])
{
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        char name[64];
        int n = snprintf(name, sizeof name, "SLUICE_WORKER_%s", settings[i].name);
        for (char *p = name; p < name + n; p++) {
            *p = (char)(*p >= 'a' && *p <= 'z' ? *p - 32 : *p == '-' ? '_' : *p);
        }
        const char *value = getenv(name);
        if (value != NULL && set_setting(s, settings[i].name, value, err) != 0) {
            return -1;
        }
    }
    return 0;
}

static int read_size(const char *text, size_t *out)
{
    char *end;
    errno = 0;
    unsigned long long n = strtoull(text, &end, 10);
    unsigned shift = strcmp(end, "KiB") == 0   ? 10
                     : strcmp(end, "MiB") == 0 ? 20
                     : strcmp(end, "GiB") == 0 ? 30
                                               : 0;
    *out = (size_t)n << shift;
    return errno == 0 && end != text && (*end == '\0' || shift > 0) && n < (1ull << 33) &&
                   *out >= 32u << 20
               ? 0
               : -1;
}

/* Parses flags of the form --name value or --name=value. If `s` is NULL, only finds --config.
 * Returns 0, or -1 with a message in `err`. */
static int read_flags(struct worker_settings *s, int argc, char **argv, const char **config,
                      char err[ERR_MAX])
{
    for (int i = 1; i < argc; i++) {
        char name[64];
        const char *flag = argv[i], *equals = strchr(flag, '=');
        if (strncmp(flag, "--", 2) != 0) {
            return err_code(-1, err, "unexpected argument '%.60s': see sluice-worker --help", flag);
        }
        if (equals == NULL && i + 1 == argc) {
            return err_code(-1, err, "%.60s requires a value", flag);
        }
        const char *value = equals != NULL ? equals + 1 : argv[++i];
        size_t len = equals != NULL ? (size_t)(equals - flag) : strlen(flag);
        snprintf(name, sizeof name, "%.*s", (int)min_u64(len - 2, sizeof name - 1), flag + 2);
        if (strcmp(name, "config") == 0) {
            *config = value;
        } else if (s != NULL && set_setting(s, name, value, err) != 0) {
            return -1;
        }
    }
    return 0;
}

static size_t half_of_memory(void)
{
    return (size_t)sysconf(_SC_PHYS_PAGES) * (size_t)sysconf(_SC_PAGESIZE) / 2;
}

static int parse_query_settings(struct worker_settings *s, char err[ERR_MAX])
{
    char *end;
    size_t bytes = half_of_memory();
    unsigned long seconds = strtoul(s->query_seconds, &end, 10);
    if (s->query_memory[0] != '\0' && read_size(s->query_memory, &bytes) != 0) {
        return err_code(-1, err, "query-memory: '%.60s' is not a size of at least 32MiB",
                        s->query_memory);
    }
    if (*end != '\0' || seconds < 1 || seconds > SECONDS_MAX) {
        return err_code(-1, err, "query-seconds: '%.60s' is not a number from 1 to %d",
                        s->query_seconds, SECONDS_MAX);
    }
    s->query = (struct queries_options){.off = strcmp(s->queries, "off") == 0,
                                        .memory_kib = bytes >> 10,
                                        .reply_timeout_ms = (uint32_t)seconds * 1000};
    s->sql = (struct sql_process_settings){.launcher = s->function_service,
                                           .launcher_required =
                                               strcmp(s->query_launcher, "required") == 0,
                                           .unprotected = strcmp(s->queries, "unprotected") == 0};
    if (!s->sql.launcher_required && strcmp(s->query_launcher, "auto") != 0) {
        return err_code(-1, err, "query-launcher: '%.60s' is neither auto nor required",
                        s->query_launcher);
    }
    if (!s->query.off && !s->sql.unprotected && strcmp(s->queries, "protected") != 0) {
        return err_code(-1, err, "queries: '%.60s' is not one of protected, unprotected or off",
                        s->queries);
    }
    return 0;
}

static int parse_function_settings(struct worker_settings *s, char err[ERR_MAX])
{
    struct functions_options *o = &s->function;
    size_t bytes = half_of_memory(), files;
    if (s->function_memory[0] != '\0' && read_size(s->function_memory, &bytes) != 0) {
        return err_code(-1, err, "function-memory: '%.60s' is not a size of at least 32MiB",
                        s->function_memory);
    }
    if (read_size(s->function_files, &files) != 0) {
        return err_code(-1, err, "function-files: '%.60s' is not a size of at least 32MiB",
                        s->function_files);
    }
    *o = (struct functions_options){.off = strcmp(s->functions, "off") == 0,
                                    .open = strcmp(s->functions, "unprotected") == 0,
                                    .folder = s->function_folder,
                                    .runtimes = s->function_runtimes,
                                    .service = s->function_service,
                                    .memory_kib = bytes >> 10,
                                    .files_kib = files >> 10,
                                    .idle_ms = FUNCTION_IDLE_MS};
    s->endpoints_always = strcmp(s->function_endpoints, "always") == 0;
    s->endpoints_need_role = strcmp(s->function_endpoints, "role") == 0;
    if (!s->endpoints_always && !s->endpoints_need_role &&
        strcmp(s->function_endpoints, "all") != 0) {
        return err_code(-1, err, "function-endpoints: '%.60s' is not one of all, always or role",
                        s->function_endpoints);
    }
    if (!o->off && !o->open && strcmp(s->functions, "protected") != 0) {
        return err_code(-1, err, "functions: '%.60s' is not one of protected, unprotected or off",
                        s->functions);
    }
    return 0;
}

static int parse_statement_settings(struct worker_settings *s, char err[ERR_MAX])
{
    char *end;
    unsigned long n = strtoul(s->statements, &end, 10);
    if (s->statements[0] < '0' || s->statements[0] > '9' || *end != '\0' || n > STATEMENTS_MAX) {
        return err_code(-1, err, "statements: '%.60s' is not a number from 0 to %d", s->statements,
                        STATEMENTS_MAX);
    }
    s->statements_max = (unsigned)n;
    return 0;
}

int worker_settings_load(struct worker_settings *s, int argc, char **argv, char err[ERR_MAX])
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0) {
            print_help();
            return 1;
        }
        if (strcmp(argv[i], "--version") == 0) {
            puts("sluice-worker " SLUICE_VERSION);
            return 1;
        }
    }
    const char *config = NULL;
    memset(s, 0, sizeof *s);
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        set_setting(s, settings[i].name, settings[i].def, err);
    }
    if (read_flags(NULL, argc, argv, &config, err) != 0 ||
        (config != NULL && read_file(s, config, err) != 0) || read_environment(s, err) != 0 ||
        read_flags(s, argc, argv, &config, err) != 0) {
        return -1;
    }
    if (read_size(s->memory, &s->memory_bytes) != 0) {
        return err_code(-1, err, "memory: '%.60s' is not a size of at least 32MiB", s->memory);
    }
    if (s->file_directory[0] != '\0' && s->file_directory[0] != '/') {
        return err_code(-1, err, "file-directory: '%.60s' is not an absolute path",
                        s->file_directory);
    }
    const char *inherited_zone = getenv("SLUICE_ZONE");
    if (s->zone[0] == '\0' && inherited_zone != NULL) {
        snprintf(s->zone, sizeof s->zone, "%s", inherited_zone);
    }
    if (strlen(s->zone) > ZONE_NAME_MAX) {
        return err_code(-1, err, "zone: '%.60s' is longer than %d bytes", s->zone, ZONE_NAME_MAX);
    }
    if ((s->cert[0] == '\0') != (s->key[0] == '\0')) {
        return err_code(-1, err, "cert and key must be set together");
    }
    return parse_function_settings(s, err) != 0 || parse_statement_settings(s, err) != 0
               ? -1
               : parse_query_settings(s, err);
}
