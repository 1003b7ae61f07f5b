/* rights.c: see rights.h. */
#include "server/access/rights.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/releases.h"
#include "proto/kafka_acl.h"
#include "proto/unpack.h"
#include "server/access/access_identity.h"
#include "server/access/acting.h"
#include "server/access/actions_jobs.h"
#include "server/access/copy_rights.h"
#include "server/access/front_actions.h"
#include "server/access/iam_rights.h"
#include "server/access/job_role.h"
#include "server/access/job_state_rights.h"
#include "server/access/job_tags.h"
#include "server/access/key_rights.h"
#include "server/access/log_rights.h"
#include "server/access/managed_policy.h"
#include "server/access/recovery_rights.h"
#include "server/access/request_context.h"
#include "proto/aws_partition.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "server/state/key_state.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_view.h"
#include "sluice.pb-c.h"

/* What one action is done to. */
struct thing {
    char arn[RIGHTS_ARN_MAX];
    char named[RIGHTS_ARN_MAX]; /* as the request named it, if the ARN tells more: which key an alias means, when a consumer was registered; "": the ARN */
    const char *account;
    const struct map_resource *carries;
};

/* ---- names ---- */

/* A name that does not fit belongs to nothing, and matches no policy but one for everything. */
static void arn(const struct rights *r, struct thing *t, const char *service, const char *account, const char *type, const char *name)
{
    int n = snprintf(t->arn, sizeof t->arn, "arn:%s:%s:%s:%s:%s%s", aws_partition(r->region), service, strcmp(service, "iam") == 0 ? "" : r->region, account, type, name);
    if (n < 0 || (size_t)n >= sizeof t->arn) {
        snprintf(t->arn, sizeof t->arn, "*");
    }
    t->account = account;
}

/* name "": all of the account. */
static void of_job(const struct rights *r, const char *account, int kind, const char *name, struct thing *t)
{
    const struct job_descriptor *d = job_descriptor_find(kind);
    if (d != NULL && name[0] != '\0') {
        arn(r, t, d->arn_service, account, d->arn_type, name);
        char *qualifier = strrchr(t->arn, ':');
        if (qualifier != NULL && strcmp(qualifier + 1, RELEASE_LATEST) == 0) {
            *qualifier = '\0'; /* both spellings need the same permissions */
        }
    }
}

static void of_stream(const struct rights *r, const char *account, const char *name, const struct map_stream *s, struct thing *t)
{
    name = s != NULL ? s->name : name;
    account = s != NULL ? s->account : account;
    const char *key;
    const struct internal_kind *kind = internal_stream_find(name, &key);
    if (kind == NULL) {
        arn(r, t, "kinesis", account, "stream/", name);
        t->carries = s != NULL ? &s->resource : NULL;
    } else if (kind->owner == INTERNAL_OF_JOB) {
        of_job(r, account, (int)kind->job, key, t);
    } else if (kind->owner == INTERNAL_OF_APPLICATION) {
        arn(r, t, "sluice", account, "application/", key);
    } else { /* only for the audit log */
        arn(r, t, "sluice", account, kind->has_items ? "application/" : "internal/", name + 1);
    }
}

void rights_stream_arn(const struct rights *r, const struct map_stream *s, char out[RIGHTS_ARN_MAX])
{
    struct thing t = {.arn = "*"};
    of_stream(r, s->account, s->name, s, &t);
    memcpy(out, t.arn, sizeof t.arn);
}

/* c NULL: there is none of that name. Policies name the time of its registration by a wildcard. */
static void of_consumer(const struct thing *stream, const char *name, const struct map_consumer *c, struct thing *t)
{
    *t = *stream;
    t->carries = c != NULL ? &c->resource : NULL;
    size_t n = strlen(t->arn);
    int more = snprintf(t->arn + n, sizeof t->arn - n, "/consumer/%s:%llu", c != NULL ? c->name : name, (unsigned long long)(c != NULL ? c->created_ms / 1000 : 0));
    if (more < 0 || (size_t)more >= sizeof t->arn - n) {
        snprintf(t->arn, sizeof t->arn, "*");
    } else {
        memcpy(t->named, t->arn, (size_t)(strrchr(t->arn, ':') - t->arn)); /* the rest is zero */
    }
}

