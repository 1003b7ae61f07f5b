/* bulk_conflicts.c: see bulk_conflicts.h. Unlike a search, _mget needs no refresh of the index. */
#include "client/worker/delivery/http/bulk_conflicts.h"

#include <string.h>

#include "proto/filter/filter_json.h"
#include "proto/util/json_escape.h"

enum { RESPONSE_MAX = 64 << 20 };

void bulk_conflicts_add(struct bulk_conflicts *c, const char *index, const struct strbuf *id)
{
    strbuf_puts(&c->request, c->request.len == 0 ? "{\"docs\":[{\"_index\":" : ",{\"_index\":");
    json_add_string(&c->request, index, strlen(index));
    strbuf_puts(&c->request, ",\"_id\":");
    json_add_string(&c->request, id->data, id->len);
    strbuf_putc(&c->request, '}');
}

void bulk_conflicts_fetch(struct bulk_conflicts *c, struct remote *remote,
                          const atomic_bool *cancel)
{
    static const struct remote_header type = {"Content-Type", "application/json"};
    if (c->request.len == 0) {
        return;
    }
    strbuf_puts(&c->request, "]}");
    const struct remote_request q = {.method = "POST",
                                     .path = "/_mget",
                                     .headers = &type,
                                     .n_headers = 1,
                                     .body = c->request.data,
                                     .body_len = c->request.len,
                                     .response_max = RESPONSE_MAX,
                                     .cancel = cancel};
    struct remote_response a;
    bool has_response = remote_call(remote, &q, &a) == 0;
    err_set(c->error, "cannot compare a document with the stored one of its id: ");
    if (has_response) {
        err_append(c->error,
                   "_mget has not returned that (status %d). The connection's user needs the "
                   "permission to read the data stream",
                   a.status);
    } else {
        err_append(c->error, "%s", a.error);
    }
    if (has_response && a.status == 200) {
        c->response = filter_json_parse((const char *)a.body, a.body_len, JSON_ALLOW_NUL, NULL);
    }
    remote_response_free(&a);
}

/* An ingest pipeline may have added fields to the stored document. */
static bool has_all_fields(const json_t *stored, json_t *document)
{
    const char *name;
    json_t *value;
    bool found = json_is_object(stored) && json_is_object(document);
    json_object_foreach(document, name, value)
    {
        found = found && json_equal(value, json_object_get(stored, name));
    }
    return found;
}

enum bulk_comparison bulk_conflicts_compare(struct bulk_conflicts *c, struct json_slice document)
{
    const json_t *stored = json_array_get(json_object_get(c->response, "docs"), c->next++);
    if (!json_is_boolean(json_object_get(stored, "found"))) {
        return BULK_UNKNOWN;
    }
    json_t *own = filter_json_parse(document.text, document.len, JSON_ALLOW_NUL, NULL);
    bool is_equal = has_all_fields(json_object_get(stored, "_source"), own);
    json_decref(own);
    return is_equal ? BULK_EQUAL : BULK_DIFFERENT;
}

void bulk_conflicts_clear(struct bulk_conflicts *c)
{
    strbuf_free(&c->request);
    json_decref(c->response);
    *c = (struct bulk_conflicts){0};
}
