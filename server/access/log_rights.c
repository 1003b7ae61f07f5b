/* log_rights.c: see log_rights.h. */
#include "server/access/log_rights.h"

#include "proto/aws_partition.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/job.h"
#include "proto/logs/log_target.h"
#include "proto/unpack.h"
#include "proto/util/strbuf.h"
#include "server/access/job_role.h"
#include "server/state/access_state.h"
#include "server/state/map/map_log_group.h"

static int decide_on_group(const struct rights *r, const struct log_question *q, bool needs_allow,
                           struct rights_asked *asked, char reason[ERR_MAX])
{
    const struct map_stream *group = map_log_group(r->map, q->account, q->group);
    struct strbuf group_arn = {0}, stream_arn = {0};
    strbuf_printf(&group_arn, "arn:%s:logs:%s:%s:log-group:%.*s", aws_partition(r->region),
                  r->region, q->account, LOG_NAME_MAX, q->group);
    strbuf_printf(&stream_arn, "%s:log-stream:%s", group_arn.data, q->stream);
    /* As in AWS, policies name a group with ":*", except for the actions on a resource's tags. */
    bool on_tags = strstr(q->action, "Resource") != NULL;
    struct caller caller = *q->caller;
    char ignored[ERR_MAX];
    if (!job_role_select(r, q->action, &caller, ignored)) {
        caller.kind = CALLER_NOBODY;
    }
    struct access_question question = {.caller = &caller,
                                       .action = q->action,
                                       .resource = on_tags ? group_arn.data : stream_arn.data,
                                       .account = q->account,
                                       .carries = group != NULL ? &group->resource : NULL,
                                       .brings = r->brings,
                                       .now_ms = r->now_ms};
    int code = needs_allow ? access_allows(r->access, &question, NULL, reason)
                           : access_denies(r->access, &question, reason);
    if (code == 0) { /* a Deny applies in either form */
        question.resource = on_tags ? stream_arn.data : group_arn.data;
        code = access_denies(r->access, &question, reason);
    }
    snprintf(asked->action, sizeof asked->action, "%s", q->action);
    snprintf(asked->resource, sizeof asked->resource, "%s",
             q->stream[0] != '\0' ? stream_arn.data : group_arn.data);
    strbuf_free(&group_arn);
    strbuf_free(&stream_arn);
    return code;
}

int log_rights_check(const struct rights *r, const struct log_question *q,
                     struct rights_asked *asked, char reason[ERR_MAX])
{
    return decide_on_group(r, q, true, asked, reason);
}

int log_rights_deny(const struct rights *r, const struct log_question *q,
                    struct rights_asked *asked, char reason[ERR_MAX])
{
    return decide_on_group(r, q, false, asked, reason);
}

/* ---- hidden streams ---- */

/* Returns the name of the group that owns `s`. Without one, only a wildcard matches the result. */
static const char *name_owning_group(const struct rights *r, const struct map_stream *s)
{
    const struct map_stream *group =
        s != NULL ? map_log_group_part(r->map, s, INTERNAL_LOG_EVENTS) : NULL;
    return group != NULL ? map_log_group_name(group) : "*";
}

/* A delivery writes to its configured log stream, and a function to any that it creates. */
static int check_job_writes(const struct rights *r, struct log_question q,
                            struct rights_asked *asked, char reason[ERR_MAX])
{
    const struct access_object *o =
        access_state_find(r->map->jobs, ACCESS_JOB, q.caller->account, q.caller->job);
    Sluice__JobInfo *job =
        o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    struct log_target target;
    bool configured =
        job != NULL && job->delivery != NULL && log_target_of_delivery(job->delivery, &target);
    sluice__job_info__free_unpacked(job, NULL);
    q.stream = configured ? target.stream : "*";
    q.action = "logs:PutLogEvents";
    int code = log_rights_check(r, &q, asked, reason);
    q.action = "logs:CreateLogStream";
    return code != 0 || configured ? code : log_rights_check(r, &q, asked, reason);
}

int log_rights_check_native(const struct rights *r, const struct caller *caller,
                            const struct action_choice *choice, const struct map_stream *s,
                            struct rights_asked *asked, char reason[ERR_MAX])
{
    const struct log_question q = {.caller = caller,
                                   .action = "logs:FilterLogEvents",
                                   .account = s != NULL ? s->account : caller->account,
                                   .group = name_owning_group(r, s),
                                   .stream = ""};
    bool describes = choice == actions_looking() || choice == actions_describing();
    bool writes = choice == actions_of_shard(FRAME_PUT) || choice == actions_of_shard(FRAME_ITEMS);
    if (caller->job[0] != '\0' && (describes || writes)) {
        return s != NULL ? check_job_writes(r, q, asked, reason) : 0;
    }
    if (describes || choice == actions_of_shard(FRAME_FETCH) ||
        choice == actions_of_shard(FRAME_POSITION)) {
        return log_rights_check(r, &q, asked, reason);
    }
    *asked = (struct rights_asked){.resource = "*"};
    snprintf(asked->action, sizeof asked->action, "%s", choice->any[0].name);
    return err_code(SLUICE_E_DENIED, reason, "no policy can allow this request on a log group");
}

