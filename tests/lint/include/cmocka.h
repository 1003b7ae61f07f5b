/* cmocka.h as clang-tidy sees it. A failed assertion ends the test with longjmp(), which cmocka
 * does not declare, so the analyzer would follow paths on which the assertion is false. */
#pragma once
#pragma GCC system_header
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include_next <cmocka.h>

_Noreturn void lint_end_test(void);

#define _assert_true(value, text, file, line) ((value) ? (void)0 : lint_end_test())
#define _assert_int_equal(a, b, file, line) ((a) == (b) ? (void)0 : lint_end_test())
#define _assert_int_not_equal(a, b, file, line) ((a) != (b) ? (void)0 : lint_end_test())
#define _fail(file, line) lint_end_test()
#define _skip(file, line) lint_end_test()

/* The analyzer does not follow a pointer through cmocka's cast to an integer. */
#undef assert_non_null
#define assert_non_null(pointer) ((pointer) ? (void)0 : lint_end_test())
