/* See stream_readers.h. Only an application itself records which streams it reads, and only a
 * shard's leader knows its subscribers, so each of them is queried. */
#include "client/common/stream_readers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/common/table_protection.h"
#include "client/common/target_statements.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/job.h"
#include "proto/jobs/descriptor.h"
#include "proto/message.h"
#include "proto/migration.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

enum { LIST_PAGE = 1000, NAME_SHOWN_MAX = 255, DETAIL_MAX = 64, REQUEST_TIMEOUT_MS = 5000 };
enum { KCL_POLL_MS = 1000, ELECTION_MS = 5000, ELECTION_POLL_MS = 200 };

/* The steps, in their order. A page of applications or groups is followed by a request for each of
 * its entries, and then by the next page. */
enum readers_step {
    STEP_TABLES, /* an application has only this step and the next */
    STEP_INSTANCES,
    STEP_STREAM,
    STEP_JOBS,
    STEP_APPLICATIONS,
    STEP_APPLICATION,
    STEP_GROUPS,
    STEP_GROUP,
    STEP_CONSUMERS,
    STEP_SHARD,
    STEP_DONE
};

struct registered_consumer {
    uint64_t id;
    char *name; /* NULL if the caller may not list it */
    bool subscribed;
};

struct readers_check {
    struct request_series series;
    enum readers_scope scope;
    char *account, *stream;
    enum readers_step step;
    char *after;            /* the last name of the previous page */
    ProtobufCMessage *page; /* of applications or groups */
    size_t index;           /* in that page, or in `shards` */
    uint32_t *shards;       /* the newest first */
    size_t n_shards;
    uint32_t n_registered; /* by the stream's description */
    bool is_migrating;
    uint64_t waited_ms; /* for leaders or an application, including the next request's delay */
    struct registered_consumer *consumers;
    size_t n_consumers;
    union {
        Sluice__StreamDescribe describe;
        Sluice__JobList jobs;
        Sluice__StreamList applications;
        Sluice__Application application;
        Sluice__KafkaGroups groups;
        Sluice__ConsumerList consumers;
        Sluice__Position position;
        struct table_protection_request tables;
    } request;
    struct stream_readers result;
};

/* ---- the result ---- */

/* Kafka clients choose the names of their groups freely. */
static void sanitize_text(char *text)
{
    size_t len = strlen(text);
    utf8_replace_invalid(text, len);
    utf8_tame(text, len, "");
}

static void add_reader(struct reader_list *list, const char *noun, const char *name,
                       const char *detail)
{
    if (list->n++ >= READERS_NAMED_MAX) {
        return;
    }
    char *text = list->text[list->n - 1];
    bool has_detail = detail[0] != '\0';
    if (name == NULL) {
        snprintf(text, READERS_TEXT_MAX, "a %s (%s)", noun, detail);
        return;
    }
    snprintf(text, READERS_TEXT_MAX, "%s '%.*s'%s%s%s", noun,
             (int)utf8_cut(name, strlen(name), NAME_SHOWN_MAX), name, has_detail ? " (" : "",
             detail, has_detail ? ")" : "");
    sanitize_text(text);
}

static const char *format_count(char out[DETAIL_MAX], size_t n, const char *noun)
{
    snprintf(out, DETAIL_MAX, "%zu %s%s", n, noun, n == 1 ? "" : "s");
    return out;
}

static void note_denial(struct readers_check *c, const char *what)
{
    char *denied = c->result.denied;
    size_t len = strlen(denied);
    if (strstr(denied, what) == NULL) {
        snprintf(denied + len, READERS_TEXT_MAX - len, "%s%s", len > 0 ? ", " : "", what);
    }
}

/* Records a failed request about `what`. Returns true if its outcome is unknown. */
static bool note_failure(struct readers_check *c, const char *what, int code, const char *message)
{
    if (code == SLUICE_E_DENIED) {
        note_denial(c, what);
        return false;
    }
    /* The reader was deleted meanwhile, or the nodes are too old to have this kind of reader. */
    if (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_NOT_SUPPORTED || code == SLUICE_E_REFUSED) {
        return false;
    }
    if (c->result.unknown[0] == '\0') {
        snprintf(c->result.unknown, READERS_TEXT_MAX, "cannot determine which %s read it (%.256s)",
                 what, message[0] != '\0' ? message : sluice_error_text(code));
        sanitize_text(c->result.unknown);
    }
    return true;
}

