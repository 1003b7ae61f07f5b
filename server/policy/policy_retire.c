/* See policy_retire.h. The text is scanned, not parsed, to preserve its layout. It may be
 * malformed. */
#include "server/policy/policy_retire.h"

#include <string.h>

#include "proto/util/json_scan.h"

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

/* Decodes a string without its quotes. The result is "" if it is invalid or too long. */
static char *read_string(const char *contents, const char *end, char out[STRING_SIZE])
{
    size_t n;
    bool ok = json_read_string(contents, end, NULL, &n) != NULL && n < STRING_SIZE &&
              json_read_string(contents, end, out, &n) != NULL;
    out[ok ? n : 0] = '\0';
    return out;
}

/* Returns the value of an object's member, or NULL. `object` may be NULL. */
static const char *find_member(const char *object, const char *end, const char *name)
{
    if (object == NULL || *object != '{') {
        return NULL;
    }
    for (struct json_entries e = json_entries_begin(object, end); json_entries_next(&e);) {
        char key[STRING_SIZE];
        if (strcmp(read_string(e.name.p, end, key), name) == 0) {
            return e.p;
        }
        e.p = json_skip_value(e.p, end);
    }
    return NULL;
}

/* Returns the item after `item`, or the first for NULL. A single value counts as a list of one. */
static const char *next_item(const char *list, const char *end, const char *item)
{
    if (list == NULL || *list != '[') {
        return item == NULL ? list : NULL;
    }
    struct json_entries e = {.p = item == NULL ? list + 1 : json_skip_value(item, end),
                             .end = end,
                             .begun = item != NULL};
    return json_entries_next(&e) ? e.p : NULL;
}

/* ---- policies ---- */

/* Replaces the prefix of the ARN at `quote`. Returns the new position of the quote, which moves if
 * the prefix had escapes. */
static char *replace_prefix(char *quote)
{
    char *end = quote + 1;
    for (int i = 0; i < PREFIX_LEN; i++) {
        end += *end == '\\' ? strlen("\\u0061") : 1;
    }
    memset(quote, ' ', (size_t)(end - quote));
    return memcpy(end - PREFIX_LEN - 1, "\"" POLICY_RETIRED_PREFIX, PREFIX_LEN + 1);
}

bool policy_retire_principals(char *json, principal_is_deleted *is_deleted, const void *arg)
{
    bool changed = false;
    char string[STRING_SIZE];
    const char *end = json + strlen(json);
    const char *statements = find_member(json_skip_space(json, end), end, "Statement");
    for (const char *s = NULL; (s = next_item(statements, end, s)) != NULL;) {
        const char *effect = find_member(s, end, "Effect");
        bool allow = effect != NULL && *effect == '"' &&
                     strcmp(read_string(effect + 1, end, string), "Allow") == 0;
        const char *principals =
            find_member(find_member(s, end, allow ? "Principal" : "NotPrincipal"), end, "AWS");
        for (const char *p = NULL; (p = next_item(principals, end, p)) != NULL && *p == '"';) {
            if (policy_retire_arn(read_string(p + 1, end, string), is_deleted, arg)) {
                p = replace_prefix(json + (p - json));
                changed = true;
            }
        }
    }
    return changed;
}
