/* sluice stream create|update|list|describe|delete|encrypt */
#include "client/cli/streams/stream_compaction.h"
#include "client/cli/existing.h"
#include "client/cli/printable.h"
#include "client/cli/streams/stream_config.h"
#include "client/cli/streams/stream_flags.h"
#include "client/cli/streams/stream_formats.h"
#include "client/cli/streams/stream_keys.h"
#include "client/cli/streams/stream_partitions.h"
#include "client/cli/streams/stream_removal.h"
#include "client/cli/streams/stream_replicas.h"
#include "client/cli/streams/stream_steps.h"
#include "client/cli/streams/stream_topic.h"
#include "client/cli/streams/transaction.h"
#include "client/common/view_table.h"
#include "proto/compaction.h"
#include "proto/internal_stream.h"

#include <stdlib.h>

enum { ACTIVE_WAIT_MS = 30000, ON_DEMAND_SHARDS = 4 };

static const char *status_text(int status)
{
    static const char *const texts[] = {"CREATING", "ACTIVE", "UPDATING", "DELETING"};
    return status >= 0 && status < (int)ARRAY_LEN(texts) ? texts[status] : "UNKNOWN";
}

static json_t *stream_json(const Sluice__StreamInfo *s)
{
    char id[33], created[32];
    cli_hex(&s->id, id);
    cli_time_text(s->created_ms, created);
    size_t open = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        open += s->shards[i]->open;
    }
    uint64_t records;
    bool known = cli_records(s, &records);
    json_t *j = json_pack("{s:s, s:s, s:s, s:s, s:i, s:i, s:s, s:s, s:b}", "name", s->name, "account", s->account, "id", id, "status",
                          status_text((int)s->status), "retention_hours", (int)s->retention_hours, "replicas", (int)s->replicas, "created", created,
                          "limits", s->limits_off ? "off" : "kinesis", "on_demand", s->on_demand);
    json_object_set_new(j, "distribution",
                        json_string(s->spread ? "auto" : s->by_partition ? "kafka" : "keys"));
    stream_topic_add_json(j, s);
    stream_replicas_add_json(j, s);
    stream_formats_add_json(j, s->formats);
    if (stream_is_table(s)) {
        json_object_set_new(j, "table_key", json_string(s->columns->table_key));
    }
    stream_flags_add_json(j, s);
    json_object_set_new(j, "record_max", json_integer((json_int_t)s->record_max));
    json_object_set_new(j, "consumers", json_integer((json_int_t)s->consumers));
    json_object_set_new(j, "key", s->key[0] != '\0' ? json_string(s->key) : json_null());
    char key[37];
    cli_uuid(&s->key_id, key);
    json_object_set_new(j, "key_id", key[0] != '\0' ? json_string(key) : json_null());
    json_object_set_new(j, "shards", json_integer((json_int_t)(s->n_shards > 0 ? s->n_shards : s->shard_count)));
    if (s->n_shards > 0) {
        json_object_set_new(j, "open_shards", json_integer((json_int_t)open));
        json_object_set_new(j, "records", known ? json_integer((json_int_t)records) : json_null());
        json_object_set_new(j, "tags", cli_tags_json(s->tags, s->n_tags)); /* lists have none */
    }
    return j;
}

