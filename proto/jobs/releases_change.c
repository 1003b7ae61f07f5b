/* releases_change.c: validates and applies changes of a function's versions, aliases and
 * permissions. See releases.h. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "proto/error.h"
#include "proto/jobs/field.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/releases.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* ---- validation ---- */

static bool check_description(const char *description, char err[ERR_MAX])
{
    return strlen(description) <= RELEASE_DESCRIPTION_MAX ||
           err_fail(err, "a description is limited to %d bytes", RELEASE_DESCRIPTION_MAX);
}

static bool check_alias(const Sluice__FunctionAlias *a, char err[ERR_MAX])
{
    if (a == NULL || !release_is_alias_name(a->name)) {
        return err_fail(err,
                        "an alias name must have 1 to %d characters from a-z A-Z 0-9 _ -, and "
                        "must not be a number",
                        RELEASE_QUALIFIER_MAX);
    }
    if (!(a->second_weight >= 0 && a->second_weight <= 1)) {
        return err_fail(err, "the weight of a version must be between 0 and 1");
    }
    /* The next two messages are AWS's. */
    if (a->second_version != 0 && a->version == 0) {
        return err_fail(err,
                        "$LATEST is not supported for an alias pointing to more than 1 version");
    }
    if (a->second_version != 0 && a->second_version == a->version) {
        return err_fail(err,
                        "Invalid function version %" PRIu64 ". Function version %" PRIu64
                        " is already included in routing configuration.",
                        a->version, a->version);
    }
    return check_description(a->description, err);
}

bool releases_check_change(const Sluice__JobChange *change, char err[ERR_MAX])
{
    switch (change->change) {
    case CHANGE(DELETE_VERSION):
        return release_parse_number(change->qualifier) != 0 ||
               err_fail(err, "specify the number of the version to delete");
    case CHANGE(CREATE_ALIAS):
    case CHANGE(UPDATE_ALIAS):
    case CHANGE(DELETE_ALIAS):
        return check_alias(change->alias, err);
    case CHANGE(ADD_PERMISSION):
        return function_permission_check(change->permission, err);
    case CHANGE(REMOVE_PERMISSION):
        return change->permission != NULL || err_fail(err, "specify the permission to remove");
    default:
        return check_description(change->description, err);
    }
}

/* ---- permissions ---- */

static struct job_field get_list(Sluice__JobInfo *job, const char *name)
{
    return job_field_find(&job->releases->base, name);
}

static uint64_t next_revision(const Sluice__JobInfo *job)
{
    return job->version + 1;
}

static int fail_not_found(const Sluice__JobInfo *job, const char *qualifier, char err[ERR_MAX])
{
    return err_code(SLUICE_E_NOT_FOUND, err, "function %s has no version or alias %.128s",
                    job->name, qualifier);
}

static int fail_at_limit(const Sluice__JobInfo *job, int limit, const char *what, char err[ERR_MAX])
{
    return err_code(SLUICE_E_LIMIT, err, "function %s has %d %s, which is the limit: delete some",
                    job->name, limit, what);
}

static void advance_policy_revision(Sluice__JobInfo *job, const char *qualifier)
{
    Sluice__FunctionAlias *alias = release_find_alias(job, qualifier);
    Sluice__FunctionVersion *version = release_find_version(job, release_parse_number(qualifier));
    if (alias != NULL) {
        alias->revision = next_revision(job);
    } else if (version != NULL) {
        version->revision = next_revision(job);
    } else {
        job->releases->revision = job->releases->policy_revision = next_revision(job);
    }
}

