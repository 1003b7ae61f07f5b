/* help.c: prints the commands' help, for the terminal and as Markdown for
 * deploy/manual/reference/commands.md. */
#include "client/cli/help.h"

#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/lookup.h"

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

void cli_help_notes(const char *name, FILE *to)
{
    const char *note;
    for (size_t at = 0; (note = cli_next_note(name, &at)) != NULL;) {
        fputc('\n', to);
        print_wrapped(note, 0, 0, to);
    }
}

void cli_help_usage(const struct cli_command *k, FILE *to)
{
    char name[CLI_NAME_MAX];
    cli_command_name(k, name);
    fprintf(to, "sluice %s%s%s%s\n", name, k->words[0] != '\0' ? " " : "", k->words,
            k->options[0].name != NULL ? " [options]" : "");
}

void cli_help_command(const struct cli_command *k, FILE *to)
{
    fputs("Usage: ", to);
    cli_help_usage(k, to);
    fputc('\n', to);
    print_wrapped(k->summary, 0, 0, to);
    char name[CLI_NAME_MAX];
    cli_help_notes(cli_command_name(k, name), to);
    for (const struct cli_option *o = k->options; o->name != NULL; o++) {
        int n = snprintf(name, sizeof name, "  --%s%s%s", o->name, o->arg != NULL ? " " : "",
                         o->arg != NULL ? o->arg : "");
        int at = n < OPTION_WIDTH ? OPTION_WIDTH : n + 1;
        fprintf(to, "%s%-*s", o == k->options ? "\n" : "", at, name);
        print_wrapped(o->help, at, OPTION_WIDTH, to);
    }
}

void cli_help_line(const struct cli_command *k, FILE *to)
{
    char name[CLI_NAME_MAX];
    cli_command_name(k, name);
    fprintf(to, "  %-19s  %.*s\n", name, (int)strcspn(k->summary, ".:;("), k->summary);
}

void cli_help_all(FILE *to)
{
    fputs(CLI_USAGE_LINE "\nCommands:\n", to);
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        cli_help_line(*k, to);
    }
    for (const struct cli_section *s = cli_sections; s->title != NULL; s++) {
        fprintf(to, "\n%s:\n", s->title);
        for (const struct cli_term *t = s->terms; t->name != NULL; t++) {
            int at = fprintf(to, "  %-21s  ", t->name);
            print_wrapped(t->meaning, at, at, to);
        }
    }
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
    for (const struct cli_section *s = cli_sections; s->title != NULL; s++) {
        printf("## %s\n\n| Name | Meaning |\n|---|---|\n", s->title);
        for (const struct cli_term *t = s->terms; t->name != NULL; t++) {
            printf("| `%s` | %s |\n", t->name, t->meaning);
        }
        putchar('\n');
    }
    const char *noun = "";
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        char name[CLI_NAME_MAX];
        if (strcmp(noun, (*k)->noun) != 0) {
            noun = (*k)->noun;
            printf("## %s\n", noun);
            if ((*k)->verb != NULL) {
                cli_help_notes(noun, stdout);
            }
            putchar('\n');
        }
        cli_command_name(*k, name);
        printf("### sluice %s\n\n    ", name);
        cli_help_usage(*k, stdout);
        printf("\n%s\n", (*k)->summary);
        cli_help_notes(name, stdout);
        putchar('\n');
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
         "  `--retention` (hours, and only from 24 to 8760).\n"
         "- The following options were renamed.\n");
    cli_former_print_table();
}