static int print_stream(struct cli *c, const Sluice__StreamInfo *s)
{
    json_t *compaction = stream_compaction_status(c, s);
    json_t *delays = transaction_find_delays(c, s);
    if (c->json) {
        json_t *j = stream_json(s);
        json_object_set_new(j, "delays", delays);
        if (compaction != NULL) {
            json_object_set_new(j, "compaction", compaction);
        }
        cli_print_json(j);
        return CLI_DONE;
    }
    char id[33], created[32];
    cli_hex(&s->id, id);
    cli_time_text(s->created_ms, created);
    uint64_t records;
    bool known = cli_records(s, &records);
    char retention[UNITS_TEXT_MAX], replicas[STREAM_REPLICAS_TEXT_MAX];
    unsigned open = 0, leaderless = 0;
    for (size_t i = 0; i < s->n_shards; i++) {
        const Sluice__ShardInfo *sh = s->shards[i];
        open += sh->open;
        leaderless += sh->open && sh->leader == 0;
    }
    printf("name        %s\nstatus      %s\nid          %s\ncreated     %s\nmode        "
           "%s%s\nshards      %zu (%u open%s)\nreplicas    %u\nretention   %s\nlimits      %s\n"
           "records     %s%llu%s\nrecord max  %u KiB\nconsumers   %u\n",
           s->name, status_text((int)s->status), id, created,
           s->on_demand ? "on-demand" : "provisioned",
           s->spread ? ", distribution auto" : s->by_partition ? ", distribution kafka" : "",
           s->n_shards > 0 ? s->n_shards : s->shard_count, open,
           leaderless > 0 ? ", some without a leader" : "", s->replicas,
           stream_retention_text(s, retention),
           s->limits_off ? "off" : "kinesis", known ? "" : "at least ", (unsigned long long)records,
           known ? "" : " (some shards could not be read)", (s->record_max + 1023) / 1024,
           s->consumers);
    if (s->wanted_replicas > s->replicas || s->shards_pending > 0 || s->spare_replica) {
        printf("replication %s\n", stream_replicas_text(s, replicas));
    }
    stream_flags_print(s);
    stream_formats_print(s->formats);
    if (stream_is_table(s)) {
        cli_print_line("table       of a materialized view, keyed by %s", s->columns->table_key);
    }
    stream_topic_print(s);
    stream_compaction_print(compaction);
    json_decref(compaction);
    transaction_print_delays(delays);
    json_decref(delays);
    if (s->key[0] != '\0') {
        char key[37];
        cli_uuid(&s->key_id, key);
        printf("key         %s\nkey's id    %s\n", s->key,
               key); /* the name may mean another one by now */
    }
    for (size_t i = 0; i < s->n_tags; i++) {
        cli_print_line("%-12s%s = %s", i == 0 ? "tags" : "", s->tags[i]->key, s->tags[i]->value);
    }
    return CLI_DONE;
}

/* Waits for a stream that another command is creating. Returns CLI_EXISTS or CLI_FAILED. */
static int await_existing(struct cli *c)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *reply;
    m.name = (char *)(uintptr_t)c->words[0];
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, NULL, 0);
    const Sluice__StreamInfo *s = code == SLUICE_E_OK ? reply->stream : NULL;
    bool deleting = s != NULL && s->status == SLUICE__STREAM_INFO__STATUS__DELETING;
    bool creating = s != NULL && s->status == SLUICE__STREAM_INFO__STATUS__CREATING;
    bool waits = code == SLUICE_E_NOT_FOUND || (creating && !cli_flag(c, "no-wait"));
    cli_free(reply);
    if (deleting || (waits && !cli_wait_active(c, m.name, ACTIVE_WAIT_MS))) {
        return cli_error("stream '%s' is %s: try again", m.name,
                         deleting ? "still being deleted" : "not active");
    }
    return CLI_EXISTS;
}

static bool may_describe(struct cli *c)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *reply;
    m.name = (char *)(uintptr_t)c->words[0];
    int code = cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, NULL, 0);
    if (code == SLUICE_E_OK) {
        cli_free(reply);
    }
    return code != SLUICE_E_DENIED;
}