/* ---- steps and pages ---- */

static void set_page(struct readers_check *c, const ProtobufCMessage *reply)
{
    if (c->page != NULL) {
        protobuf_c_message_free_unpacked(c->page, NULL);
        c->page = NULL;
    }
    if (reply != NULL) {
        size_t len;
        uint8_t *bytes = message_pack(reply, &len);
        c->page = protobuf_c_message_unpack(reply->descriptor, NULL, len, bytes);
        if (c->page == NULL) {
            memory_exhausted(NULL, len);
        }
        free(bytes);
    }
    c->index = 0;
}

/* Continues with the page of `step` that follows the name `after`. */
static void go_to(struct readers_check *c, enum readers_step step, const char *after)
{
    char *copy = xstrdup(after);
    free(c->after);
    c->after = copy;
    c->step = step;
    c->waited_ms = 0;
    set_page(c, NULL);
}

/* ---- the stream ---- */

static bool is_node_down(const Sluice__StreamReply *r, uint32_t node)
{
    for (size_t i = 0; i < r->n_nodes; i++) {
        if (r->nodes[i]->id == node) {
            return r->nodes[i]->state == SLUICE__NODE_INFO__STATE__DEAD;
        }
    }
    return true;
}

/* Older nodes list a leader that has died. */
static void count_stopped_shards(const Sluice__StreamReply *r, struct stream_readers *found)
{
    const Sluice__StreamInfo *s = r->stream;
    found->stopped = found->stopped_with_copy = 0;
    if (s == NULL || s->status == SLUICE__STREAM_INFO__STATUS__CREATING ||
        s->status == SLUICE__STREAM_INFO__STATUS__DELETING) {
        return;
    }
    for (size_t i = 0; i < s->n_shards; i++) {
        const Sluice__ShardInfo *shard = s->shards[i];
        if (is_node_down(r, shard->leader)) {
            size_t k = 0;
            while (k < shard->n_replicas && is_node_down(r, shard->replicas[k])) {
                k++;
            }
            found->stopped++;
            found->stopped_with_copy += k < shard->n_replicas;
        }
    }
}

static void on_stream(struct readers_check *c, const Sluice__StreamInfo *info)
{
    c->n_shards = info != NULL ? info->n_shards : 0;
    c->n_registered = info != NULL ? info->consumers : 0;
    c->is_migrating = info != NULL && migration_source(info) != NULL;
    c->shards = xcalloc(c->n_shards + 1, sizeof *c->shards);
    for (size_t i = 0; i < c->n_shards; i++) {
        c->shards[c->n_shards - 1 - i] = info->shards[i]->shard;
    }
    go_to(c, STEP_JOBS, "");
}

static void on_description(struct readers_check *c, const Sluice__StreamReply *reply)
{
    count_stopped_shards(reply, &c->result);
    if (c->result.stopped > 0 && c->waited_ms < ELECTION_MS) {
        c->waited_ms += ELECTION_POLL_MS;
    } else if (c->scope == READERS_ALL) {
        on_stream(c, reply->stream);
    } else {
        go_to(c, STEP_DONE, "");
    }
}

static bool job_writes(const Sluice__JobInfo *job, const char *stream)
{
    return job_refers_to(job, JOB_WRITES_STREAM, stream) ||
           (job->query != NULL && query_inserts_into(job->query, stream));
}

static void on_jobs(struct readers_check *c, const Sluice__JobListReply *reply)
{
    for (size_t i = 0; i < reply->n_jobs; i++) {
        const Sluice__JobInfo *job = reply->jobs[i];
        const char *detail = job->paused ? "paused" : "";
        if (!job->deleting && job_reads(job, c->stream)) {
            add_reader(&c->result.active, job_noun(job->kind), job->name, detail);
        }
        if (!job->deleting && job_writes(job, c->stream)) {
            add_reader(&c->result.writers, job_noun(job->kind), job->name, detail);
        }
    }
    go_to(c, reply->next[0] != '\0' ? STEP_JOBS : STEP_APPLICATIONS, reply->next);
}

/* ---- applications ---- */

static const Sluice__StreamListReply *application_page(const struct readers_check *c)
{
    return (const Sluice__StreamListReply *)c->page;
}

