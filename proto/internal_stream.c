/* See internal_stream.h. */
#include "proto/internal_stream.h"

#include <string.h>

#include "proto/base.h"
#include "proto/compaction.h"

#define JOB(kind) .owner = INTERNAL_OF_JOB, .job = SLUICE__JOB_KIND__##kind

static const struct internal_kind kinds[] = {
    {"@", .owner = INTERNAL_OF_APPLICATION, .has_items = true},
    {"@delivery:", JOB(DELIVERY), .has_items = true},
    {">", JOB(DELIVERY)}, /* direct puts */
    {"@mapping:", JOB(MAPPING), .has_items = true},
    {"@query:", JOB(QUERY), .has_items = true},
    {">query:", JOB(QUERY)}, /* exchanged rows and state */
    {"@function:", JOB(FUNCTION), .has_items = true},
    {">function:", JOB(FUNCTION)}, /* code */
    {"@layer:", JOB(LAYER), .has_items = true},
    {">layer:", JOB(LAYER)}, /* archives */
    {"@logs:", .owner = INTERNAL_OF_LOG_GROUP, .has_items = true},
    {">logs:", .owner = INTERNAL_OF_LOG_GROUP},
    {"@kafka:", .owner = INTERNAL_OF_KAFKA_GROUPS, .has_items = true},
    {COPY_PREFIX, .owner = INTERNAL_OF_STREAM},
};

const struct internal_kind *internal_stream_find(const char *name, const char **key)
{
    static const struct internal_kind unknown = {"", .owner = INTERNAL_OF_UNKNOWN};
    *key = name;
    if (name[0] != '@' && name[0] != '>') {
        return NULL;
    }
    const char *colon = strchr(name, ':');
    *key = colon != NULL ? colon + 1 : name + 1;
    size_t len = (size_t)(*key - name);
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (strncmp(kinds[i].prefix, name, len) == 0 && kinds[i].prefix[len] == '\0') {
            return &kinds[i];
        }
    }
    return &unknown;
}

bool internal_stream_is_of(const char *name, enum internal_owner owner)
{
    const char *key;
    const struct internal_kind *kind = internal_stream_find(name, &key);
    return kind != NULL && kind->owner == owner;
}