static void known_key(const struct rights *r, const struct cluster_key *k, const char *account, struct thing *t)
{
    char id[37];
    key_id_text(k->id, id);
    arn(r, t, "kms", account, "key/", id);
    t->carries = &k->resource;
}

/* own: whose the cluster's own key is. */
static void of_key(const struct rights *r, const struct action_subject *m, const char *key, const char *own, struct thing *t)
{
    const struct cluster_key *k = cluster_keys_named(r->map->keys, m->account, key, strlen(key));
    if (k != NULL) {
        if (strncmp(key, "alias/", 6) == 0) {
            arn(r, t, "kms", m->account, "", key);
            memcpy(t->named, t->arn, sizeof t->named);
        }
        known_key(r, k, k->own ? own : m->account, t);
    } else if (strncmp(key, "arn:", 4) == 0) { /* of another account or region, or of nothing */
        snprintf(t->arn, sizeof t->arn, "%s", strlen(key) < sizeof t->arn ? key : "*");
        t->account = m->account;
    } else {
        arn(r, t, "kms", m->account, strncmp(key, "alias/", 6) == 0 ? "" : "key/", key);
    }
}

static const struct map_stream *stream_of(const struct rights *r, const struct action_subject *m)
{
    return m->stream_id != NULL ? cluster_map_stream_by_id(r->map, m->stream_id) : m->stream != NULL ? cluster_map_stream(r->map, m->account, m->stream) : NULL;
}

static const struct map_consumer *consumer_of(const struct map_stream *s, const struct action_subject *m)
{
    return s == NULL ? NULL : m->consumer_id != 0 ? cluster_map_consumer_by_id(s, m->consumer_id) : cluster_map_consumer(s, m->consumer, strlen(m->consumer));
}

static void thing_of(const struct rights *r, const struct action_subject *m, enum action_on on, struct thing *t)
{
    *t = (struct thing){.arn = "*", .account = m->account};
    const struct map_stream *s = stream_of(r, m);
    struct thing stream = {.arn = "*"};
    switch (on) {
    case ACTION_ON_ALL: break;
    case ACTION_ON_CLUSTER: t->account = r->account; break;
    case ACTION_ON_APPLICATION:
    case ACTION_ON_STREAM: /* one that is asked for by its number, which nobody guesses, and is not known here: only who may do it to all of them hears that */
        of_stream(r, m->account, m->stream_id != NULL ? "*" : m->stream, s, t);
        break;
    case ACTION_ON_CONSUMER:
        of_stream(r, m->account, m->stream, s, &stream);
        of_consumer(&stream, m->consumer[0] != '\0' ? m->consumer : "*", consumer_of(s, m), t);
        break;
    case ACTION_ON_KEY: of_key(r, m, m->key, r->account, t); break;
    case ACTION_ON_KEY_SEEN: of_key(r, m, m->key, m->account, t); break;
    case ACTION_ON_ALIASED: of_key(r, m, m->alias, r->account, t); break;
    case ACTION_ON_ALIAS: arn(r, t, "kms", m->account, "", m->alias); break;
    case ACTION_ON_USER: arn(r, t, "iam", m->account, "user/", m->user); break;
    case ACTION_ON_POLICY: arn(r, t, "iam", m->account, "policy/", m->policy); break;
    case ACTION_ON_JOB: of_job(r, m->account, m->job_kind, m->job, t); break;
    case ACTION_ON_CONNECTION: arn(r, t, "sluice", m->account, "connection/", m->connection); break;
    case ACTION_ON_LOG_GROUP: arn(r, t, "logs", m->account, "log-group:", m->log_group); break;
    case ACTION_ON_KAFKA_GROUP:
        arn(r, t, "sluice", m->account, "kafka-group/", m->kafka_group);
        break;
    case ACTION_ON_KAFKA_TRANSACTION:
        arn(r, t, "sluice", m->account, "kafka-transaction/", m->kafka_group);
        break;
    }
}

/* ---- decisions ---- */

