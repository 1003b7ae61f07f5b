/* See session_token.h. */
#include "server/access/session_token.h"

#include "proto/error.h"
#include "server/access/delegation.h"

static const struct ticket_format format = {"Sluice1", "sluice role session"};
static const char temporary_key_prefix[4] = {'A', 'S', 'I', 'A'};

int session_token_issue(const struct keyring *k, struct env *env, const char *partition,
                        const struct caller *session, uint64_t access_version,
                        struct session_credentials *out)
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
    m.secret = out->secret;
    m.access_version = access_version;
    return ticket_seal(k, env, &format, &m, out->token);
}

bool session_token_has_prefix(const char *token, size_t n)
{
    return n > strlen(format.prefix) && memcmp(token, format.prefix, strlen(format.prefix)) == 0;
}

int session_token_open(const struct keyring *k, const struct access *a, const char *token, size_t n,
                       struct caller *caller, char secret[SECRET_MADE + 1])
{
    Sluice__Ticket *m;
    struct caller session;
    int code = ticket_unseal(k, &format, token, n, &m, &session);
    if (code != SLUICE_E_OK) {
        return code;
    }
    if (access_still(a, &session)) {
        memcpy(session.source, caller->source, sizeof session.source);
        memcpy(session.endpoint, caller->endpoint, sizeof session.endpoint);
        session.secure = caller->secure;
        *caller = session;
        snprintf(secret, SECRET_MADE + 1, "%s", m->secret);
    } else {
        code =
            access_version(a) < m->access_version ? SLUICE_E_NOT_READY : SLUICE_E_UNAUTHENTICATED;
    }
    ticket_free(m);
    return code;
}