/* Selects the first application of the page at or after c->index, or the next step. */
static void select_application(struct readers_check *c)
{
    const Sluice__StreamListReply *page = application_page(c);
    c->waited_ms = 0;
    /* The list includes the applications of jobs, and an older node lists streams instead. */
    while (c->index < page->n_streams &&
           !internal_stream_is(page->streams[c->index]->name, INTERNAL_APPLICATION)) {
        c->index++;
    }
    if (c->index < page->n_streams) {
        c->step = STEP_APPLICATION;
    } else if (page->more && page->n_streams > 0) {
        go_to(c, STEP_APPLICATIONS, page->streams[page->n_streams - 1]->name);
    } else {
        go_to(c, STEP_GROUPS, "");
    }
}

/* A KCL does not give up its leases when it stops, so its instances stay listed for a while. Before
 * they prevent a deletion, they are polled until one renews a lease or none is listed. Returns true
 * if neither has happened in the `waited_ms` since the first poll. */
static bool kcl_may_have_stopped(const Sluice__ApplicationInfo *info, uint64_t waited_ms)
{
    for (size_t i = 0; i < info->n_workers; i++) {
        if (info->workers[i]->seen_ms_ago < waited_ms) {
            return false;
        }
    }
    return info->kind == SLUICE__APPLICATION_INFO__KIND__KCL && info->n_workers > 0;
}

/* `info` is NULL if the application is skipped. */
static void on_application(struct readers_check *c, const Sluice__ApplicationInfo *info)
{
    const char *name = internal_stream_key(application_page(c)->streams[c->index]->name);
    char detail[DETAIL_MAX];
    size_t live = info != NULL ? info->n_workers : 0;
    bool reads =
        info != NULL && str_in_list(c->stream, (const char *const *)info->streams, info->n_streams);
    bool may_read = live > 0 && info->may_read;
    bool is_refused = c->result.active.n > 0 || c->result.unknown[0] != '\0';
    if ((reads || may_read) && !is_refused && kcl_may_have_stopped(info, c->waited_ms)) {
        c->waited_ms += KCL_POLL_MS;
        return;
    }
    if (reads) {
        add_reader(live > 0 ? &c->result.active : &c->result.idle, "application", name,
                   live > 0 ? format_count(detail, live, "live instance") : "stopped");
    } else if (may_read && c->result.unknown[0] == '\0') {
        snprintf(c->result.unknown, READERS_TEXT_MAX,
                 "the running KCL application '%.255s' may read it, and has no checkpoint yet "
                 "that identifies its stream",
                 name);
    }
    c->index++;
    select_application(c);
}

static void on_tables(struct readers_check *c, const Sluice__ItemsReply *reply)
{
    c->result.protected_table = table_protection_find(&c->request.tables, reply);
    bool is_done = c->result.protected_table != NULL || c->scope == READERS_PROTECTION;
    go_to(c, is_done ? STEP_DONE : STEP_INSTANCES, "");
}

static void on_instances(struct readers_check *c, const Sluice__ApplicationInfo *info)
{
    if (info != NULL && kcl_may_have_stopped(info, c->waited_ms)) {
        c->waited_ms += KCL_POLL_MS;
        return;
    }
    c->result.instances = info != NULL ? (unsigned)info->n_workers : 0;
    go_to(c, STEP_DONE, "");
}

static void on_instances_failure(struct readers_check *c, int code, const char *message)
{
    /* Kafka's coordinators deny this request to everyone. The deletion reports a wrong name. */
    bool is_denied = code == SLUICE_E_DENIED;
    if (c->scope != READERS_PROTECTION &&
        (is_denied ? internal_stream_is(c->stream, INTERNAL_APPLICATION)
                   : code != SLUICE_E_NOT_FOUND)) {
        c->result.lacks_permission = is_denied;
        snprintf(c->result.unknown, READERS_TEXT_MAX,
                 "cannot check for live consumer instances (%.256s)",
                 message[0] != '\0' ? message : sluice_error_text(code));
        sanitize_text(c->result.unknown);
    }
    go_to(c, STEP_DONE, "");
}

/* ---- Kafka groups ---- */

static const Sluice__KafkaGroupsReply *group_page(const struct readers_check *c)
{
    return (const Sluice__KafkaGroupsReply *)c->page;
}

