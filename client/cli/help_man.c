/* help_man.c: prints the man page from the command table. */
#include <ctype.h>

#include "client/cli/help.h"
#include "client/cli/lookup.h"

/* Prints `markup` as it is, and then `text` with roff's special characters escaped. */
static void print_roff(const char *markup, const char *text)
{
    fputs(markup, stdout);
    fputs(*text == '.' ? "\\&" : "", stdout);
    for (; *text != '\0'; text++) {
        const char plain[] = {*text, '\0'};
        fputs(*text == '-'    ? "\\-"
              : *text == '\\' ? "\\e"
              : *text == '\'' ? "\\(aq"
                              : plain,
              stdout);
    }
}

static void print_man_heading(const char *title)
{
    fputs("\n.SH ", stdout);
    for (; *title != '\0'; title++) {
        putchar(toupper((unsigned char)*title));
    }
}

static void print_man_notes(const char *name)
{
    const char *note;
    for (size_t at = 0; (note = cli_next_note(name, &at)) != NULL;) {
        print_roff("\n.PP\n", note);
    }
}

static void print_man_command(const struct cli_command *k)
{
    char name[CLI_NAME_MAX];
    print_roff("\n.SS sluice ", cli_command_name(k, name));
    print_roff(k->words[0] != '\0' ? " " : "", k->words);
    print_roff("\n", k->summary);
    print_man_notes(name);
    for (const struct cli_option *o = k->options; o->name != NULL; o++) {
        print_roff("\n.TP\n\\fB\\-\\-", o->name);
        if (o->arg != NULL) {
            print_roff(" \\fI", o->arg);
        }
        print_roff("\\fR\n", o->help);
    }
}

void cli_help_man(void)
{
    fputs(".\\\" Do not edit: deploy/manual/generate writes this file from 'sluice help man'.\n"
          ".TH SLUICE 1 \"\" \"sluice\" \"User commands\"\n.ad l\n.nh\n"
          ".SH NAME\nsluice \\- write and read records, and manage a Sluice cluster",
          stdout);
    print_roff("\n.SH SYNOPSIS\n.B sluice\n", "[--endpoint LIST] [-o json|text] COMMAND ...");
    print_roff("\n.SH DESCRIPTION\n",
               "A stream is a sequence of records that is divided into shards. Each record has "
               "data and a partition key, which selects its shard. Commands write data to standard "
               "output, and all other messages to standard error.");
    print_roff("\n.SH EXAMPLES\n.nf\n", "sluice stream create events --shards 4\n"
                                        "echo 'hello' | sluice put events\n"
                                        "sluice get events --follow\n.fi");
    for (const struct cli_section *s = cli_sections; s->title != NULL; s++) {
        print_man_heading(s->title);
        for (const struct cli_term *t = s->terms; t->name != NULL; t++) {
            print_roff("\n.TP\n.B ", t->name);
            print_roff("\n", t->meaning);
        }
    }
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        if (k == cli_commands || strcmp(k[-1]->noun, (*k)->noun) != 0) {
            print_man_heading((*k)->noun);
            if ((*k)->verb != NULL) {
                print_man_notes((*k)->noun);
            }
        }
        print_man_command(*k);
    }
    puts("\n.SH SEE ALSO\n.BR sluiced (8),\nand the manual in /usr/share/doc/sluice/manual.");
}
