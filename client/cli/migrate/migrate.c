/* See migrate.h. This file selects the topics. */
#include "client/cli/migrate/migrate.h"

#include <fnmatch.h>

#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { FIRST_QUERY_ATTEMPTS = 3, RETRY_MS = 1000, TIMEOUT_S = 60, TIMEOUT_MAX_S = 86400 };

bool migrate_matches(const struct cli *c, const char *option, const char *name)
{
    const char *pattern;
    for (unsigned at = 0; (pattern = cli_each_value(c, option, &at)) != NULL;) {
        if (strcmp(pattern, name) == 0 || fnmatch(pattern, name, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* Internal topics match only a pattern that also begins with two underscores. */
static int match_topic(const char *name, const char *pattern)
{
    return str_has_prefix(name, "__") && !str_has_prefix(pattern, "__") ? FNM_NOMATCH
                                                                        : fnmatch(pattern, name, 0);
}

bool migrate_is_selected(const struct cli *c, const char *name)
{
    bool selected = cli_value(c, "topic") == NULL && match_topic(name, "*") == 0;
    const char *pattern;
    for (unsigned at = 0; !selected && (pattern = cli_each_value(c, "topic", &at)) != NULL;) {
        selected = match_topic(name, pattern) == 0;
    }
    return selected && !migrate_matches(c, "exclude", name);
}

static int compare_topics(const void *a, const void *b)
{
    return strcmp((*(struct source_topic *const *)a)->name,
                  (*(struct source_topic *const *)b)->name);
}

bool migrate_refresh(struct migration *m, char err[ERR_MAX])
{
    json_t *names = source_list_topics(&m->source, err);
    if (names == NULL) {
        return false;
    }
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (migrate_is_selected(m->cli, name) && !ARRAY_HAS(m->topics, m->n_topics, ->name, name)) {
            struct migrate_topic *t = xcalloc(1, sizeof *t);
            t->source.name = xstrdup(name);
            ARRAY_GROW(m->topics, m->n_topics, m->capacity, 16);
            m->topics[m->n_topics++] = &t->source;
        }
    }
    json_decref(names);
    return source_describe(&m->source, m->topics, m->n_topics, err) &&
           source_query_settings(&m->source, m->topics, m->n_topics, err) &&
           source_query_ranges(&m->source, m->topics, m->n_topics, SOURCE_ALL_PARTITIONS, err);
}

static int select_topics(struct migration *m)
{
    char err[ERR_MAX];
    for (unsigned attempt = 1; !migrate_refresh(m, err); attempt++) {
        if (attempt == FIRST_QUERY_ATTEMPTS) {
            return cli_error("%s", err);
        }
        cli_sleep(m->cli, RETRY_MS);
    }
    const char *pattern;
    for (unsigned at = 0; (pattern = cli_each_value(m->cli, "topic", &at)) != NULL;) {
        if (!ARRAY_HAS_BY(match_topic, m->topics, m->n_topics, ->name, pattern)) {
            return cli_error("--topic: '%s' selects no topic that the Kafka user can see. Each "
                             "--topic has one name, with * and ? as wildcards",
                             pattern);
        }
    }
    if (m->n_topics == 0) {
        return cli_error("the source has no selected topic that the Kafka user can see");
    }
    qsort(m->topics, m->n_topics, sizeof *m->topics, compare_topics);
    return CLI_DONE;
}

int migrate_run(struct cli *c, int (*run)(struct migration *m))
{
    if (cli_value(c, "source") == NULL && cli_value(c, "source-config") == NULL) {
        return cli_usage(c, "specify --source or --source-config");
    }
    uint64_t timeout_s = 0;
    if (cli_has(c, "timeout") &&
        !cli_duration_in(c, "timeout", 1000, TIMEOUT_S, 1, TIMEOUT_MAX_S, &timeout_s)) {
        return CLI_USAGE;
    }
    struct migration m = {.cli = c};
    int status = cli_open(c) ? source_open(&m.source, c, "source") : CLI_FAILED;
    status = status == CLI_DONE ? select_topics(&m) : status;
    if (status == CLI_DONE) {
        m.deadline_ms = migrate_now_ms(&m) + timeout_s * 1000;
        status = run(&m);
    }
    source_close(&m.source);
    for (size_t i = 0; i < m.n_topics; i++) {
        struct migrate_topic *t = migrate_topic_at(&m, i);
        cli_free(t->description);
        json_decref(t->source.settings);
        free(t->source.ranges);
        free(t->source.name);
        free(t);
    }
    free(m.topics);
    return status;
}

bool migrate_is_compacted(const struct migrate_topic *t)
{
    const char *policy = json_string_value(json_object_get(t->source.settings, "cleanup.policy"));
    return policy != NULL && strstr(policy, "compact") != NULL;
}

uint64_t migrate_get_number(const struct migrate_topic *t, const char *name, uint64_t otherwise)
{
    const char *text = json_string_value(json_object_get(t->source.settings, name));
    uint64_t number;
    return text != NULL && cli_parse_number(text, &number) ? number : otherwise;
}

uint64_t migrate_get_limit(const struct migrate_topic *t, const char *name)
{
    const char *policy = json_string_value(json_object_get(t->source.settings, "cleanup.policy"));
    bool deletes = policy != NULL && strstr(policy, "delete") != NULL;
    return deletes ? migrate_get_number(t, name, UINT64_MAX) : UINT64_MAX;
}

uint64_t migrate_sum_ends(const struct migrate_topic *t)
{
    uint64_t sum = 0;
    for (uint32_t p = 0; p < t->source.n_partitions; p++) {
        sum += t->source.ranges[p].end;
    }
    return sum;
}

uint64_t migrate_now_ms(const struct migration *m)
{
    return env_clock_ns(m->cli->env) / 1000000;
}

int migrate_report(const struct migrate_topic *t, int64_t partition, const char *format, ...)
{
    struct strbuf line = {0};
    strbuf_printf(&line, "topic '%s'", t->source.name);
    if (partition != SOURCE_ALL_PARTITIONS) {
        strbuf_printf(&line, ", partition %" PRId64, partition);
    }
    strbuf_puts(&line, ": ");
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&line, format, args);
    va_end(args);
    utf8_tame(line.data, line.len, "");
    cli_error("%s", line.data);
    strbuf_free(&line);
    return CLI_FAILED;
}