static int ask(const struct rights *r, const struct caller *caller, const char *action,
               const struct thing *t, bool *lasting, char why[ERR_MAX])
{
    struct caller selected;
    if (caller_is_role(caller) && caller->job[0] != '\0') {
        char unused[ERR_MAX];
        selected = *caller;
        caller = &selected;
        if (!job_role_select(r, action, &selected, why != NULL ? why : unused)) {
            return SLUICE_E_DENIED;
        }
    }
    return job_tags_allows(r->access, r->map, &(struct access_question){.caller = caller, .action = action, .resource = t->arn, .named = t->named[0] != '\0' ? t->named : NULL, .account = t->account, .carries = t->carries, .brings = r->brings, .now_ms = r->now_ms,
                           .kafka_operation = r->kafka_operation}, lasting, why);
}

static void name(struct rights_asked *asked, const char *action, const struct thing *t)
{
    snprintf(asked->action, sizeof asked->action, "%s", action);
    snprintf(asked->resource, sizeof asked->resource, "%s", t->arn);
}

/* Whoever may do it as one of the stream's consumers. */
static bool as_some_consumer(const struct rights *r, const struct caller *caller, const char *action, const struct map_stream *s, bool *lasting)
{
    for (unsigned i = 0; s != NULL && i < s->n_consumers; i++) {
        struct thing stream = {.arn = "*"}, t;
        of_stream(r, s->account, s->name, s, &stream);
        of_consumer(&stream, "", &s->consumers[i], &t);
        if (ask(r, caller, action, &t, lasting, NULL) == 0) {
            return true;
        }
    }
    return false;
}

/* A job may do everything with its own streams. */
static bool of_own_job(const struct rights *r, const struct caller *caller, const struct action_subject *m)
{
    const struct map_stream *s = caller->job[0] != '\0' ? stream_of(r, m) : NULL;
    return caller->job[0] != '\0' && acting_owns_stream(caller, s != NULL ? s->account : m->account, s != NULL ? s->name : m->stream);
}

/* A function's workers may read its layers. The controller authorized them when they were added. */
static bool reads_own_layer(const struct rights *r, const struct caller *caller,
                            const struct action_choice *c, const struct action_subject *m)
{
    const struct map_stream *s = caller->job[0] != '\0' ? stream_of(r, m) : NULL;
    for (const struct action *a = c->any; s != NULL && a->name != NULL; a++) {
        if (strcmp(a->name, "kinesis:GetRecords") == 0) {
            return job_tags_uses_layer(r->map, caller, s);
        }
    }
    return false;
}

/* Like choose(), for actions on a log group. */
static int choose_on_log_group(const struct rights *r, const struct caller *caller,
                               const struct action_choice *c, const struct action_subject *m,
                               struct rights_asked *asked, char reason[ERR_MAX])
{
    struct rights_asked first = {0}, other;
    for (const struct action *a = c->any; a->name != NULL; a++) {
        const struct log_question q = {caller, a->name, m->account, m->log_group, ""};
        if (log_rights_check(r, &q, a == c->any ? &first : &other,
                             a == c->any ? reason : NULL) == 0) {
            return 0;
        }
    }
    *asked = first;
    return SLUICE_E_DENIED;
}

/* In AWS, polling needs an iterator, so a Deny of that action stops it in every protocol. */
static int check_iterator_denial(const struct rights *r, const struct caller *caller,
                                 const struct action_subject *m, bool *lasting,
                                 struct rights_asked *asked, char err[ERR_MAX])
{
    struct thing t;
    thing_of(r, m, ACTION_ON_STREAM, &t);
    const struct access_question q = {.caller = caller,
                                      .action = "kinesis:GetShardIterator",
                                      .resource = t.arn,
                                      .account = t.account,
                                      .carries = t.carries,
                                      .now_ms = r->now_ms,
                                      .kafka_operation = r->kafka_operation};
    int code = access_any_denies(r->access, &q, lasting, err);
    code = code != 0 ? code : copy_rights_check(r->access, r->map, &q, lasting, err);
    if (code != 0) {
        name(asked, q.action, &t);
    }
    return code;
}

