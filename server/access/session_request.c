/* See session_request.h. */
#include "server/access/session_request.h"

#include "server/access/managed_policy.h"

enum { EXTERNAL_ID_MAX = 1224, SESSION_NAME_MIN = 2, SESSION_MIN_S = 900 };

bool session_request_check(const Sluice__IamRequest *m, char err[ERR_MAX])
{
    if (!iam_name_is_valid(m->session, CALLER_SESSION_MAX) ||
        strlen(m->session) < SESSION_NAME_MIN) {
        return err_fail(err, "a session name must have 2 to 64 " IAM_NAME_CHARACTERS);
    }
    if (strlen(m->external_id) > EXTERNAL_ID_MAX) {
        return err_fail(err, "an external id is limited to %d characters", EXTERNAL_ID_MAX);
    }
    if (m->n_tags > 0) {
        return err_fail(err, "session tags are not supported");
    }
    if (strlen(m->document) > IAM_SESSION_POLICY_MAX ||
        m->n_policy_arns > IAM_SESSION_POLICY_ARNS_MAX) {
        return err_fail(err, "a session is limited to a policy of %d bytes and %d managed policies",
                        IAM_SESSION_POLICY_MAX, IAM_SESSION_POLICY_ARNS_MAX);
    }
    for (size_t i = 0; i < m->n_policy_arns; i++) {
        struct iam_name name;
        if (!iam_name_parse(IAM_ON_POLICY, m->policy_arns[i], &name)) {
            return err_fail(err, "the name or ARN of a policy is missing or malformed");
        }
    }
    return m->duration_s == 0 ||
           (m->duration_s >= SESSION_MIN_S && m->duration_s <= IAM_SESSION_MAX_S) ||
           err_fail(err, "the session duration must be %d to %d seconds", SESSION_MIN_S,
                    IAM_SESSION_MAX_S);
}

bool session_request_resolve(const struct access_state *s, const char *partition,
                             const char *account, const Sluice__IamRequest *m,
                             struct requested_policy *out, char err[ERR_MAX])
{
    sluice_assert(m->n_policy_arns <= IAM_SESSION_POLICY_ARNS_MAX);
    sluice__session_policy__init(&out->storage);
    out->storage.document = m->document;
    out->storage.arns = out->list;
    out->storage.n_arns = m->n_policy_arns;
    out->message = m->document[0] != '\0' || m->n_policy_arns > 0 ? &out->storage : NULL;
    for (size_t i = 0; i < m->n_policy_arns; i++) {
        char *arn = out->list[i] = out->arns[i];
        if (!managed_policy_resolve(s, partition, account, m->policy_arns[i], arn)) {
            return err_fail(err,
                            "there is no policy %s in account %s, or among the AWS managed "
                            "policies that Sluice has",
                            m->policy_arns[i], account);
        }
        const char *name = strrchr(arn, '/'); /* a path would only enlarge the token */
        memmove(strchr(arn, '/'), name, strlen(name) + 1);
    }
    return true;
}