static int create(struct cli *c)
{
    Sluice__StreamUpdate wanted;
    struct stream_topic_options topic;
    if (!stream_flags_parse(c, &wanted, &topic)) {
        return CLI_USAGE;
    }
    bool on_demand = wanted.mode == SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    uint64_t shards, replicas, record_max = wanted.record_max;
    uint32_t warm = wanted.warm_mibps, max_shards = wanted.max_shards;
    if (!cli_number(c, "shards", on_demand ? 0 : 1, 1, 10000, &shards) ||
        !cli_number(c, "replicas", 0, 1, 7, &replicas)) {
        return CLI_USAGE;
    }
    if (on_demand && cli_value(c, "shards") != NULL) {
        return cli_usage(c, "--shards cannot be combined with --mode on-demand");
    }
    bool spread = wanted.distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__AUTO;
    if (spread && !on_demand) {
        return cli_usage(c, "--distribution auto requires --mode on-demand");
    }
    if (max_shards != 0 && max_shards < warm) {
        return cli_usage(c, "--max-shards must be at least --warm");
    }
    shards = max_shards != 0 && max_shards < ON_DEMAND_SHARDS ? max_shards : shards;
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.shards = (uint32_t)(warm > ON_DEMAND_SHARDS ? warm : shards);
    m.warm_mibps = warm;
    m.retention_hours = topic.retention_hours;
    m.by_partition = wanted.distribution == SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA;
    m.replicas = (uint32_t)replicas;
    m.on_demand = on_demand;
    m.spread = spread;
    struct cli_tags tags;
    if (!cli_tags(c, "tags", true, &tags)) {
        return CLI_USAGE;
    }
    m.n_tags = tags.n;
    m.tags = tags.list;
    Sluice__StreamReply *reply;
    Sluice__TopicConfigReply *plan;
    stream_topic_note_minutes(c, &topic);
    int status = stream_config_apply(c, m.replicas, &topic, &record_max, &plan);
    m.topic = topic.topic;
    m.record_max = (uint32_t)record_max;
    status = status == 0 ? cli_request(c, FRAME_STREAM_CREATE, &m.base, NULL, &reply) : status;
    cli_tags_free(&tags);
    if (status != 0) {
        cli_free(plan);
        return status == CLI_EXISTS ? await_existing(c) : status;
    }
    status = m.topic != NULL || m.by_partition ? stream_topic_confirm(reply->stream) : CLI_DONE;
    if (status == CLI_DONE) {
        Sluice__StreamUpdate sent = SLUICE__STREAM_UPDATE__INIT;
        sent.topic = wanted.topic;
        status = stream_flags_confirm(&sent, reply);
        stream_topic_warn_unused(&topic, reply->stream);
    }
    cli_free(reply);
    status = status == CLI_DONE ? stream_flags_complete_creation(c, &wanted) : status;
    cli_free(plan); /* the topic's settings point into it */
    if (status != 0) {
        return status;
    }
    if (!may_describe(c)) {
        fprintf(stderr,
                "created %s; waiting until it is active requires the kinesis:DescribeStream "
                "permission\n",
                c->words[0]);
        if (c->json) {
            cli_print_json(json_pack("{s:s}", "name", c->words[0]));
        }
        return CLI_DONE;
    }
    if (!cli_flag(c, "no-wait") && !cli_wait_active(c, c->words[0], ACTIVE_WAIT_MS)) {
        return cli_error("stream '%s' was created, but not every shard has a leader after %d s",
                         c->words[0], ACTIVE_WAIT_MS / 1000);
    }
    status = cli_describe(c, c->words[0], &reply);
    /* Another node may answer than the one waited for, with a map that is a moment older. */
    for (int i = 0; i < 100 && status == 0 && !cli_flag(c, "no-wait") && reply->stream->status == SLUICE__STREAM_INFO__STATUS__CREATING; i++) {
        cli_free(reply);
        cli_sleep(c, 30);
        status = cli_describe(c, c->words[0], &reply);
    }
    if (status == 0) {
        if (c->json) {
            cli_ask_ends(c, reply->stream);
            cli_print_json(stream_json(reply->stream));
        } else {
            fprintf(stderr, "created %s with %zu shard%s\n", c->words[0], reply->stream->n_shards, reply->stream->n_shards == 1 ? "" : "s");
        }
        cli_free(reply);
    }
    return status;
}

struct cli_command cli_stream_create = {
    "stream",
    "create",
    "NAME",
    1,
    1,
    "Create a stream. The command waits until its shards have leaders.",
    {{"shards", "N", "number of shards (default 1)"},
     STREAM_CONFIG_OPTION,
     {"replicas", "N", "replicas per shard (default: the cluster's replicas setting)"},
     {"tags", "KEY=VALUE,...", "tags to set"},
     {"no-wait", NULL, "do not wait for leaders"},
     CLI_IF_NOT_EXISTS_OPTION},
    create};

