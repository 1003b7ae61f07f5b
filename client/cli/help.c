/* help.c: prints the commands' help, for the terminal and as Markdown for
 * deploy/manual/commands.md. */
#include "client/cli/cli.h"

#include <string.h>

#include "client/cli/jobs/job_options.h"

enum { COLUMNS = 100, OPTION_WIDTH = 28 };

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
    fprintf(to, "  %-20s %.*s\n", name, (int)strcspn(k->summary, ".:;("), k->summary);
}

void cli_help_all(FILE *to)
{
    fputs("Usage: sluice [--endpoint HOST:PORT,...] [-o json|text] COMMAND ...\n\n"
          "  --endpoint LIST   nodes of the cluster (default: $SLUICE_ENDPOINTS, else "
          "127.0.0.1:4570)\n"
          "  -o FORMAT         text (default) or json\n"
          "  --help            prints this text, or the help of a command\n"
          "  --version         prints the version\n\n"
          "The command uses TLS if $SLUICE_CA names a PEM file with the cluster's certificate "
          "authorities.\n"
          "$SLUICE_CERT and $SLUICE_KEY name your certificate and its key, if you log in with "
          "one.\n\n"
          "Commands (sluice help COMMAND explains one):\n",
          to);
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        cli_help_line(*k, to);
    }
    fputs("\nExit status:\n"
          "    0  done\n"
          "    1  failed\n"
          "    2  wrong arguments\n"
          "    3  failed, and it is unknown whether the cluster carried it out\n"
          "    4  the controller has no leader (cluster status, node list)\n"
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
            printf("Its options are in [job-options.md](job-options.md#%s).\n\n", (*k)->noun);
            continue;
        }
        for (const struct cli_option *o = (*k)->options; o->name != NULL; o++) {
            printf("%s| `--%s", o == (*k)->options ? "| option | meaning |\n|---|---|\n" : "",
                   o->name);
            print_cell(o->arg != NULL ? " " : "");
            print_cell(o->arg != NULL ? o->arg : "");
            printf("` | ");
            print_cell(o->help);
            puts(o[1].name != NULL ? " |" : " |\n");
        }
    }
}
