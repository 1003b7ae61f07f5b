/* Checks and defaults of control requests, on the node that has the client: what is passed on is complete (request id, account). */
#include "proto/internal_stream.h"
#include "proto/kafka_acl.h"
#include "proto/aws_partition.h"
#include "proto/stream_options.h"
#include "server/access/action_spelling.h"
#include "server/control/config/config.h"
#include "server/access/password.h"
#include "server/control/controller_impl.h"
#include "server/control/iam/iam.h"
#include "server/control/jobs/job_letters.h"
#include "server/control/jobs/jobs.h"
#include "server/control/placement/placement.h"
#include "server/control/placement/stream_replicas.h"
#include "server/control/streams/key_moves.h"
#include "server/control/streams/streams.h"
#include "server/tiering/control/store_control.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/iam.h"
#include "proto/utf8.h"
#include "server/control/quotas/quotas.h"
#include "server/policy/policy.h"
#include "server/policy/policy_resources.h"
#include "server/policy/policy_retire.h"
#include "server/state/tag_text.h"
#include "server/state/map/map_compaction.h"

/* ---- checks: 0, or a code with *why ---- */

static int invalid(const char **why, const char *text)
{
    *why = text;
    return SLUICE_E_INVALID;
}

static int check_record_max(uint32_t bytes, const char **why)
{
    bool ok = bytes == 0 || (bytes >= RECORD_MAX_LEAST && bytes <= RECORD_MAX_MOST);
    return ok ? SLUICE_E_OK : invalid(why, "the maximum record size must be 1 MiB to 10 MiB");
}

/* Checks the topic settings, if any, and the record limit, which may be lower with them. */
static int check_topic(struct call *call, const Sluice__TopicSettings *t, uint32_t hours,
                       uint32_t record_max, const char **why)
{
    if (t == NULL || record_max > RECORD_MAX_MOST) {
        return check_record_max(record_max, why);
    }
    call->level = (unsigned)max_u64(call->level, FEATURE_LEVEL_KAFKA);
    return topic_settings_check(t, hours, false, why);
}

/* Clients cannot name an action for their requests; only a node's fronts do. */
static bool is_from_node(const struct call *call)
{
    return call->told || call->caller.kind == CALLER_NODE;
}

static bool retention_ok(uint32_t hours) { return hours == 0 || (hours >= 24 && hours <= 8760); }

int check_tags(Sluice__Tag *const *tags, size_t n, const char **why)
{
    if (n > TAGS_MAX) {
        *why = "at most 50 tags are allowed: send fewer";
        return SLUICE_E_LIMIT;
    }
    for (size_t i = 0; i < n; i++) {
        if (tags[i]->key[0] == '\0' || strncasecmp(tags[i]->key, "aws:", 4) == 0) {
            return invalid(why,
                           "a tag key must have 1 to 128 characters and must not begin with aws:");
        }
        if (!tag_key_ok(tags[i]->key) || !tag_value_ok(tags[i]->value)) {
            return invalid(why, "Some tags contain invalid characters. Valid characters: Unicode letters, digits, white space, _ . / = + - % @.");
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(tags[k]->key, tags[i]->key) == 0) {
                return invalid(why, "a tag key is specified twice");
            }
        }
    }
    return SLUICE_E_OK;
}

int check_untags(char *const *keys, size_t n, const char **why)
{
    if (n > TAGS_MAX) {
        return invalid(why, "at most 50 tags can be removed at once");
    }
    for (size_t i = 0; i < n; i++) {
        if (keys[i][0] == '\0' || strlen(keys[i]) > TAG_KEY_BYTES) {
            return invalid(why, "a tag key must have 1 to 128 characters");
        }
    }
    return SLUICE_E_OK;
}

/* Who else may use a stream or key. What would not be judged as it is meant is not taken. */
static int check_policy(struct call *call, const char *account, const char *stream,
                        const char *text, size_t max, const char **why)
{
    if (strlen(text) > max) {
        snprintf(call->reason, sizeof call->reason, "the policy is longer than %zu KiB", max >> 10);
        return invalid(why, call->reason);
    }
    const struct settings *s = call->c->settings;
    struct policy *p = action_spelling_parse(text, POLICY_OF_RESOURCE, aws_partition(s->region),
                                             settings_auth(s), call->reason);
    if (p != NULL && policy_names_roles(p)) {
        call->level = FEATURE_LEVEL_AWS_RESOURCES; /* an older node would skip the whole policy */
    }
    if (p != NULL && policy_names_retired(p)) {
        call->level = FEATURE_LEVEL_RETIRED_PRINCIPALS;
    }
    bool tenant = account[0] != '\0' && strcmp(account, call->c->settings->account) != 0;
    const char *action = p != NULL && tenant ? access_find_denied_oversight(p) : NULL;
    if (action != NULL) {
        snprintf(call->reason, sizeof call->reason,
                 "only the cluster's own account can deny %s: remove it from the policy", action);
    }
    bool ok = p != NULL && action == NULL &&
              (stream == NULL || !settings_auth(s) ||
               policy_check_stream_name(p, stream, call->reason));
    policy_free(p);
    return ok ? SLUICE_E_OK : invalid(why, call->reason);
}

