/* bulk_response.c: see bulk_response.h. */
#include "client/worker/delivery/http/bulk_response.h"

#include <jansson.h>
#include <string.h>

#include "proto/base.h"
#include "proto/filter/filter_json.h"
#include "proto/util/str.h"

/* Parses a response. Errors quote a part of the document, which may have a NUL or end in half of a
 * surrogate pair. */
static json_t *parse_json(const void *p, size_t len)
{
    return filter_json_parse(p, len, JSON_ALLOW_NUL, NULL);
}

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
                              .result = "",
                              .number = -1,
                              .numbered_index = "",
                              .type = string_member(error, "type"),
                              .reason = plain != NULL ? plain : string_member(error, "reason"),
                              .index = string_member(error, "index"),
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
    json_t *root = parse_json(p, len), *items = json_object_get(root, "items"), *item;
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
            struct bulk_item it = read_error(status > 0 && status < 1000 ? (int)status : 0,
                                             json_object_get(o, "error"));
            it.result = string_member(o, "result");
            if (it.status / 100 == 2 && strcmp(string_member(o, "failure_store"), "used") == 0) {
                it.status = 400; /* as in an index without a failure store */
                it.type = "failure_store";
                it.reason = "the data stream has rejected the document, and has the reason in its "
                            "failure store";
            } else if (json_integer_value(json_object_get(o, "_primary_term")) > 0 &&
                       json_is_integer(json_object_get(o, "_seq_no"))) {
                it.number = json_integer_value(json_object_get(o, "_seq_no"));
                it.numbered_index = string_member(o, "_index");
            }
            each(user, i, &it);
        }
    }
    json_decref(root);
    return ok;
}

bool bulk_error_parse(const void *p, size_t len,
                      void (*each)(void *user, size_t i, const struct bulk_item *item), void *user)
{
    json_t *root = parse_json(p, len), *error = json_object_get(root, "error");
    bool ok = json_is_object(error) || json_is_string(error);
    if (ok) {
        const struct bulk_item it = read_error(0, error);
        each(user, 0, &it);
    }
    json_decref(root);
    return ok;
}

/* Returns true for an error with status 400 that concerns the index and not the document. */
static bool blames_index(const struct bulk_item *item)
{
    static const char *const types[] = {"index_closed_exception", "invalid_index_name_exception",
                                        "index_creation_exception", "validation_exception",
                                        "resource_already_exists_exception"};
    static const char *const reasons[] = {"no write index is defined", "pipeline with id [",
                                          "more than one write index", "shards open"};
    if (str_in_list(item->type, types, ARRAY_LEN(types))) {
        return true;
    }
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        if (strcmp(item->type, "illegal_argument_exception") == 0 &&
            strstr(item->reason, reasons[i]) != NULL) {
            return true;
        }
    }
    return false;
}

enum bulk_result bulk_item_classify(const struct bulk_item *item)
{
    bool has_error = item->type[0] != '\0' || item->reason[0] != '\0';
    if ((item->status == 200 || item->status == 201) && !has_error) {
        return strcmp(item->result, "noop") == 0 ? BULK_DROPPED : BULK_STORED;
    }
    if (item->status == 409 && strcmp(item->type, "version_conflict_engine_exception") == 0) {
        return BULK_CONFLICT;
    }
    if (item->status == 400 && strcmp(item->type, "illegal_argument_exception") == 0 &&
        strstr(item->reason, "op_type of create are allowed in data streams") != NULL) {
        return BULK_NEEDS_CREATE;
    }
    return item->status == 413 || (item->status == 400 && !blames_index(item)) ? BULK_BAD_DOCUMENT
                                                                               : BULK_UNAVAILABLE;
}

bool bulk_item_is_absent(const struct bulk_item *item)
{
    return item->status == 404 && (strcmp(item->result, "not_found") == 0 ||
                                   strcmp(item->type, "index_not_found_exception") == 0);
}

bool bulk_error_blames_id(const struct bulk_item *error)
{
    return strcmp(error->type, "action_request_validation_exception") == 0 &&
           (strstr(error->reason, " id ") != NULL || strstr(error->reason, "_id ") != NULL);
}
