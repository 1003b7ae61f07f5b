/* logs_input.c: validates the input of CloudWatch Logs operations, with AWS's messages. */
#include <inttypes.h>
#include <stdlib.h>

#include "server/aws/logs/filter_pattern.h"
#include "server/aws/logs/logs_request.h"

#define CONSTRAINT "1 validation error detected: Value %s at '%s' failed to satisfy constraint: "

enum { IDENTIFIER_MAX = 2048, CURSOR_TIME_DIGITS = 20 };

enum logs_member_type {
    MEMBER_STRING,
    MEMBER_INTEGER,
    MEMBER_BOOLEAN,
    MEMBER_STRINGS,
    MEMBER_MAP,
    MEMBER_LIST
};

/* `min` and `max` limit a number, or the length of any other type. */
struct logs_member {
    const char *name;
    enum logs_member_type type;
    int64_t min, max;
};

static const struct logs_member members[] = {
    {"deletionProtectionEnabled", MEMBER_BOOLEAN, 0, 0},
    {"descending", MEMBER_BOOLEAN, 0, 0},
    {"endTime", MEMBER_INTEGER, 0, INT64_MAX},
    {"filterPattern", MEMBER_STRING, 0, FILTER_PATTERN_MAX},
    {"kmsKeyId", MEMBER_STRING, 0, 256},
    {"logEvents", MEMBER_LIST, 1, 10000},
    {"logGroupClass", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"logGroupIdentifier", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"logGroupIdentifiers", MEMBER_STRINGS, 1, 50},
    {"logGroupName", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"logGroupNamePattern", MEMBER_STRING, 0, LOG_NAME_MAX},
    {"logGroupNamePrefix", MEMBER_STRING, 1, LOG_NAME_MAX},
    {"logStreamName", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"logStreamNamePrefix", MEMBER_STRING, 1, LOG_NAME_MAX},
    {"logStreamNames", MEMBER_STRINGS, 1, 100},
    {"nextToken", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"orderBy", MEMBER_STRING, 0, IDENTIFIER_MAX},
    {"resourceArn", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"resourceIdentifier", MEMBER_STRING, 1, IDENTIFIER_MAX},
    {"retentionInDays", MEMBER_INTEGER, INT32_MIN, INT32_MAX},
    {"startFromHead", MEMBER_BOOLEAN, 0, 0},
    {"startTime", MEMBER_INTEGER, 0, INT64_MAX},
    {"tagKeys", MEMBER_STRINGS, 0, TAGS_MAX},
};

static bool is_c_string(const json_t *v)
{
    return json_is_string(v) && strlen(json_string_value(v)) == json_string_length(v);
}

static bool has_member_type(json_t *v, enum logs_member_type type)
{
    bool strings = true;
    for (size_t i = 0; i < json_array_size(v); i++) {
        strings = strings && is_c_string(json_array_get(v, i));
    }
    for (void *i = json_object_iter(v); i != NULL; i = json_object_iter_next(v, i)) {
        strings = strings && is_c_string(json_object_iter_value(i));
    }
    const bool matches[] = {[MEMBER_STRING] = is_c_string(v),
                            [MEMBER_INTEGER] = json_is_integer(v),
                            [MEMBER_BOOLEAN] = json_is_boolean(v),
                            [MEMBER_STRINGS] = json_is_array(v) && strings,
                            [MEMBER_MAP] = json_is_object(v) && strings,
                            [MEMBER_LIST] = json_is_array(v)};
    return matches[type];
}

static bool check_member(struct logs_request *q, const struct logs_member *m)
{
    json_t *v = json_object_get(q->input, m->name);
    if (v == NULL || json_is_null(v)) {
        json_object_del(q->input, m->name);
        return true;
    }
    if (!has_member_type(v, m->type)) {
        logs_fail(q, "SerializationException", "The member %s has the wrong type.", m->name);
        return false;
    }
    bool number = m->type == MEMBER_INTEGER;
    int64_t n = number
                    ? json_integer_value(v)
                    : (int64_t)(json_string_length(v) + json_array_size(v) + json_object_size(v));
    if (n >= m->min && n <= m->max) {
        return true;
    }
    char value[40];
    snprintf(value, sizeof value, number ? "'%" PRId64 "'" : "of length %" PRId64, n);
    logs_fail_invalid(q, CONSTRAINT "Member must have %s %s than or equal to %" PRId64, value,
                      m->name, number ? "value" : "length", n < m->min ? "greater" : "less",
                      n < m->min ? m->min : m->max);
    return false;
}

static bool require_member(struct logs_request *q, const char *name)
{
    if (json_object_get(q->input, name) == NULL) {
        logs_fail_invalid(q, CONSTRAINT "Member must not be null", "null", name);
        return false;
    }
    return true;
}