/* The group of an application: what streams can have is not for it. */
static int check_application(struct call *call, const Sluice__StreamCreate *m, const char **why)
{
    const struct internal_kind *kind = internal_stream_validate(m->name);
    call->level = kind != NULL ? kind->level : FEATURE_LEVEL_APPLICATIONS;
    if (kind == NULL) {
        return invalid(why,
                       "an application name must have 1 to 127 characters from a-z A-Z 0-9 _ . -");
    }
    bool more = m->shards != 1 || m->on_demand || m->spread || m->record_max != 0 || m->retention_hours != 0 || m->warm_mibps != 0 || m->n_tags > 0;
    more = more || m->topic != NULL || m->by_partition || m->limits_off || *m->migration != '\0';
    return more ? invalid(why, "an application must have one shard and no stream settings")
           : m->replicas > STREAM_REPLICAS_MAX ? invalid(why, "at most 5 replicas are allowed")
                                               : SLUICE_E_OK;
}

static int check_create(struct call *call, void *message, const char **why)
{
    Sluice__StreamCreate *m = message;
    if (internal_stream_application(m->name) != NULL) {
        return check_application(call, m, why);
    }
    if (m->record_max != 0 || m->n_tags != 0 || m->warm_mibps != 0) {
        call->level = 2;
    }
    if (m->spread) {
        call->level = controller_entry_level(CONTROLLER_STREAM_CREATE_AUTO);
    }
    if (m->spread && !m->on_demand) {
        return invalid(why, "distribution AUTO requires an on-demand stream");
    }
    if (key_moves_check_creation(call, m) != SLUICE_E_OK) {
        return invalid(why, call->reason);
    }
    if (m->by_partition || m->limits_off) {
        call->level = FEATURE_LEVEL_KAFKA;
    }
    if (m->by_partition && m->on_demand) {
        return invalid(why, "distribution kafka requires a provisioned stream");
    }
    if (m->limits_off && !is_from_node(call)) {
        return invalid(why, "cannot create a stream without limits: update it afterwards");
    }
    if (m->on_demand && m->shards == 0) {
        m->shards = ON_DEMAND_SHARDS;
    }
    bool is_long = m->by_partition && strlen(m->name) > SHORT_NAME_MAX && topic_name_ok(m->name);
    if (!is_long && !stream_name_ok(m->name)) {
        return invalid(why, "a stream name must have 1 to 128 characters from a-z A-Z 0-9 _ . -");
    }
    if (m->shards < 1 || m->shards > STREAM_SHARDS_MAX) {
        return invalid(why, "shards must be 1 to 10000");
    }
    if (!retention_ok(m->retention_hours)) {
        return invalid(why, "retention must be 24 to 8760 hours");
    }
    if (m->replicas > STREAM_REPLICAS_MAX) {
        return invalid(why, "at most 5 replicas are allowed");
    }
    int code = check_topic(call, m->topic, m->retention_hours, m->record_max, why);
    if (is_long) {
        call->level = FEATURE_LEVEL_LONG_NAMES;
    }
    Sluice__StreamUpdate settings = SLUICE__STREAM_UPDATE__INIT;
    settings.warm_mibps = m->warm_mibps;
    settings.topic = m->topic;
    if (code == SLUICE_E_OK && !stream_options_check(&settings, &call->level, call->reason)) {
        return invalid(why, call->reason);
    }
    if (code == SLUICE_E_OK && m->migration[0] != '\0') {
        code = migration_check_create(call, m, why);
    }
    return code != SLUICE_E_OK ? code : check_tags(m->tags, m->n_tags, why);
}