bool log_rights_allow_front(const struct rights *r, struct log_question q, uint8_t kind,
                            const struct map_stream *s)
{
    /* FRAME_APPLICATION stands for reading items. */
    static const struct {
        const char *action;
        uint8_t kinds[4];
    } uses[] = {
        {"logs:CreateLogStream", {FRAME_ITEMS}},
        {"logs:DeleteLogStream", {FRAME_APPLICATION, FRAME_ITEMS, FRAME_POSITION}},
        {"logs:DescribeLogGroups", {FRAME_POSITION}},
        {"logs:DescribeLogStreams", {FRAME_APPLICATION}},
        {"logs:GetLogEvents", {FRAME_APPLICATION, FRAME_POSITION, FRAME_FETCH}},
        {"logs:PutLogEvents", {FRAME_APPLICATION, FRAME_ITEMS, FRAME_PUT, FRAME_RESOLVE}},
    };
    for (size_t i = 0; i < ARRAY_LEN(uses) && internal_stream_is_of(s->name, INTERNAL_OF_LOG_GROUP);
         i++) {
        if (strcmp(uses[i].action, q.action) == 0 &&
            memchr(uses[i].kinds, kind, sizeof uses[i].kinds) != NULL) {
            struct rights_asked asked;
            q.account = s->account;
            q.group =
                strcmp(q.action, "logs:DescribeLogGroups") == 0 ? "" : name_owning_group(r, s);
            return log_rights_check(r, &q, &asked, NULL) == 0;
        }
    }
    return false;
}

/* ---- control requests ---- */

#define ON_GROUP(action) \
    { \
        action, ACTION_ON_LOG_GROUP \
    }
#define CHANGE(name) SLUICE__LOG_GROUP_CHANGE__CHANGE__##name

static const char *name_change_action(const Sluice__LogGroupChange *m, const Sluice__LogGroup *g)
{
    switch (m->change) {
    case CHANGE(CREATE):
        return "logs:CreateLogGroup";
    case CHANGE(DELETE):
        return "logs:DeleteLogGroup";
    case CHANGE(RETENTION):
        return g->retention_days != 0 ? "logs:PutRetentionPolicy" : "logs:DeleteRetentionPolicy";
    case CHANGE(KEY):
        return g->key[0] != '\0' ? "logs:AssociateKmsKey" : "logs:DisassociateKmsKey";
    case CHANGE(PROTECT):
        return "logs:PutLogGroupDeletionProtection";
    default:
        return "logs:PutRetentionPolicy";
    }
}

void actions_log_group_change(struct actions *a)
{
    static const Sluice__LogGroup unnamed = SLUICE__LOG_GROUP__INIT;
    static const struct action_choice tag = {{ON_GROUP("logs:TagResource"),
                                              ON_GROUP("logs:TagLogGroup")}},
                                      untag = {{ON_GROUP("logs:UntagResource"),
                                                ON_GROUP("logs:UntagLogGroup")}},
                                      retain = {{ON_GROUP("logs:PutRetentionPolicy")}};
    const Sluice__LogGroupChange *m = (const Sluice__LogGroupChange *)a->message;
    const Sluice__LogGroup *g = m->group != NULL ? m->group : &unnamed;
    a->subject.account = m->account;
    a->subject.log_group = g->name;
    a->tags = (struct action_tags){g->tags, g->n_tags, m->untag, m->n_untag};
    if (m->change != CHANGE(TAG)) {
        a->derived[0] = (struct action_choice){{ON_GROUP(name_change_action(m, g))}};
        a->all[a->n++] = &a->derived[0];
    }
    if (m->change == CHANGE(CREATE) && (g->retention_days != 0 || g->max_bytes != 0)) {
        a->all[a->n++] = &retain;
    }
    if (m->n_untag > 0) {
        a->all[a->n++] = &untag;
    }
    if (g->n_tags > 0 || a->n == 0) {
        a->all[a->n++] = &tag;
    }
}

void actions_log_group_list(struct actions *a)
{
    static const struct action_choice list = {{ON_GROUP("logs:DescribeLogGroups")}};
    a->subject.account = ((const Sluice__LogGroupList *)a->message)->account;
    a->subject.log_group = "";
    a->all[a->n++] = &list;
}
