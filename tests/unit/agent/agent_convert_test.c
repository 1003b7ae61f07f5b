/* Tests how the agent splits a file into records and applies the processing options in order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/agent/convert.h"
#include "client/agent/record_split.h"
#include "proto/base.h"
#include "proto/util/err.h"

/* Applies the JSON list of processing options to `text`. Returns the output, "(dropped)" or
 * the configuration error, in a static buffer. */
static const char *apply_options(const char *options, const char *text)
{
    static char out[4096];
    const char *p;
    size_t n;
    struct convert_error e;
    json_t *list = json_loads(options, 0, NULL);
    assert_non_null(list);
    struct convert *c = convert_open(list, "web-1", &e);
    if (c == NULL) {
        snprintf(out, sizeof out, "option %zu, %s: %s", e.option, e.name != NULL ? e.name : "-",
                 e.err);
    } else {
        enum convert_result done = convert_text(
            c, &(struct record_origin){.path = "/var/log/a.log"}, text, strlen(text), &p, &n);
        snprintf(out, sizeof out, "%.*s", done != CONVERT_DROPPED ? (int)n : 99,
                 done != CONVERT_DROPPED ? n > 0 ? p : "" : "(dropped)");
    }
    convert_close(c);
    json_decref(list);
    return out;
}

static void assert_converts(const char *options, const char *text, const char *expected)
{
    assert_string_equal(apply_options(options, text), expected);
}

/* Escapes of Java's patterns, as in configurations of the Kinesis Agent. */
static void test_java_patterns(void **state)
{
    (void)state;
    static const struct {
        const char *pattern, *text;
        int match;
    } cases[] = {{"\\p{Alpha}+ \\p{Digit}+\\p{Punct}", "abc 12!", 1},
                 {"[\\p{XDigit}-]+\\P{Digit}", "0a-Fx", 1},
                 {"[^]\\p{Upper}]+", "aB", 0},
                 {"[[:digit:]\\p{Lower}]+", "a1", 1},
                 {"\\u00fc\\ud83d\\ude00\\p{IsLatin}", "\303\274\360\237\230\200x", 1},
                 {"\\\\u0041\\Q\\u0041\\E", "\\u0041\\u0041", 1}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char err[ERR_MAX];
        struct pattern *p = pattern_open(cases[i].pattern, PATTERN_WHOLE, err);
        assert_non_null(p);
        assert_int_equal(pattern_match(p, cases[i].text, strlen(cases[i].text)), cases[i].match);
        pattern_close(p);
    }
}

static void test_large_numbers_are_kept(void **state)
{
    (void)state;
    assert_converts("[{\"optionName\":\"TOJSON\"},{\"optionName\":\"ADDCONTAINER\"}]",
                    "{\"id\":18446744073709551615}",
                    "{\"container\":{},\"id\":18446744073709551615}");
}

static void test_single_line(void **state)
{
    (void)state;
    assert_converts("[{\"optionName\":\"SINGLELINE\"}]", "  {\n    \"a\": 1,\n\t\"b\": 2 \r\n}  ",
                    "{\"a\": 1,\"b\": 2}");
    assert_converts("[{\"optionName\":\"SINGLELINE\",\"parseOptions\":[\"NO_TRIM\"]}]", " a \n b ",
                    " a  b ");
    assert_converts("[{\"optionName\":\"SINGLELINE\",\"parseOptions\":[\"ESCAPE_NEW_LINE\"]}]",
                    "a\n b", "a\\\\nb");
    assert_converts("[{\"optionName\":\"SINGLELINE\"}]", "", "");
}

#define CSV(more) \
    "[{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\",\"c\"]" more "}]"
