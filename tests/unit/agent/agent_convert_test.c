/* What the agent makes of lines: records of a file, and the options in their order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/agent/convert.h"
#include "client/agent/cut.h"
#include "proto/base.h"
#include "proto/util/err.h"

/* The text that the options make of it; "(dropped)", "(unmatched)". */
static const char *made(const char *options, const char *text)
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
                 e.why);
    } else {
        enum converted done = convert_text(c, "/var/log/a.log", text, strlen(text), &p, &n);
        snprintf(out, sizeof out, "%.*s", done == CONVERT_DONE ? (int)n : 99,
                 done == CONVERT_DONE      ? n > 0 ? p : ""
                 : done == CONVERT_DROPPED ? "(dropped)"
                                           : "(unmatched)");
    }
    convert_close(c);
    json_decref(list);
    return out;
}

static void check(const char *options, const char *text, const char *expected)
{
    assert_string_equal(made(options, text), expected);
}

static void test_single_line(void **state)
{
    (void)state;
    check("[{\"optionName\":\"SINGLELINE\"}]", "  {\n    \"a\": 1,\n\t\"b\": 2 \r\n}  ",
          "{\"a\": 1,\"b\": 2}");
    check("[{\"optionName\":\"SINGLELINE\",\"parseOptions\":[\"NO_TRIM\"]}]", " a \n b ", " a  b ");
    check("[{\"optionName\":\"SINGLELINE\",\"parseOptions\":[\"ESCAPE_NEW_LINE\"]}]", "a\n b",
          "a\\\\nb");
    check("[{\"optionName\":\"SINGLELINE\"}]", "", "");
}

#define CSV(more) \
    "[{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\",\"c\"]" more "}]"
static void test_csv(void **state)
{
    (void)state;
    check(CSV(""), "1,two,x y", "{\"a\":\"1\",\"b\":\"two\",\"c\":\"x y\"}");
    check(CSV(""), "1,,3", "{\"a\":\"1\",\"b\":\"\",\"c\":\"3\"}");
    check(CSV(""), ",,", "(dropped)");
    check(CSV(""), "1", "{\"a\":\"1\",\"b\":null,\"c\":null}");
    check(CSV(""), "1,2,3,4", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(""), "\"a, b\",\"say \"\"x\"\"\",\"\"",
          "{\"a\":\"a, b\",\"b\":\"say \\\"x\\\"\",\"c\":\"\"}");
    check(CSV(""), "\"a\"b,5\" pipe,\"open",
          "{\"a\":\"\\\"a\\\"b\",\"b\":\"5\\\" pipe\",\"c\":\"\\\"open\"}");
    check(CSV(",\"delimiter\":\"\\\\t\""), "1\t2\t3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(",\"delimiter\":\"\\t\""), "1\t2\t3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(",\"delimiter\":\"|\""), "1|2|3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(",\"delimiter\":\"\\\\|\""), "1|2|3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(",\"delimiter\":\"; *\""), "1;  2;3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check(CSV(",\"delimiter\":\"(\""), "1(2(3", "{\"a\":\"1\",\"b\":\"2\",\"c\":\"3\"}");
    check("[{\"optionName\":\"CSVTOJSON\"}]", "",
          "option 0, -: CSVTOJSON needs customFieldNames, a name for each column");
}

