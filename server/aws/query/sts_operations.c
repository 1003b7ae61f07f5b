/* sts_operations.c: the STS operations. */
#include <stdio.h>

#include "proto/aws_partition.h"
#include "proto/base.h"
#include "server/aws/endpoint/service.h"
#include "server/aws/query/query_response.h"

enum { XML_MAX = 8192 };

static void get_caller_identity(struct call *c, char *body, size_t n)
{
    (void)body;
    (void)n;
    /* with authentication off, report the account's root user */
    bool anyone = c->caller.kind == CALLER_ANYONE;
    char user[6 * CALLER_USER_MAX + 8], *text = xmalloc(XML_MAX);
    query_escape(user, sizeof user, anyone ? c->account : c->caller.user);
    snprintf(text, XML_MAX,
             "<GetCallerIdentityResponse "
             "xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/"
             "\"><GetCallerIdentityResult><Arn>arn:%s:iam::%s:%s%s</Arn><UserId>%s</UserId>"
             "<Account>%s</Account></GetCallerIdentityResult><ResponseMetadata><RequestId>%s</"
             "RequestId></ResponseMetadata></GetCallerIdentityResponse>\n",
             aws_partition(call_region(c)), c->account, anyone ? "root" : "user/",
             anyone ? "" : user, user, c->account, c->request_id);
    call_reply_text(c, 200, "text/xml", text);
}

static const struct service_operation operations[] = {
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