static int check_encryption(struct call *call, const Sluice__StreamUpdate *m, const char **why)
{
    bool start = m->encryption == SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    bool more = m->retention_hours != 0 || m->limits != 0 || call->level > FEATURE_LEVEL_FIRST;
    call->level = 3;
    if ((unsigned)m->encryption > SLUICE__STREAM_UPDATE__ENCRYPTION__STOP || more) {
        return invalid(why, more ? "a stream's key cannot be changed together with other settings"
                                 : "unknown encryption change");
    }
    return start && m->key[0] == '\0'
               ? invalid(why, "a key is required: specify its ID, ARN or alias")
           : strlen(m->key) > KEY_NAME_BYTES ? invalid(why, "the key name is too long")
                                             : SLUICE_E_OK;
}

static int check_update(struct call *call, void *message, const char **why)
{
    const Sluice__StreamUpdate *m = message;
    bool in_range = stream_options_check(m, &call->level, call->reason);
    if (m->topic != NULL || m->distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA) {
        call->level = (unsigned)max_u64(call->level, FEATURE_LEVEL_KAFKA);
    }
    if (m->max_shards != 0 && !m->set_max_shards) {
        return invalid(why, "max_shards requires set_max_shards");
    }
    if (m->finish_migration) {
        return migration_check_finish(call, m, why);
    }
    if (m->replicas != 0) {
        return check_replicas(call, m, why);
    }
    if (m->columns != NULL || m->formats != NULL) {
        return check_declaration(call, m, why);
    }
    if (m->encryption != 0) {
        return check_encryption(call, m, why);
    }
    if (!retention_ok(m->retention_hours)) {
        return invalid(why, "retention must be 24 to 8760 hours");
    }
    int code = check_topic(call, m->topic, m->retention_hours, m->record_max, why);
    return code != SLUICE_E_OK || in_range ? code : invalid(why, call->reason);
}

static int check_reshard(struct call *call, void *message, const char **why)
{
    const Sluice__StreamReshard *m = message;
    if (m->kind > SLUICE__STREAM_RESHARD__KIND__COUNT) {
        call->level = m->kind == SLUICE__STREAM_RESHARD__KIND__KAFKA_READ
                          ? FEATURE_LEVEL_KAFKA_READS
                          : FEATURE_LEVEL_KAFKA;
    }
    if ((unsigned)m->kind > SLUICE__STREAM_RESHARD__KIND__KAFKA_READ ||
        (m->kind >= SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE && !is_from_node(call))) {
        return invalid(why, "unknown kind of reshard");
    }
    return m->hash.len != 0 && m->hash.len != 16 ? invalid(why, "a hash key must have 16 bytes")
                                                 : SLUICE_E_OK;
}

static int check_register(struct call *call, void *message, const char **why)
{
    const Sluice__ConsumerRegister *m = message;
    call->level = 2;
    return stream_name_ok(m->name)
               ? check_tags(m->tags, m->n_tags, why)
               : invalid(why,
                         "a consumer name must have 1 to 128 characters from a-z A-Z 0-9 _ . -");
}

static int check_remove(struct call *call, void *message, const char **why)
{
    const Sluice__ConsumerRemove *m = message;
    call->level = 2;
    return m->name[0] == '\0' && m->id == 0 ? invalid(why, "a consumer name or ID is required")
                                            : SLUICE_E_OK;
}

static int check_resource(struct call *call, void *message, const char **why)
{
    const Sluice__ResourceChange *m = message;
    bool policy = m->policy[0] != '\0';
    call->level = 2;
    if (m->n_tags == 0 && m->n_untag == 0 && !policy && !m->drop_policy) {
        return invalid(why, "nothing to change");
    }
    if (policy && m->drop_policy) {
        return invalid(why, "cannot set and delete a policy in the same request");
    }
    int code = policy ? check_policy(call, m->account, m->stream, m->policy, POLICY_BYTES, why) : SLUICE_E_OK;
    code = code == SLUICE_E_OK ? check_untags(m->untag, m->n_untag, why) : code;
    return code == SLUICE_E_OK ? check_tags(m->tags, m->n_tags, why) : code;
}

static int check_account(struct call *call, void *message, const char **why)
{
    const Sluice__AccountChange *m = message;
    call->level = 2;
    call->read = m->commitment == 0;
    return m->commitment > 2 ? invalid(why, "commitment must be 1 (on) or 2 (off)") : SLUICE_E_OK;
}