#define LOG(format) "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"" format "\"}]"
static void test_log_formats(void **state)
{
    (void)state;
    static const char common[] =
        "64.242.88.10 - frank [07/Mar/2004:16:10:02 -0800] \"GET /a?q=\\\"x\\\" HTTP/1.1\" 200 -";
    check(
        LOG("COMMONAPACHELOG"), common,
        "{\"host\":\"64.242.88.10\",\"ident\":null,\"authuser\":\"frank\",\"datetime\":\"07/Mar/"
        "2004:16:10:02 -0800\","
        "\"request\":\"GET /a?q=\\\\\\\"x\\\\\\\" HTTP/1.1\",\"response\":\"200\",\"bytes\":null}");
    check(
        LOG("COMBINEDAPACHELOG"),
        "::1 - - [07/Mar/2004:16:10:02 +0000] \"GET / HTTP/1.1\" 304 0 \"-\" \"Mozilla/5.0 (X11)\"",
        "{\"host\":\"::1\",\"ident\":null,\"authuser\":null,\"datetime\":\"07/Mar/2004:16:10:02 "
        "+0000\","
        "\"request\":\"GET / "
        "HTTP/1.1\",\"response\":\"304\",\"bytes\":\"0\",\"referer\":null,\"agent\":\"Mozilla/5.0 "
        "(X11)\"}");
    check(LOG("APACHEERRORLOG"),
          "[Fri Sep 09 10:42:29.902022 2011] [core:error] [pid 35708:tid 4328636416] [client "
          "72.15.99.187:443] File does not exist",
          "{\"timestamp\":\"Fri Sep 09 10:42:29.902022 "
          "2011\",\"module\":\"core\",\"severity\":\"error\",\"processid\":\"35708\","
          "\"threadid\":\"4328636416\",\"client\":\"72.15.99.187:443\",\"message\":\"File does not "
          "exist\"}");
    check(LOG("APACHEERRORLOG"), "[Fri Sep 09 10:42:29 2011] [mpm_event:notice] [pid 1] resuming",
          "{\"timestamp\":\"Fri Sep 09 10:42:29 "
          "2011\",\"module\":\"mpm_event\",\"severity\":\"notice\",\"processid\":\"1\","
          "\"threadid\":null,\"client\":null,\"message\":\"resuming\"}");
    check(LOG("SYSLOG"), "Oct  1 22:14:15 mymachine su[230]: 'su root' failed for lonvick: no",
          "{\"timestamp\":\"Oct  1 "
          "22:14:15\",\"hostname\":\"mymachine\",\"program\":\"su\",\"processid\":\"230\","
          "\"message\":\"'su root' failed for lonvick: no\"}");
    check(LOG("SYSLOG"), "<34>Oct 11 22:14:15 h postfix/smtpd: x",
          "{\"timestamp\":\"Oct 11 "
          "22:14:15\",\"hostname\":\"h\",\"program\":\"postfix/"
          "smtpd\",\"processid\":null,\"message\":\"x\"}");
    check(LOG("RFC3339SYSLOG"), "2026-12-23T02:17:37.038+01:00 h kernel: up",
          "{\"timestamp\":\"2026-12-23T02:17:37.038+01:00\",\"hostname\":\"h\",\"program\":"
          "\"kernel\",\"processid\":null,\"message\":\"up\"}");
    check(LOG("RFC5424SYSLOG"),
          "<165>1 2003-10-11T22:14:15.003Z mymachine evntslog - ID47 [ex@1 "
          "eventSource=\"App\\]\"][b] An event",
          "{\"priority\":\"165\",\"timestamp\":\"2003-10-11T22:14:15.003Z\",\"hostname\":"
          "\"mymachine\",\"program\":\"evntslog\","
          "\"processid\":null,\"messageid\":\"ID47\",\"data\":\"[ex@1 "
          "eventSource=\\\"App\\\\]\\\"][b]\",\"message\":\"An event\"}");
    check(LOG("COMMONAPACHELOG"), "nothing like it", "(unmatched)");
    assert_non_null(
        strstr(made(LOG("NGINX"), ""), "option 0, logFormat: expected COMMONAPACHELOG"));
}

static void test_own_pattern(void **state)
{
    (void)state;
#define OWN(pattern, names) \
    "[{\"optionName\":\"LOGTOJSON\",\"logFormat\":\"SYSLOG\",\"matchPattern\":\"" pattern \
    "\",\"customFieldNames\":[" names "]}]"
    check(OWN("(\\\\d+) (.*)", "\"n\",\"rest\""), "12 a b", "{\"n\":\"12\",\"rest\":\"a b\"}");
    check(OWN("(\\\\d+) (.*)", "\"n\""), "",
          "option 0, customFieldNames: it has 1 names, but a line has 2 fields");
    assert_non_null(
        strstr(made(OWN("(a", "\"n\""), ""),
               "option 0, matchPattern: it is no pattern: missing closing parenthesis"));
    /* Work without an end is given up: the line counts as unmatched. */
    check(OWN("(?:(x+x+)+)y", "\"n\""),
          "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx", "(unmatched)");
}

static void test_own_options(void **state)
{
    (void)state;
    check("[{\"optionName\":\"KEEP\",\"matchPattern\":\"ERROR|WARN\"}]", "an ERROR", "an ERROR");
    check("[{\"optionName\":\"KEEP\",\"matchPattern\":\"ERROR|WARN\"}]", "fine", "(dropped)");
    check("[{\"optionName\":\"DROP\",\"matchPattern\":\"health\"}]", "GET /health", "(dropped)");
    check("[{\"optionName\":\"TOJSON\"}]", " {\"a\": 1.0}", " {\"a\": 1.0}");
    check("[{\"optionName\":\"TOJSON\"}]", "{\"a\": 1", "{\"data\":\"{\\\"a\\\": 1\"}");
    check("[{\"optionName\":\"ADDSOURCE\"}]", "{\"a\": 1}",
          "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"},\"a\": 1}");
    check("[{\"optionName\":\"ADDSOURCE\"}]", "{}",
          "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"}}");
    check("[{\"optionName\":\"ADDSOURCE\"}]", "{\"source\":1}", "{\"source\":1}");
    check("[{\"optionName\":\"ADDSOURCE\"}]", "x",
          "{\"source\":{\"host\":\"web-1\",\"file\":\"/var/log/a.log\"},\"data\":\"x\"}");
    check("[{\"optionName\":\"ADDMETADATA\",\"metadata\":{\"k\":[1]}}]", "x",
          "{\"metadata\":{\"k\":[1]},\"data\":\"x\"}");
    check("[{\"optionName\":\"ADDBRACKETS\"}]", "x", "{x}");
    assert_non_null(
        strstr(made("[{\"optionName\":\"ADDEC2METADATA\"}]", ""), "Amazon's metadata service"));
    assert_non_null(strstr(made("[{\"optionName\":\"SINGLELINE\"},{\"optionName\":\"XML\"}]", ""),
                           "option 1, optionName: expected"));
}

