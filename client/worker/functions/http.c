/* The header X-Amz-Function-Error of an answer says that the function failed, as Lambda does. */
#include "client/worker/functions/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "client/remote/http.h"
#include "client/worker/delivery/fate.h"
#include "client/worker/functions/runner.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"

struct http_function {
    struct remote *remote;
    char *token; /* for the header Authorization; NULL: none */
};

/* A secret without a user is a token. */
int http_function_open(const Sluice__Connection *c, struct http_function **out, char why[ERR_MAX])
{
    struct remote_options o = fate_remote(c);
    struct http_function *h = xcalloc(1, sizeof *h);
    const char *wrong = "";
    if (c->user[0] == '\0' && c->secret[0] != '\0') {
        size_t n = strlen(c->secret) + sizeof "Bearer ";
        h->token = xmalloc(n);
        snprintf(h->token, n, "Bearer %s", c->secret);
        o.secret = NULL;
    }
    if (remote_open(&o, &h->remote, &wrong) != 0) {
        err_set(why, "connection '%.60s': %.180s", c->name, wrong);
        h->remote = NULL;
        http_function_close(h);
        return -1;
    }
    *out = h;
    return 0;
}

void http_function_close_idle(struct http_function *h)
{
    if (h != NULL) {
        remote_close_idle(h->remote);
    }
}

void http_function_close(struct http_function *h)
{
    if (h == NULL) {
        return;
    }
    if (h->remote != NULL) {
        remote_close(h->remote);
    }
    if (h->token != NULL) {
        explicit_bzero(h->token, strlen(h->token));
        free(h->token);
    }
    free(h);
}

static void take_payload(const struct remote_answer *a, struct function_answer *out)
{
    out->payload = memcpy(xcalloc(1, a->body_len + 1), a->body, a->body_len);
    out->len = a->body_len;
}

static void take_answer(const struct remote_answer *a, struct function_answer *out)
{
    size_t len;
    const char *error = remote_answer_header(a, "x-amz-function-error", &len);
    bool good = a->status / 100 == 2;
    out->status = good ? 0 : a->status;
    out->retry_after_ms = a->retry_after_ms;
    if (good && error == NULL) {
        out->outcome = FUNCTION_ANSWERED;
        take_payload(a, out);
    } else if (error != NULL && a->body_len > 0) {
        out->outcome = FUNCTION_FAILED;
        out->handled = len == 7 && strncasecmp(error, "handled", len) == 0;
        take_payload(a, out);
    } else if (a->status == 429 || a->status == 503) {
        err_set(out->why, "status %d: it has too much to do", a->status);
    } else {
        runner_fail(out, "Function.HttpStatus", "status %d: %.300s", a->status,
                    a->body_len > 0 ? (const char *)a->body : "");
    }
}

void http_function_call(struct http_function *h, const struct function_call *c, uint32_t timeout_ms,
                        struct function_answer *out)
{
    struct remote_header headers[3] = {{"Content-Type", "application/json"}};
    size_t n = 1;
    if (c->client_context != NULL) {
        headers[n++] = (struct remote_header){"X-Amz-Client-Context", c->client_context};
    }
    if (h->token != NULL) {
        headers[n++] = (struct remote_header){"Authorization", h->token};
    }
    const struct remote_request q = {.method = "POST",
                                     .headers = headers,
                                     .n_headers = n,
                                     .body = c->event,
                                     .body_len = c->len,
                                     .answer_max = FUNCTION_PAYLOAD_MAX,
                                     .timeout_ms = timeout_ms,
                                     .cancelled = c->cancelled,
                                     .user = c->user};
    struct remote_answer a = {0};
    *out = (struct function_answer){.outcome = FUNCTION_AWAY};
    int code = remote_call(h->remote, &q, &a);
    if (code == 0) {
        take_answer(&a, out);
    } else if (a.received) {
        out->late = code == SLUICE_E_TIMEOUT;
        runner_fail(out, out->late ? "Sandbox.Timedout" : "Function.Connection", "%s", a.error);
    } else {
        err_set(out->why, "%s", a.error);
    }
    remote_answer_free(&a);
}