static void test_csv(void **state)
{
    (void)state;
    assert_converts(CSV(""), "1,two,x y", "{\"a\":\"1\",\"b\":\"two\",\"c\":\"x y\"}");
    assert_converts(CSV(",\"delimiter\":\"\\\\001\""), "1\0012",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":null}");
    assert_converts(CSV(",\"delimiter\":\"\\\\u0001\""), "1\0012",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":null}");
    assert_converts(CSV(""), "1,,3", "{\"a\":\"1\",\"b\":\"\",\"c\":\"3\"}");
    assert_converts(CSV(""), ",,", "(dropped)");
    assert_converts(CSV(""), "1", "{\"a\":\"1\",\"b\":null,\"c\":null}");
    assert_converts(CSV(""), "1,2,3,4,5",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\",\"unparsed\":\"4,5\"}");
    assert_converts(CSV(""), "\"a, b\",\"say \"\"x\"\"\",\"\"",
                    "{\"a\":\"a, b\",\"b\":\"say \\\"x\\\"\",\"c\":\"\"}");
    assert_converts(CSV(""), "\"a\"b,5\" pipe,\"open",
                    "{\"a\":\"\\\"a\\\"b\",\"b\":\"5\\\" pipe\",\"c\":\"\\\"open\"}");
    assert_converts(CSV(",\"delimiter\":\"\\\\t\""), "1\t2\t3",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts(CSV(",\"delimiter\":\"\\t\""), "1\t2\t3",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts(CSV(",\"delimiter\":\"|\""), "1|2|3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts(CSV(",\"delimiter\":\"\\\\|\""), "1|2|3",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts(CSV(",\"delimiter\":\"; *\""), "1;  2;3",
                    "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts(CSV(",\"delimiter\":\"(\""), "1(2(3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    assert_converts("[{\"optionName\":\"CSVTOJSON\"}]", "",
                    "option 0, -: CSVTOJSON needs customFieldNames, a name for each column");
}

#define LOG(format) "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"" format "\"}]"
static void test_log_formats(void **state)
{
    (void)state;
    static const char common[] =
        "64.242.88.10 - frank [07/Mar/2004:16:10:02 -0800] \"GET /a?q=\\\"x\\\" HTTP/1.1\" 200 -";
    assert_converts(
        LOG("COMMONAPACHELOG"), common,
        "{\"host\":\"64.242.88.10\",\"ident\":null,\"authuser\":\"frank\",\"datetime\":\"07/Mar/"
        "2004:16:10:02 -0800\","
        "\"request\":\"GET /a?q=\\\\\\\"x\\\\\\\" HTTP/1.1\",\"response\":\"200\",\"bytes\":null}");
    assert_converts(
        LOG("COMBINEDAPACHELOG"),
        "::1 - - [07/Mar/2004:16:10:02 +0000] \"GET / HTTP/1.1\" 304 0 \"-\" \"Mozilla/5.0 (X11)\"",
        "{\"host\":\"::1\",\"ident\":null,\"authuser\":null,\"datetime\":\"07/Mar/2004:16:10:02 "
        "+0000\","
        "\"request\":\"GET / "
        "HTTP/1.1\",\"response\":\"304\",\"bytes\":\"0\",\"referer\":null,\"agent\":\"Mozilla/5.0 "
        "(X11)\"}");
    assert_converts(
        LOG("APACHEERRORLOG"),
        "[Fri Sep 09 10:42:29.902022 2011] [core:error] [pid 35708:tid 4328636416] [client "
        "72.15.99.187:443] File does not exist",
        "{\"timestamp\":\"Fri Sep 09 10:42:29.902022 "
        "2011\",\"module\":\"core\",\"severity\":\"error\",\"processid\":\"35708\","
        "\"threadid\":\"4328636416\",\"client\":\"72.15.99.187:443\",\"message\":\"File does not "
        "exist\"}");
    assert_converts(LOG("APACHEERRORLOG"),
                    "[Fri Sep 09 10:42:29 2011] [mpm_event:notice] [pid 1] resuming",
                    "{\"timestamp\":\"Fri Sep 09 10:42:29 "
                    "2011\",\"module\":\"mpm_event\",\"severity\":\"notice\",\"processid\":\"1\","
                    "\"threadid\":null,\"client\":null,\"message\":\"resuming\"}");
    assert_converts(
        LOG("SYSLOG"), "Oct  1 22:14:15 mymachine su[230]: 'su root' failed for lonvick: no",
        "{\"timestamp\":\"Oct  1 "
        "22:14:15\",\"hostname\":\"mymachine\",\"program\":\"su\",\"processid\":\"230\","
        "\"message\":\"'su root' failed for lonvick: no\"}");
    assert_converts(LOG("SYSLOG"), "<34>Oct 11 22:14:15 h postfix/smtpd: x",
                    "{\"timestamp\":\"Oct 11 "
                    "22:14:15\",\"hostname\":\"h\",\"program\":\"postfix/"
                    "smtpd\",\"processid\":null,\"message\":\"x\",\"unparsed\":\"<34>\"}");
    assert_converts(
        LOG("RFC3339SYSLOG"), "2026-12-23T02:17:37.038+01:00 h kernel: up",
        "{\"timestamp\":\"2026-12-23T02:17:37.038+01:00\",\"hostname\":\"h\",\"program\":"
        "\"kernel\",\"processid\":null,\"message\":\"up\"}");
    assert_converts(LOG("RFC5424SYSLOG"),
                    "<165>1 2003-10-11T22:14:15.003Z mymachine evntslog - ID47 [ex@1 "
                    "eventSource=\"App\\]\"][b] An event",
                    "{\"priority\":\"165\",\"timestamp\":\"2003-10-11T22:14:15.003Z\",\"hostname\":"
                    "\"mymachine\",\"program\":\"evntslog\","
                    "\"processid\":null,\"messageid\":\"ID47\",\"data\":\"[ex@1 "
                    "eventSource=\\\"App\\\\]\\\"][b]\",\"message\":\"An event\"}");
    assert_converts(LOG("COMMONAPACHELOG"), "nothing like it",
                    "{\"unparsed\":\"nothing like it\"}");
    assert_converts(LOG("COMMONAPACHELOG"), "h - - [t] \"GET /\" 200 1 rt=0.2",
                    "{\"host\":\"h\",\"ident\":null,\"authuser\":null,\"datetime\":\"t\","
                    "\"request\":\"GET /\",\"response\":\"200\",\"bytes\":\"1\","
                    "\"unparsed\":\"rt=0.2\"}");
    /* The manual's way to discard such lines. */
    assert_converts("[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"SYSLOG\"},"
                    "{\"optionName\":\"DROP\",\"matchPattern\":\"^.\\\"unparsed\\\"\"}]",
                    "nothing like it", "(dropped)");
    assert_non_null(
        strstr(apply_options(LOG("NGINX"), ""), "option 0, logFormat: expected COMMONAPACHELOG"));
}

static void test_own_pattern(void **state)
{
    (void)state;
#define OWN(pattern, names) \
    "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"SYSLOG\",\"matchPattern\":\"" pattern \
    "\",\"customFieldNames\":[" names "]}]"
    assert_converts(OWN("(\\\\d+) (.*)", "\"n\",\"rest\""), "12 a b",
                    "{\"n\":\"12\",\"rest\":\"a b\"}");
    assert_converts(OWN("(\\\\d+) (.*)", "\"n\""), "",
                    "option 0, customFieldNames: it has 1 names, but a line has 2 fields");
    assert_non_null(
        strstr(apply_options(OWN("(a", "\"n\""), ""),
               "option 0, matchPattern: invalid regular expression: missing closing parenthesis"));
    /* Catastrophic backtracking is aborted, and the line counts as unmatched. */
    assert_converts(OWN("(?:(x+x+)+)y", "\"n\""),
                    "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
                    "{\"unparsed\":"
                    "\"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx\"}");
}

static void test_own_options(void **state)
{
    (void)state;
    assert_converts("[{\"optionName\":\"KEEP\",\"matchPattern\":\"ERROR|WARN\"}]", "an ERROR",
                    "an ERROR");
    assert_converts("[{\"optionName\":\"KEEP\",\"matchPattern\":\"ERROR|WARN\"}]", "fine",
                    "(dropped)");
    assert_converts("[{\"optionName\":\"DROP\",\"matchPattern\":\"health\"}]", "GET /health",
                    "(dropped)");
    assert_converts("[{\"optionName\":\"TOJSON\"}]", " {\"a\": 1.0}", " {\"a\": 1.0}");
    assert_converts("[{\"optionName\":\"TOJSON\"}]", "{\"a\": 1", "{\"data\":\"{\\\"a\\\": 1\"}");
    assert_converts("[{\"optionName\":\"ADDSOURCE\"}]", "{\"a\": 1}",
                    "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"},\"a\": 1}");
    assert_converts("[{\"optionName\":\"ADDSOURCE\"}]", "{}",
                    "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"}}");
    assert_converts("[{\"optionName\":\"ADDSOURCE\"}]", "{\"source\":1}", "{\"source\":1}");
    assert_converts("[{\"optionName\":\"ADDSOURCE\"}]", "x",
                    "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"},\"data\":\"x\"}");
    assert_converts("[{\"optionName\":\"ADDMETADATA\",\"metadata\":{\"k\":[1]}}]", "x",
                    "{\"metadata\":{\"k\":[1]},\"data\":\"x\"}");
    assert_converts("[{\"optionName\":\"ADDBRACKETS\"}]", "x", "{x}");
    assert_non_null(strstr(apply_options("[{\"optionName\":\"ADDEC2METADATA\"}]", ""),
                           "EC2 instance metadata service"));
    assert_non_null(
        strstr(apply_options("[{\"optionName\":\"SINGLELINE\"},{\"optionName\":\"XML\"}]", ""),
               "option 1, optionName: expected"));
}