static int update(struct cli *c)
{
    Sluice__StreamUpdate m;
    struct stream_topic_options topic;
    uint64_t shards, replicas;
    if (!stream_flags_parse(c, &m, &topic) || !cli_number(c, "replicas", 0, 1, 5, &replicas) ||
        !cli_number(c, "shards", 0, 1, 10000, &shards)) {
        return CLI_USAGE;
    }
    uint64_t record_max = m.record_max;
    bool settings = stream_flags_are_given(c) || cli_value(c, "config") != NULL ||
                    cli_value(c, "delete-config") != NULL;
    if (cli_flag(c, "spare-replica") && replicas != 2) {
        return cli_usage(c, "--spare-replica requires --replicas 2");
    }
    if (!settings && shards == 0 && replicas == 0) {
        return cli_usage(c, "nothing to change");
    }
    if (cli_flag(c, "no-wait") && shards == 0 && replicas == 0) {
        return cli_usage(c, "--no-wait requires --shards or --replicas");
    }
    const char *account = cli_value(c, "account");
    unsigned allowed = 1u + (cli_value(c, "limits") != NULL) + (replicas != 0) +
                       cli_flag(c, "no-wait") + cli_flag(c, "yes") + cli_flag(c, "spare-replica");
    if (account != NULL && c->n_given > allowed) {
        return cli_usage(c, "--account applies only to --limits and --replicas");
    }
    if (account != NULL && !cli_open(c)) {
        return CLI_FAILED;
    }
    Sluice__TopicConfigReply *plan;
    int status = stream_config_apply(c, 0, &topic, &record_max, &plan);
    if (status != CLI_DONE) {
        return status;
    }
    if (plan != NULL) { /* the settings are valid for this version of this stream */
        m.stream_id = plan->update->stream_id;
        m.settings_version = plan->update->settings_version;
        m.retention = plan->update->retention;
    }
    m.topic = topic.topic;
    m.record_max = (uint32_t)record_max;
    Sluice__StreamReply *reply = NULL;
    struct cli_undo undo = {.stream = m.name};
    stream_topic_note_minutes(c, &topic);
    if (settings + (replicas != 0) + (shards != 0) > 1) {
        const struct stream_steps steps = {&m, (uint32_t)replicas, (uint32_t)shards};
        status = stream_steps_check(c, &steps);
    }
    status = status == 0 ? stream_removal_prepare_update(c, &topic, &undo) : status;
    if (status == 0 && settings) {
        bool may_move = m.distribution != 0 || m.mode != 0 || m.warm || m.set_max_shards;
        m.force = may_move ? stream_steps_may_move_keys(c, m.name) : cli_flag(c, "force");
        status = cli_request(c, FRAME_STREAM_UPDATE, &m.base, NULL, &reply);
    }
    if (status == 0 && settings) {
        status = stream_flags_confirm(&m, reply);
    }
    if (status == 0 && m.topic != NULL) {
        status = stream_topic_confirm(reply->stream);
    }
    if (status == 0 && settings) {
        stream_topic_warn_unused(&topic, reply->stream);
        stream_topic_warn_moved_keys(&m, reply->stream);
    }
    cli_free(plan);
    const char *changed = status == 0 && settings ? "other settings were" : NULL;
    if (status == 0 && replicas != 0) {
        cli_free(reply);
        reply = NULL;
        bool no_wait = cli_flag(c, "no-wait") || (account != NULL && !may_describe(c));
        status = stream_replicas_change(c, m.name, (uint32_t)replicas, no_wait, &reply);
        if (status == 0 && no_wait && !cli_flag(c, "no-wait")) {
            fputs("the replicas change in the background; see 'sluice cluster status'\n", stderr);
        }
    }
    if (status == 0 && shards != 0) {
        changed = changed == NULL && replicas != 0 ? "replica count was" : changed;
        cli_free(reply);
        Sluice__StreamReshard to = SLUICE__STREAM_RESHARD__INIT;
        to.name = m.name;
        to.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
        to.target = (uint32_t)shards;
        to.force = stream_steps_may_move_keys(c, m.name);
        status = cli_reshard(c, &to, cli_flag(c, "no-wait"), &reply);
    }
    if (status != 0 && changed != NULL) {
        cli_error("the stream's %s changed before this error", changed);
    }
    if (status == 0) {
        if (c->json && reply != NULL && reply->stream != NULL) {
            cli_print_json(stream_json(reply->stream));
        } else if (!c->json) {
            fprintf(stderr, "updated %s\n", c->words[0]);
            if (m.warm_mibps > 0) {
                fprintf(stderr, "run 'sluice stream explain %s' to see when its shards are ready\n",
                        c->words[0]);
            }
        }
        cli_free(reply);
    }
    if (changed != NULL) {
        cli_undo_print(c, &undo);
    }
    return status;
}

