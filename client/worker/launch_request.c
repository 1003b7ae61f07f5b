/* launch_request.c: see launch_request.h. */
#include "client/worker/launch_request.h"

#include <stdlib.h>

#include "proto/base.h"

enum { SIZE_DIGITS_MAX = 12 }; /* small enough that sums of sizes in bytes cannot overflow */

enum request_field { SQL, MEMORY, OPEN, CODE, RUNTIME, PROGRAM, FILES, LAYERS, FIELDS };
static const char *const field_names[FIELDS] = {
    [SQL] = "sql",         [MEMORY] = "memory",   [OPEN] = "open",   [CODE] = "code",
    [RUNTIME] = "runtime", [PROGRAM] = "program", [FILES] = "files", [LAYERS] = "layers"};

/* Returns the value if `string` is "name=value", otherwise NULL. */
static char *field_value(char *string, const char *name)
{
    size_t n = strlen(name);
    return strncmp(string, name, n) == 0 && string[n] == '=' ? string + n + 1 : NULL;
}

/* Stores a field's value. Returns false if the field is unknown or repeated. */
static bool field_store(char *string, const char *values[FIELDS])
{
    for (size_t i = 0; i < FIELDS; i++) {
        const char *value = field_value(string, field_names[i]);
        if (value != NULL && values[i] == NULL) {
            values[i] = value;
            return true;
        }
    }
    return false;
}

/* Parses a size. Returns 0 if the value is missing or is not a plain decimal number. */
static uint64_t size_parse(const char *value)
{
    size_t digits = value != NULL ? strspn(value, "0123456789") : 0;
    bool plain = digits > 0 && digits <= SIZE_DIGITS_MAX && value[digits] == '\0';
    return plain ? strtoull(value, NULL, 10) : 0;
}

static bool request_fill_sql(struct launch_request *r, const char *const values[FIELDS])
{
    for (size_t i = 0; i < FIELDS; i++) {
        if (i != SQL && i != MEMORY && values[i] != NULL) {
            return false;
        }
    }
    r->sql = sql_program_find(values[SQL]);
    return r->sql != NULL && r->env[0] == NULL;
}

static bool request_fill_function(struct launch_request *r, const char *const values[FIELDS])
{
    const char *open = values[OPEN] != NULL ? values[OPEN] : "0";
    r->open = strcmp(open, "1") == 0;
    r->code = values[CODE];
    r->runtime = values[RUNTIME];
    r->layers = values[LAYERS];
    r->program = values[PROGRAM];
    r->files_kib = size_parse(values[FILES]);
    return (r->open || strcmp(open, "0") == 0) && r->code != NULL && r->program != NULL &&
           r->files_kib > 0;
}

bool launch_request_parse(char *text, size_t len, struct launch_request *r)
{
    *r = (struct launch_request){0};
    if (len == 0 || len > LAUNCH_REQUEST_MAX || text[len - 1] != '\0') {
        return false;
    }
    const char *values[FIELDS] = {0};
    size_t n_env = 0;
    bool ok = true;
    r->env = xcalloc(len / sizeof "env=" + 1, sizeof *r->env);
    for (char *string = text; ok && string < text + len; string += strlen(string) + 1) {
        char *variable = field_value(string, "env");
        if (variable != NULL) {
            r->env[n_env++] = variable;
        } else {
            ok = field_store(string, values);
        }
    }
    r->memory_kib = size_parse(values[MEMORY]);
    ok = ok && r->memory_kib > 0 &&
         (values[SQL] != NULL ? request_fill_sql(r, values) : request_fill_function(r, values));
    if (!ok) {
        free(r->env);
        r->env = NULL;
    }
    return ok;
}