static void test_options_run_in_their_order(void **state)
{
    (void)state;
#define SINGLE "{\"optionName\":\"SINGLELINE\"}"
#define COLUMNS "{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\"]}"
    assert_converts("[" SINGLE "," COLUMNS "]", " 1,\n 2 ", "{\"a\":\"1\",\"b\":\"2\"}");
    assert_converts("[" COLUMNS "," SINGLE "]", " 1,\n 2 ", "{\"a\":\" 1\",\"b\":\"\\n 2 \"}");
    assert_converts("[" COLUMNS ",{\"optionName\":\"ADDBRACKETS\"}]", "1,2",
                    "{{\"a\":\"1\",\"b\":\"2\"}}");
    assert_converts("[{\"optionName\":\"ADDBRACKETS\"}," COLUMNS "]", "1,2",
                    "{\"a\":\"{1\",\"b\":\"2}\"}");
}

/* ---- records ---- */

/* Splits the input into records and compares them with `expected`, where records are written as
 * "<a><b>" and an incomplete last record as "...". */
static void assert_records(const struct record_splitter *c, const char *p, size_t n, bool ended,
                           const char *expected)
{
    char out[512] = "";
    size_t len = 0;
    struct strbuf t = {0};
    while (n > 0) {
        char *exact = malloc(n); /* exact size, so that the sanitizer detects an overread */
        memcpy(exact, p, n);
        struct record_span cut = split_record(c, exact, n, ended);
        assert_true(cut.raw_len <= n && cut.text <= cut.raw_len);
        if (cut.raw_len == 0) {
            snprintf(out + len, sizeof out - len, "...");
            free(exact);
            break;
        }
        strbuf_truncate(&t, 0);
        split_decode_record(c, exact, cut.text, &t);
        free(exact);
        len += (size_t)snprintf(out + len, sizeof out - len, "<%.*s>", (int)t.len,
                                t.len > 0 ? t.data : "");
        p += cut.raw_len;
        n -= cut.raw_len;
    }
    strbuf_free(&t);
    assert_string_equal(out, expected);
}

