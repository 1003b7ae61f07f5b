/* See internal_stream.h. */
#include "proto/internal_stream.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/job.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"
enum { APPLICATION_NAME_MAX = 127, ID_DIGITS = 32 };

#define KIND(name, text, since) .type = INTERNAL_##name, .prefix = (text), .level = (since)
#define OF(who, as, deleted) \
    .owner = INTERNAL_OF_##who, .permissions = INTERNAL_##as, .deletion = INTERNAL_DELETED_##deleted
#define OF_JOB(kind) OF(JOB, AS_JOB, WITH_OWNER), .job = SLUICE__JOB_KIND__##kind
#define ITEMS(copies) RECORDS(copies, CLUSTER, COMPLETE_ROUNDS, SAME_SHARDS), .has_items = true
#define RECORDS(copies, sealed, saved, restored) \
    .replicas = INTERNAL_REPLICAS_##copies, .key = INTERNAL_KEY_##sealed, \
    .backup = INTERNAL_BACKUP_##saved, .restore = INTERNAL_RESTORE_##restored

/* In the order of enum internal_type. */
static const struct internal_kind kinds[] = {
    {KIND(UNKNOWN, "", 0), OF(UNKNOWN, FOR_NODES, NEVER)},
    {KIND(APPLICATION, "@", 7), OF(APPLICATION, AS_APPLICATION, ON_REQUEST), ITEMS(DEFAULT),
     .in_backup_file = true},
    {KIND(DELIVERY_ITEMS, "@delivery:", 8), OF_JOB(DELIVERY), ITEMS(DEFAULT), .derived = true},
    {KIND(DIRECT_PUTS, ">", 8), OF_JOB(DELIVERY), RECORDS(DEFAULT, CHOSEN, ANY_ROUND, NEW_SHARDS)},
    {KIND(MAPPING_ITEMS, "@mapping:", 8), OF_JOB(MAPPING), ITEMS(DEFAULT), .derived = true},
    {KIND(QUERY_ITEMS, "@query:", 8), OF_JOB(QUERY), ITEMS(DEFAULT), .derived = true,
     .dropped_items = "j/q/x" /* QUERY_RESTORE_KEY */},
    {KIND(QUERY_ROWS, ">query:", 9), OF_JOB(QUERY),
     RECORDS(DEFAULT, OF_SOURCE, COMPLETE_ROUNDS, SAME_SHARDS), .derived = true},
    {KIND(FUNCTION_ITEMS, "@function:", 8), OF_JOB(FUNCTION), ITEMS(DEFAULT), .derived = true},
    {KIND(FUNCTION_CODE, ">function:", 8), OF_JOB(FUNCTION),
     RECORDS(DEFAULT, CLUSTER, ANY_ROUND, SAME_SHARDS)},
    {KIND(LAYER_ITEMS, "@layer:", 8), OF_JOB(LAYER), ITEMS(DEFAULT)},
    {KIND(LAYER_CODE, ">layer:", 8), OF_JOB(LAYER),
     RECORDS(DEFAULT, CLUSTER, ANY_ROUND, SAME_SHARDS)},
    {KIND(LOG_INDEX, "@logs:", 14), OF(LOG_GROUP, AS_LOG_GROUP, WITH_OWNER), ITEMS(OF_OWNER)},
    {KIND(LOG_EVENTS, ">logs:", 14), OF(LOG_GROUP, AS_LOG_GROUP, WITH_OWNER),
     RECORDS(DEFAULT, CHOSEN, ANY_ROUND, SAME_SHARDS), .derived = true, .in_backup_file = true},
    {KIND(KAFKA_GROUPS, "@kafka:", 13), OF(KAFKA_GROUPS, FOR_NODES, NEVER), ITEMS(DEFAULT),
     .dropped_items = "t/" /* pending offsets */},
    {KIND(COMPACTED_COPY, ">compact:", 13), OF(STREAM, AS_SOURCE, WITH_OWNER),
     RECORDS(OF_OWNER, OF_SOURCE, WITH_OWNER, SAME_SHARDS), .derived = true},
    {KIND(KAFKA_TRANSACTIONS, "@transactions:", 15), OF(KAFKA_GROUPS, FOR_NODES, NEVER),
     ITEMS(DEFAULT), .dropped_items = ""},
    {KIND(DEAD_LETTERS, ">dead-letters:", 19), OF_JOB(QUERY),
     RECORDS(DEFAULT, OF_SOURCE, ANY_ROUND, NEW_SHARDS), .derived = true},
};
_Static_assert(ARRAY_LEN(kinds) == INTERNAL_TYPE_COUNT, "every kind has a row");

const struct internal_kind *internal_kind_get(enum internal_type type)
{
    return &kinds[type];
}