static int add_permission(Sluice__JobInfo *job, const Sluice__JobChange *change, char err[ERR_MAX])
{
    Sluice__FunctionPermission p = *change->permission;
    p.qualifier = change->qualifier;
    if (!release_exists(job, p.qualifier)) {
        return fail_not_found(job, p.qualifier, err);
    }
    if (release_find_permission(job, p.qualifier, p.id) != NULL) {
        return err_code(SLUICE_E_EXISTS, err,
                        "The statement id (%s) provided already exists. Please provide a new "
                        "statement id, or remove the existing statement.",
                        p.id);
    }
    if (job->releases->n_permissions >= RELEASE_PERMISSIONS_MAX) {
        return fail_at_limit(job, RELEASE_PERMISSIONS_MAX, "permissions", err);
    }
    job_field_append_copy(get_list(job, "permissions"), &p.base);
    advance_policy_revision(job, p.qualifier);
    return function_policy_fits(job, p.qualifier, err) ? SLUICE_E_OK : SLUICE_E_LIMIT;
}

static int remove_permission(Sluice__JobInfo *job, const Sluice__JobChange *change,
                             char err[ERR_MAX])
{
    const char *id = change->permission->id;
    Sluice__FunctionPermission *p = release_find_permission(job, change->qualifier, id);
    if (p == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, err,
                        "Statement %.100s is not found in resource policy.", id);
    }
    job_field_remove(get_list(job, "permissions"), &p->base);
    advance_policy_revision(job, change->qualifier);
    return SLUICE_E_OK;
}

static void remove_policy(Sluice__JobInfo *job, const char *qualifier)
{
    Sluice__FunctionPermission *p;
    while ((p = release_find_permission(job, qualifier, NULL)) != NULL) {
        job_field_remove(get_list(job, "permissions"), &p->base);
    }
}

/* ---- versions ---- */

void releases_mark_modified(Sluice__JobInfo *job, uint64_t now_ms)
{
    job->updated_ms = now_ms;
    if (job->releases != NULL) {
        job->releases->modified = true;
        job->releases->modified_ms = now_ms;
        job->releases->revision = next_revision(job);
    }
}

static uint64_t get_bound_role(const Sluice__JobInfo *job)
{
    return job->owner != NULL ? job->owner->bound_role : 0;
}

bool release_has_current_role(const Sluice__JobInfo *job, uint64_t number)
{
    const Sluice__FunctionVersion *version = release_find_version(job, number);
    return version != NULL && version->bound_role == get_bound_role(job);
}

bool releases_are_current(const Sluice__JobInfo *job)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    return !r->modified && release_has_current_role(job, r->last_version);
}

static bool is_same_request(ProtobufCBinaryData a, ProtobufCBinaryData b)
{
    return a.len > 0 && a.len == b.len && memcmp(a.data, b.data, a.len) == 0;
}

uint64_t releases_find_published(const Sluice__JobInfo *job, ProtobufCBinaryData request_id)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    for (size_t i = 0; i < r->n_versions; i++) {
        if (is_same_request(r->versions[i]->request_id, request_id)) {
            return r->versions[i]->number;
        }
    }
    for (size_t i = 0; job->layer != NULL && i < job->layer->n_versions; i++) {
        if (is_same_request(job->layer->versions[i]->request_id, request_id)) {
            return job->layer->versions[i]->number;
        }
    }
    return job->layer != NULL ? job->layer->last_version : r->last_version;
}

static int publish_version(Sluice__JobInfo *job, const Sluice__JobChange *change, char err[ERR_MAX])
{
    Sluice__FunctionReleases *r = job->releases;
    if (job->function->code == NULL) {
        return err_code(SLUICE_E_INVALID, err, "function %s has no code to publish", job->name);
    }
    if (releases_are_current(job)) {
        return SLUICE_E_OK;
    }
    if (r->n_versions >= RELEASE_VERSIONS_MAX) {
        return fail_at_limit(job, RELEASE_VERSIONS_MAX, "versions", err);
    }
    Sluice__Function settings = *job->function;
    if (change->description[0] != '\0') {
        settings.description = change->description;
    }
    Sluice__FunctionVersion version = SLUICE__FUNCTION_VERSION__INIT;
    version.number = ++r->last_version;
    version.bound_role = get_bound_role(job);
    version.function = &settings;
    version.modified_ms = r->modified_ms;
    version.revision = r->revision = next_revision(job);
    version.request_id = change->request_id;
    job_field_append_copy(get_list(job, "versions"), &version.base);
    r->modified = false;
    return SLUICE_E_OK;
}