static int check_key_days(Sluice__KeyChange *m, const char **why)
{
    if (m->kind == SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION) {
        m->days = m->days != 0 ? m->days : KEY_DELETE_DAYS_MAX;
        return m->days < KEY_DELETE_DAYS_MIN || m->days > KEY_DELETE_DAYS_MAX
                   ? invalid(why, "the waiting period for key deletion must be 7 to 30 days")
                   : SLUICE_E_OK;
    }
    bool off = m->days == 0;
    return m->kind == SLUICE__KEY_CHANGE__KIND__ROTATION && !off &&
                   (m->days < KEY_ROTATE_DAYS_MIN || m->days > KEY_ROTATE_DAYS_MAX)
               ? invalid(why, "the rotation period must be 90 to 2560 days, or 0 to disable "
                              "automatic rotation")
               : SLUICE_E_OK;
}

static int check_key(struct call *call, void *message, const char **why)
{
    Sluice__KeyChange *m = message;
    call->level = 3;
    if ((unsigned)m->kind > SLUICE__KEY_CHANGE__KIND__RENEW) {
        return invalid(why, "unknown key operation");
    }
    bool alias = m->kind >= SLUICE__KEY_CHANGE__KIND__ALIAS_CREATE && m->kind <= SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE;
    if (alias && !key_alias_ok(m->alias)) {
        return invalid(why, "an alias must be \"alias/\" followed by 1 to 250 characters from a-z "
                            "A-Z 0-9 / _ -; the prefix alias/aws/ is reserved");
    }
    if (m->key[0] == '\0' && m->kind != SLUICE__KEY_CHANGE__KIND__CREATE && m->kind != SLUICE__KEY_CHANGE__KIND__ALIAS_DELETE) {
        return invalid(why, "a key is required: specify its ID, ARN or alias");
    }
    if (strlen(m->description) > KEY_DESCRIPTION_BYTES || !utf8_valid(m->description, strlen(m->description))) {
        return invalid(why, "a description must be UTF-8 of at most 8192 bytes");
    }
    if (m->kind == SLUICE__KEY_CHANGE__KIND__IMPORT && m->material.len != CRYPT_KEY + CRYPT_BOX) {
        return invalid(
            why, "imported key material must be 32 bytes, encrypted with the cluster's import key");
    }
    if (m->kind == SLUICE__KEY_CHANGE__KIND__RESOURCE && m->n_tags == 0 && m->n_untag == 0 && m->policy[0] == '\0') {
        return invalid(why, "nothing to change");
    }
    int code = m->policy[0] != '\0' ? check_policy(call, m->account, NULL, m->policy, KEY_POLICY_BYTES, why) : SLUICE_E_OK;
    code = code == SLUICE_E_OK ? check_key_days(m, why) : code;
    code = code == SLUICE_E_OK ? check_untags(m->untag, m->n_untag, why) : code;
    return code == SLUICE_E_OK ? check_tags(m->tags, m->n_tags, why) : code;
}

/* Users, policies, private endpoints. */
static int check_access(struct call *call, void *message, const char **why)
{
    const Sluice__AccessChange *m = message;
    if (password_is_changed_by(m)) {
        const char *problem = password_check_change(m);
        call->level = FEATURE_LEVEL_PASSWORDS;
        return problem != NULL ? invalid(why, problem) : SLUICE_E_OK;
    }
    if (access_change_is_of_acls(m)) {
        return acls_check_change(call, m, why);
    }
    call->level = 4;
    if ((unsigned)m->kind > SLUICE__ACCESS_CHANGE__KIND__DETACH) {
        return invalid(why, "unknown user or policy operation");
    }
    if (user_is_subject(m->user)) {
        return people_check_request(call, m, why);
    }
    people_require_level(call, m->document);
    bool attaches = m->kind == SLUICE__ACCESS_CHANGE__KIND__ATTACH || m->kind == SLUICE__ACCESS_CHANGE__KIND__DETACH;
    bool key = m->kind >= SLUICE__ACCESS_CHANGE__KIND__KEY_DELETE && m->kind <= SLUICE__ACCESS_CHANGE__KIND__KEY_DISABLE;
    if (attaches && (m->user[0] != '\0') == (m->endpoint[0] != '\0')) {
        return invalid(why, "specify either a user or a private endpoint for the policy");
    }
    if (m->endpoint[0] != '\0' && (!attaches || !iam_name_is_valid(m->endpoint, CALLER_ENDPOINT_MAX))) {
        return invalid(
            why,
            "a private endpoint name must have 1 to 32 characters from A-Z a-z 0-9 + = , . @ _ -");
    }
    if (m->endpoint[0] != '\0' && strcmp(m->account, call->c->settings->account) != 0) {
        return invalid(why, "private endpoints belong to the cluster's own account");
    }
    if (m->endpoint[0] == '\0' && (attaches || m->kind < SLUICE__ACCESS_CHANGE__KIND__POLICY_SET) && !iam_name_is_valid(m->user, CALLER_USER_MAX)) {
        return invalid(why,
                       "a user name must have 1 to 64 characters from A-Z a-z 0-9 + = , . @ _ -");
    }
    if (m->kind >= SLUICE__ACCESS_CHANGE__KIND__POLICY_SET && !iam_name_is_valid(m->policy, IAM_POLICY_NAME_MAX)) {
        return invalid(
            why, "a policy name must have 1 to 128 characters from A-Z a-z 0-9 + = , . @ _ -");
    }
    if (key && (m->access_key[0] == '\0' || strlen(m->access_key) > CALLER_KEY_MAX)) {
        return invalid(why, "an access key is required");
    }
    bool too_long = m->kind == SLUICE__ACCESS_CHANGE__KIND__POLICY_SET && strlen(m->document) > ACCESS_BODY_MAX; /* what it says is judged by the leader */
    return too_long ? invalid(why, "the policy is longer than 32 KiB") : SLUICE_E_OK;
}

