#include "client/agent/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/err.h"

/* Limits for one match. An access log line takes about 500 steps; a million take a few ms. */
enum { STEPS_MAX = 1000000, HEAP_MAX_KIB = 4096 };

struct pattern {
    pcre2_code *code;
    pcre2_match_data *match;
    pcre2_match_context *limits;
    unsigned groups;
};

struct pattern *pattern_open(const char *text, enum pattern_anchor where, char err[ERR_MAX])
{
    const uint32_t options[] = {[PATTERN_ANYWHERE] = 0,
                                [PATTERN_AT_START] = PCRE2_ANCHORED,
                                [PATTERN_WHOLE] = PCRE2_ANCHORED | PCRE2_ENDANCHORED};
    int error;
    size_t at;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)text, strlen(text),
                                     options[where] | PCRE2_UTF | PCRE2_MATCH_INVALID_UTF |
                                         PCRE2_NEVER_BACKSLASH_C,
                                     &error, &at, NULL);
    if (code == NULL) {
        char message[120];
        pcre2_get_error_message(error, (PCRE2_UCHAR *)message, sizeof message);
        err_set(err, "%s, at character %zu", message, at + 1);
        return NULL;
    }
    struct pattern *p = xcalloc(1, sizeof *p);
    p->code = code;
    p->match = pcre2_match_data_create_from_pattern(code, NULL);
    p->limits = pcre2_match_context_create(NULL);
    if (p->match == NULL || p->limits == NULL) {
        memory_exhausted(NULL, sizeof *p);
    }
    pcre2_set_match_limit(p->limits, STEPS_MAX);
    pcre2_set_heap_limit(p->limits, HEAP_MAX_KIB);
    pcre2_pattern_info(code, PCRE2_INFO_CAPTURECOUNT, &p->groups);
    return p;
}

void pattern_close(struct pattern *p)
{
    if (p != NULL) {
        pcre2_match_context_free(p->limits);
        pcre2_match_data_free(p->match);
        pcre2_code_free(p->code);
        free(p);
    }
}

unsigned pattern_groups(const struct pattern *p)
{
    return p->groups;
}

int pattern_match(struct pattern *p, const char *text, size_t n)
{
    int found = pcre2_match(p->code, (PCRE2_SPTR)(n > 0 ? text : ""), n, 0, 0, p->match, p->limits);
    return found > 0 ? 1 : found == PCRE2_ERROR_NOMATCH ? 0 : -1;
}

bool pattern_group(const struct pattern *p, unsigned i, size_t *from, size_t *n)
{
    const size_t *ends = pcre2_get_ovector_pointer(p->match);
    if (i >= pcre2_get_ovector_count(p->match) || ends[2 * i] == PCRE2_UNSET) {
        return false;
    }
    *from = ends[2 * i];
    *n = ends[2 * i + 1] - ends[2 * i];
    return true;
}
