/* call_input.c: what operations of both services make of their inputs: memory, texts, tokens of pages. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/endpoint/call.h"

void *call_room(struct call *c, size_t n)
{
    void *p = arena_alloc(&c->arena, n);
    if (p == NULL) {
        call_fail_text(c, AWS_E_ServiceUnavailable, "The input is too large.");
    }
    return p;
}

int64_t call_page(const struct call *c, enum aws_member_id member, int64_t most)
{
    int64_t wanted = aws_member_integer(c->input, member, most);
    return wanted < most ? wanted : most;
}

char *call_text(struct call *c, struct aws_text t)
{
    char *p = call_room(c, t.n + 1);
    if (p != NULL && t.n > 0) {
        memcpy(p, t.p, t.n);
    }
    return p;
}

bool call_dry_run(struct call *c)
{
    bool dry = aws_member_boolean(c->input, AWS_M_DryRun, false);
    if (dry) {
        call_fail_text(c, AWS_E_DryRunOperationException, "The request would have succeeded, but the DryRun option is set.");
    }
    return dry;
}

/* ---- tokens of pages ----------------------------------------------------------------------------------------------------------------- */

const uint8_t *call_token_key(struct call *c)
{
    const struct cluster_map *m = c->k->lane->map;
    if (!m->has_token_key) {
        call_fail_text(c, AWS_E_ServiceUnavailable, "The cluster is being formed.");
        return NULL;
    }
    return m->token_key;
}

bool call_token_seal(struct call *c, const void *cursor, size_t n, char token[AWS_NEXT_TOKEN_SIZE])
{
    const uint8_t *key = call_token_key(c);
    if (key == NULL) {
        return false;
    }
    uint8_t random[AWS_TOKEN_RANDOM];
    env_random(c->k->env, random, sizeof random);
    aws_next_token_seal(token, key, random, (enum aws_op)c->op_number, (int64_t)env_wall_ms(c->k->env), cursor, n);
    return true;
}

bool call_token_open(struct call *c, struct aws_text token, uint8_t cursor[AWS_CURSOR_MAX], size_t *n)
{
    const uint8_t *key = call_token_key(c);
    char message[AWS_TOKEN_MESSAGE_SIZE];
    if (key == NULL) {
        return false;
    }
    enum aws_error e = aws_next_token_open(token, key, (enum aws_op)c->op_number, (int64_t)env_wall_ms(c->k->env), cursor, n, message);
    if (e == AWS_E_NONE) {
        return true;
    }
    if (c->op->service == &aws_kms) { /* which knows one error for both */
        call_fail_text(c, AWS_E_InvalidMarkerException, e == AWS_E_ExpiredNextTokenException ? "The marker has expired." : "The marker is invalid.");
    } else {
        call_fail_text(c, e, message);
    }
    return false;
}
