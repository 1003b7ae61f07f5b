/* See session_token.h. */
#include "server/access/session_token.h"

#include "proto/error.h"
#include "proto/hello_proof.h"
#include "server/access/delegation.h"

static const struct ticket_format format = {HELLO_SESSION_PREFIX, "sluice role session"};
static const char temporary_key_prefix[4] = {'A', 'S', 'I', 'A'};

int session_token_issue(const struct keyring *k, struct env *env, const char *partition,
                        const struct caller *session, const Sluice__SessionPolicy *policy,
                        uint64_t access_version, struct session_credentials *out)
{
    access_key_make(env, out->access_key, out->secret);
    memcpy(out->access_key, temporary_key_prefix, sizeof temporary_key_prefix);
    role_format_caller_arn(out->arn, partition, session);
    role_format_id(out->user_id, session->session.role_id, session->session.name);
    sluice__session_credentials__init(&out->message);
    out->message.access_key = out->access_key;
    out->message.secret = out->secret;
    out->message.token = out->token;
    out->message.arn = out->arn;
    out->message.user_id = out->user_id;
    out->message.expires_ms = session->session.expires_ms;

    struct caller_message who;
    Sluice__Ticket m = SLUICE__TICKET__INIT;
    m.caller = caller_to_message(session, &who);
    m.caller->access_key = out->access_key;
    if (policy != NULL) {
        sluice_assert(sluice__session_policy__get_packed_size(policy) <= sizeof who.policy);
        who.session.policy.data = who.policy;
        who.session.policy.len = sluice__session_policy__pack(policy, who.policy);
        who.session.policy_id = session_policy_make_id(who.session.role_id, who.session.policy);
    }
    m.secret = out->secret;
    m.access_version = access_version;
    return ticket_seal(k, env, &format, &m, out->token);
}

bool session_token_has_prefix(const char *token, size_t n)
{
    return n > strlen(format.prefix) && memcmp(token, format.prefix, strlen(format.prefix)) == 0;
}

static int open_token(const struct keyring *k, const struct access *a, const char *token, size_t n,
                      bool keep, struct caller *caller, char secret[SECRET_MADE + 1])
{
    Sluice__Ticket *m;
    struct caller session;
    int code = ticket_unseal(k, &format, token, n, &m, &session);
    if (code != SLUICE_E_OK) {
        return code;
    }
    if (access_still(a, &session)) {
        code = session_policy_receive(a, m->caller, keep ? session.session.expires_ms : 0);
    } else {
        code =
            access_version(a) < m->access_version ? SLUICE_E_NOT_READY : SLUICE_E_UNAUTHENTICATED;
    }
    if (code == SLUICE_E_OK) {
        memcpy(session.source, caller->source, sizeof session.source);
        memcpy(session.endpoint, caller->endpoint, sizeof session.endpoint);
        session.secure = caller->secure;
        *caller = session;
        snprintf(secret, SECRET_MADE + 1, "%s", m->secret);
    }
    ticket_free(m);
    return code;
}

int session_token_open(const struct keyring *k, const struct access *a, const char *token, size_t n,
                       struct caller *caller, char secret[SECRET_MADE + 1])
{
    return open_token(k, a, token, n, true, caller, secret);
}

int session_token_open_once(const struct keyring *k, const struct access *a, const char *token,
                            size_t n, struct caller *caller, char secret[SECRET_MADE + 1])
{
    return open_token(k, a, token, n, false, caller, secret);
}
