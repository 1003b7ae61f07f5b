/* See policy_retire.h. The text is scanned, not parsed, to preserve its layout and to need no
 * memory. It may be malformed. */
#include "server/policy/policy_retire.h"

#include <stdlib.h>
#include <string.h>

enum { PREFIX_LEN = sizeof POLICY_RETIRED_PREFIX - 1, ACCOUNT_LEN = 12, STRING_SIZE = 1024 };

static const char *skip_prefix(const char *s, const char *prefix)
{
    return strncmp(s, prefix, strlen(prefix)) == 0 ? s + strlen(prefix) : NULL;
}

bool policy_retire_arn(char *arn, principal_is_deleted *is_deleted, const void *arg)
{
    const char *at = skip_prefix(arn, "arn:aws") != NULL ? strstr(arn, "::") : NULL;
    if (at == NULL || strspn(at + 2, "0123456789") != ACCOUNT_LEN) {
        return false;
    }
    char account[ACCOUNT_LEN + 1] = "", name[STRING_SIZE] = "";
    memcpy(account, at + 2, ACCOUNT_LEN);
    at += 2 + ACCOUNT_LEN;
    const char *user = skip_prefix(at, ":user/"), *slash = strrchr(at, '/');
    const char *start = user != NULL ? user : skip_prefix(at, ":assumed-role/");
    if (slash != NULL && skip_prefix(at, ":role/") != NULL) {
        start = slash + 1;
    }
    if (start == NULL || strcspn(start, "/") >= sizeof name) {
        return false;
    }
    memcpy(name, start, strcspn(start, "/"));
    if (!is_deleted(arg, user == NULL, account, name)) {
        return false;
    }
    memcpy(arn, POLICY_RETIRED_PREFIX, PREFIX_LEN);
    return true;
}

/* ---- JSON ---- */

/* Decodes one character of a string and advances *p. Escapes that no name has become '?'. */
static char read_character(char **p)
{
    char c = *(*p)++;
    if (c != '\\' || **p == '\0') {
        return c;
    }
    c = *(*p)++;
    if (c != 'u' || strnlen(*p, 4) < 4) {
        return c == '/' ? '/' : '?';
    }
    char digits[5] = "";
    memcpy(digits, *p, 4);
    *p += 4;
    unsigned long code = strtoul(digits, NULL, 16);
    return (char)(code > 0 && code < 0x80 ? code : '?');
}

/* Decodes the start of the string whose opening quote is at p. Returns the position after it. */
static char *read_string(char *p, char out[STRING_SIZE])
{
    size_t n = 0;
    for (p++; *p != '\0' && *p != '"';) {
        out[n] = read_character(&p);
        n += n < STRING_SIZE - 1;
    }
    out[n] = '\0';
    return p + (*p != '\0');
}

static char *skip_separators(char *p)
{
    return p + strspn(p, " \t\r\n,:");
}

/* Returns the position after a string, object or array, or after one other character. */
static char *skip_value(char *p)
{
    char unused[STRING_SIZE];
    for (int depth = 0; *p != '\0';) {
        depth += (*p == '{' || *p == '[') - (*p == '}' || *p == ']');
        p = *p == '"' ? read_string(p, unused) : p + 1;
        if (depth <= 0) {
            break;
        }
    }
    return p;
}

/* Returns the value of an object's member, or NULL. `object` may be NULL. */
static char *find_member(char *object, const char *name)
{
    if (object == NULL || *object != '{') {
        return NULL;
    }
    for (char *p = skip_separators(object + 1); *p == '"'; p = skip_separators(skip_value(p))) {
        char key[STRING_SIZE];
        p = skip_separators(read_string(p, key));
        if (strcmp(key, name) == 0) {
            return p;
        }
    }
    return NULL;
}

/* Returns the item after `item`, or the first for NULL. A single value counts as a list of one. */
static char *next_item(char *list, char *item)
{
    if (list == NULL || *list != '[') {
        return item == NULL ? list : NULL;
    }
    item = skip_separators(item == NULL ? list + 1 : skip_value(item));
    return *item != '\0' && *item != ']' ? item : NULL;
}

/* ---- policies ---- */

/* Replaces the prefix of the string at `quote`. Returns the new position of the quote, which moves
 * if the prefix had escapes. */
static char *replace_prefix(char *quote)
{
    char *end = quote + 1;
    for (int i = 0; i < PREFIX_LEN; i++) {
        read_character(&end);
    }
    memset(quote, ' ', (size_t)(end - quote));
    return memcpy(end - PREFIX_LEN - 1, "\"" POLICY_RETIRED_PREFIX, PREFIX_LEN + 1);
}

static bool string_equals(char *value, const char *expected)
{
    char string[STRING_SIZE] = "";
    if (value != NULL && *value == '"') {
        read_string(value, string);
    }
    return strcmp(string, expected) == 0;
}

bool policy_retire_principals(char *json, principal_is_deleted *is_deleted, const void *arg)
{
    bool changed = false;
    char *statements = find_member(skip_separators(json), "Statement");
    for (char *s = NULL; (s = next_item(statements, s)) != NULL;) {
        bool allow = string_equals(find_member(s, "Effect"), "Allow");
        char *principals = find_member(find_member(s, allow ? "Principal" : "NotPrincipal"), "AWS");
        for (char *p = NULL; (p = next_item(principals, p)) != NULL && *p == '"';) {
            char arn[STRING_SIZE];
            read_string(p, arn);
            if (policy_retire_arn(arn, is_deleted, arg)) {
                p = replace_prefix(p);
                changed = true;
            }
        }
    }
    return changed;
}
