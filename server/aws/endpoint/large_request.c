/* large_request.c: see large_request.h. */
#include "server/aws/endpoint/large_request.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/aws/aws_rest.h"

/* In the call's arena, which the helper alone uses meanwhile. */
struct reading {
    struct env_job job;
    struct call *call;
    struct incoming in;
    size_t n;
    struct aws_value *root;
};

static atomic_uint *count_of(const struct kinesis *k)
{
    return &k->lane->node->large_bodies;
}

int kinesis_large(void *arg, const struct http_request *r, uint64_t n)
{
    const struct kinesis_port *p = arg;
    const struct aws_request head = {.method = {r->method.p, r->method.n},
                                     .target = {r->target.p, r->target.n}};
    int op = n <= LARGE_BODY_MAX ? aws_rest_find(&head) : -1;
    if (op != AWS_LAMBDA_CreateFunction && op != AWS_LAMBDA_UpdateFunctionCode) {
        return 413;
    }
    if (atomic_fetch_add(count_of(p->k), 1) >= LARGE_BODIES_MAX) {
        kinesis_large_end(arg);
        return 503;
    }
    return 0;
}

void kinesis_large_end(void *arg)
{
    const struct kinesis_port *p = arg;
    atomic_fetch_sub(count_of(p->k), 1);
}

void kinesis_large_free(struct call *c)
{
    if (c->body != NULL) {
        free(c->body);
        c->body = NULL;
        atomic_fetch_sub(count_of(c->k), 1);
    }
}

static void read_body(struct env_job *j)
{
    struct reading *r = container_of(j, struct reading, job);
    struct call *c = r->call;
    aws_sha256(r->in.body_sha256, c->body, r->n); /* decoding writes over the body */
    r->in.decoded = aws_rest_body((enum aws_op)r->in.front.op, c->body, r->n, &c->arena, &r->root,
                                  &r->in.message);
}

static void body_read(struct env_job *j)
{
    struct reading *r = container_of(j, struct reading, job);
    struct call *c = r->call;
    if (!c->gone) {
        if (r->in.decoded == AWS_DECODED) {
            r->in.decoded = aws_rest_head(&r->in.head, (enum aws_op)r->in.front.op,
                                          (struct aws_text){c->body, r->n}, &c->arena, r->root,
                                          &c->input, &r->in.message);
        }
        kinesis_arrived(c, &r->in);
    }
    call_release(c);
}

void kinesis_large_read(struct call *c, const struct incoming *in)
{
    size_t n = c->http->body_len;
    struct reading *r = call_room(c, sizeof *r);
    if (r == NULL) {
        return;
    }
    c->body = http_request_take(c->http);
    sluice_assert(c->body != NULL);
    r->call = c;
    r->in = *in;
    r->n = n;
    call_hold(c);
    env_job_submit(c->k->env, ENV_QUEUE_ASK, &r->job, read_body, body_read);
}