struct cli_command cli_stream_update = {
    "stream",
    "update",
    "NAME",
    1,
    1,
    "Update a stream's settings.",
    {STREAM_CONFIG_OPTION,
     {"delete-config", "NAME", "return a Kafka topic setting to its default; can be repeated",
      CLI_REPEATABLE},
     {"shards", "N",
      "new number of open shards, from half to twice the current number. The key range is divided "
      "equally. With distribution kafka: any higher number"},
     {"replicas", "N", "new number of replicas per shard, 1 to 5"},
     {"spare-replica", NULL,
      "with --replicas 2: keep a third replica where there are three nodes. Kafka clients see two"},
     {"account", "ID", "with --limits or --replicas: the stream's account (default: yours)"},
     {"no-wait", NULL, "do not wait for the new shards or replicas"},
     {"force", NULL,
      "do not ask. Move the keys of a compacted stream, so that deleted keys can return, and "
      "delete records even if a paused or failing backup lacks them"},
     CLI_YES_OPTION},
    update};

static int list(struct cli *c)
{
    char after[256] = "";
    bool more = true;
    json_t *all = json_array();
    struct cli_table t = {.columns = 5};
    cli_table_cell(&t, "NAME");
    cli_table_cell(&t, "STATUS");
    cli_table_cell(&t, "SHARDS");
    cli_table_cell(&t, "RETENTION");
    cli_table_cell(&t, "LIMITS");
    while (more) {
        Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
        m.after = after;
        m.limit = 1000;
        Sluice__StreamListReply *reply;
        int status = cli_request(c, FRAME_STREAM_LIST, &m.base, NULL, &reply);
        if (status != 0) {
            json_decref(all);
            return status;
        }
        for (size_t i = 0; i < reply->n_streams; i++) {
            const Sluice__StreamInfo *s = reply->streams[i];
            json_array_append_new(all, stream_json(s));
            cli_table_cell(&t, "%s", s->name);
            cli_table_cell(&t, "%s", status_text((int)s->status));
            cli_table_cell(&t, "%u", s->shard_count); /* open ones */
            char retention[UNITS_TEXT_MAX];
            cli_table_cell(&t, "%s", stream_retention_text(s, retention));
            cli_table_cell(&t, "%s", s->limits_off ? "off" : "kinesis");
            snprintf(after, sizeof after, "%s", s->name);
        }
        more = reply->more && reply->n_streams > 0;
        cli_free(reply);
    }
    return cli_print_list(c, all, &t);
}

const struct cli_command cli_stream_list = {"stream", "list", "", 0, 0, "List the streams.", {{.name = NULL}}, list};

/* The columns show whether a compacted stream is a view's table. They need a permission that the
 * rest of the description does not, so an error is ignored. */
static void add_table_columns(struct cli *c, Sluice__StreamReply *reply)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *other;
    m.name = reply->stream->name;
    m.columns = m.omit_closed = true;
    if (compaction_leaves_gaps(reply) && internal_stream_find(m.name, NULL) == NULL &&
        cli_ask(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, &other, NULL, 0) == 0) {
        if (other->stream != NULL && reply->stream->columns == NULL) {
            reply->stream->columns = other->stream->columns;
            other->stream->columns = NULL;
        }
        cli_free(other);
    }
}

