/* stream_flags.c: see stream_flags.h. */
#include "client/cli/streams/stream_flags.h"

#include <string.h>

#include "proto/feature_levels.h"
#include "proto/util/strbuf.h"

/* ---- flags ---- */

static bool has_flag(const struct cli_command *k, const struct stream_option *o)
{
    return o->flag != NULL && (o->initial != NULL || k == &cli_stream_update);
}

static void insert_flags(struct cli_command *k, size_t at)
{
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        if (!has_flag(k, o)) {
            continue;
        }
        struct strbuf help = {0};
        strbuf_puts(&help, o->help);
        if (k == &cli_stream_create && o->initial[0] != '\0') {
            strbuf_printf(&help, " (default: %s)", o->initial);
        }
        sluice_assert(k->options[CLI_OPTIONS_MAX - 2].name == NULL);
        memmove(&k->options[at + 1], &k->options[at],
                (CLI_OPTIONS_MAX - 1 - at) * sizeof k->options[0]);
        k->options[at++] = (struct cli_option){o->flag, o->argument, strbuf_detach(&help)};
    }
}

void stream_flags_define(void)
{
    insert_flags(&cli_stream_create, 1); /* after --shards */
    insert_flags(&cli_stream_update, 0);
}

static bool is_given(const struct cli *c, const struct stream_option *o)
{
    return has_flag(c->command, o) && cli_value(c, o->flag) != NULL;
}

bool stream_flags_are_given(const struct cli *c)
{
    bool given = false;
    for (size_t i = 0; stream_option_at(i) != NULL; i++) {
        given = given || is_given(c, stream_option_at(i));
    }
    return given;
}

static bool parse_choice(struct cli *c, const struct stream_option *o, uint64_t *value)
{
    const char *text = cli_value(c, o->flag);
    for (*value = 1; *value <= o->max; ++*value) {
        if (strcmp(text, o->choices[*value - 1]) == 0) {
            return true;
        }
    }
    char words[ERR_MAX];
    struct strbuf list = strbuf_fixed(words, sizeof words);
    for (const char *p = o->argument; *p != '\0'; p++) {
        if (*p != '|') {
            strbuf_putc(&list, *p);
        } else {
            strbuf_puts(&list, strchr(p + 1, '|') != NULL ? ", " : " or ");
        }
    }
    cli_usage(c, "--%s: expected %s, not '%s'", o->flag, words, text);
    return false;
}

static bool parse_value(struct cli *c, const struct stream_option *o, uint64_t *value)
{
    switch (o->type) {
    case STREAM_OPTION_NUMBER:
        return cli_number(c, o->flag, 0, o->min, o->max, value);
    case STREAM_OPTION_SIZE:
        return cli_size(c, o->flag, 0, o->min, o->max, value);
    case STREAM_OPTION_DURATION:
        return cli_duration_in(c, o->flag, 1, 0, o->min, min_u64(o->max, STREAM_DURATION_MAX_MS),
                               value);
    case STREAM_OPTION_CHOICE:
        return parse_choice(c, o, value);
    default:
        *value = cli_flag(c, o->flag);
        return true;
    }
}

bool stream_flags_parse(struct cli *c, Sluice__StreamUpdate *m, struct stream_topic_options *topic)
{
    if (!stream_topic_parse_retention(c, topic)) {
        return false;
    }
    sluice__stream_update__init(m);
    m->name = (char *)(uintptr_t)c->words[0];
    m->retention_hours = topic->retention_hours;
    m->topic = &topic->settings;
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        uint64_t value;
        if (!is_given(c, o) || o->type == STREAM_OPTION_RETENTION) {
            continue;
        }
        if (!parse_value(c, o, &value)) {
            return false;
        }
        if (o->on_demand_only && value != 0 && c->command == &cli_stream_create &&
            m->mode != SLUICE__STREAM_UPDATE__MODE__ON_DEMAND) { /* its row comes first */
            cli_usage(c, "--%s requires --mode on-demand", o->flag);
            return false;
        }
        if (o->config != NULL) {
            stream_topic_add_config(topic, o, value);
        } else {
            stream_option_set(o, m, value);
        }
    }
    m->topic = topic->topic =
        sluice__topic_settings__get_packed_size(m->topic) > 0 ? m->topic : NULL;
    return true;
}

/* ---- requests ---- */

/* Replies report the feature level from level 15 on. Older options have other signs. */
static int confirm_option(const struct stream_option *o, const Sluice__StreamReply *reply)
{
    return o->level >= FEATURE_LEVEL_SCALING_LIMITS && reply->feature_level < o->level
               ? cli_error("the cluster ignored --%s: upgrade all nodes", o->flag)
               : CLI_DONE;
}

int stream_flags_confirm(const Sluice__StreamUpdate *m, const Sluice__StreamReply *reply)
{
    int status = CLI_DONE;
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        uint64_t value;
        if (stream_option_get(o, m, &value) && confirm_option(o, reply) != CLI_DONE) {
            status = CLI_FAILED;
        }
    }
    return status;
}

/* Each option has a request of its own, so that the refusal of one does not affect the others. */
int stream_flags_complete_creation(struct cli *c, const Sluice__StreamUpdate *m)
{
    int result = CLI_DONE;
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        uint64_t value;
        if (!o->after_creation || !stream_option_get(o, m, &value) || value == 0) {
            continue;
        }
        Sluice__StreamUpdate one = SLUICE__STREAM_UPDATE__INIT;
        Sluice__StreamReply *reply = NULL;
        one.name = m->name;
        one.force = true; /* a new stream has no keys that could move */
        stream_option_set(o, &one, value);
        int status = cli_request(c, FRAME_STREAM_UPDATE, &one.base, NULL, &reply);
        status = status == CLI_DONE ? confirm_option(o, reply) : status;
        cli_free(reply);
        if (status != CLI_DONE) {
            cli_error("stream '%s' was created; set --%s with 'sluice stream update'", m->name,
                      o->flag);
            result = status;
        }
    }
    return result;
}

/* ---- output ---- */

void stream_flags_print(const Sluice__StreamInfo *s)
{
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        if (o->unit != NULL && stream_option_of(o, s) != 0) {
            char text[STREAM_OPTION_TEXT_MAX];
            printf("%-12s%s %s\n", o->label, stream_option_format(o, stream_option_of(o, s), text),
                   o->unit);
        }
    }
}

void stream_flags_add_json(json_t *to, const Sluice__StreamInfo *s)
{
    const struct stream_option *o;
    for (size_t i = 0; (o = stream_option_at(i)) != NULL; i++) {
        uint64_t value = stream_option_of(o, s);
        if (o->unit == NULL || o->field == NULL) {
            continue; /* a `config` is in "topic_settings" */
        }
        if (o->type == STREAM_OPTION_CHOICE) {
            char text[STREAM_OPTION_TEXT_MAX];
            const char *name = value != 0 ? stream_option_format(o, value, text) : o->initial;
            json_object_set_new(to, o->field, json_string(name));
        } else {
            json_object_set_new(to, o->field,
                                value != 0 ? json_integer((json_int_t)value) : json_null());
        }
    }
}
