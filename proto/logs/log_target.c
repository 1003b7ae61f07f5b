/* log_target.c: see log_target.h. */
#include "proto/logs/log_target.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

static const char *get_string(const json_t *object, const char *key, const char *otherwise)
{
    const char *value = json_string_value(json_object_get(object, key));
    return value != NULL ? value : otherwise;
}

void log_target_of_function(const char *name, const Sluice__Function *f, struct log_target *out)
{
    json_t *all = json_loadb((const char *)f->aws.data, f->aws.len, 0, NULL);
    const json_t *config = json_object_get(all, "LoggingConfig");
    const char *group = get_string(config, "LogGroup", "");
    *out = (struct log_target){.json = strcmp(get_string(config, "LogFormat", ""), "JSON") == 0};
    snprintf(out->group, sizeof out->group, "/aws/lambda/%s", name);
    out->custom_group = log_group_name_ok(group) && strcmp(group, out->group) != 0;
    if (out->custom_group) {
        snprintf(out->group, sizeof out->group, "%s", group);
    }
    snprintf(out->application_level, sizeof out->application_level, "%s",
             get_string(config, "ApplicationLogLevel", "INFO"));
    snprintf(out->system_level, sizeof out->system_level, "%s",
             get_string(config, "SystemLogLevel", "INFO"));
    json_decref(all);
}

bool log_target_of_delivery(const Sluice__Delivery *d, struct log_target *out)
{
    if (d->channel != NULL && d->channel->logging) {
        *out = (struct log_target){0};
        snprintf(out->group, sizeof out->group, "%s", d->channel->log_group);
        snprintf(out->stream, sizeof out->stream, "%s", d->channel->log_stream);
        return log_group_name_ok(out->group) && log_stream_name_ok(out->stream);
    }
    json_t *all = json_loadb((const char *)d->aws.data, d->aws.len, 0, NULL);
    const json_t *options = NULL;
    for (void *i = json_object_iter(all); i != NULL && options == NULL;
         i = json_object_iter_next(all, i)) {
        options = json_object_get(json_object_iter_value(i), "CloudWatchLoggingOptions");
    }
    *out = (struct log_target){0};
    snprintf(out->group, sizeof out->group, "%s", get_string(options, "LogGroupName", ""));
    snprintf(out->stream, sizeof out->stream, "%s", get_string(options, "LogStreamName", ""));
    bool enabled = json_is_true(json_object_get(options, "Enabled"));
    json_decref(all);
    return enabled && log_group_name_ok(out->group) && log_stream_name_ok(out->stream);
}