static int describe(struct cli *c)
{
    if (cli_flag(c, "configs") && cli_flag(c, "partitions")) {
        return cli_usage(c, "--configs cannot be combined with --partitions");
    }
    if (cli_flag(c, "configs")) {
        return stream_config_print(c, c->words[0]);
    }
    if (cli_flag(c, "partitions")) {
        return stream_partitions_print(c, c->words[0]);
    }
    Sluice__StreamReply *reply;
    int status = cli_describe(c, c->words[0], &reply);
    if (status == 0) {
        add_table_columns(c, reply);
        cli_ask_ends(c, reply->stream);
        print_stream(c, reply->stream);
        cli_free(reply);
    }
    return status;
}

const struct cli_command cli_stream_describe = {
    "stream",         "describe", "NAME", 1, 1, "Show a stream's settings and status.",
    {{"configs", NULL, "instead, list all its Kafka topic settings"},
     {"partitions", NULL, "instead, list the shards and offsets of its Kafka partitions"}},
    describe};

static int delete(struct cli *c)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.keep_if_consumers = cli_flag(c, "keep-if-consumers");
    int status = cli_flag(c, "force") ? CLI_DONE : stream_removal_check_readers(c, m.name);
    return status == CLI_DONE ? stream_removal_delete(c, &m) : status;
}

const struct cli_command cli_stream_delete = {
    "stream",
    "delete",
    "NAME",
    1,
    1,
    "Delete a stream, its records and its consumers.",
    {{"keep-if-consumers", NULL, "do not delete the stream if it has registered consumers"},
     {"force", NULL,
      "do not ask, and delete it even if a job, application, Kafka group or subscribed consumer "
      "reads it, a shard has no leader, or a paused or failing backup lacks its records"},
     CLI_YES_OPTION},
    delete};

/* Until every node knows the new key: the stream takes no other change before. Who answers may have an older map. */
static bool wait_for_key(struct cli *c, const char *stream, const char *key)
{
    for (unsigned waited = 0; waited < ACTIVE_WAIT_MS; waited += 50) {
        Sluice__StreamReply *reply;
        if (cli_describe(c, stream, &reply) != 0) {
            return false;
        }
        bool done = reply->stream->status == SLUICE__STREAM_INFO__STATUS__ACTIVE && strcmp(reply->stream->key, key) == 0;
        cli_free(reply);
        if (done) {
            return true;
        }
        cli_sleep(c, 50);
    }
    return false;
}

static int encrypt(struct cli *c)
{
    bool stop = cli_flag(c, "stop");
    if (cli_flag(c, "status")) {
        return stop || c->n_words == 2 ? cli_usage(c, "--status takes neither a key nor --stop")
                                       : stream_keys_print(c, c->words[0]);
    }
    if (stop == (c->n_words == 2)) {
        return cli_usage(c,
                         stop ? "--stop does not take a key" : "either KEY or --stop is required");
    }
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)(uintptr_t)c->words[0];
    m.encryption = stop ? SLUICE__STREAM_UPDATE__ENCRYPTION__STOP : SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    m.key = (char *)(uintptr_t)(stop ? "" : c->words[1]);
    Sluice__StreamReply *reply;
    int status = cli_request(c, FRAME_STREAM_UPDATE, &m.base, NULL, &reply);
    if (status != 0) {
        return status;
    }
    if (c->json) {
        cli_print_json(stream_json(reply->stream));
    }
    cli_free(reply);
    if (!wait_for_key(c, c->words[0], m.key)) {
        return cli_error(
            "changed the key of stream '%s', but not all nodes confirmed it within %d s",
            c->words[0], ACTIVE_WAIT_MS / 1000);
    }
    if (!c->json) {
        fprintf(stderr, "new records of %s are encrypted with %s\n", c->words[0],
                stop ? "the cluster's default key" : c->words[1]);
    }
    return CLI_DONE;
}

const struct cli_command cli_stream_encrypt = {
    "stream",
    "encrypt",
    "NAME [KEY]",
    1,
    2,
    "Encrypt a stream's new records with a KMS key. KEY is a key ID, ARN or alias. Existing "
    "records are not re-encrypted, but its compacted copy and the state of its queries are.",
    {{"stop", NULL, "use the cluster's default key again"},
     {"status", NULL, "change nothing, and show which data may still need a previous key"}},
    encrypt};
