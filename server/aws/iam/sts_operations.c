/* sts_operations.c: the STS operations. */
#include "proto/aws_partition.h"
#include "server/access/role.h"
#include "server/aws/iam/iam_front.h"

static void get_caller_identity(struct call *c, char *body, size_t n)
{
    (void)body;
    (void)n;
    const struct caller *caller = &c->caller;
    const char *partition = aws_partition(call_region(c));
    char arn[IAM_ARN_SIZE], id[ROLE_USER_ID_SIZE];
    role_format_caller_arn(arn, partition, caller);
    if (caller_is_role(caller) || caller->kind == CALLER_USER) {
        role_format_caller_id(id, caller);
    } else { /* with authentication off, report the account's root user */
        snprintf(arn, sizeof arn, "arn:%s:iam::%s:root", partition, c->account);
        snprintf(id, sizeof id, "%s", c->account);
    }
    struct query_response out;
    query_response_begin(&out, c);
    query_put_text(&out, "Arn", arn);
    query_put_text(&out, "UserId", id);
    query_put_text(&out, "Account", c->account);
    query_response_send(&out);
}

void sts_write_session(struct query_response *out, const Sluice__IamReply *reply)
{
    const Sluice__SessionCredentials *s = reply->credentials;
    query_object(out, "Credentials");
    query_put_text(out, "AccessKeyId", s->access_key);
    query_put_text(out, "SecretAccessKey", s->secret);
    query_put_text(out, "SessionToken", s->token);
    query_put_time(out, "Expiration", s->expires_ms);
    query_end(out);
    query_object(out, "AssumedRoleUser");
    query_put_text(out, "AssumedRoleId", s->user_id);
    query_put_text(out, "Arn", s->arn);
    query_end(out);
    explicit_bzero(s->secret, strlen(s->secret));
}

static const struct service_operation operations[] = {
    SERVICE_OPERATION(
        sts, AssumeRole,
        IAM_TRANSLATED("RoleArn RoleSessionName DurationSeconds ExternalId Policy PolicyArns",
                       sts_write_session)),
    SERVICE_OPERATION(sts, AssumeRoleWithWebIdentity, sts_assume_role_with_web_identity,
                      .anonymous = true),
    SERVICE_OPERATION(sts, GetCallerIdentity, get_caller_identity),
};

const struct endpoint_service sts_service = {
    .aws = {.name = "sts"},
    .title = "STS",
    .version = "2011-06-15",
    .xmlns = "https://sts.amazonaws.com/doc/2011-06-15/",
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
