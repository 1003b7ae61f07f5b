/* expression_update.c: applies updates and projections, by walking the item along a selection's
 * tree. The item is never changed, so all operands and list indexes refer to its old state.
 * Functions return new references, and NULL for a missing or removed attribute. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/aws/dynamodb/expression_impl.h"

/* A short expression can name a large value hundreds of times. */
enum { OPERAND_BYTES_MAX = 2 << 20 };

struct update_state {
    const struct dynamodb_expression *update;
    const json_t *item;
    size_t operand_bytes;
    bool failed;
    char *err;
};

struct selected_element {
    size_t index;
    const json_t *node;
};

static int by_index(const void *a, const void *b)
{
    const struct selected_element *x = a, *y = b;
    return (x->index > y->index) - (x->index < y->index);
}

/* Returns the children of a list's node in ascending order, followed by one with a NULL node. The
 * caller frees the array. */
static struct selected_element *sort_elements(json_t *children)
{
    struct selected_element *all = xcalloc(json_object_size(children) + 1, sizeof *all);
    size_t n = 0;
    const char *index;
    json_t *node;
    json_object_foreach(children, index, node)
    {
        all[n++] = (struct selected_element){strtoul(index, NULL, 10), node};
    }
    qsort(all, n, sizeof *all, by_index);
    return all;
}

/* ---- new values ---- */

static json_t *fail_update(struct update_state *u, const char *message)
{
    if (!u->failed) {
        err_set(u->err, "%s", message);
    }
    u->failed = true;
    return NULL;
}

/* Adds or subtracts two attributes, which must have the same type, one of `types`. */
static json_t *combine_values(struct update_state *u, const json_t *a, const json_t *b,
                              const char *types, bool subtract)
{
    if (u->failed || !attribute_is(b, types) || !attribute_is(a, attribute_type(b))) {
        return fail_update(u, "An operand in the update expression has an incorrect data type");
    }
    if (attribute_is(a, "N")) {
        json_t *sum = attribute_sum(a, b, subtract, u->err);
        u->failed = sum == NULL;
        return sum;
    }
    if (!attribute_is(a, "L")) {
        return attribute_combine_sets(a, b, subtract);
    }
    json_t *list = json_array();
    json_array_extend(list, attribute_content(a));
    json_array_extend(list, attribute_content(b));
    return json_pack("{s:o}", "L", list);
}

static json_t *evaluate_term(struct update_state *u, const struct dynamodb_expression *e)
{
    if (u->failed) {
        return NULL;
    }
    if (e->kind == EXPRESSION_PATH || e->kind == EXPRESSION_VALUE) {
        json_t *value = expression_operand(e, u->item);
        u->operand_bytes += json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY);
        if (value == NULL) {
            fail_update(u, "The provided expression refers to an attribute that does not exist in "
                           "the item");
        } else if (u->operand_bytes > OPERAND_BYTES_MAX) {
            fail_update(u, "Item size to update has exceeded the maximum allowed size");
        }
        return value;
    }
    if (e->kind == EXPRESSION_IF_NOT_EXISTS) {
        json_t *existing = expression_operand(e->args[0], u->item);
        const struct dynamodb_expression *chosen = e->args[existing != NULL ? 0 : 1];
        json_decref(existing);
        return evaluate_term(u, chosen);
    }
    json_t *a = evaluate_term(u, e->args[0]), *b = evaluate_term(u, e->args[1]);
    json_t *result = combine_values(u, a, b, e->kind == EXPRESSION_LIST_APPEND ? "L" : "N",
                                    e->kind == EXPRESSION_MINUS);
    json_decref(a);
    json_decref(b);
    return result;
}