/* One of the choice suffices. The reason, and what is told of it, are the first one's. */
static int choose_action(const struct rights *r, const struct caller *caller,
                         const struct action_choice *c, const struct action_subject *m,
                         bool *lasting, struct rights_asked *asked, char why[ERR_MAX])
{
    int code = SLUICE_E_DENIED;
    for (const struct action *a = c->any; a->name != NULL && code != 0; a++) {
        bool first = a == c->any, some = a->on == ACTION_ON_CONSUMER && m->consumer_id == 0 && m->consumer[0] == '\0';
        struct thing t;
        const char *action = a->name;
        thing_of(r, m, a->on, &t);
        if (a->on == ACTION_ON_POLICY) {
            code = iam_rights_on_policy(r, caller, action, m->account, m->policy,
                                        first ? why : NULL);
        } else {
            code = some ? (as_some_consumer(r, caller, a->name, stream_of(r, m), lasting) ? 0 : SLUICE_E_DENIED) : ask(r, caller, action, &t, lasting, first ? why : NULL);
        }
        if (first && code != 0) {
            name(asked, action, &t);
        }
    }
    return code == 0 && c == actions_of_shard(FRAME_FETCH)
               ? check_iterator_denial(r, caller, m, lasting, asked, why)
               : code;
}

/* Authorizes a request for an internal stream as its owner. `m` has the resolved name. */
static int choose_on_owner(const struct rights *r, const struct caller *caller,
                           const struct action_choice *c, struct action_subject m, bool *lasting,
                           struct rights_asked *asked, char err[ERR_MAX])
{
    const char *key;
    const struct internal_kind *kind = internal_stream_find(m.stream, &key);
    struct thing t = {.arn = "*"};
    of_stream(r, m.account, m.stream, NULL, &t);
    switch (kind->permissions) {
    case INTERNAL_AS_APPLICATION:
        c = c == actions_describing() ? actions_looking() : c;
        if (c->any[0].on == ACTION_ON_APPLICATION) {
            int code = choose_action(r, caller, c, &m, lasting, asked, err);
            return code == 0 && strcmp(c->any[0].name, "sluice:DeleteApplication") == 0
                       ? front_tables_deny_deletion(r, caller, m.account, m.stream, asked, err)
                       : code;
        }
        break;
    case INTERNAL_AS_JOB: {
        const struct job_state_question q = {caller, c, kind, m.account, key, t.arn};
        return job_state_rights_check(r, &q, lasting, asked, err);
    }
    case INTERNAL_AS_LOG_GROUP:
        if (lasting != NULL) {
            *lasting = false;
        }
        return log_rights_check_native(r, caller, c, stream_of(r, &m), asked, err);
    case INTERNAL_AS_SOURCE: {
        const struct map_stream *source = map_copy_source(r->map, m.account, m.stream);
        m.stream_id = NULL;
        m.stream = source != NULL ? source->name : "*";
        if (source != NULL ? actions_apply_to_copy(c) : c == actions_describing()) {
            return choose_action(r, caller, c, &m, lasting, asked, err);
        }
        break;
    }
    case INTERNAL_FOR_NODES:
        if (kind->type == INTERNAL_KAFKA_TRANSACTIONS &&
            strcmp(c->any[0].name, "sluice:DeleteApplication") == 0) {
            /* Deleting a lost coordinator aborts the transactions of any ids. */
            const struct action_choice *aborts = actions_of_kafka_group(KAFKA_TRANSACTION_ABORT);
            const struct action_subject ids = {
                .account = m.account, .stream = "", .kafka_group = "*"};
            int code = choose_action(r, caller, c, &m, lasting, asked, err);
            return code != 0 ? code : choose_action(r, caller, aborts, &ids, lasting, asked, err);
        }
        break;
    }
    name(asked, c->any[0].name, &t);
    return err_code(SLUICE_E_DENIED, err, "no policy can allow this request on an internal stream");
}

/* Returns 0 if the caller has one of the choice's permissions on the subject or on its owner. */
static int choose(const struct rights *r, const struct caller *caller,
                  const struct action_choice *c, const struct action_subject *m, bool *lasting,
                  struct rights_asked *asked, char err[ERR_MAX])
{
    enum action_on on = c->any[0].on;
    if (on == ACTION_ON_LOG_GROUP) {
        return choose_on_log_group(r, caller, c, m, asked, err);
    }
    if (of_own_job(r, caller, m) || reads_own_layer(r, caller, c, m)) {
        return 0;
    }
    if (on == ACTION_ON_STREAM || on == ACTION_ON_CONSUMER || on == ACTION_ON_APPLICATION) {
        const struct map_stream *s = stream_of(r, m);
        const char *stream = s != NULL ? s->name : m->stream_id == NULL ? m->stream : "";
        if (internal_stream_find(stream, NULL) != NULL) {
            struct action_subject resolved = *m;
            resolved.stream = stream;
            resolved.account = s != NULL ? s->account : m->account;
            return choose_on_owner(r, caller, c, resolved, lasting, asked, err);
        }
    }
    if (on == ACTION_ON_APPLICATION) {
        name(asked, c->any[0].name, &(struct thing){.arn = "*"});
        return SLUICE_E_DENIED;
    }
    return choose_action(r, caller, c, m, lasting, asked, err);
}

