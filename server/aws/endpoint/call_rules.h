/* call_rules.h: what a caller must be allowed for each operation of both services: which action, on what of its input. Pure. As AWS's service authorization reference has it. */
#ifndef SLUICE_CALL_RULES_H
#define SLUICE_CALL_RULES_H

#include <stdbool.h>

#include "server/aws/aws_model.h"

enum rule_of {
    OF_NOTHING,    /* no further right is needed; an operation whose first is this one has no rule */
    OF_ALL,        /* what concerns a whole account: "*" */
    OF_STREAM,     /* StreamName or StreamARN */
    OF_LISTING,    /* these, or the stream that a NextToken goes on with */
    OF_ITERATOR,   /* the stream of the ShardIterator */
    OF_CONSUMER,   /* ConsumerARN, or StreamARN and ConsumerName */
    OF_RESOURCE,   /* ResourceARN: a stream or a consumer */
    OF_KEY,        /* by id, ARN or alias in `member` */
    OF_ALIAS,      /* the alias itself */
    OF_CIPHERTEXT, /* the key that made it */
    OF_CHANNEL,    /* ChannelARN */
    OF_DELIVERY,   /* DeliveryStreamName */
    OF_FUNCTION,   /* FunctionName */
    OF_VERSION,    /* FunctionName with its version or alias, if it has one */
    OF_LAYER,      /* LayerName and VersionNumber, or Arn */
    OF_MAPPING,    /* UUID */
    OF_LAMBDA,     /* Resource: the ARN of either */
    OF_APPLICATION /* of SQL: ApplicationName, or ResourceARN */
};

struct rule_right {
    enum rule_of of;
    enum aws_member_id member; /* OF_KEY, OF_ALIAS, OF_CIPHERTEXT */
    const char *action;        /* NULL: named as the operation */
    bool tags;                 /* only if Tags are given: who makes a thing with tags must be allowed to tag it */
};
enum { RULE_RIGHTS_MAX = 3 };
struct call_rule {
    struct rule_right rights[RULE_RIGHTS_MAX]; /* all of them are needed; the first one always */
};
extern const struct call_rule call_rules[AWS_OPERATION_COUNT];

#endif