static int delete_version(Sluice__JobInfo *job, const char *qualifier, char err[ERR_MAX])
{
    Sluice__FunctionVersion *version = release_find_version(job, release_parse_number(qualifier));
    if (version == NULL) {
        return fail_not_found(job, qualifier, err);
    }
    for (size_t i = 0; i < job->releases->n_aliases; i++) {
        const Sluice__FunctionAlias *a = job->releases->aliases[i];
        if (a->version == version->number || a->second_version == version->number) {
            return err_code(SLUICE_E_IN_USE, err,
                            "alias %s refers to version %s: update or delete the alias first",
                            a->name, qualifier);
        }
    }
    job_field_remove(get_list(job, "versions"), &version->base);
    remove_policy(job, qualifier);
    return SLUICE_E_OK;
}

/* ---- aliases ---- */

static int compare_aliases(const void *a, const void *b)
{
    return strcmp((*(Sluice__FunctionAlias *const *)a)->name,
                  (*(Sluice__FunctionAlias *const *)b)->name);
}

static int create_alias(Sluice__JobInfo *job, Sluice__FunctionAlias alias, char err[ERR_MAX])
{
    Sluice__FunctionReleases *r = job->releases;
    const uint64_t targets[] = {alias.version, alias.second_version};
    for (size_t i = 0; i < sizeof targets / sizeof *targets; i++) {
        if (targets[i] != 0 && release_find_version(job, targets[i]) == NULL) {
            char number[RELEASE_NUMBER_SIZE];
            return fail_not_found(job, release_format_number(targets[i], number), err);
        }
    }
    if (release_find_alias(job, alias.name) != NULL) {
        return err_code(SLUICE_E_EXISTS, err, "function %s already has an alias %s", job->name,
                        alias.name);
    }
    if (r->n_aliases >= RELEASE_ALIASES_MAX) {
        return fail_at_limit(job, RELEASE_ALIASES_MAX, "aliases", err);
    }
    alias.revision = next_revision(job);
    job_field_append_copy(get_list(job, "aliases"), &alias.base);
    qsort(r->aliases, r->n_aliases, sizeof *r->aliases, compare_aliases);
    return SLUICE_E_OK;
}

static int update_or_delete_alias(Sluice__JobInfo *job, const Sluice__JobChange *change,
                                  char err[ERR_MAX])
{
    const Sluice__FunctionAlias *alias = change->alias;
    Sluice__FunctionAlias *current = release_find_alias(job, alias->name);
    if (current == NULL) {
        return fail_not_found(job, alias->name, err);
    }
    if (alias->revision != 0 && alias->revision != current->revision) {
        return err_code(SLUICE_E_REFUSED, err,
                        "alias %s was changed concurrently: read it again and retry", alias->name);
    }
    job_field_remove(get_list(job, "aliases"), &current->base);
    if (change->change == CHANGE(UPDATE_ALIAS)) {
        return create_alias(job, *alias, err);
    }
    remove_policy(job, alias->name);
    return SLUICE_E_OK;
}

int releases_apply_change(Sluice__JobInfo *job, const Sluice__JobChange *change, char err[ERR_MAX])
{
    if (job->releases == NULL) {
        job->releases = job_message_create(&sluice__function_releases__descriptor);
        job->releases->modified_ms = job->updated_ms;
        job->releases->revision = job->version;
    }
    switch (change->change) {
    case CHANGE(DELETE_VERSION):
        return delete_version(job, change->qualifier, err);
    case CHANGE(CREATE_ALIAS):
        return create_alias(job, *change->alias, err);
    case CHANGE(UPDATE_ALIAS):
    case CHANGE(DELETE_ALIAS):
        return update_or_delete_alias(job, change, err);
    case CHANGE(ADD_PERMISSION):
        return add_permission(job, change, err);
    case CHANGE(REMOVE_PERMISSION):
        return remove_permission(job, change, err);
    default:
        return publish_version(job, change, err);
    }
}