/* ---- the kinds ---- */

/* The member of a message, or NULL. */
static void *member(ProtobufCMessage *m, const char *name)
{
    const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name);
    return f != NULL ? (char *)m + f->offset : NULL;
}

/* An application's group is made, looked at and deleted as a stream, but nothing else. Those of jobs come and go with them. */
static bool treats_application_as_stream(const struct call *call, ProtobufCMessage *m, const char **why)
{
    char **stream = member(m, "stream");
    stream = stream != NULL ? stream : member(m, "name");
    if (stream == NULL || internal_stream_find(*stream, NULL) == NULL) {
        return false;
    }
    if (call->kind == FRAME_USAGE && ((const Sluice__Usage *)m)->jobs) {
        return false; /* this request needs the permission for all streams */
    }
    const struct internal_kind *kind = internal_stream_validate(*stream);
    if (call->kind == FRAME_STREAM_DELETE &&
        internal_stream_is(*stream, INTERNAL_KAFKA_TRANSACTIONS)) {
        return false; /* the leader refuses unless it is lost */
    }
    if (kind != NULL && kind->deletion == INTERNAL_DELETED_NEVER) {
        *why = "this application belongs to a Kafka coordinator, and only nodes can use it";
        return !is_from_node(call) ||
               (call->kind != FRAME_STREAM_CREATE && call->kind != FRAME_STREAM_DESCRIBE);
    }
    bool made = call->kind == FRAME_STREAM_CREATE || call->kind == FRAME_STREAM_DELETE;
    bool owned = kind != NULL && kind->deletion == INTERNAL_DELETED_WITH_OWNER;
    *why = !owned ? "no such stream: the name refers to an application"
           : kind->owner == INTERNAL_OF_JOB
               ? "this stream belongs to a job, and is created and deleted with it"
               : "this stream belongs to a log group or another stream, and is deleted with it";
    return call->kind != FRAME_STREAM_DESCRIBE && (owned || !made);
}

/* The key is the only setting of a delivery's hidden stream that users can change. */
static bool changes_key_of_direct_puts(const struct call *call, const void *message)
{
    const Sluice__StreamUpdate *m = message;
    return call->kind == FRAME_STREAM_UPDATE && internal_stream_is(m->name, INTERNAL_DIRECT_PUTS) &&
           m->encryption != 0 && m->columns == NULL && m->formats == NULL;
}

/* A query's worker splits the shards of its hidden stream. The leader checks their number. */
static bool adds_query_partitions(const struct call *call, const void *message)
{
    const Sluice__StreamReshard *m = message;
    return call->kind == FRAME_STREAM_RESHARD && m->kind == SLUICE__STREAM_RESHARD__KIND__COUNT &&
           internal_stream_is(m->name, INTERNAL_QUERY_ROWS) && call->caller.job[0] != '\0';
}