static void add_idle_group(struct readers_check *c, const char *name, const char *detail)
{
    add_reader(c->is_migrating ? &c->result.active : &c->result.idle, "Kafka group", name,
               c->is_migrating ? "has moved here, and a new copy would not have its offsets"
                               : detail);
}

/* Selects the first group with members at or after c->index, or the next step. */
static void select_group(struct readers_check *c)
{
    const Sluice__KafkaGroupsReply *page = group_page(c);
    for (; c->index < page->n_groups && page->groups[c->index]->member_count == 0; c->index++) {
        add_idle_group(c, page->groups[c->index]->name, "no members");
    }
    if (c->index < page->n_groups) {
        c->step = STEP_GROUP;
    } else if (page->more && page->n_groups > 0) {
        go_to(c, STEP_GROUPS, page->groups[page->n_groups - 1]->name);
    } else {
        go_to(c, STEP_CONSUMERS, "");
    }
}

/* A group keeps its offsets when its members move to other topics. During a rebalance, it is not
 * known which topics they will read. */
static bool group_is_reading(const Sluice__KafkaGroupInfo *g, const char *stream)
{
    bool reading = strcmp(g->state, "Stable") != 0;
    for (size_t i = 0; i < g->n_partitions && !reading; i++) {
        const Sluice__KafkaGroupPartition *p = g->partitions[i];
        reading = p->member[0] != '\0' && strcmp(p->stream, stream) == 0;
    }
    return reading && g->member_count > 0;
}

/* `reply` is NULL if the group is skipped. */
static void on_group(struct readers_check *c, const Sluice__KafkaGroupsReply *reply)
{
    const Sluice__KafkaGroupInfo *g =
        reply != NULL && reply->n_groups > 0 ? reply->groups[0] : NULL;
    char detail[DETAIL_MAX];
    if (g != NULL && group_is_reading(g, c->stream)) {
        add_reader(&c->result.active, "Kafka group", g->name,
                   format_count(detail, g->member_count, "member"));
    } else if (g != NULL) {
        add_idle_group(c, g->name, "no member reads it");
    }
    c->index++;
    select_group(c);
}

/* ---- registered consumers ---- */

static struct registered_consumer *add_consumer(struct readers_check *c, uint64_t id)
{
    for (size_t i = 0; i < c->n_consumers; i++) {
        if (c->consumers[i].id == id) {
            return &c->consumers[i];
        }
    }
    c->consumers = xrealloc(c->consumers, (c->n_consumers + 1) * sizeof *c->consumers);
    c->consumers[c->n_consumers] = (struct registered_consumer){.id = id};
    return &c->consumers[c->n_consumers++];
}

/* `complete` is false if a consumer may be subscribed to a shard that was not checked. */
static void finish_consumers(struct readers_check *c, bool complete)
{
    for (size_t i = 0; i < c->n_consumers; i++) {
        const struct registered_consumer *x = &c->consumers[i];
        const char *idle = complete ? "not subscribed" : "may be subscribed";
        add_reader(x->subscribed ? &c->result.active : &c->result.idle, "registered consumer",
                   x->name, x->subscribed ? "subscribed" : idle);
    }
    go_to(c, STEP_DONE, "");
}

/* `reply` is NULL if the consumers cannot be listed. */
static void on_consumers(struct readers_check *c, const Sluice__ConsumerListReply *reply)
{
    for (size_t i = 0; reply != NULL && i < reply->n_consumers; i++) {
        struct registered_consumer *x = add_consumer(c, reply->consumers[i]->id);
        free(x->name);
        x->name = xstrdup(reply->consumers[i]->name);
    }
    if (c->n_shards > 0) {
        go_to(c, STEP_SHARD, "");
    } else {
        finish_consumers(c, false);
    }
}

static void on_shard(struct readers_check *c, const Sluice__PositionReply *reply)
{
    for (size_t i = 0; i < reply->n_subscribed; i++) {
        add_consumer(c, reply->subscribed[i])->subscribed = true;
    }
    size_t subscribed = 0;
    for (size_t i = 0; i < c->n_consumers; i++) {
        subscribed += c->consumers[i].subscribed;
    }
    if (++c->index == c->n_shards || subscribed >= max_u64(c->n_registered, c->n_consumers)) {
        finish_consumers(c, true);
    }
}

/* One shard is queried even without consumers. A list of groups silently omits the streams whose
 * positions the caller may not read, and only this request shows that. */
