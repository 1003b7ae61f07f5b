/* plan_keys.c: see plan_keys.h. */
#include "client/query/plan/plan_keys.h"

#include <string.h>

#include "client/query/plan/result_key.h"

const char *key_add_bytes(struct planner *p, const char *key, const char *bytes)
{
    if (!p->kafka_keys) {
        return key;
    }
    return planner_text(
        p, "CASE WHEN %s IS NULL THEN %s ELSE '" RESULT_KEY_PREFIX "' || hex(%s) || ':' || %s END",
        bytes, key, bytes, key);
}

const char *key_add_chosen(struct planner *p, const char *key, const char *value, const char *type)
{
    return strcmp(type, "BLOB") == 0 ? key_add_bytes(p, key, value) : key;
}

const char *key_add_grouped(struct planner *p, const char *key, const char *value, const char *type)
{
    bool is_text = strcmp(type, "VARCHAR") == 0;
    if (!p->kafka_keys || (!is_text && strcmp(type, "BLOB") != 0)) {
        return key;
    }
    /* A value that resembles the key of NULL, or a hashed key, must not share it. */
    const char *bytes = planner_text(p,
                                     "CASE WHEN NOT regexp_matches(CAST(%s AS VARCHAR), "
                                     "'\\[null\\]|#[0-9a-f]{64}') THEN %s(%s) END",
                                     value, is_text ? "encode" : "", value);
    const char *both = key_add_bytes(p, key, bytes);
    if (!is_text) {
        return both;
    }
    return planner_text(p,
                        "CASE WHEN strlen(%s) BETWEEN 1 AND 256 AND left(%s, 1) NOT IN ('[', '#', "
                        "'%c') THEN %s ELSE %s END",
                        value, value, RESULT_KEY_PREFIX[0], value, both);
}
