/* Matches topic names with PCRE2, which accepts the RE2 syntax that Kafka specifies. PCRE2 can
 * backtrack, so a callout before each step counts the work for all topics together. */
#include "server/kafka/groups/topic_regex.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "proto/util/err.h"

enum { REGEX_BYTES_MAX = 4096, GROUPS_MAX = 128, STEPS_MAX = 1000000, HEAP_MAX_KIB = 4096 };

static int count_step(pcre2_callout_block *block, void *steps)
{
    (void)block;
    return ++*(size_t *)steps > STEPS_MAX ? PCRE2_ERROR_CALLOUT : 0;
}

/* Permissions come first, so that exceeding the limit reveals nothing about other topics. */
static bool is_candidate(const struct kafka_groups *t, struct kafka_group_op *op,
                         const struct map_stream *s)
{
    return strcmp(s->account, t->account) == 0 && kafka_groups_topic(t, s->name) != NULL &&
           op->allows(op, KAFKA_CHECK_LISTED_TOPIC, s->name);
}

/* Returns false if matching exceeds a limit. */
static bool match_topics(const struct kafka_groups *t, struct kafka_group_op *op,
                         const pcre2_code *code, struct kafka_topic_names *matched)
{
    size_t steps = 0;
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    pcre2_match_context *limits = pcre2_match_context_create(NULL);
    bool ok = data != NULL && limits != NULL;
    if (ok) {
        pcre2_set_callout(limits, count_step, &steps);
        pcre2_set_match_limit(limits, STEPS_MAX);
        pcre2_set_heap_limit(limits, HEAP_MAX_KIB);
    }
    matched->n = 0;
    matched->names = kafka_array_new(&op->arena, NULL, sizeof *matched->names, t->map->n_streams);
    for (unsigned i = 0; ok && i < t->map->n_streams; i++) {
        const struct map_stream *s = &t->map->streams[i];
        if (!is_candidate(t, op, s)) {
            continue;
        }
        int result = pcre2_match(code, (PCRE2_SPTR)s->name, strlen(s->name), 0, 0, data, limits);
        if (result >= 0) {
            matched->names[matched->n++] = s->name;
        }
        ok = result >= PCRE2_ERROR_NOMATCH;
    }
    kafka_topic_names_sort(matched);
    pcre2_match_context_free(limits);
    pcre2_match_data_free(data);
    return ok;
}

const char *kafka_topic_regex_match(const struct kafka_groups *t, struct kafka_group_op *op,
                                    const char *regex, struct kafka_topic_names *matched)
{
    if (strlen(regex) > REGEX_BYTES_MAX) {
        return "the regular expression is longer than 4096 bytes";
    }
    int error;
    PCRE2_SIZE offset;
    /* Automatic possessive quantifiers would ignore that the match must reach the name's end. */
    uint32_t options = PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_AUTO_CALLOUT | PCRE2_NEVER_UTF |
                       PCRE2_NO_AUTO_CAPTURE | PCRE2_NO_AUTO_POSSESS;
    pcre2_code *code =
        pcre2_compile((PCRE2_SPTR)regex, PCRE2_ZERO_TERMINATED, options, &error, &offset, NULL);
    if (code == NULL) {
        PCRE2_UCHAR reason[ERR_MAX];
        pcre2_get_error_message(error, reason, sizeof reason);
        char *message = kafka_array_new(&op->arena, NULL, 1, ERR_MAX);
        err_set(message, "invalid regular expression at offset %zu: %s", offset, (char *)reason);
        return message;
    }
    uint32_t groups = 0; /* each one makes every step slower */
    pcre2_pattern_info(code, PCRE2_INFO_CAPTURECOUNT, &groups);
    bool ok = groups <= GROUPS_MAX && match_topics(t, op, code, matched);
    pcre2_code_free(code);
    return ok ? NULL : "the regular expression takes too many steps to match: simplify it";
}
