/* sql_command.c: sluice-query sql [OPTION]... [STATEMENT]...
 *
 * `sluice sql` executes this command, and its help describes the options. */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/query/commands/command.h"
#include "client/query/shell/export_file.h"
#include "client/query/shell/shell.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/version.h"
#include "storage/env_uv.h"

enum { MEMORY_MIB_MIN = 64, MEMORY_MIB_DEFAULT_MAX = 1024 };

struct sql_options {
    const char *format, *output, *file, *memory, *endpoints;
    bool follow;
};

static int print_error(const char *format, const char *what)
{
    fputs("sluice sql: ", stderr);
    fprintf(stderr, format, what);
    fputc('\n', stderr);
    return 2;
}

/* Parses the command-line options into o. Returns 0, or the exit status on error. */
static int read_options(int n, char **args, struct sql_options *o)
{
    static const struct option all[] = {{"format", required_argument, NULL, 'f'},
                                        {"to", required_argument, NULL, 'o'},
                                        {"file", required_argument, NULL, 'i'},
                                        {"follow", no_argument, NULL, 'w'},
                                        {"memory", required_argument, NULL, 'm'},
                                        {"endpoints", required_argument, NULL, 'e'},
                                        {NULL, 0, NULL, 0}};
    for (int c; (c = getopt_long(n, args, "+", all, NULL)) != -1;) {
        switch (c) {
        case 'f':
            o->format = optarg;
            break;
        case 'o':
            o->output = optarg;
            break;
        case 'i':
            o->file = optarg;
            break;
        case 'w':
            o->follow = true;
            break;
        case 'm':
            o->memory = optarg;
            break;
        case 'e':
            o->endpoints = optarg;
            break;
        default:
            fputs("'sluice sql --help' lists the options.\n", stderr);
            return 2;
        }
    }
    return 0;
}

static bool parse_format(const char *name, enum output_format *out)
{
    static const char *const names[] = {[OUTPUT_TABLE] = "table",
                                        [OUTPUT_LIST] = "list",
                                        [OUTPUT_CSV] = "csv",
                                        [OUTPUT_JSON] = "json"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (strcmp(names[i], name) == 0) {
            *out = (enum output_format)i;
            return true;
        }
    }
    return false;
}

static int run_statements(struct shell *s, const struct sql_options *o, int n, char **args)
{
    int status = o->file != NULL ? shell_run_file(s, o->file) : 0;
    for (int i = 0; i < n && status == 0; i++) {
        status = shell_run(s, args[i]);
    }
    return status;
}

/* Flushes the output. Returns 0, or 1 if not all of it was written. Prints an error unless the
 * cause is a pipe that its reader closed. */
static int flush_output(FILE *out, const char *name)
{
    bool written = fflush(out) == 0 && ferror(out) == 0;
    struct pollfd to = {.fd = fileno(out)};
    if (!written && (poll(&to, 1, 0) != 1 || (to.revents & POLLERR) == 0)) {
        print_error("the result is incomplete: cannot write to %s. Check for a full disk",
                    name != NULL ? name : "standard output");
    }
    return written ? 0 : 1;
}

/* Returns a quarter of the machine's or container's memory, within the limits above. A node often
 * runs in the same container, and DuckDB does not count all of its own memory. */
static unsigned long default_memory_mib(void)
{
    return max_u64(MEMORY_MIB_MIN, min_u64(env_uv_memory() / 4 >> 20, MEMORY_MIB_DEFAULT_MAX));
}

static int run_input(struct shell *s, const struct sql_options *o, int n, char **args)
{
    int status = n > 0 || o->file != NULL ? run_statements(s, o, n, args) : shell_interactive(s);
    return status == 0 ? flush_output(s->out, o->output) : status;
}

static int run_export(struct shell *s, const struct sql_options *o, int n, char **args)
{
    const char *dot = strrchr(o->output, '.');
    bool is_parquet = dot != NULL && strcmp(dot, ".parquet") == 0;
    bool is_typed = n == 0 && o->file == NULL && isatty(STDIN_FILENO) == 1;
    struct export_file file;
    char err[ERR_MAX];
    int status = 2;
    if (export_file_open(&file, o->output, o->follow || is_typed)) {
        s->parquet = is_parquet ? export_file_take_path(&file) : NULL;
        s->parquet_is_temporary = file.temporary != NULL;
        s->out = is_parquet ? stdout : file.out;
        status = run_input(s, o, n, args);
        bool is_complete = status == 0 && (!is_parquet || s->has_parquet_result);
        if (export_file_close(&file, is_complete) || status != 0) {
            return status;
        }
        status = 1;
    }
    err_set(err, "cannot write %s: %s", o->output, strerror(errno));
    print_error("%s", err);
    return status;
}

int command_sql(int n, char **args)
{
    struct sql_options o = {0};
    struct shell s = {.out = stdout};
    char err[ERR_MAX];
    int status = read_options(n, args, &o);
    if (status != 0) {
        return status;
    }
    if (o.format != NULL && !parse_format(o.format, &s.session.format)) {
        return print_error("unknown format '%s': expected table, list, csv or json", o.format);
    }
    enum output_format format = s.session.format;
    if (o.output != NULL) {
        format = output_format_for_file(o.output, o.format != NULL ? &format : NULL);
    }
    unsigned long memory = o.memory != NULL ? strtoul(o.memory, NULL, 10) : default_memory_mib();
    if (memory < MEMORY_MIB_MIN || memory > 1 << 20) {
        return print_error("--memory %s: expected 64 to 1048576 MiB", o.memory);
    }
    struct sluice_client_options client = {.endpoints = o.endpoints,
                                           .agent = "sluice-query/" SLUICE_VERSION};
    sluice_client_environment(&client);
    const struct session_options session = {.client = &client,
                                            .memory_max = (uint64_t)memory << 20};
    if (!session_open(&s.session, &session, err)) {
        return print_error("%s", err) / 2;
    }
    s.session.format = format;
    s.follow = o.follow;
    s.session.cut = o.output == NULL && isatty(STDOUT_FILENO) == 1;
    status = (o.output != NULL ? run_export : run_input)(&s, &o, n - optind, args + optind);
    session_close(&s.session);
    return status;
}