static bool check_name(struct logs_request *q, const char *member, bool (*is_valid)(const char *),
                       const char *pattern)
{
    const char *name = logs_get_string(q, member);
    char quoted[LOG_NAME_MAX + 3];
    if (is_valid(name)) {
        return true;
    }
    if (strlen(name) > LOG_NAME_MAX) {
        logs_fail_invalid(
            q, "Invalid LogGroup or LogStream, both must have length less than or equal to 512.");
    } else if (require_member(q, member)) {
        snprintf(quoted, sizeof quoted, "'%s'", name);
        logs_fail_invalid(q, CONSTRAINT "Member must satisfy regular expression pattern: %s",
                          quoted, member, pattern);
    }
    return false;
}

bool logs_parse_identifier(const struct logs_request *q, const char *identifier,
                           char name[LOG_NAME_MAX + 1])
{
    json_t *prefix = logs_format_arn(q, "", "", "");
    size_t n = json_string_length(prefix);
    bool is_arn = n > 0 && strncmp(identifier, json_string_value(prefix), n) == 0;
    json_decref(prefix);
    identifier += is_arn ? n : 0;
    snprintf(name, LOG_NAME_MAX + 1, "%s", identifier);
    return log_group_name_ok(identifier);
}

static bool parse_group(struct logs_request *q)
{
    static const char *const others[] = {"logGroupIdentifier", "resourceArn", "resourceIdentifier"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        const char *identifier = logs_get_string(q, others[i]);
        if (identifier[0] == '\0') {
            continue;
        }
        if (json_object_get(q->input, "logGroupName") != NULL) {
            logs_fail(q, "ValidationException",
                      "LogGroup name and LogGroup ARN are mutually exclusive parameters.");
        } else if (logs_parse_identifier(q, identifier, q->group)) {
            return true;
        } else if (strchr(identifier, '*') != NULL) {
            logs_fail_invalid(
                q,
                "1 validation error detected: Value at '%s' failed to satisfy constraint: Member "
                "must satisfy regular expression pattern: [\\w#+=/:,.@-]*",
                others[i]);
        } else {
            logs_fail_invalid(q, "Invalid %s: it must name a log group of this account and region.",
                              others[i]);
        }
        return false;
    }
    snprintf(q->group, sizeof q->group, "%s", logs_get_string(q, "logGroupName"));
    return check_name(q, "logGroupName", log_group_name_ok, "[\\.\\-_/#A-Za-z0-9]+");
}

bool logs_parse_input(struct logs_request *q)
{
    const struct logs_operation *op = q->operation;
    const struct logs_member limit = {"limit", MEMBER_INTEGER, 1, op->limit_max};
    const struct logs_member tags = {"tags", op == &logs_untag_group ? MEMBER_STRINGS : MEMBER_MAP,
                                     0, TAGS_MAX};
    /* Other operations must not satisfy a policy's conditions on the request's tags. */
    if (op != &logs_create_group && op != &logs_tag && op != &logs_untag_group) {
        json_object_del(q->input, "tags");
    }
    if (op != &logs_untag_resource) {
        json_object_del(q->input, "tagKeys");
    }
    bool valid = check_member(q, &limit) && check_member(q, &tags);
    for (size_t i = 0; i < ARRAY_LEN(members) && valid; i++) {
        valid = check_member(q, &members[i]);
    }
    if (!valid || (op->subject != LOGS_ON_ACCOUNT && !parse_group(q)) ||
        (op->required != NULL && !require_member(q, op->required))) {
        return false;
    }
    if (op->subject != LOGS_ON_STREAM) {
        return true;
    }
    q->stream = logs_get_string(q, "logStreamName");
    return check_name(q, "logStreamName", log_stream_name_ok, "[^:*]*");
}

const char *logs_get_string(const struct logs_request *q, const char *member)
{
    const json_t *v = json_object_get(q->input, member);
    return json_is_string(v) ? json_string_value(v) : "";
}

int64_t logs_get_integer(const struct logs_request *q, const char *member, int64_t otherwise)
{
    const json_t *v = json_object_get(q->input, member);
    return v != NULL ? json_integer_value(v) : otherwise;
}

bool logs_get_boolean(const struct logs_request *q, const char *member)
{
    return json_is_true(json_object_get(q->input, member));
}

size_t logs_get_limit(const struct logs_request *q)
{
    return (size_t)logs_get_integer(q, "limit", q->operation->limit_max);
}

bool logs_parse_cursor(struct logs_request *q, struct logs_cursor *out)
{
    const char *token = logs_get_string(q, "nextToken");
    *out = (struct logs_cursor){0};
    if (token[0] == '\0') {
        return true;
    }
    size_t digits = strspn(token, "0123456789");
    if (digits != CURSOR_TIME_DIGITS || token[digits] != '-' ||
        !log_stream_name_ok(token + digits + 1)) {
        logs_fail_token(q);
        return false;
    }
    out->time_ms = strtoull(token, NULL, 10);
    snprintf(out->name, sizeof out->name, "%s", token + digits + 1);
    return true;
}

void logs_write_cursor(struct logs_request *q, uint64_t time_ms, const char *name)
{
    json_object_set_new(q->output, "nextToken",
                        json_sprintf("%0*" PRIu64 "-%s", CURSOR_TIME_DIGITS, time_ms, name));
}
