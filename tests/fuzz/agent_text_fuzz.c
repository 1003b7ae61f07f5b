/* What the agent reads of users: configurations, logs in any encoding, columns, checkpoints. First byte: which. */
#include "fuzz.h"

#include "client/agent/checkpoint.h"
#include "client/agent/convert.h"
#include "client/agent/csv.h"
#include "client/agent/cut.h"
#include "client/agent/settings.h"
#include "client/agent/text.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

static void configuration(const char *p, size_t n)
{
    struct agent_settings s;
    struct notes notes = {0};
    char *why;
    int code = settings_read(&s, "fuzz", p, n, &notes, &why);
    sluice_assert(code == 0 ? s.n_flows > 0
                            : why != NULL && why[0] != '\0'); /* every refusal says why */
    free(why);
    notes_free(&notes);
    settings_free(&s);
}

/* All bytes are in one record or another, and its text is UTF-8. */
static void log_file(enum encoding_kind kind, const char *p, size_t n)
{
    char why[ERR_MAX];
    struct cutter c = {.encoding = kind,
                       .start = n % 2 == 0 ? pattern_open("[a-z]", PATTERN_AT_START, why) : NULL};
    struct strbuf t = {0};
    while (n > 0) {
        struct cut cut = cut_record(&c, p, n, true);
        sluice_assert(cut.raw > 0 && cut.raw <= n && cut.text <= cut.raw);
        strbuf_truncate(&t, 0);
        cut_text(&c, p, cut.text, &t);
        sluice_assert(utf8_valid(t.data, t.len));
        p += cut.raw;
        n -= cut.raw;
    }
    strbuf_free(&t);
    pattern_close(c.start);
}

/* What a step makes of a line is JSON. */
static void line(const char *p, size_t n)
{
    static const char *const options[] = {
        "[{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\"]}]",
        "[{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\"],\"delimiter\":\"[;,] "
        "*\"}]",
        "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"COMMONAPACHELOG\"},{\"optionName\":"
        "\"ADDSOURCE\"}]",
        "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"RFC5424SYSLOG\"}]",
        "[{\"optionName\":\"SINGLELINE\"},{\"optionName\":\"TOJSON\"},{\"optionName\":"
        "\"ADDSOURCE\"}]"};
    struct convert_error e;
    struct strbuf t = {0};
    text_add_utf8(&t, p, n);
    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        json_t *list = json_loads(options[i], 0, NULL);
        struct convert *c = convert_open(list, "host", &e);
        const char *made;
        size_t made_n;
        if (convert_text(c, "/file", t.data, t.len, &made, &made_n) == CONVERT_DONE) {
            json_t *json = json_loadb(made, made_n, JSON_ALLOW_NUL, NULL);
            sluice_assert(json != NULL);
            json_decref(json);
        }
        convert_close(c);
        json_decref(list);
    }
    strbuf_free(&t);
}

static void checkpoints(const char *p, size_t n)
{
    char *patterns[] = {(char *)"/a*"}, why[ERR_MAX];
    const struct flow_settings s = {.patterns = patterns, .n_patterns = 1, .stream = (char *)"s"};
    struct flow f;
    flow_open(&f, &s);
    checkpoint_take(&f, 1, p, n, 1, why);
    flow_close(&f);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    char *copy = (char *)fuzz_copy(data + 1, size - 1);
    switch (data[0] % 9) {
    case 0:
        configuration(copy, size - 1);
        break;
    case 1:
        line(copy, size - 1);
        break;
    case 2:
        checkpoints(copy, size - 1);
        break;
    default:
        log_file((enum encoding_kind)(data[0] % 9 - 3), copy, size - 1);
        break;
    }
    free(copy);
    return 0;
}
