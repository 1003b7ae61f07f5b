/* analytics_tree.c: configurations as JSON trees: built from requests, merged with updates, and
 * written to responses. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/analytics/analytics_impl.h"

const struct analytics_list_names analytics_lists[ANALYTICS_LISTS] = {
    [INPUTS] = {"Inputs", "InputId", "InputDescriptions"},
    [OUTPUTS] = {"Outputs", "OutputId", "OutputDescriptions"},
    [REFERENCES] = {"ReferenceDataSources", "ReferenceId", "ReferenceDataSourceDescriptions"},
    [LOGS] = {"CloudWatchLoggingOptions", "CloudWatchLoggingOptionId",
              "CloudWatchLoggingOptionDescriptions"},
};

const char *analytics_text(const json_t *object, const char *member)
{
    const char *text = json_string_value(json_object_get(object, member));
    return text != NULL ? text : "";
}

/* ---- from requests ---- */

static json_t *structure_to_json(const struct aws_value *v)
{
    json_t *all = json_object();
    for (unsigned i = 0; i < v->shape->n_members; i++) {
        const char *name = aws_member_names[v->shape->members[i].id];
        if (v->list.v[i].shape != NULL &&
            json_object_set_new(all, name, analytics_tree(&v->list.v[i])) != 0) {
            json_decref(all);
            return NULL;
        }
    }
    return all;
}

static json_t *list_to_json(const struct aws_value *v)
{
    json_t *all = json_array();
    for (uint32_t i = 0; i < v->list.n; i++) {
        if (json_array_append_new(all, analytics_tree(&v->list.v[i])) != 0) {
            json_decref(all);
            return NULL;
        }
    }
    return all;
}

json_t *analytics_tree(const struct aws_value *v)
{
    switch (v->shape->type) {
    case AWS_STRUCTURE:
        return structure_to_json(v);
    case AWS_LIST:
        return list_to_json(v);
    case AWS_INTEGER:
    case AWS_LONG:
        return json_integer(v->integer);
    case AWS_BOOLEAN:
        return json_boolean(v->boolean);
    default:
        return v->text.n == 0                               ? json_string("")
               : memchr(v->text.p, '\0', v->text.n) != NULL ? NULL
                                                            : json_stringn(v->text.p, v->text.n);
    }
}

/* ---- updates ---- */

/* Derives the member that an update applies to: NamePrefix for "NamePrefixUpdate", RecordColumns
 * for "RecordColumnUpdates". Returns false if `name` has neither suffix. */
static bool updated_member_name(const char *name, char out[64])
{
    static const char one[] = "Update", several[] = "Updates";
    size_t n = strlen(name);
    bool plural = n > strlen(several) && strcmp(name + n - strlen(several), several) == 0;
    bool member = n > strlen(one) && strcmp(name + n - strlen(one), one) == 0;
    if (plural || member) {
        snprintf(out, 64, "%.*s%s", (int)(n - strlen(plural ? several : one)), name,
                 plural ? "s" : "");
    }
    return plural || member;
}

static bool has_update_members(const json_t *v)
{
    const char *name;
    json_t *member;
    char of[64];
    json_object_foreach((json_t *)(uintptr_t)v, name, member)
    {
        if (updated_member_name(name, of)) {
            return true;
        }
    }
    return false;
}

void analytics_merge(json_t *to, const json_t *change)
{
    const char *name;
    json_t *v;
    char of[64];
    json_object_foreach((json_t *)(uintptr_t)change, name, v)
    {
        if (!updated_member_name(name, of)) {
            continue; /* the item's id */
        }
        if (!has_update_members(v)) {
            json_object_set(to, of, v);
            continue;
        }
        if (!json_is_object(json_object_get(to, of))) {
            json_object_set_new(to, of, json_object());
        }
        analytics_merge(json_object_get(to, of), v);
    }
}

/* ---- responses ---- */

/* Returns the name that a member has in descriptions, or NULL if descriptions omit it. */
static const char *description_name(const char *name, char out[64])
{
    static const char *const described[] = {"KinesisStreamsInput", "KinesisFirehoseInput",
                                            "KinesisStreamsOutput", "KinesisFirehoseOutput",
                                            "S3ReferenceDataSource"};
    for (size_t i = 0; i < ARRAY_LEN(described); i++) {
        if (strcmp(name, described[i]) == 0) {
            snprintf(out, 64, "%sDescription", name);
            return out;
        }
    }
    return strcmp(name, "Native") == 0 ? NULL : name;
}

void analytics_write_tree(struct aws_writer *w, const json_t *v)
{
    const char *name;
    json_t *member;
    size_t i;
    char other[64];
    switch (json_typeof(v)) {
    case JSON_OBJECT:
        aws_write_object(w);
        json_object_foreach((json_t *)(uintptr_t)v, name, member)
        {
            if (description_name(name, other) != NULL) {
                aws_write_key(w, description_name(name, other));
                analytics_write_tree(w, member);
            }
        }
        aws_write_object_end(w);
        break;
    case JSON_ARRAY:
        aws_write_list(w);
        json_array_foreach(v, i, member)
        {
            analytics_write_tree(w, member);
        }
        aws_write_list_end(w);
        break;
    case JSON_INTEGER:
        aws_write_integer(w, json_integer_value(v));
        break;
    case JSON_TRUE:
    case JSON_FALSE:
        aws_write_boolean(w, json_is_true(v));
        break;
    default:
        aws_write_text(w, json_string_value(v) != NULL ? json_string_value(v) : "",
                       json_string_length(v));
    }
}
