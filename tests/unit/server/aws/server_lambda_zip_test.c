/* Tests that the Lambda API rejects the same archive entry names that a worker rejects when
 * unpacking. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/aws/lambda/lambda_impl.h"

/* Validates a ZIP directory that lists one empty file called `name`. Returns the error message, or
 * NULL. */
static const char *validate_archive_with(const char *name)
{
    uint8_t zip[200] = "PK\1\2";
    size_t n = strlen(name), directory = 46 + n;
    zip[28] = (uint8_t)n;
    memcpy(zip + 46, name, n);
    memcpy(zip + directory, "PK\5\6", 4);
    zip[directory + 10] = 1;
    zip[directory + 12] = (uint8_t)directory;
    return lambda_zip_check(zip, directory + 22, &(uint64_t){0});
}

static void names(void **state)
{
    (void)state;
    static const char *const good[] = {"a", "a/b", "a/", "..a", "a../b", "a//b"},
                             *const bad[] = {"", "/a", "..", "../a", "a/..", "a/../../b"};
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_null(validate_archive_with(good[i]));
    }
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        const char *err = validate_archive_with(bad[i]);
        if (err == NULL ||
            strcmp(err, "The archive contains a path outside its root directory.") != 0) {
            fail_msg("'%s': %s", bad[i], err != NULL ? err : "taken");
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
