/* aws_rest.c: see aws_rest.h. */
#include "server/aws/aws_rest.h"

#include "proto/base.h"
#include "proto/utf8.h"
#include "server/aws/aws_canonical.h"

/* ---- routing ---- */

static struct aws_text path_of(struct aws_text target)
{
    const char *question = memchr(target.p, '?', target.n);
    size_t n = question != NULL ? (size_t)(question - target.p) : target.n;
    while (n > 1 && target.p[n - 1] == '/') {
        n--;
    }
    return (struct aws_text){target.p, n};
}

/* Removes the next segment, such as "/functions", from the path and returns it. */
static struct aws_text pop_segment(struct aws_text *path)
{
    const char *slash = path->n > 1 ? memchr(path->p + 1, '/', path->n - 1) : NULL;
    struct aws_text segment = {path->p, slash != NULL ? (size_t)(slash - path->p) : path->n};
    path->p += segment.n;
    path->n -= segment.n;
    return segment;
}

/* Matches a path against a route and returns the segment bound to {name}. If `name` is NULL,
 * returns the whole path. Returns {NULL, 0} if there is no match. */
static struct aws_text match_route(const char *route, struct aws_text path, const char *name)
{
    struct aws_text pattern = {route, strlen(route)}, found = path;
    while (pattern.n > 0 && path.n > 0) {
        struct aws_text want = pop_segment(&pattern), is = pop_segment(&path);
        bool member = want.p[1] == '{';
        if (member ? is.n < 2 : is.n != want.n || memcmp(is.p, want.p, is.n) != 0) {
            return (struct aws_text){NULL, 0};
        }
        if (member && name != NULL && strlen(name) == want.n - 3 &&
            memcmp(want.p + 2, name, want.n - 3) == 0) {
            return (struct aws_text){is.p + 1, is.n - 1};
        }
    }
    return pattern.n == 0 && path.n == 0 && name == NULL ? found : (struct aws_text){NULL, 0};
}

/* Returns true if the query string contains `pair`, such as "List=ALL". */
static bool query_has(struct aws_text target, const char *pair)
{
    const char *question = memchr(target.p, '?', target.n);
    return question != NULL &&
           memmem(question, target.n - (size_t)(question - target.p), pair, strlen(pair)) != NULL;
}

int aws_rest_find(const struct aws_request *r)
{
    struct aws_text path = path_of(r->target);
    int found = -1;
    for (unsigned i = 0; i < aws_lambda.n; i++) {
        const struct aws_route *route = &aws_lambda.routes[i];
        if (!aws_text_is(r->method, route->method) ||
            match_route(route->path, path, NULL).p == NULL) {
            continue;
        }
        if (route->query[0] == '\0') {
            found = found < 0 ? (int)(aws_lambda.first + i) : found;
        } else if (query_has(r->target, route->query)) {
            return (int)(aws_lambda.first + i);
        }
    }
    return found;
}

/* ---- input ---- */

struct rest_decoder {
    const struct aws_request *r;
    const struct aws_route *route;
    struct aws_query *query;
    struct arena *arena;
    struct aws_text body;
};

static struct aws_value *member_at(struct aws_value *root, enum aws_member_id id,
                                   const struct aws_shape **shape)
{
    for (unsigned i = 0; i < root->shape->n_members; i++) {
        if (root->shape->members[i].id == id) {
            *shape = root->shape->members[i].shape;
            return &root->list.v[i];
        }
    }
    /* make_model generates the routes and the shapes together */
    sluice_assert(!"a place for each member");
    return NULL;
}

/* Converts a string from the path, query string or a header to a value of the given shape. */
static enum aws_decoded decode_scalar(struct aws_text text, const struct aws_shape *shape,
                                      struct aws_value *out, const char **message)
{
    if (!utf8_valid(text.p, text.n)) {
        return AWS_UNPARSABLE;
    }
    out->shape = shape;
    if (shape->type == AWS_STRING) {
        out->text = text;
        return AWS_DECODED;
    }
    if (shape->type == AWS_BOOLEAN) {
        out->boolean = aws_text_is(text, "true");
        return AWS_DECODED;
    }
    sluice_assert(shape->type == AWS_INTEGER || shape->type == AWS_LONG);
    bool negative = text.n > 0 && text.p[0] == '-';
    for (size_t i = negative; i < text.n; i++) {
        if (text.p[i] < '0' || text.p[i] > '9' || i >= 18) {
            *message = "A numeric query parameter is not a valid number.";
            return AWS_WRONG_TYPE;
        }
        out->integer = out->integer * 10 + (text.p[i] - '0');
    }
    out->integer = negative ? -out->integer : out->integer;
    return AWS_DECODED;
}