static void on_shard_failure(struct readers_check *c, int code, const char *message)
{
    if (code == SLUICE_E_NOT_FOUND) { /* the shard has expired */
        on_shard(c, &(Sluice__PositionReply)SLUICE__POSITION_REPLY__INIT);
        return;
    }
    if (code == SLUICE_E_DENIED) {
        note_denial(c, "Kafka groups");
    }
    if (c->n_registered > 0) {
        note_failure(c, "registered consumers", code, message);
    }
    finish_consumers(c, false);
}

/* ---- requests and replies ---- */

static enum frame_kind prepare_group_request(struct readers_check *c)
{
    Sluice__KafkaGroups *m = &c->request.groups;
    sluice__kafka_groups__init(m);
    m->account = c->account;
    m->stream = c->stream;
    if (c->step == STEP_GROUP) {
        m->group = group_page(c)->groups[c->index]->name;
    } else {
        m->after = c->after;
    }
    return FRAME_KAFKA_GROUPS;
}

static enum frame_kind prepare_request(struct readers_check *c, struct sluice_call_options *o)
{
    switch (c->step) {
    case STEP_TABLES:
        table_protection_prepare(&c->request.tables, internal_stream_key(c->stream));
        o->stream = c->stream;
        o->timeout_ms = c->scope == READERS_PROTECTION ? REQUEST_TIMEOUT_MS : 0;
        return FRAME_ITEMS;
    case STEP_INSTANCES:
        sluice__application__init(&c->request.application);
        o->stream = c->stream;
        return FRAME_APPLICATION;
    case STEP_STREAM:
        sluice__stream_describe__init(&c->request.describe);
        c->request.describe.account = c->account;
        c->request.describe.name = c->stream;
        c->request.describe.fresh = c->request.describe.leaders = true;
        o->timeout_ms = c->scope == READERS_NONE ? REQUEST_TIMEOUT_MS : 0;
        return FRAME_STREAM_DESCRIBE;
    case STEP_JOBS:
        sluice__job_list__init(&c->request.jobs);
        c->request.jobs.account = c->account;
        c->request.jobs.after = c->after;
        return FRAME_JOB_LIST;
    case STEP_APPLICATIONS:
        sluice__stream_list__init(&c->request.applications);
        c->request.applications.account = c->account;
        c->request.applications.applications = true;
        c->request.applications.after = c->after;
        c->request.applications.limit = LIST_PAGE;
        return FRAME_STREAM_LIST;
    case STEP_APPLICATION:
        sluice__application__init(&c->request.application);
        c->request.application.candidate = c->stream;
        o->stream = application_page(c)->streams[c->index]->name;
        return FRAME_APPLICATION;
    case STEP_GROUPS:
    case STEP_GROUP:
        return prepare_group_request(c);
    case STEP_CONSUMERS:
        sluice__consumer_list__init(&c->request.consumers);
        c->request.consumers.account = c->account;
        c->request.consumers.stream = c->stream;
        return FRAME_CONSUMER_LIST;
    default:
        sluice__position__init(&c->request.position);
        c->request.position.kind = SLUICE__POSITION__KIND__LATEST; /* only the leader replies */
        c->request.position.shard = o->shard = c->shards[c->index];
        o->stream = c->stream;
        o->timeout_ms = REQUEST_TIMEOUT_MS;
        return FRAME_POSITION;
    }
}

static bool next_readers_request(struct request_series *s, struct series_request *out)
{
    struct readers_check *c = container_of(s, struct readers_check, series);
    if (c->step == STEP_CONSUMERS && c->n_registered == 0) {
        on_consumers(c, NULL);
    }
    if (c->step == STEP_DONE) {
        return false;
    }
    *out = (struct series_request){.message = (const ProtobufCMessage *)&c->request};
    out->kind = prepare_request(c, &out->options);
    if (c->waited_ms > 0) {
        out->delay_ms = c->step == STEP_STREAM ? ELECTION_POLL_MS : KCL_POLL_MS;
    }
    if (c->waited_ms == KCL_POLL_MS && c->step != STEP_STREAM) {
        out->notice = "waiting until a KCL application renews its leases, or they expire";
    }
    return true;
}

