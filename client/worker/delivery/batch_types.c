/* batch_types.c: see batch_types.h. */
#include "client/worker/delivery/batch_types.h"

#include <string.h>

#include "proto/base.h"

static bool optional_strings_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

static bool columns_equal(const struct format_column *a, const struct format_column *b)
{
    bool equal = a->type == b->type && a->precision == b->precision && a->scale == b->scale &&
                 a->n_children == b->n_children && optional_strings_equal(a->name, b->name) &&
                 optional_strings_equal(a->source_type, b->source_type) &&
                 optional_strings_equal(a->default_json, b->default_json);
    for (size_t i = 0; equal && i < a->n_children; i++) {
        equal = columns_equal(&a->children[i], &b->children[i]);
    }
    return equal;
}

static const char *copy_optional_string(struct batch *b, const char *text)
{
    return text != NULL ? batch_strdup(b, text) : NULL;
}

static const struct format_column *copy_columns(struct batch *b, const struct format_column *v,
                                                size_t n)
{
    struct format_column *copy = n > 0 ? batch_alloc(b, n * sizeof *copy) : NULL;
    for (size_t i = 0; i < n; i++) {
        copy[i] =
            (struct format_column){.name = copy_optional_string(b, v[i].name),
                                   .type = v[i].type,
                                   .precision = v[i].precision,
                                   .scale = v[i].scale,
                                   .source_type = copy_optional_string(b, v[i].source_type),
                                   .default_json = copy_optional_string(b, v[i].default_json),
                                   .children = copy_columns(b, v[i].children, v[i].n_children),
                                   .n_children = v[i].n_children};
    }
    return copy;
}

static const struct format_column *find_or_copy(struct batch_types *types, struct batch *b,
                                                const struct format_column *type)
{
    for (size_t i = 0; i < min_u64(types->n_copies, BATCH_TYPES_RECENT); i++) {
        if (columns_equal(types->recent[i], type)) {
            return types->recent[i];
        }
    }
    return types->recent[types->n_copies++ % BATCH_TYPES_RECENT] = copy_columns(b, type, 1);
}

void batch_types_copy(struct batch_types *types, struct batch *b,
                      const struct format_result *result, struct record_decoding *out)
{
    if (result->types_version != types->version) {
        types->version = result->types_version;
        types->key = types->value = NULL;
    }
    if (result->key_type != NULL && types->key == NULL) {
        types->key = find_or_copy(types, b, result->key_type);
    }
    if (result->value_type != NULL && types->value == NULL) {
        types->value = find_or_copy(types, b, result->value_type);
    }
    out->key_type = result->key_type != NULL ? types->key : NULL;
    out->value_type = result->value_type != NULL ? types->value : NULL;
}
