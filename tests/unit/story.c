/* A unit test program that is given a pattern runs only the test cases that match it:
 * build/unit/server_seal_test 'test_data*'.
 * This file is in the library that all unit tests link with, so they need no code for it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* Uses the first command-line argument as the test filter. glibc passes the arguments of main() to
 * constructors. */
__attribute__((constructor)) static void set_test_filter(int argc, char **argv)
{
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
}
