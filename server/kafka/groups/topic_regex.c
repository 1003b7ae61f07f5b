/* Matches topic names with PCRE2, which accepts the RE2 syntax that Kafka specifies.
 *
 * Backtracking can take exponential time where RE2 takes linear time. A name that needs many steps
 * is therefore matched by PCRE2's DFA, which lacks only features that RE2 lacks too. A name that
 * neither can decide is skipped and reported. A callout before each step counts the work. */
#include "server/kafka/groups/topic_regex.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "proto/util/err.h"
#include "proto/util/lower_bound.h"
#include "server/kafka/groups/shares.h"

enum {
    REGEX_BYTES_MAX = 4096,
    GROUPS_MAX = 128,
    HEAP_MAX_KIB = 4096,
    QUICK_STEPS = 5000,
    DFA_STEPS = 200000,
    DFA_STEP_COST = 4,
    DFA_WORKSPACE = 4096,
    STEPS_MAX = 1000000 /* for one name; no further name is started after as many in total */
};

enum kafka_regex_result { REGEX_DIFFERS, REGEX_MATCHES, REGEX_UNDECIDED };

struct kafka_matcher {
    pcre2_code *code;
    pcre2_match_data *data;
    pcre2_match_context *limits;
    bool is_ordered; /* the result may depend on the order of backtracking */
    size_t steps_left, steps_used;
};

static int count_step(pcre2_callout_block *block, void *arg)
{
    (void)block;
    struct kafka_matcher *m = arg;
    if (m->steps_left == 0) {
        return PCRE2_ERROR_CALLOUT;
    }
    m->steps_left--;
    return 0;
}

static enum kafka_regex_result match_by_backtracking(struct kafka_matcher *m, const char *name,
                                                     size_t steps)
{
    m->steps_left = steps;
    int result = pcre2_match(m->code, (PCRE2_SPTR)name, strlen(name), 0, 0, m->data, m->limits);
    m->steps_used += steps - m->steps_left;
    if (result < PCRE2_ERROR_NOMATCH) {
        return REGEX_UNDECIDED;
    }
    return result >= 0 ? REGEX_MATCHES : REGEX_DIFFERS;
}

static enum kafka_regex_result match_by_dfa(struct kafka_matcher *m, const char *name)
{
    int workspace[DFA_WORKSPACE];
    size_t len = strlen(name);
    m->steps_left = DFA_STEPS;
    int result = pcre2_dfa_match(m->code, (PCRE2_SPTR)name, len, 0, 0, m->data, m->limits,
                                 workspace, DFA_WORKSPACE);
    m->steps_used += (DFA_STEPS - m->steps_left) * DFA_STEP_COST;
    if (result < PCRE2_ERROR_NOMATCH) {
        return REGEX_UNDECIDED;
    }
    /* The longest match comes first, and may end early despite PCRE2_ENDANCHORED. */
    return result >= 0 && pcre2_get_ovector_pointer(m->data)[1] == len ? REGEX_MATCHES
                                                                       : REGEX_DIFFERS;
}

static enum kafka_regex_result match_name(struct kafka_matcher *m, const char *name)
{
    enum kafka_regex_result result =
        match_by_backtracking(m, name, m->is_ordered ? STEPS_MAX : QUICK_STEPS);
    if (result == REGEX_UNDECIDED) {
        result = match_by_dfa(m, name);
    }
    if (result == REGEX_UNDECIDED && !m->is_ordered) {
        result = match_by_backtracking(m, name, STEPS_MAX);
    }
    return result;
}

