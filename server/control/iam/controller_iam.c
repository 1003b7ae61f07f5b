/* See iam_impl.h. */
#include "server/control/iam/iam_impl.h"
#include "server/control/keys/keys.h"

#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/message.h"
#include "proto/util/array.h"
#include "server/access/iam_rights.h"

enum { ID_BITS = 52 }; /* ids are exact as JSON numbers */

/* ---- helpers ---- */

static void *allocate_in_arena(void *arena, size_t n)
{
    void *p = arena_alloc(arena, n + 1);
    return p != NULL ? p : memset(memory_exhausted(NULL, n + 1), 0, n + 1);
}

static void keep_in_arena(void *arena, void *p)
{
    (void)arena;
    (void)p;
}

void *iam_alloc(struct iam_context *x, size_t n, size_t size)
{
    return allocate_in_arena(&x->arena, n * size);
}

char *iam_copy_string(struct iam_context *x, const char *string)
{
    size_t size = strlen(string) + 1;
    return memcpy(iam_alloc(x, size, 1), string, size);
}

void *iam_insert(struct iam_context *x, const void *array, size_t *n, size_t at, void *item)
{
    char *copy = iam_alloc(x, *n + 1, sizeof item);
    if (*n > 0) {
        memcpy(copy, array, *n * sizeof item);
    }
    memmove(copy + (at + 1) * sizeof item, copy + at * sizeof item, (*n - at) * sizeof item);
    memcpy(copy + at * sizeof item, &item, sizeof item);
    ++*n;
    return copy;
}

void iam_remove(void *array, size_t *n, size_t at)
{
    char *item = (char *)array + at * sizeof(void *);
    --*n;
    memmove(item, item + sizeof(void *), (*n - at) * sizeof(void *));
}

size_t iam_find_pair(Sluice__Tag *const *pairs, size_t n, const char *key)
{
    return ARRAY_INDEX_OF(pairs, n, ->key, key);
}

void iam_set_pair(struct iam_context *x, Sluice__Tag ***pairs, size_t *n, char *key, char *value)
{
    size_t at = 0;
    while (at < *n && strcmp((*pairs)[at]->key, key) < 0) {
        at++;
    }
    if (at == *n || strcmp((*pairs)[at]->key, key) != 0) {
        Sluice__Tag *pair = iam_alloc(x, 1, sizeof *pair);
        sluice__tag__init(pair);
        pair->key = key;
        *pairs = iam_insert(x, *pairs, n, at, pair);
    }
    (*pairs)[at]->value = value;
}

uint64_t iam_make_id(struct iam_context *x)
{
    uint64_t random;
    env_random(x->call->c->o.env, &random, sizeof random);
    return 1 + (random >> (64 - ID_BITS));
}

int iam_change_tags(struct iam_context *x, Sluice__Tag ***tags, size_t *n)
{
    bool removes = iam_removes_tags(x->op);
    for (size_t i = 0; removes && i < x->m->n_untag; i++) {
        size_t at = iam_find_pair(*tags, *n, x->m->untag[i]);
        if (at < *n) {
            iam_remove(*tags, n, at);
        }
    }
    for (size_t i = 0; !removes && i < x->m->n_tags; i++) {
        iam_set_pair(x, tags, n, x->m->tags[i]->key, x->m->tags[i]->value);
    }
    return *n <= TAGS_MAX
               ? SLUICE_E_OK
               : err_code(SLUICE_E_LIMIT, x->err, "%s would have %zu tags; the limit is %d",
                          x->target.name, *n, TAGS_MAX);
}

int iam_resolve_policy(struct iam_context *x, const char *policy, char **arn)
{
    *arn = iam_alloc(x, IAM_ARN_SIZE, 1);
    return managed_policy_resolve(x->state, x->partition, x->target.account, policy, *arn)
               ? SLUICE_E_OK
               : err_code(SLUICE_E_NOT_FOUND, x->err,
                          "there is no policy %s in account %s, or among the AWS managed policies "
                          "that Sluice has",
                          policy, x->target.account);
}

/* ---- the course of a request ---- */

static void context_open(struct iam_context *x, struct call *call)
{
    *x = (struct iam_context){.call = call,
                              .memory = {allocate_in_arena, keep_in_arena, &x->arena},
                              .state = controller_fresh_map(call->c)->access,
                              .partition = aws_partition(call->c->settings->region)};
    arena_init(&x->arena, SIZE_MAX / 2); /* the limits of the state and the request apply */
    x->m = sluice__iam_request__unpack(&x->memory, call->len, call->message);
    x->op = iam_operation_find(x->m->operation);
    iam_request_target(x->m, x->op, &x->target);
    const struct iam_name *t = &x->target;
    if (x->op->resource == IAM_ON_POLICY) {
        x->stored = access_state_find(x->state, ACCESS_POLICY, t->account, t->name);
        x->policy = managed_policy_load(&x->memory, x->state, t);
        return;
    }
    if (x->op->resource == IAM_ON_PROVIDER) {
        x->stored = access_state_find(x->state, ACCESS_PROVIDER, t->account, t->name);
        if (x->stored != NULL) {
            x->provider = sluice__oidc_provider__unpack(&x->memory, x->stored->n, x->stored->body);
        }
        return;
    }
    x->stored = access_state_find(x->state, ACCESS_ROLE, t->account, t->name);
    if (x->stored != NULL) {
        x->role = sluice__role_info__unpack(&x->memory, x->stored->n, x->stored->body);
    }
    if (x->role != NULL && t->path[0] != '\0' && strcmp(t->path, x->role->path) != 0) {
        x->role = NULL;
    }
}

