/* large_request.c: see large_request.h. */
#include "server/aws/endpoint/large_request.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/aws/aws_rest.h"
#include "server/lane/node_memory.h"

/* The helper job that decodes a large body. It lives in the call's arena, which only the helper
 * thread uses while the job runs. */
struct large_body_job {
    struct env_job job;
    struct call *call;
    struct incoming_request in;
    size_t n;
    struct aws_value *root;
};

static struct atomic_pool *get_uploads(const struct kinesis *k)
{
    return &k->lane->node->memory->aws_uploads;
}

/* The signature covers the body, so it cannot be verified before the slot is taken. */
static struct tenant_key find_uploader(const struct kinesis *k, const struct http_request *r,
                                       struct aws_request head)
{
    struct aws_header *headers = xcalloc(r->n_headers + 1, sizeof *headers);
    for (unsigned i = 0; i < r->n_headers; i++) {
        const struct http_header *h = &r->headers[i];
        headers[i] = (struct aws_header){{h->name.p, h->name.n}, {h->value.p, h->value.n}};
    }
    head.headers = headers;
    head.n_headers = r->n_headers;
    struct tenant_key user = call_find_claimed_user(k->lane, &head);
    free(headers);
    return tenant_key_flatten(user);
}

int kinesis_large_admit(void *arg, struct http_request *r, uint64_t n)
{
    const struct kinesis_port *p = arg;
    const struct aws_request head = {.method = {r->method.p, r->method.n},
                                     .target = {r->target.p, r->target.n}};
    int op = n <= LARGE_BODY_MAX ? aws_rest_find(&head) : -1;
    if (op != AWS_LAMBDA_CreateFunction && op != AWS_LAMBDA_UpdateFunctionCode &&
        op != AWS_LAMBDA_PublishLayerVersion) {
        return 413;
    }
    struct atomic_pool *pool = get_uploads(p->k);
    if (p->k->signing != NULL) {
        r->large_user = find_uploader(p->k, r, head);
    }
    if (!atomic_pool_try_take(pool, r->large_user, 1, pool->limit)) {
        pool->refusals++;
        return 503;
    }
    return 0;
}

void kinesis_large_end(void *arg, const struct http_request *r)
{
    const struct kinesis_port *p = arg;
    atomic_pool_release(get_uploads(p->k), r->large_user, 1);
}

void kinesis_large_free(struct call *c)
{
    if (c->body != NULL) {
        free(c->body);
        c->body = NULL;
        atomic_pool_release(get_uploads(c->k), c->body_user, 1);
    }
}

static void decode_in_helper(struct env_job *j)
{
    struct large_body_job *r = container_of(j, struct large_body_job, job);
    struct call *c = r->call;
    /* hash first, because decoding overwrites the body */
    aws_sha256(r->in.body_sha256, c->body, r->n);
    r->in.decoded = aws_rest_decode_body((enum aws_op)r->in.front.op, c->body, r->n, &c->arena,
                                         &r->root, &r->in.message);
}

static void on_body_decoded(struct env_job *j)
{
    struct large_body_job *r = container_of(j, struct large_body_job, job);
    struct call *c = r->call;
    if (!c->gone) {
        if (r->in.decoded == AWS_DECODED) {
            r->in.decoded = aws_rest_decode_head(&r->in.head, (enum aws_op)r->in.front.op,
                                                 (struct aws_text){c->body, r->n}, &c->arena,
                                                 r->root, &c->input, &r->in.message);
        }
        kinesis_arrived(c, &r->in);
    }
    call_release(c);
}

void kinesis_large_read(struct call *c, const struct incoming_request *in)
{
    size_t n = c->http->body_len;
    struct large_body_job *r = call_room(c, sizeof *r);
    if (r == NULL) {
        return;
    }
    c->body_user = c->http->large_user;
    c->body = http_request_take(c->http);
    sluice_assert(c->body != NULL);
    r->call = c;
    r->in = *in;
    r->n = n;
    call_hold(c);
    env_job_submit(c->k->env, ENV_QUEUE_CONVERT, &r->job, decode_in_helper, on_body_decoded);
}
