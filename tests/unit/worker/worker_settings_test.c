/* Tests the worker's settings from flags, the environment and a file. The file may have any line
 * endings, a byte order mark, quotes and comments. Errors identify the invalid input. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/worker/settings.h"
#include "proto/base.h"
#include "proto/util/err.h"

static struct worker_settings s;
static char err[ERR_MAX];

static int load_settings(const char *file, size_t len, const char *flag, const char *value)
{
    char path[] = "/tmp/sluice-settings-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0 && write(fd, file, len) == (ssize_t)len && close(fd) == 0);
    char *argv[] = {
        (char *)"sluice-worker", (char *)"--config", path, (char *)flag, (char *)value, NULL};
    err[0] = '\0';
    int code = worker_settings_load(&s, flag != NULL ? (value != NULL ? 5 : 4) : 3, argv, err);
    unlink(path);
    return code;
}

static void assert_rejected(const char *file, size_t len, const char *expected)
{
    assert_int_equal(load_settings(file, len, NULL, NULL), -1);
    if (strstr(err, expected) == NULL) {
        fail_msg("'%s' does not say '%s'", err, expected);
    }
}

static void test_files_as_people_write_them(void **state)
{
    (void)state;
    static const char *const same[] = {
        "name = a b\nmemory = 1GiB\n",
        "\xef\xbb\xbf# a remark\r\nname = a b\r\n\r\nmemory = 1GiB",
        "  name=\"a b\"   ; quotes\n\tmemory\t=\t1GiB\t# much\n",
        "name = a b\rmemory = 1GiB\r",
    };
    for (size_t i = 0; i < ARRAY_LEN(same); i++) {
        assert_int_equal(load_settings(same[i], strlen(same[i]), NULL, NULL), 0);
        assert_string_equal(s.name, "a b");
        assert_int_equal(s.memory_bytes, 1 << 30);
        assert_string_equal(s.endpoints, "127.0.0.1:4570");
    }
    assert_rejected("name\n", 5, "line 1: expected key = value");
    assert_rejected("\n\nnames = x", 11, "line 3: unknown setting 'names'");
    assert_rejected("memory = 5\n", 11, "memory: '5' is not a size");
    assert_rejected("memory = 5GB\n", 13, "memory: '5GB' is not a size");
    assert_rejected("cert = a.pem\n", 13, "cert and key must be set together");
    assert_rejected("\xff\xfen\0a\0", 6, "it is in UTF-16: save it as UTF-8");
    assert_rejected("name = \"a\n", 10, "unterminated quote");
}

static void test_flags_win_over_environment_and_file(void **state)
{
    (void)state;
    setenv("SLUICE_WORKER_NAME", "environment", 1);
    assert_int_equal(load_settings("name = file\n", 12, NULL, NULL), 0);
    assert_string_equal(s.name, "environment");
    assert_int_equal(load_settings("name = file\n", 12, "--name", "flag"), 0);
    assert_string_equal(s.name, "flag");
    assert_int_equal(load_settings("name = file\n", 12, "--name=flag=2", NULL), 0);
    assert_string_equal(s.name, "flag=2");
    unsetenv("SLUICE_WORKER_NAME");
    assert_int_equal(load_settings("", 0, "--name", NULL), -1);
    assert_string_equal(err, "--name requires a value");
    assert_int_equal(load_settings("", 0, "name", "x"), -1);
    assert_string_equal(err, "unexpected argument 'name': see sluice-worker --help");
}

static void test_queries(void **state)
{
    (void)state;
    assert_int_equal(load_settings("", 0, NULL, NULL), 0);
    assert_true(!s.query.off && !s.sql.unprotected && s.query.reply_timeout_ms == 120000);
    assert_int_equal(
        load_settings("queries = unprotected\nquery-memory = 1GiB\nquery-seconds = 5\n", 60, NULL,
                      NULL),
        0);
    assert_true(s.sql.unprotected && s.query.memory_kib == 1 << 20 &&
                s.query.reply_timeout_ms == 5000);
    assert_rejected("queries = on\n", 13,
                    "queries: 'on' is not one of protected, unprotected or off");
    assert_rejected("query-seconds = 0\n", 18, "query-seconds: '0' is not a number from 1 to 3600");
    assert_rejected("query-seconds = 5s\n", 19, "query-seconds: '5s' is not a number");
    assert_rejected("query-memory = 5\n", 17, "query-memory: '5' is not a size");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files_as_people_write_them),
        cmocka_unit_test(test_flags_win_over_environment_and_file),
        cmocka_unit_test(test_queries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
