/* bulk_response.c: see bulk_response.h. */
#include "client/worker/delivery/bulk_response.h"

#include <jansson.h>

static const char *string_member(json_t *object, const char *name)
{
    const char *s = json_string_value(json_object_get(object, name));
    return s != NULL ? s : "";
}

/* Converts an error to a bulk_item. The error is a string, or
 * {"type":"...","reason":"...","caused_by":{"reason":"..."}}. */
static struct bulk_item read_error(int status, json_t *error)
{
    const char *plain = json_string_value(error);
    return (struct bulk_item){.status = status,
                              .type = string_member(error, "type"),
                              .reason = plain != NULL ? plain : string_member(error, "reason"),
                              .cause =
                                  string_member(json_object_get(error, "caused_by"), "reason")};
}

/* Returns the value of an item's only member, whichever action it names, as in
 * {"create":{"status":201}}. Returns NULL if the item has another form. */
static json_t *item_outcome(json_t *item)
{
    json_t *o = json_object_iter_value(json_object_iter(item));
    return json_object_size(item) == 1 && json_is_integer(json_object_get(o, "status")) ? o : NULL;
}

bool bulk_response_parse(const void *p, size_t len, size_t n,
                         void (*each)(void *user, size_t i, const struct bulk_item *item),
                         void *user)
{
    json_t *root = json_loadb(p, len, 0, NULL), *items = json_object_get(root, "items"), *item;
    size_t i;
    bool ok = json_is_array(items) && json_array_size(items) == n;
    if (ok) {
        json_array_foreach(items, i, item)
        {
            ok = ok && item_outcome(item) != NULL;
        }
    }
    if (ok) {
        json_array_foreach(items, i, item)
        {
            json_t *o = item_outcome(item);
            const json_int_t status = json_integer_value(json_object_get(o, "status"));
            const struct bulk_item it = read_error(status > 0 && status < 1000 ? (int)status : 0,
                                                   json_object_get(o, "error"));
            each(user, i, &it);
        }
    }
    json_decref(root);
    return ok;
}

bool bulk_error_parse(const void *p, size_t len,
                      void (*each)(void *user, size_t i, const struct bulk_item *item), void *user)
{
    json_t *root = json_loadb(p, len, 0, NULL), *error = json_object_get(root, "error");
    bool ok = json_is_object(error) || json_is_string(error);
    if (ok) {
        const struct bulk_item it = read_error(0, error);
        each(user, 0, &it);
    }
    json_decref(root);
    return ok;
}