/* Decodes the query parameters called `name`. A list takes one entry from each; other shapes use
 * the first. */
static enum aws_decoded decode_query_member(const struct rest_decoder *d, const char *name,
                                            const struct aws_shape *shape, struct aws_value *out,
                                            const char **message)
{
    bool list = shape->type == AWS_LIST;
    struct aws_value *entries = list ? arena_alloc(d->arena, d->query->n * sizeof *entries) : NULL;
    enum aws_decoded rc = list && entries == NULL ? AWS_NO_MEMORY : AWS_DECODED;
    for (unsigned i = 0; i < d->query->n && rc == AWS_DECODED; i++) {
        struct aws_text value = d->query->p[i].value;
        if (!aws_text_is(d->query->p[i].name, name)) {
            continue;
        }
        if (!list) {
            return decode_scalar(value, shape, out, message);
        }
        out->shape = shape;
        out->list.v = entries;
        rc = decode_scalar(value, shape->item, &entries[out->list.n++], message);
        out->list.given = out->list.n;
    }
    return rc;
}

static enum aws_decoded decode_bound_member(const struct rest_decoder *d,
                                            const struct aws_place *place, struct aws_value *root,
                                            const char **message)
{
    const struct aws_shape *shape;
    struct aws_value *out = member_at(root, place->id, &shape);
    /* ignore any value that the body has for this member */
    *out = (struct aws_value){.shape = NULL};
    struct aws_text text;
    switch (place->in) {
    case AWS_IN_PATH:
        return aws_percent_decode(match_route(d->route->path, path_of(d->r->target), place->name),
                                  d->arena, &text)
                   ? decode_scalar(text, shape, out, message)
                   : AWS_UNPARSABLE;
    case AWS_IN_QUERY:
        return decode_query_member(d, place->name, shape, out, message);
    case AWS_IN_HEADER:
        text = aws_request_header(d->r, place->name);
        return text.p != NULL ? decode_scalar(text, shape, out, message) : AWS_DECODED;
    case AWS_IN_WHOLE_BODY:
        out->shape = shape;
        out->text = d->body;
        return AWS_DECODED;
    }
    return AWS_DECODED;
}

static bool takes_raw_body(const struct aws_route *route)
{
    for (unsigned i = 0; i < route->n_places; i++) {
        if (route->places[i].in == AWS_IN_WHOLE_BODY) {
            return true;
        }
    }
    return false;
}

static const struct aws_route *route_of(enum aws_op op)
{
    const struct aws_service *s = aws_operation(op)->service;
    return &s->routes[op - s->first];
}

enum aws_decoded aws_rest_decode_body(enum aws_op op, void *body, size_t n, struct arena *arena,
                                      struct aws_value **root, const char **message)
{
    const struct aws_shape *input = aws_operation(op)->input;
    char none[] = "{}";
    bool read = n > 0 && !takes_raw_body(route_of(op));
    *root = NULL;
    *message = NULL;
    return input == NULL ? AWS_DECODED
                         : aws_decode_members(AWS_JSON, input, read ? body : none,
                                              read ? n : strlen(none), arena, root, message);
}

enum aws_decoded aws_rest_decode_head(const struct aws_request *r, enum aws_op op,
                                      struct aws_text body, struct arena *arena,
                                      struct aws_value *root, const struct aws_value **value,
                                      const char **message)
{
    *value = NULL;
    *message = NULL;
    if (root == NULL) { /* the operation is not implemented */
        return AWS_DECODED;
    }
    struct rest_decoder d = {.r = r,
                             .route = route_of(op),
                             .query = arena_alloc(arena, sizeof *d.query),
                             .arena = arena,
                             .body = body};
    if (d.query == NULL) {
        return AWS_NO_MEMORY;
    }
    enum aws_decoded rc = aws_query_parse(r->target, arena, d.query) ? AWS_DECODED : AWS_UNPARSABLE;
    for (unsigned i = 0; i < d.route->n_places && rc == AWS_DECODED; i++) {
        rc = decode_bound_member(&d, &d.route->places[i], root, message);
    }
    if (rc == AWS_DECODED && (*message = aws_validate(root, arena)) != NULL) {
        rc = AWS_INVALID;
    }
    *value = rc == AWS_DECODED ? root : NULL;
    return rc;
}

enum aws_decoded aws_rest_decode(const struct aws_request *r, enum aws_op op, void *body, size_t n,
                                 struct arena *arena, const struct aws_value **value,
                                 const char **message)
{
    struct aws_value *root;
    *value = NULL;
    enum aws_decoded rc = aws_rest_decode_body(op, body, n, arena, &root, message);
    return rc == AWS_DECODED ? aws_rest_decode_head(r, op, (struct aws_text){body, n}, arena, root,
                                                    value, message)
                             : rc;
}
