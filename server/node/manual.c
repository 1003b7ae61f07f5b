/* manual.c: see manual.h. This file has the tables of errors and exit statuses. */
#include "server/node/manual.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/aws/endpoint/endpoint.h"
#include "storage/env.h"

static const struct {
    int status;
    const char *meaning, *advice;
} exits[] = {
    {0, "The node was asked to stop, and everything is on the disk.", ""},
    {1, "The node could not start or had to end. The log gives the reason.",
     "Remove the cause that the log names."},
    {2, "A setting is unknown or impossible.", "Correct the setting that the log names."},
    {ENV_EXIT_DISK, "The disk failed or is full.",
     "Start the node again: it finds out what the disk holds. Replace the disk if it fails again."},
    {ENV_EXIT_IDENTITY,
     "The data folder belongs to another node or cluster, or is an older copy of itself.",
     "Never start it. Empty the folder and let the node join again."},
    {ENV_EXIT_DAMAGE, "The data is damaged, and this node alone cannot repair it.",
     "Keep the folder for inspection. Start with an empty one, and the other nodes fill it. "
     "A cluster of one node needs a backup."},
    {ENV_EXIT_LOCKED, "Another process uses the data folder.", "End that process first."},
    {ENV_EXIT_FORMAT, "A newer version has written the data.", "Install the newer version."},
    {ENV_EXIT_MEMORY, "Memory or threads ran out.",
     "Raise the limits of the process, or lower the settings memory and cache."},
};

void manual_wrap(const char *text, int indent)
{
    enum { COLUMNS = 100 };
    int at = 0;
    while (*text != '\0') {
        int n = (int)strcspn(text, " ");
        bool fits = at > 0 && at + 1 + n <= COLUMNS;
        if (fits) {
            printf(" %.*s", n, text);
        } else {
            printf("%s%*s%.*s", at > 0 ? "\n" : "", indent, "", n, text);
        }
        at = fits ? at + 1 + n : indent + n;
        text += n + (text[n] == ' ');
    }
    putchar('\n');
}

void manual_print_exits(void)
{
    for (size_t i = 0; i < ARRAY_LEN(exits); i++) {
        printf("  %2d  %s\n", exits[i].status, exits[i].meaning);
    }
}

static void print_exits(void)
{
    puts("| status | meaning | what to do |\n|---|---|---|");
    for (size_t i = 0; i < ARRAY_LEN(exits); i++) {
        printf("| %d | %s | %s |\n", exits[i].status, exits[i].meaning, exits[i].advice);
    }
}

static void print_errors(void)
{
    static const char *const retries[] = {
        [SLUICE_RETRY_NEVER] = "no",
        [SLUICE_RETRY_SAME] = "yes, later",
        [SLUICE_RETRY_ELSEWHERE] = "yes, at another node",
        [SLUICE_RETRY_SAME_UNKNOWN] = "yes, but it may have been carried out",
    };
    puts("| name | number | meaning | retry | what to do | over the Kinesis endpoint "
         "|\n|---|---|---|---|---|---|");
    for (int code = 1;
         strcmp(sluice_error_name(code), "INTERNAL") != 0 || code <= SLUICE_E_INTERNAL; code++) {
        const char *advice = sluice_error_advice(code);
        printf("| `%s` | %d | %s | %s | %s | %s |\n", sluice_error_name(code), code,
               sluice_error_text(code), retries[sluice_error_retry(code)],
               advice[0] != '\0' ? advice : "the message gives the reason",
               kinesis_error_name(code));
    }
}

int manual_print(const char *table)
{
    static const struct {
        const char *name;
        void (*print)(void);
    } tables[] = {
        {"settings", settings_manual},
        {"metrics", metrics_manual},
        {"alerts", metrics_manual_alerts},
        {"errors", print_errors},
        {"exits", print_exits},
        {"requests", requests_manual},
        {"jobs", requests_manual_jobs},
    };
    for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
        if (strcmp(tables[i].name, table) == 0) {
            tables[i].print();
            return 0;
        }
    }
    fprintf(stderr,
            "sluiced: the manual has no table \"%s\": settings, metrics, alerts, errors, exits, "
            "requests and jobs\n",
            table);
    return 2;
}
