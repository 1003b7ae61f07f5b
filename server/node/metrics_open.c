/* metrics_open.c: converts the Prometheus text format to OpenMetrics.
 *
 * In OpenMetrics a counter's family is named without _total, and family names must be unique. The
 * gauge sluice_connections and the counter sluice_connections_total would collide, so such a
 * counter becomes a family of type unknown under its full name. Every sample thus has the same name
 * in both formats, and no query has to change. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "server/node/metrics.h"

static const char total[] = "_total", type_mark[] = "# TYPE ", help_mark[] = "# HELP ",
                  counter[] = " counter\n", end_mark[] = "# EOF\n";

/* Pointers to the family names in the text. They are collected once, because the text can have many
 * samples per stream. */
struct metric_families {
    const char **names;
    size_t n;
};

static struct metric_families find_families(const char *text)
{
    struct metric_families f = {0};
    size_t cap = 0;
    for (const char *p = strstr(text, type_mark); p != NULL; p = strstr(p, type_mark)) {
        bool starts_line = p == text || p[-1] == '\n'; /* a label can contain the mark */
        p += strlen(type_mark);
        if (starts_line) {
            ARRAY_GROW(f.names, f.n, cap, 256);
            f.names[f.n++] = p;
        }
    }
    return f;
}

static bool has_family(const struct metric_families *f, const char *name, size_t n)
{
    for (size_t i = 0; i < f->n; i++) {
        if (strncmp(f->names[i], name, n) == 0 && f->names[i][n] == ' ') {
            return true;
        }
    }
    return false;
}

/* Returns the length of a counter's family name in OpenMetrics: without _total, unless that name is
 * taken. */
static size_t family_name_length(const struct metric_families *f, const char *name, size_t n)
{
    size_t suffix = strlen(total);
    bool shared = n <= suffix || memcmp(name + n - suffix, total, suffix) != 0 ||
                  has_family(f, name, n - suffix);
    return shared ? n : n - suffix;
}

static char *append_bytes(char *to, const char *from, size_t n)
{
    memcpy(to, from, n);
    return to + n;
}

char *metrics_open_text(const char *text, size_t *len)
{
    struct metric_families f = find_families(text);
    char *out = xmalloc(strlen(text) + sizeof end_mark), *to = out;
    for (const char *line = text, *next; *line != '\0'; line = next) {
        next = line + strcspn(line, "\n");
        next += *next == '\n';
        bool head = strncmp(line, help_mark, strlen(help_mark)) == 0;
        if (!head && strncmp(line, type_mark, strlen(type_mark)) != 0) {
            to = append_bytes(to, line, (size_t)(next - line));
            continue;
        }
        const char *name = line + strlen(type_mark);
        size_t n = strcspn(name, " ");
        /* the HELP line precedes the TYPE line */
        const char *type = head ? next + strlen(type_mark) + n : name + n;
        bool counts = strncmp(type, counter, strlen(counter)) == 0;
        size_t short_n = counts ? family_name_length(&f, name, n) : n;
        to = append_bytes(to, line, (size_t)(name - line) + short_n);
        if (!head && counts && short_n == n) {
            to = append_bytes(to, " unknown\n", 9);
        } else {
            to = append_bytes(to, name + n, (size_t)(next - name) - n);
        }
    }
    to = append_bytes(to, end_mark, sizeof end_mark); /* including the NUL */
    *len = (size_t)(to - out) - 1;
    free(f.names);
    return out;
}
