/* node_admin.c: opens the admin port (admin.h) and authorizes access to its metrics. */
#include <stdio.h>
#include <string.h>

#include "proto/error.h"
#include "proto/util/err.h"
#include "server/access/session_token.h"
#include "server/keys/seal.h"
#include "server/lane/node_memory.h"
#include "server/node/node_impl.h"

static bool admin_ready(void *arg, char err[ERR_MAX])
{
    return node_ready(arg, err);
}

static bool admin_live(void *arg, char err[ERR_MAX])
{
    return node_live(arg, err);
}

static void admin_gather(void *arg, void (*done)(void *darg, const struct node_metrics *sum),
                         void *darg)
{
    node_metrics_gather(arg, done, darg);
}

static bool may_read_metrics(void *arg, const struct admin_login *login, const char *peer, bool tls)
{
    struct node *n = arg;
    bool local = strncmp(peer, "127.", 4) == 0 || strncmp(peer, "[::1]", 5) == 0;
    if (!settings_auth(&n->shared.settings) ||
        (local && !login->foreign_page && !login->sandboxed)) {
        return true; /* metrics collectors usually run on the node's own machine */
    }
    const struct access *access = n->shared.lanes[0]->access;
    struct caller caller = {.secure = tls};
    const char *secret = NULL;
    char err[ERR_MAX];
    int code = access != NULL && login->access_key != NULL
                   ? access_by_key(access, login->access_key, login->access_key_n, &caller, &secret)
                   : SLUICE_E_UNAUTHENTICATED;
    char of_session[SECRET_MADE + 1];
    if (access != NULL && login->access_key_n > CALLER_KEY_MAX) { /* a session's token */
        code = session_token_open_once(sealer_keys(n->shared.lanes[0]->sealer), access,
                                       login->access_key, login->access_key_n, &caller, of_session);
        secret = of_session;
    }
    if (login->access_key != NULL && (code == SLUICE_E_OK || code == SLUICE_E_UNAUTHENTICATED)) {
        caller_comes_from(&caller, peer);
        const struct sign_in_attempt attempt = {.source = caller.source,
                                                .access_key = caller.access_key,
                                                .expected = code == SLUICE_E_OK ? secret : NULL,
                                                .secret = login->secret,
                                                .secret_n = login->secret_n};
        code = sign_in_limit_verify(&n->sign_in_limit, &attempt, env_now_ms(n->shared.env));
    }
    explicit_bzero(of_session, sizeof of_session);
    if (code != SLUICE_E_OK) { /* the caller has not proved to own the access key that it named */
        caller = (struct caller){.secure = tls};
        access_key_named(access, login->access_key,
                         login->access_key != NULL ? login->access_key_n : 0, caller.access_key);
    }
    caller_comes_from(&caller, peer);
    static const char action[] = "sluice:GetMetrics";
    if (code == SLUICE_E_OK) {
        code = access_allows(access,
                             &(struct access_question){.caller = &caller,
                                                       .action = action,
                                                       .resource = "*",
                                                       .now_ms = env_wall_ms(n->shared.env)},
                             NULL, err);
    }
    if (code != SLUICE_E_OK && login->access_key != NULL && n->shared.audit != NULL) {
        const struct audit_event e = {.action = action,
                                      .resource = "*",
                                      .caller = &caller,
                                      .outcome = code == SLUICE_E_DENIED ? AUDIT_DENIED
                                                                         : AUDIT_UNAUTHENTICATED,
                                      .reason = sluice_error_text(code)};
        audit_write(n->shared.audit, &e, NULL, NULL);
    }
    return code == SLUICE_E_OK;
}

int node_admin_open(struct node *n, char err[256])
{
    if (n->shared.settings.admin[0] == 0) {
        return 0;
    }
    const struct address at = node_split_address(n->shared.settings.admin);
    struct admin_options o = {.env = n->shared.env,
                              .host = at.host,
                              .port = at.port,
                              .arg = n,
                              .ready = admin_ready,
                              .live = admin_live,
                              .gather = admin_gather,
                              .may_read = may_read_metrics};
    o.tls = n->admin_tls;
    /* on loopback, plaintext is allowed so that health checks need no CA certificate */
    o.tls_only = n->admin_tls != NULL && !settings_loopback(n->shared.settings.admin);
    struct lane *zero = n->shared.lanes[0];
    o.origins = (struct origin_guard){.enabled = !settings_auth(&n->shared.settings),
                                      .policy = {.allowed = n->shared.settings.allowed_origins,
                                                 .own_host = n->shared.settings.admin},
                                      .log = &n->shared.log,
                                      .refused_total = &zero->metrics.origin_refused_total};
    o.memory = &n->shared.memory->admin_memory;
    o.pools = &zero->pools;
    int rc = admin_open(&n->admin, &o);
    if (rc != 0) {
        snprintf(err, 256, "cannot listen on the admin address %.100s: %s",
                 n->shared.settings.admin, env_net_error(rc));
        return rc;
    }
    const char *console = n->shared.settings.console;
    if (strcmp(console, "off") != 0) { /* not earlier: a failed start frees the lane at once */
        bool read_only = strcmp(console, "read-only") == 0;
        admin_attach_console(n->admin, console_open(zero, read_only, &n->sign_in_limit));
    }
    return 0;
}