/* What a message says; the check may complete it, too. */
static int check(struct call *call, void *message, const char **why)
{
    const char *hidden;
    if (changes_key_of_direct_puts(call, message)) {
        int code = check_update(call, message, why);
        call->level = FEATURE_LEVEL_DELEGATION;
        return code;
    }
    if (adds_query_partitions(call, message)) {
        call->level = JOB_LEVEL_ADDED_PARTITIONS;
        return check_reshard(call, message, why);
    }
    if (job_letters_are_requested(call, message)) {
        call->level = FEATURE_LEVEL_JOB_DEFAULTS;
        return SLUICE_E_OK;
    }
    if (treats_application_as_stream(call, message, &hidden)) {
        *why = hidden;
        return SLUICE_E_NOT_FOUND;
    }
    switch (call->kind) {
    case FRAME_STREAM_CREATE: return check_create(call, message, why);
    case FRAME_STREAM_UPDATE: return check_update(call, message, why);
    case FRAME_STREAM_RESHARD: return check_reshard(call, message, why);
    case FRAME_CONSUMER_REGISTER: return check_register(call, message, why);
    case FRAME_CONSUMER_REMOVE: return check_remove(call, message, why);
    case FRAME_RESOURCE_CHANGE: return check_resource(call, message, why);
    case FRAME_ACCOUNT: return check_account(call, message, why);
    case FRAME_KEY_CHANGE: return check_key(call, message, why);
    case FRAME_ACCESS_CHANGE: return check_access(call, message, why);
    case FRAME_IAM_CHANGE:
    case FRAME_IAM_READ: return iam_check_request(call, message, why);
    case FRAME_JOB_CHANGE: return check_job(call, message, why);
    case FRAME_CONNECTION_CHANGE: return check_connection(call, message, why);
    case FRAME_LOG_GROUP_CHANGE: return check_log_group_change(call, message, why);
    case FRAME_QUOTA_CHANGE: return quotas_check_change(call, message, why);
    case FRAME_CONFIG_CHANGE: return config_check_change(call, message, why);
    case FRAME_STORE_CHANGE: return check_store_change(call, message, why);
    case FRAME_STORE_RESTORE: return check_store_restore(call, message, why);
    default: return SLUICE_E_OK;
    }
}

int call_normalize(struct call *call, const void *message, size_t len, const char **why)
{
    const struct request_info *info = request_info(call->kind);
    if (info == NULL || info->right != REQUEST_RIGHT_MESSAGE) {
        return SLUICE_E_NOT_SUPPORTED;
    }
    call->read = info->effect == REQUEST_READS;
    call->level = call->kind == FRAME_RESTORE ? FEATURE_LEVEL_RESTORE : FEATURE_LEVEL_FIRST;
    call->read = call->read || (call->kind == FRAME_REBALANCE && rebalance_looks(message, len));
    if (protobuf_c_message_descriptor_get_field_by_name(info->message, "account") == NULL) { /* of the whole cluster: taken as it is, for the leader to judge */
        call->message = xmalloc(len + 1);
        memcpy(call->message, len > 0 ? message : "", len);
        call->len = len;
        return SLUICE_E_OK;
    }
    ProtobufCMessage *m = protobuf_c_message_unpack(info->message, NULL, len, message);
    if (m == NULL) {
        return SLUICE_E_PROTOCOL;
    }
    /* What is filled in is borrowed while the message is packed; what was there comes back before it is freed. */
    uint8_t random[16];
    ProtobufCBinaryData *id = member(m, "request_id");
    char **account = member(m, "account");
    sluice_assert(account != NULL);
    ProtobufCBinaryData old_id = id != NULL ? *id : (ProtobufCBinaryData){0};
    char *old_account = *account;
    int code = id != NULL && id->len != 0 && id->len != 16 ? invalid(why, "request_id must have 16 bytes") : SLUICE_E_OK;
    if (id != NULL && id->len == 0) {
        if (call->kind == FRAME_STORE_RESTORE && ((const Sluice__StoreRestore *)m)->replace) {
            code = invalid(why, "a replacement needs a request_id, because it is repeated after BUSY");
        }
        env_random(call->c->o.env, random, sizeof random);
        *id = (ProtobufCBinaryData){.len = sizeof random, .data = random};
    }
    if ((*account)[0] == '\0') {
        *account = call->caller.kind == CALLER_USER || call->caller.job[0] != '\0' ? call->caller.account : (char *)call->c->settings->account;
    }
    if (code == SLUICE_E_OK && id != NULL && !account_ok(*account)) {
        code = invalid(why, "account must be 12 digits");
    }
    code = code == SLUICE_E_OK ? check(call, m, why) : code;
    if (code == SLUICE_E_OK) {
        call->len = protobuf_c_message_get_packed_size(m);
        call->message = xmalloc(call->len + 1);
        protobuf_c_message_pack(m, call->message);
    }
    if (id != NULL) {
        *id = old_id;
    }
    *account = old_account;
    protobuf_c_message_free_unpacked(m, NULL);
    return code;
}