static int not_ready(char why[ERR_MAX])
{
    return err_code(SLUICE_E_NOT_READY, why, "this node has not loaded the users and policies yet");
}

int rights_shard(const struct rights *r, const struct caller *caller, uint8_t kind,
                 const struct map_stream *s, uint64_t consumer, bool *lasting,
                 struct rights_asked *asked, char why[ERR_MAX])
{
    const struct action_choice *c = actions_of_shard(kind);
    sluice_assert(c != NULL);
    why[0] = '\0';
    if (caller_may_all(caller)) {
        return 0;
    }
    if (r->access == NULL || r->map == NULL) {
        return not_ready(why);
    }
    if (kind == FRAME_KAFKA_COORDINATE &&
        internal_stream_is_of(s->name, INTERNAL_OF_KAFKA_GROUPS)) {
        return 0; /* the coordinator authorizes the caller for each group */
    }
    const struct action_subject m = {.account = s->account, .stream = s->name, .stream_id = s->id, .consumer = "", .consumer_id = consumer, .job = "", .connection = ""};
    int code = choose(r, caller, c, &m, lasting, asked, why);
    bool uses_key = kind == FRAME_PUT || kind == FRAME_FETCH || kind == FRAME_SUBSCRIBE;
    bool key_lasting = true;
    /* The keys of a log group are checked for each batch that is read. */
    uses_key = uses_key && !internal_stream_is_of(s->name, INTERNAL_OF_LOG_GROUP);
    if (code == 0 && uses_key && (s = key_rights_find_subject(r, caller, s)) != NULL) {
        code = rights_stream_key(r, caller, kind == FRAME_PUT, s, &key_lasting, asked, why);
    }
    if (lasting != NULL) {
        *lasting = *lasting && key_lasting;
    }
    return code;
}

int rights_migration(const struct rights *r, const struct caller *caller,
                     const struct map_stream *s, struct rights_asked *asked, char err[ERR_MAX])
{
    const struct action_subject m = {.account = s->account, .stream = s->name, .stream_id = s->id,
                                     .consumer = "", .job = "", .connection = ""};
    return caller_may_all(caller) ? 0 : choose(r, caller, actions_migrating(), &m, NULL, asked, err);
}

int rights_shard_by_name(const struct rights *r, const struct caller *caller, uint8_t kind,
                         const char *account, const char *stream, struct rights_asked *asked,
                         char why[ERR_MAX])
{
    why[0] = '\0';
    if (caller_may_all(caller)) {
        return 0;
    }
    if (r->access == NULL || r->map == NULL) {
        return not_ready(why);
    }
    const struct map_stream *s = cluster_map_stream(r->map, account, stream);
    if (s != NULL) {
        return rights_shard(r, caller, kind, s, 0, NULL, asked, why);
    }
    const struct action_subject m = {
        .account = account, .stream = stream, .consumer = "", .job = "", .connection = ""};
    return choose(r, caller, actions_of_shard(kind), &m, NULL, asked, why);
}

int rights_kafka_group(const struct rights *r, const struct caller *caller,
                       enum kafka_group_action action, const char *account, const char *group,
                       struct rights_asked *asked, char reason[ERR_MAX])
{
    const struct action_choice *c = actions_of_kafka_group(action);
    struct action_subject m = {.account = account, .kafka_group = group};
    struct thing t;
    thing_of(r, &m, c->any[0].on, &t); /* needs no map while m.stream is NULL */
    name(asked, c->any[0].name, &t);
    reason[0] = '\0';
    if (caller_may_all(caller)) {
        return 0;
    }
    if (r->access == NULL || r->map == NULL) {
        return not_ready(reason);
    }
    m.stream = "";
    /* The other actions that also permit describing must not get around a Deny of Describe. */
    bool describes = action == KAFKA_GROUP_FIND || action == KAFKA_GROUP_DESCRIBE ||
                     action == KAFKA_TRANSACTION_DESCRIBE;
    struct rights with = *r;
    with.kafka_operation = describes ? ACL_DESCRIBE : ACL_NO_OPERATION;
    return choose(&with, caller, c, &m, NULL, asked, reason);
}