/* Fails the call unless `code` is 0, and frees the context. */
static void context_close(struct iam_context *x, int code)
{
    if (code != SLUICE_E_OK) {
        call_error(x->call, code, x->err[0] != '\0' ? x->err : NULL);
    }
    arena_deinit(&x->arena);
}

static int check_target_exists(struct iam_context *x)
{
    return x->op->resource == IAM_ON_ALL || x->role != NULL || x->policy != NULL ||
                   x->provider != NULL
               ? SLUICE_E_OK
               : err_code(SLUICE_E_NOT_FOUND, x->err, "there is no %s %s",
                          iam_resource_noun(x->op->resource), iam_request_name(x->m, x->op));
}

static int send_reply(struct iam_context *x)
{
    if (x->op->id == IAM_AssumeRole) {
        int code = check_target_exists(x);
        return code == SLUICE_E_OK ? iam_reply_with_session(x) : code;
    }
    Sluice__IamReply reply = SLUICE__IAM_REPLY__INIT;
    reply.map_version = x->call->c->map->version;
    /* The target of a change may have been deleted by now. */
    bool deleted = x->op->changes && x->role == NULL && x->policy == NULL &&
                   x->op->resource != IAM_ON_PROVIDER;
    int code = deleted ? SLUICE_E_OK : iam_fill_reply(x, &reply);
    if (code == SLUICE_E_OK) {
        call_answer(x->call, x->op->changes ? FRAME_IAM_CHANGE_REPLY : FRAME_IAM_READ_REPLY,
                    &reply);
    }
    return code;
}

void iam_serve_read(struct call *call)
{
    struct iam_context x;
    context_open(&x, call);
    int code = check_target_exists(&x);
    context_close(&x, code == SLUICE_E_OK ? send_reply(&x) : code);
}

static void on_change_applied(struct call *call, const struct controller_result *r)
{
    struct iam_context x;
    context_open(&x, call);
    x.created = get_u64(r->stream_id);
    if (r->code == SLUICE_E_LIMIT) {
        err_set(x.err,
                "the cluster is limited to %d users, roles and policies with %d MiB in total: "
                "delete some first",
                ACCESS_OBJECTS_MAX, ACCESS_BYTES_MAX >> 20);
    }
    context_close(&x, r->code == SLUICE_E_OK ? send_reply(&x) : r->code);
}

static int edit_target(struct iam_context *x)
{
    bool of_role = x->op->resource == IAM_ON_ROLE;
    bool creates = iam_creates_resource(x->op);
    if (creates && x->stored != NULL) {
        return err_code(SLUICE_E_EXISTS, x->err, "%s %s already exists",
                        iam_resource_noun(x->op->resource), x->target.name);
    }
    int code = creates ? SLUICE_E_OK : check_target_exists(x);
    if (code != SLUICE_E_OK) {
        return code;
    }
    return of_role                              ? iam_change_role(x)
           : x->op->resource == IAM_ON_PROVIDER ? iam_change_provider(x)
                                                : iam_change_policy(x);
}

/* Returns the target's new body, which the caller frees. It is empty for a deletion. */
static ProtobufCBinaryData encode_target(const struct iam_context *x)
{
    ProtobufCBinaryData body = {0};
    if (x->role != NULL) {
        body.data = message_pack(&x->role->base, &body.len);
    } else if (x->provider != NULL) {
        body.data = message_pack(&x->provider->base, &body.len);
    } else if (x->policy != NULL) {
        body = managed_policy_encode(x->policy);
    }
    return body;
}

static int propose_body(struct iam_context *x, ProtobufCBinaryData body)
{
    const struct access_object *stored = x->stored;
    if (stored != NULL && body.data != NULL && stored->n == body.len &&
        memcmp(stored->body, body.data, body.len) == 0) {
        return send_reply(x);
    }
    struct controller_entry e = {.kind = CONTROLLER_ACCESS,
                                 .access = {.type = x->op->resource == IAM_ON_ROLE ? ACCESS_ROLE
                                                    : x->op->resource == IAM_ON_PROVIDER
                                                        ? ACCESS_PROVIDER
                                                        : ACCESS_POLICY,
                                            .known = stored != NULL ? stored->index : 0,
                                            .body = body.data,
                                            .n = (uint32_t)body.len}};
    memcpy(e.access.account, x->target.account, sizeof e.access.account);
    memcpy(e.access.name, x->target.name, sizeof e.access.name);
    /* AssumeRole is repeatable, and must not be answered from another request's result. */
    if (x->op->id != IAM_AssumeRole) {
        memcpy(e.request_id, x->m->request_id.data, sizeof e.request_id);
    }
    e.access.reserve = x->call->reserve;
    put_u64(e.stream_id, x->created);
    int code = access_check_entry(x->call->c, &e.access, x->err);
    if (code == SLUICE_E_OK) {
        call_propose(x->call, &e, on_change_applied);
    }
    return code;
}

void iam_lead_change(struct call *call)
{
    struct controller *c = call->c;
    if (controller_proposing(c, CONTROLLER_ACCESS) || call_has_earlier(call)) {
        call_wait(call);
        return;
    }
    struct iam_context x;
    context_open(&x, call);
    struct controller_result known = {0};
    const char *closed = NULL;
    int code = SLUICE_E_OK;
    if (x.op->id != IAM_AssumeRole &&
        controller_machine_known_request(c->machine, x.m->request_id.data, &known)) {
        on_change_applied(call, &known);
    } else if (controller_keys_missing(c, &closed) == SLUICE_E_NOT_READY) {
        call_retry(call, SLUICE_E_NOT_READY);
    } else if ((code = edit_target(&x)) == SLUICE_E_OK) {
        ProtobufCBinaryData body = encode_target(&x);
        code = propose_body(&x, body);
        free(body.data);
    }
    context_close(&x, code);
}
