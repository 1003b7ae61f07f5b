/* See policy_resources.h. */
#include "server/policy/policy_resources.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/spelling.h"
#include "proto/util/str.h"
#include "server/policy/policy_impl.h"

enum { ARN_TEXT_SIZE = 512, TYPOS_MAX = 2, SERVICE_TYPO_LENGTH_MIN = 6 };
enum arn_part { ARN_PREFIX, ARN_PARTITION, ARN_SERVICE, ARN_REGION, ARN_ACCOUNT, ARN_RESOURCE };

/* The ARNs of these types have a region and an account. */
static const struct resource_type {
    const char *service, *name;
    char separator;
} resource_types[] = {
    {"dynamodb", "table", '/'},    {"firehose", "deliverystream", '/'},
    {"kinesis", "stream", '/'},    {"kinesisanalytics", "application", '/'},
    {"kms", "key", '/'},           {"lambda", "function", ':'},
    {"logs", "log-group", ':'},    {"sluice", "application", '/'},
    {"sluice", "connection", '/'}, {"sluice", "kafka-group", '/'},
};

/* A pattern in which `*` stands for each wildcard and variable. */
struct arn_pattern {
    char text[ARN_TEXT_SIZE], buffer[ARN_TEXT_SIZE];
    char *parts[ARN_RESOURCE + 1];
};

/* Returns false if a wildcard stands for some of the parts. */
static bool split_arn(struct span pattern, struct arn_pattern *out)
{
    size_t len = min_u64(pattern.n, ARN_TEXT_SIZE - 1);
    for (size_t i = 0; i < len; i++) {
        out->text[i] = (char)((uint8_t)pattern.p[i] <= PATTERN_LAST ? '*' : pattern.p[i]);
    }
    out->text[len] = '\0';
    char *rest = memcpy(out->buffer, out->text, len + 1);
    for (int i = ARN_PREFIX; i < ARN_RESOURCE; i++) {
        out->parts[i] = strsep(&rest, ":");
    }
    out->parts[ARN_RESOURCE] = rest;
    const char *account = out->parts[ARN_ACCOUNT];
    return rest != NULL && account[strspn(account, "0123456789*")] == '\0';
}

/* Returns true if the pattern was evidently meant for this type, but cannot match it. */
static bool misspells_type(const struct arn_pattern *arn, const struct resource_type *type)
{
    const char *service = arn->parts[ARN_SERVICE], *resource = arn->parts[ARN_RESOURCE];
    char name[ARN_TEXT_SIZE];
    size_t len = strcspn(resource, "/:*");
    snprintf(name, sizeof name, "%.*s", (int)len, resource);
    if (strcmp(service, type->service) != 0) {
        return strcmp(name, type->name) == 0 && strchr(service, '*') == NULL &&
               strlen(type->service) >= SERVICE_TYPO_LENGTH_MIN &&
               spelling_distance(service, type->service) <= TYPOS_MAX;
    }
    if (strcmp(name, type->name) != 0) {
        return resource[len] == '\0' ||
               (resource[len] != '*' && spelling_distance(name, type->name) <= TYPOS_MAX);
    }
    return arn->parts[ARN_REGION][0] == '\0' || arn->parts[ARN_ACCOUNT][0] == '\0' ||
           (resource[len] != '*' && resource[len] != type->separator) ||
           resource[strlen(resource) - 1] == ' ';
}

static const struct resource_type *find_misspelled_type(struct span pattern,
                                                        struct arn_pattern *arn)
{
    bool has_parts = split_arn(pattern, arn);
    for (size_t i = 0; has_parts && i < ARRAY_LEN(resource_types); i++) {
        if (misspells_type(arn, &resource_types[i])) {
            return &resource_types[i];
        }
    }
    return NULL;
}

bool policy_check_resources(const struct policy *p, char err[256])
{
    for (unsigned i = 0; i < p->n; i++) {
        const struct policy_statement *s = &p->statements[i];
        for (unsigned k = 0; s->allow == s->resources.negated && k < s->resources.n; k++) {
            struct arn_pattern arn;
            const struct resource_type *t = find_misspelled_type(s->resources.v[k].pattern, &arn);
            if (t != NULL) {
                snprintf(err, 256,
                         "statement %u: \"%.80s\" matches no resource, so this %s would not work "
                         "as written: use the form arn:aws:%s:REGION:ACCOUNT:%s%cNAME",
                         i + 1, arn.text, s->allow ? "NotResource" : "Deny", t->service, t->name,
                         t->separator);
                return false;
            }
        }
    }
    return true;
}

/* The ARN of a consumer begins with that of its stream. */
static bool may_name_stream(struct span pattern, const char *stream)
{
    static const char type[] = "stream/";
    struct arn_pattern arn;
    if (!split_arn(pattern, &arn) || !str_has_prefix(arn.parts[ARN_RESOURCE], type)) {
        return true;
    }
    const char *name = arn.parts[ARN_RESOURCE] + strlen(type);
    size_t len = strcspn(name, "/*");
    return strncmp(name, stream, len) == 0 && (name[len] == '*' || stream[len] == '\0');
}

bool policy_check_stream_name(const struct policy *p, const char *stream, char err[256])
{
    for (unsigned i = 0; i < p->n; i++) {
        const struct policy_statement *s = &p->statements[i];
        bool applies = s->allow || s->resources.negated || s->resources.n == 0;
        for (unsigned k = 0; !applies && k < s->resources.n; k++) {
            applies = may_name_stream(s->resources.v[k].pattern, stream);
        }
        if (!applies) {
            snprintf(err, 256,
                     "statement %u: this Deny names only other streams than '%.100s', so it would "
                     "have no effect: correct its Resource, or remove it",
                     i + 1, stream);
            return false;
        }
    }
    return true;
}
