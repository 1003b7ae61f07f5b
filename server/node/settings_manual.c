/* settings_manual.c: generates the manual's table of settings. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/node/manual.h"
#include "server/settings_impl.h"

/* Returns the unit of a numeric setting, derived from the suffix of its name. */
static const char *unit_of(const char *name)
{
    static const char *const units[][2] = {
        {"-bytes-per-s", " bytes/s"},
        {"-per-s", "/s"},
        {"-rate", "/s"},
        {"-ms", " ms"},
        {"-us", " µs"},
        {"-s", " s"},
    };
    size_t n = strlen(name);
    for (size_t i = 0; i < ARRAY_LEN(units); i++) {
        size_t suffix = strlen(units[i][0]);
        if (n > suffix && strcmp(name + n - suffix, units[i][0]) == 0) {
            return units[i][1];
        }
    }
    return "";
}

static void print_values(const struct setting *t)
{
    char value[32], least[32], most[32];
    const char *unit = unit_of(t->name);
    switch (t->type) {
    case TYPE_TEXT:
        printf(t->text_default[0] != '\0' ? "`%s` | |" : "%s | |", t->text_default);
        break;
    case TYPE_BOOL:
        printf("`%s` | true, false |", t->number_default != 0 ? "true" : "false");
        break;
    default:
        printf("`%s`%s | %s to %s%s |", setting_format_number(t, t->number_default, value), unit,
               setting_format_number(t, t->min, least), setting_format_number(t, t->max, most),
               unit);
    }
}

void settings_manual(void)
{
    static const char *const applies[] = {
        [APPLIES_NODE] = "the node",
        [APPLIES_FIRST] = "a new node",
        [APPLIES_CLUSTER] = "the cluster",
        [APPLIES_STREAMS] = "the cluster's new streams",
        [APPLIES_FILES] = "the cluster, files only",
    };
    puts("| Setting | Environment variable | Default | Range | Applies to | Description |\n"
         "|---|---|---|---|---|---|");
    for (size_t i = 0; setting_at(i) != NULL; i++) {
        const struct setting *t = setting_at(i);
        printf("| `%s` | `SLUICE_", t->name);
        for (const char *p = t->name; *p != '\0'; p++) {
            putchar(*p == '-' ? '_' : *p - 'a' + 'A');
        }
        printf("` | ");
        print_values(t);
        printf(" %s | %s |\n", applies[t->applies], t->text);
    }
}