static void on_stream_failure(struct readers_check *c, int code, const char *message)
{
    if (c->scope == READERS_NONE) {
        go_to(c, STEP_DONE, "");
    } else if (code == SLUICE_E_DENIED) {
        note_denial(c, "Kafka groups");
        note_denial(c, "registered consumers");
        note_denial(c, "applications"); /* a KCL's description omits the stream */
        on_stream(c, NULL);
    } else { /* the stream does not exist, or each further request would wait in vain */
        note_failure(c, "jobs and consumers", code, message);
        go_to(c, STEP_DONE, "");
    }
}

/* After an unknown outcome the other readers of that kind are skipped, to limit the waiting. */
static void on_failure(struct readers_check *c, int code, const char *message)
{
    switch (c->step) {
    case STEP_TABLES:
    case STEP_INSTANCES:
        on_instances_failure(c, code, message);
        break;
    case STEP_STREAM:
        on_stream_failure(c, code, message);
        break;
    case STEP_JOBS:
        note_failure(c, "jobs", code, message);
        go_to(c, STEP_APPLICATIONS, "");
        break;
    case STEP_APPLICATIONS:
    case STEP_APPLICATION:
        if (note_failure(c, "applications", code, message) || c->step == STEP_APPLICATIONS) {
            go_to(c, STEP_GROUPS, "");
        } else {
            on_application(c, NULL);
        }
        break;
    case STEP_GROUPS:
    case STEP_GROUP:
        if (note_failure(c, "Kafka groups", code, message) || c->step == STEP_GROUPS) {
            go_to(c, STEP_CONSUMERS, "");
        } else {
            on_group(c, NULL);
        }
        break;
    case STEP_CONSUMERS: /* the shards still show whether any consumer is subscribed */
        on_consumers(c, NULL);
        break;
    default:
        on_shard_failure(c, code, message);
    }
}

static void accept_readers_reply(struct request_series *s, int code, const char *message,
                                 const ProtobufCMessage *reply)
{
    struct readers_check *c = container_of(s, struct readers_check, series);
    sluice_assert(c->step != STEP_DONE);
    if (code != 0) {
        on_failure(c, code, message);
        return;
    }
    switch (c->step) {
    case STEP_TABLES:
        on_tables(c, (const Sluice__ItemsReply *)reply);
        break;
    case STEP_INSTANCES:
        on_instances(c, ((const Sluice__ApplicationReply *)reply)->application);
        break;
    case STEP_STREAM:
        on_description(c, (const Sluice__StreamReply *)reply);
        break;
    case STEP_JOBS:
        on_jobs(c, (const Sluice__JobListReply *)reply);
        break;
    case STEP_APPLICATIONS:
        set_page(c, reply);
        select_application(c);
        break;
    case STEP_APPLICATION:
        on_application(c, ((const Sluice__ApplicationReply *)reply)->application);
        break;
    case STEP_GROUPS:
        set_page(c, reply);
        select_group(c);
        break;
    case STEP_GROUP:
        on_group(c, (const Sluice__KafkaGroupsReply *)reply);
        break;
    case STEP_CONSUMERS:
        on_consumers(c, (const Sluice__ConsumerListReply *)reply);
        break;
    default:
        on_shard(c, (const Sluice__PositionReply *)reply);
    }
}

struct readers_check *readers_check_open(const char *account, const char *stream,
                                         enum readers_scope scope)
{
    struct readers_check *c = xcalloc(1, sizeof *c);
    c->series = (struct request_series){next_readers_request, accept_readers_reply};
    c->scope = scope;
    c->account = xstrdup(account);
    c->stream = xstrdup(stream);
    enum readers_step first = internal_stream_is(stream, INTERNAL_APPLICATION) ? STEP_TABLES
                              : scope == READERS_INSTANCES                     ? STEP_INSTANCES
                                                                               : STEP_DONE;
    go_to(c, scope == READERS_ALL || scope == READERS_NONE ? STEP_STREAM : first, "");
    return c;
}

void readers_check_close(struct readers_check *c)
{
    for (size_t i = 0; i < c->n_consumers; i++) {
        free(c->consumers[i].name);
    }
    set_page(c, NULL);
    free(c->consumers);
    free(c->shards);
    free(c->after);
    free(c->stream);
    free(c->account);
    free(c);
}

struct request_series *readers_check_series(struct readers_check *c)
{
    return &c->series;
}

const struct stream_readers *readers_check_result(const struct readers_check *c)
{
    return &c->result;
}