static bool has_mark(const char *name)
{
    return name[0] == '@' || name[0] == '>';
}

const char *internal_stream_key(const char *name)
{
    if (!has_mark(name)) {
        return name;
    }
    const char *colon = strchr(name, ':');
    return colon != NULL ? colon + 1 : name + 1;
}

const struct internal_kind *internal_stream_find(const char *name, const char **key)
{
    const char *rest = internal_stream_key(name);
    if (key != NULL) {
        *key = rest;
    }
    size_t len = (size_t)(rest - name);
    for (size_t i = 0; len > 0 && i < ARRAY_LEN(kinds); i++) {
        if (strncmp(kinds[i].prefix, name, len) == 0 && kinds[i].prefix[len] == '\0') {
            return &kinds[i];
        }
    }
    return len > 0 ? &kinds[INTERNAL_UNKNOWN] : NULL;
}

static bool consists_of(const char *key, const char *characters, size_t min, size_t max)
{
    size_t n = strspn(key, characters);
    return key[n] == '\0' && n >= min && n <= max;
}

static bool key_is_valid(enum internal_owner owner, const char *key)
{
    switch (owner) {
    case INTERNAL_OF_APPLICATION:
        return consists_of(key, NAME_CHARACTERS, 1, APPLICATION_NAME_MAX);
    case INTERNAL_OF_JOB:
        return consists_of(key, NAME_CHARACTERS, 1, JOB_NAME_MAX);
    case INTERNAL_OF_LOG_GROUP:
    case INTERNAL_OF_STREAM:
        return consists_of(key, "0123456789abcdef", ID_DIGITS, ID_DIGITS);
    case INTERNAL_OF_KAFKA_GROUPS:
        return consists_of(key, "0123456789", 1, key[0] == '0' ? 1 : 2) &&
               strtoul(key, NULL, 10) < KAFKA_GROUP_STREAMS;
    case INTERNAL_OF_UNKNOWN:
        break;
    }
    return false;
}

const struct internal_kind *internal_stream_validate(const char *name)
{
    const char *key;
    const struct internal_kind *kind = internal_stream_find(name, &key);
    return kind != NULL && key_is_valid(kind->owner, key) ? kind : NULL;
}

bool internal_stream_is(const char *name, enum internal_type type)
{
    return internal_stream_find(name, NULL) == &kinds[type];
}

bool internal_stream_is_of(const char *name, enum internal_owner owner)
{
    const struct internal_kind *kind = internal_stream_find(name, NULL);
    return kind != NULL && kind->owner == owner;
}

const char *internal_stream_application(const char *name)
{
    return name[0] == '@' ? name + 1 : NULL;
}

struct internal_name internal_stream_name(enum internal_type type, const char *key)
{
    struct internal_name name;
    snprintf(name.text, sizeof name.text, "%s%s", kinds[type].prefix, key);
    return name;
}

struct internal_name internal_stream_name_by_id(enum internal_type type, const uint8_t id[16])
{
    char hex[ID_DIGITS + 1];
    *hex_write(hex, id, 16) = '\0';
    return internal_stream_name(type, hex);
}

static struct internal_name name_job_stream(Sluice__JobKind job, bool items, const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        const struct internal_kind *k = &kinds[i];
        if (k->owner == INTERNAL_OF_JOB && k->job == job && k->has_items == items) {
            return internal_stream_name(k->type, name);
        }
    }
    return (struct internal_name){"@:"}; /* unlike "", this is authorized as an unknown kind */
}

struct internal_name internal_job_items(Sluice__JobKind job, const char *name)
{
    return name_job_stream(job, true, name);
}

struct internal_name internal_job_records(Sluice__JobKind job, const char *name)
{
    return name_job_stream(job, false, name);
}

const char *stream_title(const char *stream, char out[STREAM_TITLE_MAX])
{
    static const char *const nouns[] = {[INTERNAL_OF_UNKNOWN] = "internal stream",
                                        [INTERNAL_OF_APPLICATION] = "application",
                                        [INTERNAL_OF_LOG_GROUP] = "log group",
                                        [INTERNAL_OF_KAFKA_GROUPS] = "consumer group slot",
                                        [INTERNAL_OF_STREAM] = "compacted copy"};
    const char *key;
    const struct internal_kind *kind = internal_stream_find(stream, &key);
    const char *noun = kind == NULL                     ? "stream"
                       : kind->owner == INTERNAL_OF_JOB ? job_noun(kind->job)
                                                        : nouns[kind->owner];
    if (kind == &kinds[INTERNAL_KAFKA_TRANSACTIONS]) {
        noun = "transaction slot";
    }
    snprintf(out, STREAM_TITLE_MAX, "%s %.40s", noun, key);
    return out;
}
