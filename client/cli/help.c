/* help.c: prints the commands' help, for the terminal and as Markdown for
 * deploy/manual/reference/commands.md. */
#include "client/cli/cli.h"

#include <string.h>

#include "client/cli/jobs/job_options.h"

enum { COLUMNS = 100, OPTION_WIDTH = 28 };

static const struct {
    const char *name, *format;
} value_formats[] = {
    {"SIZE", "a whole number followed by B, KiB, MiB or GiB, such as 5MiB"},
    {"DURATION", "a whole number followed by ms, s, m, h, d or w, such as 5m for 5 minutes"},
    {"TIME", "2026-01-31T12:00:00Z (or +02:00), Unix time in s or ms, or -5m (also s, h, d, w)"},
    {"POSITION", "oldest, latest or a TIME"},
};

/* Prints word-wrapped text, starting at column `at`. Continuation lines are indented by `indent`
 * spaces. */
static void print_wrapped(const char *text, int at, int indent, FILE *to)
{
    bool first = true;
    while (*text != '\0') {
        int n = (int)strcspn(text, " ");
        if (!first && at + 1 + n > COLUMNS) {
            fprintf(to, "\n%*s", indent, "");
            at = indent;
            first = true;
        }
        fprintf(to, "%s%.*s", first ? "" : " ", n, text);
        at += n + !first;
        first = false;
        text += n + (text[n] == ' ');
    }
    fputc('\n', to);
}

static void format_command_name(const struct cli_command *k, char text[64])
{
    snprintf(text, 64, "%s%s%s", k->noun, k->verb != NULL ? " " : "",
             k->verb != NULL ? k->verb : "");
}

void cli_help_usage(const struct cli_command *k, FILE *to)
{
    char name[64];
    format_command_name(k, name);
    fprintf(to, "sluice %s%s%s%s\n", name, k->words[0] != '\0' ? " " : "", k->words,
            k->options[0].name != NULL ? " [options]" : "");
}

void cli_help_command(const struct cli_command *k, FILE *to)
{
    fputs("Usage: ", to);
    cli_help_usage(k, to);
    fputc('\n', to);
    print_wrapped(k->summary, 0, 0, to);
    for (const struct cli_option *o = k->options; o->name != NULL; o++) {
        char name[64];
        int n = snprintf(name, sizeof name, "  --%s%s%s", o->name, o->arg != NULL ? " " : "",
                         o->arg != NULL ? o->arg : "");
        int at = n < OPTION_WIDTH ? OPTION_WIDTH : n + 1;
        fprintf(to, "%s%-*s", o == k->options ? "\n" : "", at, name);
        print_wrapped(o->help, at, OPTION_WIDTH, to);
    }
}

void cli_help_line(const struct cli_command *k, FILE *to)
{
    char name[64];
    format_command_name(k, name);
    fprintf(to, "  %-19s  %.*s\n", name, (int)strcspn(k->summary, ".:;("), k->summary);
}

void cli_help_all(FILE *to)
{
    fputs(CLI_USAGE_LINE
          "\n  --endpoint LIST   nodes of the cluster (default: $SLUICE_ENDPOINTS or "
          "127.0.0.1:4570)\n"
          "  -o FORMAT         output format: text (default) or json\n"
          "  --help            show the command groups, or help for a command\n"
          "  --version         show the version\n\n"
          "To use TLS, set $SLUICE_CA to a PEM file with the cluster's CA certificates. To "
          "authenticate with\n"
          "a client certificate, also set $SLUICE_CERT and $SLUICE_KEY.\n\n"
          "Commands:\n",
          to);
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        cli_help_line(*k, to);
    }
    fputs("\nValues:\n", to);
    for (size_t i = 0; i < ARRAY_LEN(value_formats); i++) {
        fprintf(to, "  %-10s %s\n", value_formats[i].name, value_formats[i].format);
    }
    fputs("\nExit status:\n"
          "    0  success\n"
          "    1  failure\n"
          "    2  invalid arguments\n"
          "    3  failure with an unknown outcome: the request may have been applied\n"
          "    4  the cluster's state is unknown (cluster status, cluster check, node list)\n"
          "    5  the cluster is at risk or degraded, or nodes cannot stop (cluster check)\n"
          "    6  some shards are unavailable (cluster check)\n"
          "  130  interrupted\n",
          to);
}

/* Prints text for a Markdown table cell, escaping '|'. */
static void print_cell(const char *text)
{
    for (; *text != '\0'; text++) {
        fputs(*text == '|' ? "\\" : "", stdout);
        putchar(*text);
    }
}

void cli_help_manual(void)
{
    puts("## Value formats\n\n| Value | Format |\n|---|---|");
    for (size_t i = 0; i < ARRAY_LEN(value_formats); i++) {
        printf("| `%s` | %s |\n", value_formats[i].name, value_formats[i].format);
    }
    putchar('\n');
    const char *noun = "";
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        char name[64];
        size_t n = strcspn((*k)->noun, " ");
        if (strlen(noun) != n || memcmp(noun, (*k)->noun, n) != 0) {
            static char now[64];
            snprintf(now, sizeof now, "%.*s", (int)n, (*k)->noun);
            noun = now;
            printf("## %s\n\n", noun);
        }
        format_command_name(*k, name);
        printf("### sluice %s\n\n    ", name);
        cli_help_usage(*k, stdout);
        printf("\n%s\n\n", (*k)->summary);
        if (cli_job_has_descriptor(*k)) {
            printf("For the options, see [job-options.md](job-options.md#%s).\n\n", (*k)->noun);
            continue;
        }
        for (const struct cli_option *o = (*k)->options; o->name != NULL; o++) {
            printf("%s| `--%s", o == (*k)->options ? "| Option | Description |\n|---|---|\n" : "",
                   o->name);
            print_cell(o->arg != NULL ? " " : "");
            print_cell(o->arg != NULL ? o->arg : "");
            printf("` | ");
            print_cell(o->help);
            puts(o[1].name != NULL ? " |" : " |\n");
        }
    }
    puts("## Former spellings\n\nThe spellings of earlier releases still work, with their original "
         "meanings:\n\n"
         "- `trim-horizon`, `TRIM_HORIZON` and `earliest` mean `oldest`.\n"
         "- In a size, `k`, `m` and `g` mean KiB, MiB and GiB. A number without a unit is in "
         "bytes, or in MiB\n  for the `--memory` option of `sql` and `query`.\n"
         "- A duration without a unit is in seconds, except for `--gather` (milliseconds) and\n"
         "  `--retention` (hours).\n"
         "- The following options were renamed.\n");
    cli_former_print_table();
}
