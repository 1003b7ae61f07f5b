/* releases.c: the names and lookups of releases.h. */
#include "proto/jobs/releases.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/array.h"

#define DIGITS "0123456789"
enum { NUMBER_DIGITS_MAX = 18 };

const char *release_split_name(const char *qualified, char name[JOB_NAME_MAX + 1])
{
    size_t len = strcspn(qualified, ":");
    bool has_colon = qualified[len] == ':';
    const char *qualifier = qualified + len + has_colon;
    bool valid = len <= JOB_NAME_MAX && strlen(qualifier) <= RELEASE_QUALIFIER_MAX &&
                 (!has_colon || qualifier[0] != '\0');
    len = valid ? len : 0;
    memcpy(name, qualified, len);
    name[len] = '\0';
    return strcmp(qualifier, RELEASE_LATEST) == 0 ? "" : qualifier;
}

char *release_join_name(const char *name, const char *qualifier, char out[QUALIFIED_NAME_SIZE])
{
    snprintf(out, QUALIFIED_NAME_SIZE, "%.*s%s%.*s", JOB_NAME_MAX, name,
             qualifier[0] != '\0' ? ":" : "", RELEASE_QUALIFIER_MAX, qualifier);
    return out;
}

const char *job_function_name(const Sluice__JobInfo *job, char out[JOB_NAME_MAX + 1])
{
    release_split_name(job_function(job), out);
    return out;
}

uint64_t release_parse_number(const char *text)
{
    size_t len = strspn(text, DIGITS);
    bool valid = text[len] == '\0' && len <= NUMBER_DIGITS_MAX && text[0] != '0';
    return valid ? strtoull(text, NULL, 10) : 0;
}

char *release_format_number(uint64_t number, char out[RELEASE_NUMBER_SIZE])
{
    if (number == 0) {
        memcpy(out, RELEASE_LATEST, sizeof RELEASE_LATEST);
    } else {
        snprintf(out, RELEASE_NUMBER_SIZE, "%" PRIu64, number);
    }
    return out;
}

bool release_is_alias_name(const char *text)
{
    size_t len = strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-" DIGITS);
    return text[len] == '\0' && len <= RELEASE_QUALIFIER_MAX && strspn(text, DIGITS) < len;
}

const Sluice__FunctionReleases *releases_get(const Sluice__JobInfo *job)
{
    static const Sluice__FunctionReleases none = SLUICE__FUNCTION_RELEASES__INIT;
    return job->releases != NULL ? job->releases : &none;
}

Sluice__FunctionVersion *release_find_version(const Sluice__JobInfo *job, uint64_t number)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    for (size_t i = 0; i < r->n_versions; i++) {
        if (r->versions[i]->number == number) {
            return r->versions[i];
        }
    }
    return NULL;
}

Sluice__FunctionAlias *release_find_alias(const Sluice__JobInfo *job, const char *name)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    size_t i = ARRAY_INDEX_OF(r->aliases, r->n_aliases, ->name, name);
    return i < r->n_aliases ? r->aliases[i] : NULL;
}

Sluice__FunctionPermission *release_find_permission(const Sluice__JobInfo *job,
                                                    const char *qualifier, const char *id)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    for (size_t i = 0; i < r->n_permissions; i++) {
        Sluice__FunctionPermission *p = r->permissions[i];
        if (strcmp(p->qualifier, qualifier) == 0 && (id == NULL || strcmp(p->id, id) == 0)) {
            return p;
        }
    }
    return NULL;
}

Sluice__Function *release_get_settings(const Sluice__JobInfo *job, size_t i)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    if (i == 0) {
        return job->function;
    }
    return i <= r->n_versions ? r->versions[i - 1]->function : NULL;
}

Sluice__Function *release_resolve(const Sluice__JobInfo *job, const char *qualifier, double draw,
                                  uint64_t *number)
{
    const Sluice__FunctionAlias *alias = release_find_alias(job, qualifier);
    uint64_t chosen = release_parse_number(qualifier);
    if (alias != NULL) {
        bool second = alias->second_version != 0 && draw < alias->second_weight;
        chosen = second ? alias->second_version : alias->version;
    }
    if (number != NULL) {
        *number = chosen;
    }
    if (chosen == 0) {
        return alias != NULL || qualifier[0] == '\0' ? job->function : NULL;
    }
    const Sluice__FunctionVersion *version = release_find_version(job, chosen);
    return version != NULL ? version->function : NULL;
}

bool release_exists(const Sluice__JobInfo *job, const char *qualifier)
{
    return release_resolve(job, qualifier, RELEASE_DRAW_FIRST, NULL) != NULL;
}