/* Tags of the message, for conditions. */
static void bring_tags(struct request_context *x, const struct action_tags *tags)
{
    request_context_init(x);
    for (size_t i = 0; i < tags->n_set; i++) {
        const Sluice__Tag *t = tags->set[i];
        request_context_tag(x, (struct span){t->key, strlen(t->key)}, (struct span){t->value, strlen(t->value)});
    }
    for (size_t i = 0; i < tags->n_drop; i++) {
        request_context_untag(x, (struct span){tags->drop[i], strlen(tags->drop[i])});
    }
    request_context_finish(x);
}

/* Returns true if an administrator of the cluster needs no grant of the choice's first action. */
static bool is_waived(const struct rights *r, const struct caller *caller, uint8_t kind,
                      const struct action_choice *c, const struct action_subject *m)
{
    const struct map_stream *s = stream_of(r, m);
    bool reads_columns = kind == FRAME_STREAM_DESCRIBE && c != actions_describing();
    if (reads_columns || internal_stream_find(s != NULL ? s->name : m->stream, NULL) != NULL) {
        return false;
    }
    struct thing t;
    thing_of(r, m, c->any[0].on, &t);
    const struct access_question q = {.caller = caller, .action = c->any[0].name, .resource = t.arn,
                                      .account = t.account, .carries = t.carries,
                                      .now_ms = r->now_ms};
    return recovery_waives_action(r, kind, &q);
}

int rights_message(const struct rights *r, const struct caller *caller, uint8_t kind,
                   const void *message, size_t n, struct rights_asked *asked, char why[ERR_MAX])
{
    struct actions a;
    why[0] = '\0';
    if (!actions_read(&a, kind, message, n)) {
        return err_code(SLUICE_E_PROTOCOL, why, "unknown or malformed request");
    }
    if (a.message->descriptor == &sluice__iam_request__descriptor) {
        int code = iam_rights_authorize(r, caller, (Sluice__IamRequest *)a.message, asked, why);
        actions_free(&a);
        return code;
    }
    struct action_subject *m = &a.subject;
    const char **texts[] = {&m->account, &m->stream, &m->consumer, &m->key, &m->alias, &m->user, &m->policy, &m->job, &m->connection};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        *texts[i] = *texts[i] != NULL ? *texts[i] : "";
    }
    int code = (r->map == NULL || r->access == NULL) && !caller_may_all(caller) ? not_ready(why) : 0;
    if (a.n > 0) {
        static const struct cluster_map none;
        struct rights named = *r;
        named.map = r->map != NULL ? r->map : &none; /* what is done has a name in the audit log, whatever this node knows */
        struct thing t;
        thing_of(&named, m, a.all[0]->any[0].on, &t);
        name(asked, a.all[0]->any[0].name, &t);
        memcpy(asked->detail, a.detail, sizeof asked->detail);
    }
    struct request_context brings;
    bring_tags(&brings, &a.tags);
    char policy[IAM_ARN_SIZE];
    if (code == 0 && m->policy[0] != '\0' && !caller_may_all(caller) &&
        managed_policy_resolve(r->map->access, aws_partition(r->region), m->account, m->policy,
                               policy)) {
        request_context_add(&brings, "iam:PolicyARN", policy);
    }
    struct rights with = *r;
    with.brings = &brings;
    if (kind == FRAME_STREAM_UPDATE) { /* here, sluice:TrimStream does not delete records */
        with.kafka_operation = ACL_ALTER_CONFIGS;
        const struct map_stream *s =
            r->map != NULL ? cluster_map_stream(r->map, m->account, m->stream) : NULL;
        if (s != NULL && compaction_uses_segments(map_stream_config(s, COMPACTION_MARKER))) {
            actions_require_trim_for_segments(&a);
        }
    }
    /* A view widens its own columns. The controller refuses other changes in that request. */
    bool of_columns = kind == FRAME_STREAM_DESCRIBE ||
                      (kind == FRAME_STREAM_UPDATE && ((Sluice__StreamUpdate *)a.message)->columns);
    if (code == 0 && of_columns && caller->job[0] != '\0' && r->map != NULL &&
        map_view_is_written_by(stream_of(r, m), caller->account, caller->job)) {
        a.n = 0;
    }
    for (unsigned i = 0; i < a.n && code == 0 && !caller_may_all(caller); i++) {
        if (!is_waived(r, caller, kind, a.all[i], m)) {
            code = choose(&with, caller, a.all[i], m, NULL, asked, why);
        }
    }
    if (code == 0 && kind == FRAME_STORE_RESTORE) {
        code = recovery_check_account(r, caller, m->account, why);
    }
    request_context_deinit(&brings);
    actions_free(&a);
    return code;
}

