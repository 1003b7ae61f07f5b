/* origin_guard.c: see origin_guard.h. */
#include "server/http/origin_guard.h"

#include <stdio.h>

enum { REASON_SIZE = ORIGIN_SIZE + 200, LOG_BURST = 5, LOG_PERIOD_MS = 60000 };

static struct origin_span span_of_view(struct http_view v)
{
    return (struct origin_span){v.p, v.n};
}

static bool policy_allows(const struct origin_guard *g, const struct http_request *r,
                          char missing[ORIGIN_SIZE])
{
    struct origin_request request = {.method = span_of_view(r->method), .tls = r->tls};
    for (unsigned i = 0; i < r->n_headers; i++) {
        origin_request_add_header(&request, span_of_view(r->headers[i].name),
                                  span_of_view(r->headers[i].value));
    }
    return origin_request_is_allowed(&request, &g->policy, missing);
}

/* Returns true and fills `reason` if the request is refused. */
static bool guard_refuses(struct origin_guard *g, const struct http_request *r,
                          char reason[REASON_SIZE])
{
    char missing[ORIGIN_SIZE];
    if (!g->enabled || policy_allows(g, r, missing)) {
        return false;
    }
    if (missing[0] != '\0') {
        snprintf(reason, REASON_SIZE,
                 "authentication is off, so the node refuses web pages of other origins; "
                 "if you trust this one, add %s to the setting allowed-origins",
                 missing);
    } else {
        snprintf(reason, REASON_SIZE,
                 "authentication is off, so the node refuses web pages that do not name their "
                 "origin; serve the page over HTTP and add it to the setting allowed-origins");
    }
    ++*g->refused_total;
    /* The log is where the operator finds the reason: a browser hides it from the page. */
    if (log_limit_ok(&g->log_limit, env_now_ms(g->log->env), LOG_BURST, LOG_PERIOD_MS)) {
        log_warn(g->log, "refused a request from a browser", "peer=%s reason=\"%s\"", r->peer,
                 reason);
    }
    return true;
}

bool origin_guard_trusts(const struct origin_guard *g, const struct http_request *r)
{
    char missing[ORIGIN_SIZE];
    return policy_allows(g, r, missing);
}

bool origin_guard_rejects(struct origin_guard *g, const struct http_request *r)
{
    char reason[REASON_SIZE];
    return guard_refuses(g, r, reason);
}

bool origin_guard_admit(struct origin_guard *g, struct http_request *r)
{
    char reason[REASON_SIZE], body[REASON_SIZE + 128];
    if (!guard_refuses(g, r, reason)) {
        return true;
    }
    /* One body serves both ports: AWS's clients read __type, and the console reads error. */
    snprintf(body, sizeof body,
             "{\"__type\":\"AccessDeniedException\",\"error\":\"DENIED\",\"message\":\"%s\","
             "\"hint\":\"\",\"outcome\":\"rejected\"}\n",
             reason);
    http_answer_text(r, 403, "application/json", body);
    return false;
}