static void test_options_run_in_their_order(void **state)
{
    (void)state;
#define SINGLE "{\"optionName\":\"SINGLELINE\"}"
#define COLUMNS "{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"a\",\"b\"]}"
    check("[" SINGLE "," COLUMNS "]", " 1,\n 2 ", "{\"a\":\"1\",\"b\":\"2\"}");
    check("[" COLUMNS "," SINGLE "]", " 1,\n 2 ", "{\"a\":\" 1\",\"b\":\"\\n 2 \"}");
    check("[" COLUMNS ",{\"optionName\":\"ADDBRACKETS\"}]", "1,2", "{{\"a\":\"1\",\"b\":\"2\"}}");
    check("[{\"optionName\":\"ADDBRACKETS\"}," COLUMNS "]", "1,2", "{\"a\":\"{1\",\"b\":\"2}\"}");
}

/* ---- records ---- */

/* Cuts a text and writes its records as "<a><b>"; what has no end yet as "...". */
static void cuts(const struct cutter *c, const char *p, size_t n, bool ended, const char *expected)
{
    char out[512] = "";
    size_t len = 0;
    struct strbuf t = {0};
    while (n > 0) {
        char *exact = malloc(n); /* so that a read behind it is seen */
        memcpy(exact, p, n);
        struct cut cut = cut_record(c, exact, n, ended);
        assert_true(cut.raw <= n && cut.text <= cut.raw);
        if (cut.raw == 0) {
            len += (size_t)snprintf(out + len, sizeof out - len, "...");
            free(exact);
            break;
        }
        strbuf_truncate(&t, 0);
        cut_text(c, exact, cut.text, &t);
        free(exact);
        len += (size_t)snprintf(out + len, sizeof out - len, "<%.*s>", (int)t.len,
                                t.len > 0 ? t.data : "");
        p += cut.raw;
        n -= cut.raw;
    }
    strbuf_free(&t);
    assert_string_equal(out, expected);
}

static void test_lines(void **state)
{
    (void)state;
    const struct cutter c = {0}, as_is = {.as_is = true};
    cuts(&c, "a\nb\r\n\nc", 8, false, "<a><b><>...");
    cuts(&c, "a\nb\r\n\nc", 8, true, "<a><b><><c>");
    cuts(&as_is, "a\r\n", 3, false, "<a\r>");
    cuts(&c, "caf\xe9 \x80\n", 7, false,
         "<caf\xc3\xa9 \xe2\x82\xac>"); /* Latin-1 and Windows-1252 */
    cuts(&as_is, "caf\xe9\n", 5, false, "<caf\xe9>");
    cuts(&c, "caf\xc3\xa9\n", 6, false, "<caf\xc3\xa9>");
}

static void test_utf16(void **state)
{
    (void)state;
    const struct cutter little = {.encoding = ENCODING_UTF16_LE},
                        big = {.encoding = ENCODING_UTF16_BE};
    /* U+0A0D and U+0D0A have the bytes of line ends, but are none. */
    static const char a[] = "h\0\xe9\0\r\0\n\0\x0d\x0a\x0a\x0d\n\0x\0", b[] = "\0h\0\r\0\nx";
    cuts(&little, a, sizeof a - 1, false, "<h\xc3\xa9><\xe0\xa8\x8d\xe0\xb4\x8a>...");
    cuts(&big, b, sizeof b - 1, false, "<h>...");
}

static void test_records_of_several_lines(void **state)
{
    (void)state;
    char why[ERR_MAX];
    struct cutter c = {.start = pattern_open("\\[", PATTERN_AT_START, why)};
    static const char text[] = "[1] a\r\n  at b\r\n[2] c\n[3] d\n  e\n";
    cuts(&c, text, sizeof text - 1, false, "<[1] a\n  at b><[2] c>...");
    cuts(&c, text, sizeof text - 1, true, "<[1] a\n  at b><[2] c><[3] d\n  e>");
    cuts(&c, text, sizeof text - 2, true, "<[1] a\n  at b><[2] c><[3] d\n  e>");
    cuts(&c, "x\ny\n[1]", 7, false, "...");
    pattern_close(c.start);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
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