/* ---- answers ---- */

bool rights_on_stream(const struct rights *r, const struct caller *caller, const char *action, const struct map_stream *s, const struct map_consumer *x)
{
    struct thing stream = {.arn = "*"}, t = {.arn = "*"};
    if (caller_may_all(caller)) {
        return true;
    }
    if (map_stream_hidden(s)) {
        return false;
    }
    of_stream(r, s->account, s->name, s, &stream);
    if (x != NULL) {
        of_consumer(&stream, x->name, x, &t);
    }
    return ask(r, caller, action, x != NULL ? &t : &stream, NULL, NULL) == 0;
}

int rights_on_job(const struct rights *r, const struct caller *caller, const char *action,
                  const char *account, int kind, const char *name, char why[ERR_MAX])
{
    struct thing t = {.arn = "*", .account = account};
    of_job(r, account, kind, name, &t);
    return caller_may_all(caller) ? 0 : ask(r, caller, action, &t, NULL, why);
}

int rights_on_connection(const struct rights *r, const struct caller *caller, const char *action,
                         const char *account, const char *name, char why[ERR_MAX])
{
    struct thing t = {.arn = "*", .account = account};
    arn(r, &t, "sluice", account, "connection/", name);
    return caller_may_all(caller) ? 0 : ask(r, caller, action, &t, NULL, why);
}

int rights_deny_connection(const struct rights *r, const struct caller *caller, const char *action,
                           const char *account, const char *name, char why[ERR_MAX])
{
    struct thing t = {.arn = "*"};
    arn(r, &t, "sluice", account, "connection/", name);
    const struct access_question q = {.caller = caller, .action = action, .resource = t.arn,
                                      .account = account, .now_ms = r->now_ms};
    return access_denies(r->access, &q, why);
}

int rights_deny_stream(const struct rights *r, const struct caller *caller, const char *action,
                       const char *account, const char *name, char why[ERR_MAX])
{
    struct thing t = {.arn = "*"};
    of_stream(r, account, name, cluster_map_stream(r->map, account, name), &t);
    const struct access_question q = {.caller = caller,
                                      .action = action,
                                      .resource = t.arn,
                                      .account = t.account,
                                      .carries = t.carries,
                                      .now_ms = r->now_ms};
    int code = access_denies(r->access, &q, why);
    return code != 0 ? code : copy_rights_check(r->access, r->map, &q, NULL, why);
}

bool rights_may_describe_job(const struct rights *r, const struct caller *caller,
                             const char *account, int kind, const char *name)
{
    bool allowed = false;
    const struct action_choice describe = actions_describe_job(kind);
    for (const struct action *a = describe.any; a->name != NULL; a++) {
        allowed = allowed || rights_on_job(r, caller, a->name, account, kind, name, NULL) == 0;
    }
    return allowed;
}

bool rights_on_key(const struct rights *r, const struct caller *caller, const char *action, const struct cluster_key *k)
{
    struct thing t = {.arn = "*"};
    if (caller_may_all(caller)) {
        return true;
    }
    known_key(r, k, k->own ? caller->account : k->account, &t); /* the cluster's own key is there for every account */
    return ask(r, caller, action, &t, NULL, NULL) == 0;
}