static json_t *apply_action(struct update_state *u, const struct dynamodb_expression *action,
                            const json_t *old)
{
    if (action->kind == EXPRESSION_REMOVE || (action->kind == EXPRESSION_DELETE && old == NULL)) {
        return NULL;
    }
    json_t *value = evaluate_term(u, action->args[1]);
    if (json_array_size(action->args[0]->json) - 1 + attribute_depth(value) > ATTRIBUTE_DEPTH_MAX) {
        fail_update(u, "Nesting Levels have exceeded supported limits");
    }
    if (action->kind == EXPRESSION_SET || old == NULL) {
        return value;
    }
    json_t *result =
        combine_values(u, old, value, "N SS NS BS L", action->kind == EXPRESSION_DELETE);
    json_decref(value);
    return result;
}

/* ---- updates ---- */

static json_t *update_value(struct update_state *u, const json_t *node, const json_t *old);

static json_t *update_map(struct update_state *u, json_t *children, json_t *old)
{
    json_t *map = json_copy(old), *node;
    const char *name;
    json_object_foreach(children, name, node)
    {
        json_t *value = update_value(u, node, json_object_get(old, name));
        if (value != NULL) {
            json_object_set_new(map, name, value);
        } else {
            json_object_del(map, name);
        }
    }
    return map;
}

/* Elements past the end are appended in the order of their indexes. */
static json_t *update_list(struct update_state *u, json_t *children, const json_t *old)
{
    struct selected_element *all = sort_elements(children), *next = all;
    json_t *list = json_array();
    for (size_t i = 0; i < json_array_size(old) || next->node != NULL; i++) {
        json_t *value = json_array_get(old, i);
        bool selected = next->node != NULL && (next->index == i || value == NULL);
        value = selected ? update_value(u, next->node, value) : json_incref(value);
        next += selected;
        if (value != NULL) {
            json_array_append_new(list, value);
        }
    }
    free(all);
    return list;
}

static json_t *update_value(struct update_state *u, const json_t *node, const json_t *old)
{
    if (json_is_integer(node)) {
        return apply_action(u, u->update->args[json_integer_value(node)], old);
    }
    json_t *children = attribute_content(node);
    json_t *content = json_object_get(old, attribute_type(node));
    if (content == NULL) {
        return fail_update(
            u, "The document path provided in the update expression is invalid for update");
    }
    return json_pack("{s:o}", attribute_type(node),
                     attribute_is(node, "M") ? update_map(u, children, content)
                                             : update_list(u, children, content));
}

json_t *expression_update(const struct dynamodb_expression *update, json_t *item, char err[ERR_MAX])
{
    if (update == NULL) {
        return json_incref(item);
    }
    struct update_state u = {.update = update, .item = item, .err = err};
    json_t *result = update_map(&u, attribute_content(update->json), item);
    if (u.failed) {
        json_decref(result);
        return NULL;
    }
    return result;
}

/* ---- projections ---- */

static json_t *project_value(const json_t *node, json_t *value);

static json_t *project_map(json_t *children, const json_t *map)
{
    json_t *result = json_object(), *node;
    const char *name;
    json_object_foreach(children, name, node)
    {
        json_t *value = project_value(node, json_object_get(map, name));
        if (value != NULL) {
            json_object_set_new(result, name, value);
        }
    }
    return result;
}

static json_t *project_list(json_t *children, const json_t *list)
{
    struct selected_element *all = sort_elements(children);
    json_t *result = json_array();
    for (const struct selected_element *e = all; e->node != NULL; e++) {
        json_t *value = project_value(e->node, json_array_get(list, e->index));
        if (value != NULL) {
            json_array_append_new(result, value);
        }
    }
    free(all);
    return result;
}

static json_t *project_value(const json_t *node, json_t *value)
{
    if (value == NULL || json_is_integer(node)) {
        return json_incref(value);
    }
    json_t *children = attribute_content(node);
    json_t *content = attribute_is(node, "M") ? project_map(children, json_object_get(value, "M"))
                                              : project_list(children, json_object_get(value, "L"));
    if (json_object_size(content) + json_array_size(content) == 0) {
        json_decref(content);
        return NULL;
    }
    return json_pack("{s:o}", attribute_type(node), content);
}

json_t *expression_project(const struct dynamodb_expression *selection, json_t *item)
{
    return selection != NULL ? project_map(attribute_content(selection->json), item)
                             : json_incref(item);
}
