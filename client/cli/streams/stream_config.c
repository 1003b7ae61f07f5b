/* See stream_config.h. */
#include "client/cli/streams/stream_config.h"

#include <stdlib.h>
#include <string.h>

#include "proto/utf8.h"

/* A TopicConfig with its memory. */
struct config_request {
    Sluice__TopicConfig message;
    Sluice__Tag tags[CLI_GIVEN_MAX], *set[CLI_GIVEN_MAX + STREAM_OPTIONS_MAX];
    char *unset[CLI_GIVEN_MAX];
    size_t n_tags; /* their keys are allocated */
};

/* The node's error repeats a name, which must not be able to control the terminal. */
static bool is_printable(const char *text)
{
    size_t len = strlen(text);
    char *copy = xstrdup(text);
    bool printable =
        utf8_valid(text, len) && utf8_tame(copy, len, "") == len && strcmp(copy, text) == 0;
    free(copy);
    return printable;
}

/* Returns the exit status. */
static int parse_options(struct cli *c, struct config_request *r)
{
    Sluice__TopicConfig *m = &r->message;
    const char *text;
    for (unsigned at = 0; (text = cli_each_value(c, "config", &at)) != NULL;) {
        const char *equals = strchr(text, '=');
        if (equals == NULL || !is_printable(text)) {
            return cli_usage(c, "--config: expected NAME=VALUE, such as retention.ms=86400000");
        }
        Sluice__Tag *tag = &r->tags[r->n_tags++];
        sluice__tag__init(tag);
        tag->key = xstrdup(text);
        tag->key[equals - text] = '\0';
        tag->value = (char *)equals + 1;
        r->set[m->n_set++] = tag;
    }
    for (unsigned at = 0; !m->create && (text = cli_each_value(c, "delete-config", &at)) != NULL;) {
        if (!is_printable(text)) {
            return cli_usage(c, "--delete-config: expected the name of a topic setting");
        }
        r->unset[m->n_unset++] = (char *)text;
    }
    return CLI_DONE;
}

/* Returns an option that sets the same field as the validated settings, or NULL. */
static const char *find_conflict(const struct stream_topic_options *o, uint64_t record_max,
                                 const Sluice__StreamUpdate *planned)
{
    const Sluice__TopicSettings *given = &o->settings, *t = planned->topic;
    if (t->retention_ms != 0 && (given->retention_ms != 0 || o->retention_hours != 0)) {
        return "--retention cannot be combined with retention.ms";
    }
    if (t->retention_bytes != 0 && given->retention_bytes != 0) {
        return "--retention-size cannot be combined with retention.bytes";
    }
    if (t->cleanup != 0 && given->cleanup != 0) {
        return "--cleanup cannot be combined with cleanup.policy";
    }
    return planned->record_max != 0 && record_max != 0
               ? "--record-max cannot be combined with max.message.bytes"
               : NULL;
}

static int merge_plan(struct cli *c, const Sluice__StreamUpdate *planned,
                      struct stream_topic_options *o, uint64_t *record_max)
{
    if (planned == NULL || planned->topic == NULL) {
        return cli_error("the node's reply contains no topic settings");
    }
    const char *conflict = find_conflict(o, *record_max, planned);
    if (conflict != NULL) {
        return cli_usage(c, "%s", conflict);
    }
    Sluice__TopicSettings merged = *planned->topic;
    merged.retention_ms += o->settings.retention_ms; /* of each pair, one is 0 */
    merged.retention_bytes += o->settings.retention_bytes;
    merged.cleanup = merged.cleanup != 0 ? merged.cleanup : o->settings.cleanup;
    *record_max += planned->record_max;
    o->settings = merged;
    o->topic = &o->settings;
    return CLI_DONE;
}

int stream_config_apply(struct cli *c, uint32_t replicas, struct stream_topic_options *o,
                        uint64_t *record_max, Sluice__TopicConfigReply **plan)
{
    struct config_request r = {.message = SLUICE__TOPIC_CONFIG__INIT};
    Sluice__TopicConfig *m = &r.message;
    m->name = (char *)c->words[0];
    m->create = c->command == &cli_stream_create;
    m->replicas = replicas;
    m->set = r.set;
    m->unset = r.unset;
    *plan = NULL;
    int status = parse_options(c, &r);
    if (status == CLI_DONE && m->n_set + m->n_unset > 0) {
        /* Some rules involve several settings, so the other options' values are checked too. */
        for (size_t i = 0; i < o->settings.n_configs; i++) {
            r.set[m->n_set++] = o->settings.configs[i];
        }
        status = cli_request(c, FRAME_TOPIC_CONFIG, &m->base, NULL, plan);
        status = status == CLI_DONE ? merge_plan(c, (*plan)->update, o, record_max) : status;
    }
    for (size_t i = 0; i < r.n_tags; i++) {
        free(r.tags[i].key);
    }
    if (status != CLI_DONE) {
        cli_free(*plan);
        *plan = NULL;
    }
    return status;
}

int stream_config_print(struct cli *c, const char *stream)
{
    Sluice__TopicConfig m = SLUICE__TOPIC_CONFIG__INIT;
    Sluice__TopicConfigReply *reply;
    m.name = (char *)stream;
    int status = cli_request(c, FRAME_TOPIC_CONFIG, &m.base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    static const char *const titles[] = {"NAME", "VALUE", "SOURCE", "DESCRIPTION"};
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    for (size_t i = 0; i < reply->n_values; i++) {
        const Sluice__TopicConfigValue *v = reply->values[i];
        json_array_append_new(all, json_pack("{s:s, s:s, s:b, s:s, s:s}", "name", v->name, "value",
                                             v->value, "is_set", v->is_set, "default",
                                             v->default_value, "description", v->help));
        cli_table_cell(&t, "%s", v->name);
        cli_table_cell(&t, "%s", v->value);
        cli_table_cell(&t, "%s", v->is_set ? "stream" : "default");
        cli_table_cell(&t, "%s", v->help);
    }
    cli_free(reply);
    return cli_print_list(c, all, &t);
}
