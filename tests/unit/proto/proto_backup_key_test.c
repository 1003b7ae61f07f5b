/* Tests which passphrases a continuous backup accepts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/backup_key.h"
#include "proto/base.h"

static void visible_text_in_any_script_is_accepted(void **state)
{
    (void)state;
    assert_null(backup_key_check_passphrase("twelve bytes"));
    assert_null(backup_key_check_passphrase("gr\u00f6\u00dfte Pferde \u00a1\u0416\u6676\u2014"));
}

static void invisible_differences_are_named(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"eleven byte", "12 characters"},
        {"correct horse ", "ends with a space"},
        {" correct horse", "begins"},
        {"correct horse\n  ", "one line"},
        {"\r\ncorrect horse", "one line"},
        {"correct\thorse", "control"},
        {"correct horse\x1a", "control"},
        {"correct horse\xc2\x85", "control"},
        {"correct\u00a0horse", "no-break"},
        {"correct horse\u200b", "special space"},
        {"\ufeffcorrect horse", "special space"},
        {"correct cafe\u0301", "NFD"},
        {"correct caf\xe9 horse", "UTF-8"},
        {"correct horse\xe2", "UTF-8"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *err = backup_key_check_passphrase(cases[i][0]);
        assert_non_null(err);
        assert_non_null(strstr(err, cases[i][1]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(visible_text_in_any_script_is_accepted),
                                       cmocka_unit_test(invisible_differences_are_named)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
