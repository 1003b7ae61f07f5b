/* See actions_kafka.h. */
#include "server/access/actions_kafka.h"

#include <string.h>

#include <stdio.h>

#include "proto/stream_options.h"
#include "sluice.pb-c.h"

/* clang-format off */
#define KAFKA_GROUP(verb) {"sluice:" verb "Application", ACTION_ON_KAFKA_GROUP}
#define TRANSACTION(verb) {"sluice:" verb "Transaction", ACTION_ON_KAFKA_TRANSACTION}
/* clang-format on */

static const struct action_choice list = {{{"kinesis:ListStreams", ACTION_ON_ALL}}};

const struct action_choice *actions_of_kafka_group(enum kafka_group_action action)
{
    static const struct action_choice choices[] = {
        [KAFKA_GROUP_FIND] = {{KAFKA_GROUP("Use"), KAFKA_GROUP("Describe"), KAFKA_GROUP("Reset"),
                               KAFKA_GROUP("Delete")}},
        [KAFKA_GROUP_USE] = {{KAFKA_GROUP("Use")}},
        [KAFKA_GROUP_DESCRIBE] = {{KAFKA_GROUP("Describe"), KAFKA_GROUP("Use")}},
        [KAFKA_GROUP_SET_OFFSETS] = {{KAFKA_GROUP("Use"), KAFKA_GROUP("Reset")}},
        [KAFKA_GROUP_RESET] = {{KAFKA_GROUP("Reset")}},
        [KAFKA_GROUP_DELETE] = {{KAFKA_GROUP("Delete")}},
        [KAFKA_TRANSACTION_USE] = {{TRANSACTION("Use")}},
        [KAFKA_TRANSACTION_DESCRIBE] = {{TRANSACTION("Describe"), TRANSACTION("Use"),
                                         TRANSACTION("Abort")}},
        [KAFKA_TRANSACTION_ABORT] = {{TRANSACTION("Abort")}}};
    return &choices[action];
}

void actions_kafka_acl_change(struct actions *a)
{
    static const struct action_choice attach = {{{"iam:AttachUserPolicy", ACTION_ON_USER}}};
    static const struct action_choice detach = {{{"iam:DetachUserPolicy", ACTION_ON_USER}}};
    const Sluice__AccessChange *m = (const Sluice__AccessChange *)a->message;
    bool clears = m->kind == SLUICE__ACCESS_CHANGE__KIND__ACLS_CLEAR;
    snprintf(a->detail, sizeof a->detail, "%sKafka ACLs", clears ? "all " : "");
    a->all[a->n++] = m->kind == SLUICE__ACCESS_CHANGE__KIND__ACLS_ADD ? &attach : &detach;
}

void actions_kafka_groups(struct actions *a)
{
    const Sluice__KafkaGroups *m = (const Sluice__KafkaGroups *)a->message;
    a->subject.account = m->account;
    a->subject.kafka_group = m->group;
    a->all[a->n++] = m->group[0] == '\0' ? &list : actions_of_kafka_group(KAFKA_GROUP_DESCRIBE);
}

void actions_kafka_group_change(struct actions *a)
{
    const Sluice__KafkaGroupChange *m = (const Sluice__KafkaGroupChange *)a->message;
    bool deletes = m->change == SLUICE__KAFKA_GROUP_CHANGE__CHANGE__DELETE;
    a->subject.account = m->account;
    a->subject.kafka_group = m->group;
    a->all[a->n++] = actions_of_kafka_group(deletes ? KAFKA_GROUP_DELETE : KAFKA_GROUP_RESET);
}

void actions_kafka_transactions(struct actions *a)
{
    const Sluice__KafkaTransactions *m = (const Sluice__KafkaTransactions *)a->message;
    a->subject.account = m->account;
    a->subject.kafka_group = m->id;
    a->all[a->n++] = m->id[0] == '\0' ? &list : actions_of_kafka_group(KAFKA_TRANSACTION_DESCRIBE);
}

void actions_kafka_transaction_abort(struct actions *a)
{
    const Sluice__KafkaTransactionAbort *m = (const Sluice__KafkaTransactionAbort *)a->message;
    a->subject.account = m->account;
    a->subject.kafka_group = m->id;
    a->all[a->n++] = actions_of_kafka_group(KAFKA_TRANSACTION_ABORT);
}

/* Returns true if a topic setting only repeats a field of the request that has its own action. */
static bool repeats_field(const Sluice__StreamUpdate *m, const char *name)
{
    return (m->topic->retention_ms != 0 && strcmp(name, "retention.ms") == 0) ||
           (m->topic->retention_bytes != 0 && strcmp(name, "retention.bytes") == 0) ||
           (m->topic->cleanup != 0 && strcmp(name, "cleanup.policy") == 0) ||
           (m->record_max != 0 && strcmp(name, "max.message.bytes") == 0);
}

bool actions_change_topic_configs(const Sluice__StreamUpdate *m)
{
    bool other = m->topic->replace;
    for (size_t i = 0; i < m->topic->n_configs; i++) {
        other = other || !repeats_field(m, m->topic->configs[i]->key);
    }
    for (size_t i = 0; i < m->topic->n_unset; i++) {
        other = other || !repeats_field(m, m->topic->unset[i]);
    }
    return other;
}

static bool removes_records(const char *config)
{
    const struct stream_option *o = stream_option_find_config(config);
    return o != NULL && o->removes_records;
}

/* Returns true if the change can remove records earlier. A return to a default can do that too. */
bool actions_may_remove_records(const Sluice__TopicSettings *t)
{
    bool removes = t->retention_bytes != 0 || t->cleanup != 0 || t->replace;
    for (size_t i = 0; i < t->n_configs; i++) {
        removes = removes || removes_records(t->configs[i]->key);
    }
    for (size_t i = 0; i < t->n_unset; i++) {
        removes = removes || removes_records(t->unset[i]);
    }
    return removes;
}
