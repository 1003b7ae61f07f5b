/* policy_recover.c: keeps the Deny statements of a stored resource policy that does not parse. */
#include <jansson.h>
#include <stdlib.h>
#include <strings.h>

#include "proto/base.h"
#include "server/policy/policy_impl.h"

static struct policy *make_deny_all(void)
{
    static const struct policy_statement all = {.actions.negated = true, .resources.negated = true};
    struct policy *p = xcalloc(1, sizeof *p);
    arena_init(&p->arena, 0);
    p->statements = &all;
    p->n = 1;
    return p;
}

static struct policy *parse_statements(json_t *statements)
{
    char err[ERR_MAX];
    json_t *root = json_pack("{s:s,s:O}", "Version", "2012-10-17", "Statement", statements);
    char *text = json_dumps(root, JSON_COMPACT);
    struct policy *p =
        text != NULL ? policy_parse(text, strlen(text), POLICY_OF_RESOURCE, err) : NULL;
    free(text);
    json_decref(root);
    return p;
}

/* Returns a Deny of everything, narrowed by each element of `stored` that parses. */
static json_t *recover_statement(json_t *stored)
{
    static const char *const elements[] = {"Principal", "NotPrincipal", "Action",   "NotAction",
                                           "Resource",  "NotResource",  "Condition"};
    json_t *kept = json_pack("{s:s,s:s,s:s,s:s}", "Effect", "Deny", "Principal", "*", "Action", "*",
                             "Resource", "*");
    for (size_t i = 0; i < ARRAY_LEN(elements); i++) {
        json_t *value = json_object_get(stored, elements[i]);
        if (value == NULL) {
            continue;
        }
        json_t *narrowed = json_copy(kept);
        json_object_del(narrowed, elements[i - i % 2]);
        json_object_set(narrowed, elements[i], value);
        struct policy *p = parse_statements(narrowed);
        json_decref(p != NULL ? kept : narrowed);
        kept = p != NULL ? narrowed : kept;
        policy_free(p);
    }
    return kept;
}

struct policy *policy_recover_denials(const char *json)
{
    if (strcasestr(json, "deny") == NULL && strstr(json, "\\u00") == NULL) {
        return NULL;
    }
    json_t *root = json_loads(json, JSON_REJECT_DUPLICATES, NULL);
    json_t *stored = json_object_get(root, "Statement"), *denials = json_array();
    size_t n = json_is_array(stored) ? json_array_size(stored) : 1;
    bool complete = true;
    for (size_t i = 0; i < n && complete; i++) {
        json_t *statement = json_is_array(stored) ? json_array_get(stored, i) : stored;
        const char *effect = json_string_value(json_object_get(statement, "Effect"));
        if (effect == NULL || strcasecmp(effect, "Allow") != 0) {
            complete = json_array_append_new(denials, recover_statement(statement)) == 0;
        }
    }
    bool none = complete && json_array_size(denials) == 0;
    struct policy *p = complete && !none ? parse_statements(denials) : NULL;
    json_decref(denials);
    json_decref(root);
    return p != NULL || none ? p : make_deny_all();
}