static void test_lines(void **state)
{
    (void)state;
    const struct record_splitter c = {0}, as_is = {.as_is = true};
    assert_records(&c, "a\nb\r\n\nc", 8, false, "<a><b><>...");
    assert_records(&c, "a\nb\r\n\nc", 8, true, "<a><b><><c>");
    assert_records(&as_is, "a\r\n", 3, false, "<a\r>");
    assert_records(&c, "caf\xe9 \x80\n", 7, false,
                   "<caf\xc3\xa9 \xe2\x82\xac>"); /* Latin-1 and Windows-1252 */
    assert_records(&as_is, "caf\xe9\n", 5, false, "<caf\xe9>");
    assert_records(&c, "caf\xc3\xa9\n", 6, false, "<caf\xc3\xa9>");
}

static void test_utf16(void **state)
{
    (void)state;
    const struct record_splitter little = {.encoding = ENCODING_UTF16_LE},
                                 big = {.encoding = ENCODING_UTF16_BE};
    /* U+0A0D and U+0D0A contain the bytes of CR and LF, but are not line endings. */
    static const char a[] = "h\0\xe9\0\r\0\n\0\x0d\x0a\x0a\x0d\n\0x\0", b[] = "\0h\0\r\0\nx";
    assert_records(&little, a, sizeof a - 1, false, "<h\xc3\xa9><\xe0\xa8\x8d\xe0\xb4\x8a>...");
    assert_records(&big, b, sizeof b - 1, false, "<h>...");
}

static void test_records_of_several_lines(void **state)
{
    (void)state;
    char err[ERR_MAX];
    struct record_splitter c = {.start = pattern_open("\\[", PATTERN_AT_START, err)};
    static const char text[] = "[1] a\r\n  at b\r\n[2] c\n[3] d\n  e\n";
    assert_records(&c, text, sizeof text - 1, false, "<[1] a\n  at b><[2] c>...");
    assert_records(&c, text, sizeof text - 1, true, "<[1] a\n  at b><[2] c><[3] d\n  e>");
    assert_records(&c, text, sizeof text - 2, true, "<[1] a\n  at b><[2] c><[3] d\n  e>");
    assert_records(&c, "x\ny\n[1]", 7, false, "...");
    pattern_close(c.start);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_java_patterns),
        cmocka_unit_test(test_large_numbers_are_kept),
        cmocka_unit_test(test_single_line),
        cmocka_unit_test(test_csv),
        cmocka_unit_test(test_log_formats),
        cmocka_unit_test(test_own_pattern),
        cmocka_unit_test(test_own_options),
        cmocka_unit_test(test_options_run_in_their_order),
        cmocka_unit_test(test_lines),
        cmocka_unit_test(test_utf16),
        cmocka_unit_test(test_records_of_several_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