/* Returns true if the expression may have an atomic group, a possessive quantifier or a verb. */
static bool may_be_ordered(const char *regex)
{
    static const char *const marks[] = {"(?>", "(*", "++", "*+", "?+", "}+"};
    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        if (strstr(regex, marks[i]) != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_listed(const struct kafka_topic_names *list, const char *name)
{
    size_t index = LOWER_BOUND(i, list->n, strcmp(list->names[i], name) < 0);
    return index < list->n && strcmp(list->names[index], name) == 0;
}

static bool is_candidate(const struct kafka_groups *t, struct kafka_group_op *op,
                         const struct map_stream *s)
{
    return strcmp(s->account, t->account) == 0 && kafka_groups_topic(t, s->name) != NULL &&
           op->allows(op, KAFKA_CHECK_LISTED_TOPIC, s->name);
}

static void scan_topics(const struct kafka_group *g, struct kafka_group_op *op,
                        struct kafka_matcher *m, struct kafka_regex_scan *scan)
{
    const struct cluster_map *map = g->table->map;
    const char **names = kafka_array_new(&op->arena, NULL, sizeof *names, map->n_streams);
    size_t n = 0;
    const size_t steps_max = kafka_groups_admit_pattern(g->table) ? STEPS_MAX : 0;
    scan->next = NULL;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (!is_candidate(g->table, op, s)) {
            continue;
        }
        bool is_done = scan->from != NULL && strcmp(s->name, scan->from) < 0;
        if (scan->next == NULL && !is_done && m->steps_used >= steps_max) {
            scan->next = s->name;
        }
        names[n] = s->name;
        if (scan->next != NULL || is_done) {
            n += is_listed(&scan->previous, s->name);
            continue;
        }
        enum kafka_regex_result result = match_name(m, s->name);
        if (result == REGEX_UNDECIDED) {
            kafka_group_report(g, KAFKA_EVENT_UNDECIDED, s->name);
        }
        n += result == REGEX_MATCHES;
    }
    kafka_groups_count_pattern(g->table, m->steps_used);
    scan->matched = (struct kafka_topic_names){names, n};
    kafka_topic_names_sort(&scan->matched);
}

static const char *compile_regex(struct kafka_group_op *op, const char *regex, pcre2_code **code)
{
    if (strlen(regex) > REGEX_BYTES_MAX) {
        return "the regular expression is longer than 4096 bytes";
    }
    int error;
    PCRE2_SIZE offset;
    /* Automatic possessive quantifiers would ignore that the match must reach the name's end. */
    uint32_t options = PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_AUTO_CALLOUT | PCRE2_NEVER_UTF |
                       PCRE2_NO_AUTO_CAPTURE | PCRE2_NO_AUTO_POSSESS;
    *code = pcre2_compile((PCRE2_SPTR)regex, PCRE2_ZERO_TERMINATED, options, &error, &offset, NULL);
    if (*code == NULL) {
        PCRE2_UCHAR reason[ERR_MAX];
        pcre2_get_error_message(error, reason, sizeof reason);
        char *message = kafka_array_new(&op->arena, NULL, 1, ERR_MAX);
        err_set(message, "invalid regular expression at offset %zu: %s", offset, (char *)reason);
        return message;
    }
    uint32_t groups = 0; /* each one makes every step slower */
    pcre2_pattern_info(*code, PCRE2_INFO_CAPTURECOUNT, &groups);
    return groups > GROUPS_MAX ? "the regular expression has more than 128 named groups" : NULL;
}

/* Returns NULL, or a message about the expression. The matcher must be closed in both cases. */
static const char *open_matcher(struct kafka_matcher *m, struct kafka_group_op *op,
                                const char *regex)
{
    *m = (struct kafka_matcher){.is_ordered = may_be_ordered(regex)};
    const char *message = compile_regex(op, regex, &m->code);
    if (message == NULL) {
        m->data = pcre2_match_data_create(1, NULL);
        m->limits = pcre2_match_context_create(NULL);
        sluice_assert(m->data != NULL && m->limits != NULL); /* like xmalloc() */
        pcre2_set_callout(m->limits, count_step, m);
        pcre2_set_match_limit(m->limits, STEPS_MAX);
        pcre2_set_heap_limit(m->limits, HEAP_MAX_KIB);
    }
    return message;
}

static void close_matcher(struct kafka_matcher *m)
{
    pcre2_match_context_free(m->limits);
    pcre2_match_data_free(m->data);
    pcre2_code_free(m->code);
}

const char *kafka_topic_regex_scan(const struct kafka_group *g, struct kafka_group_op *op,
                                   struct kafka_regex_scan *scan)
{
    struct kafka_matcher m;
    const char *message = open_matcher(&m, op, scan->regex);
    if (message == NULL) {
        scan_topics(g, op, &m, scan);
    }
    close_matcher(&m);
    return message;
}

bool kafka_regex_filter(struct kafka_group_op *op, const char *regex,
                        struct kafka_topic_names *list, size_t steps_max, size_t *steps)
{
    struct kafka_matcher m;
    bool ok = open_matcher(&m, op, regex) == NULL;
    size_t n = 0;
    for (size_t i = 0; i < list->n && ok; i++) {
        enum kafka_regex_result result = match_name(&m, list->names[i]);
        ok = result != REGEX_UNDECIDED && m.steps_used <= steps_max;
        list->names[n] = list->names[i];
        n += result == REGEX_MATCHES;
    }
    list->n = n;
    *steps += m.steps_used;
    close_matcher(&m);
    return ok;
}
