/* See call_roles.h. */
#include "server/aws/endpoint/call_roles.h"

#include <jansson.h>

#include "server/aws/endpoint/call_jobs.h"

static const char *get_role(const json_t *object)
{
    return json_string_value(json_object_get(object, "RoleARN"));
}

static const char *get_processor_role(const json_t *object)
{
    const char *name = json_string_value(json_object_get(object, "ParameterName"));
    return name != NULL && strcmp(name, "RoleArn") == 0
               ? json_string_value(json_object_get(object, "ParameterValue"))
               : NULL;
}

/* Returns the first string that `get` finds in a tree, starting at its root, or NULL. */
static const char *search_tree(json_t *tree, const char *(*get)(const json_t *object))
{
    const char *found = get(tree);
    for (void *at = json_object_iter(tree); at != NULL && found == NULL;
         at = json_object_iter_next(tree, at)) {
        found = search_tree(json_object_iter_value(at), get);
    }
    for (size_t i = 0; i < json_array_size(tree) && found == NULL; i++) {
        found = search_tree(json_array_get(tree, i), get);
    }
    return found;
}

/* Descriptions of jobs that were created natively have the placeholder "role/sluice". */
static bool is_placeholder(const char *arn)
{
    const char *name = strrchr(arn, ':');
    return name != NULL && strcmp(name, ":role/sluice") == 0;
}

/* Returns the first role of a list's items, or NULL. A job has one role for all of them, so
 * *differs is set if an item names another. */
static const char *find_common_role(json_t *list, bool *differs)
{
    const char *first = NULL;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *role = search_tree(json_array_get(list, i), get_role);
        if (role != NULL && !is_placeholder(role)) {
            first = first != NULL ? first : role;
            *differs |= strcmp(first, role) != 0;
        }
    }
    return first;
}

/* A placeholder must not replace the job's real role, or its lack of one. `stored` is NULL for a
 * new job. */
static char *copy_role(struct call *c, const char *arn, const char *stored)
{
    bool keeps = arn == NULL || strchr(arn, ':') == NULL || (stored != NULL && is_placeholder(arn));
    const char *role = !keeps ? arn : stored != NULL ? stored : "";
    return call_text(c, (struct aws_text){role, strlen(role)});
}

bool call_name_roles(struct call *c, Sluice__JobInfo *job, ProtobufCBinaryData configuration,
                     const char *source, const char *output)
{
    const Sluice__JobInfo *stored =
        call_job(c, job->kind, (struct aws_text){job->name, strlen(job->name)});
    const char *role = stored != NULL ? stored->role : NULL;
    const char *output_role =
        stored != NULL && stored->output_role[0] != '\0' ? stored->output_role : role;
    json_t *all = json_loadb((const char *)configuration.data, configuration.len, 0, NULL);
    bool differs = false;
    const char *reader = find_common_role(json_object_get(all, source), &differs);
    /* No request can change the role of a delivery's source, but 'sluice delivery update' can. */
    if (reader == NULL && (stored == NULL || job->delivery == NULL)) {
        reader = search_tree(json_object_get(all, source), get_role);
    }
    job->role = copy_role(c, reader, role);
    json_object_del(all, source);
    json_t *outputs = output != NULL ? json_object_get(all, output) : all;
    const char *writer = search_tree(outputs, get_processor_role);
    writer = writer != NULL ? writer : find_common_role(outputs, &differs);
    writer = writer != NULL ? writer : search_tree(outputs, get_role);
    job->output_role = job->role != NULL ? copy_role(c, writer, output_role) : NULL;
    json_decref(all);
    if (job->delivery != NULL && (stored != NULL ? stored : job)->stream[0] == '\0') {
        job->role = job->output_role; /* direct puts need no role to be read */
    }
    if (job->output_role != NULL && differs && !caller_may_all(&c->caller)) {
        call_fail_text(c, AWS_E_InvalidArgumentException,
                       "An application reads with one role and writes with one role. Give all "
                       "inputs the same RoleARN, and likewise all outputs.");
        return false;
    }
    return job->output_role != NULL;
}

bool call_name_function_role(struct call *c, Sluice__JobInfo *job)
{
    struct aws_text arn = aws_member_text(c->input, AWS_M_Role);
    if (arn.p != NULL) {
        job->role = call_text(c, arn);
    }
    return job->role != NULL;
}
