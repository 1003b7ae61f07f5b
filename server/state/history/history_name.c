/* history_name.c: see history_name.h. */
#include "server/state/history/history_name.h"

#include <stdlib.h>
#include <string.h>

enum { FIELD_SEPARATOR = 0x1f, DIMENSIONS_END = 0x1e };

struct history_key_writer {
    char *p;
    size_t n;
    bool bad;
};

static void append_field(struct history_key_writer *k, const char *text, char end)
{
    for (; *text != '\0'; text++) {
        k->bad |= *text < ' ' || *text > '~' || k->n >= HISTORY_KEY_MAX;
        if (k->bad) {
            return;
        }
        k->p[k->n++] = *text;
    }
    k->bad |= k->n >= HISTORY_KEY_MAX;
    if (!k->bad && end != '\0') {
        k->p[k->n++] = end;
    }
}

static int by_name(const void *a, const void *b)
{
    const struct history_dimension *x = a;
    const struct history_dimension *y = b;
    int order = strcmp(x->name, y->name);
    return order != 0 || x->value == NULL || y->value == NULL ? order : strcmp(x->value, y->value);
}

bool history_key_encode(struct history_name *name, char out[HISTORY_KEY_MAX + 1])
{
    struct history_key_writer k = {.p = out};
    qsort(name->dimensions, name->n, sizeof name->dimensions[0], by_name);
    append_field(&k, name->account, FIELD_SEPARATOR);
    append_field(&k, name->name_space, FIELD_SEPARATOR);
    for (unsigned i = 0; i < name->n; i++) {
        append_field(&k, name->dimensions[i].name, FIELD_SEPARATOR);
        append_field(&k, name->dimensions[i].value, FIELD_SEPARATOR);
    }
    if (!k.bad && k.n < HISTORY_KEY_MAX) {
        k.p[k.n++] = DIMENSIONS_END;
    }
    append_field(&k, name->metric, FIELD_SEPARATOR);
    append_field(&k, name->unit, '\0');
    out[k.bad ? 0 : k.n] = '\0';
    return !k.bad;
}

/* Returns the string at *at up to the separator `end`, which is replaced by a NUL, and advances
 * *at. Returns NULL if there is no separator. */
static char *split_field(char **at, char end)
{
    char *text = *at;
    char *stop = text != NULL ? strchr(text, end) : NULL;
    if (stop != NULL) {
        *stop = '\0';
    }
    *at = stop != NULL ? stop + 1 : NULL;
    return stop != NULL ? text : NULL;
}

bool history_key_parse(struct history_name *out, char *key)
{
    *out = (struct history_name){0};
    for (const char *p = key; *p != '\0'; p++) {
        if ((*p < ' ' && *p != FIELD_SEPARATOR && *p != DIMENSIONS_END) || *p > '~') {
            return false;
        }
    }
    char *at = key;
    char *prefix = split_field(&at, DIMENSIONS_END);
    out->metric = split_field(&at, FIELD_SEPARATOR);
    out->unit = at;
    out->account = split_field(&prefix, FIELD_SEPARATOR);
    out->name_space = split_field(&prefix, FIELD_SEPARATOR);
    while (prefix != NULL && *prefix != '\0' && out->n < HISTORY_DIMENSIONS_MAX) {
        struct history_dimension *d = &out->dimensions[out->n++];
        d->name = split_field(&prefix, FIELD_SEPARATOR);
        d->value = split_field(&prefix, FIELD_SEPARATOR);
        if (d->value == NULL) {
            return false;
        }
    }
    return out->metric != NULL && out->name_space != NULL && prefix != NULL && *prefix == '\0' &&
           strchr(out->unit, FIELD_SEPARATOR) == NULL && strchr(out->unit, DIMENSIONS_END) == NULL;
}
