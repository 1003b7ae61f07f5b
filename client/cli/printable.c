/* See printable.h. */
#include "client/cli/printable.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/utf8.h"

__attribute__((format(printf, 3, 0))) static void
print_without_controls(FILE *to, const char *kept, const char *format, va_list args)
{
    char *text;
    int n = vasprintf(&text, format, args);
    sluice_assert(n >= 0);
    utf8_tame(text, (size_t)n, kept);
    fprintf(to, "%s\n", text);
    free(text);
}

void cli_print_line(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_without_controls(stdout, "", format, args);
    va_end(args);
}

void cli_print_diagnostic(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    print_without_controls(stderr, "\t\n", format, args);
    va_end(args);
}

void cli_print_document(const char *json)
{
    for (const uint8_t *p = (const uint8_t *)json; *p != '\0'; p++) {
        bool c1 = p[0] == 0xc2 && p[1] >= 0x80 && p[1] < 0xa0;
        p += c1;
        if (c1 || *p == 0x7f) {
            printf("\\u%04x", *p);
        } else {
            putchar(*p);
        }
    }
    putchar('\n');
}
