/* The division of a shard's debt among its senders. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "server/shard/debt_shares.h"

static void assert_until_repaid(const struct debt_shares *d, uint64_t sender, long bytes)
{
    assert_int_equal(lround(debt_shares_bytes_until_repaid(d, sender)), bytes);
}

static void repayment_is_divided_equally(void **state)
{
    (void)state;
    struct debt_shares d = {0};
    debt_shares_add(&d, 1, 10);
    debt_shares_add(&d, 2, 100);
    debt_shares_add(&d, 3, 400);
    debt_shares_add(&d, 3, 600);
    debt_shares_repay(&d, 5000); /* other writers have caused the rest */
    assert_until_repaid(&d, 1, 30);
    assert_until_repaid(&d, 2, 210);
    assert_until_repaid(&d, 3, 1110);

    debt_shares_repay(&d, 1000);
    assert_until_repaid(&d, 1, 0);
    assert_until_repaid(&d, 2, 100);
    debt_shares_scale(&d, 0.5);
    assert_until_repaid(&d, 2, 50);
    assert_until_repaid(&d, 3, 500);
    debt_shares_repay(&d, 0);
    assert_null(d.v);
}

static void a_sender_beyond_the_maximum_waits_for_everything(void **state)
{
    (void)state;
    struct debt_shares d = {0};
    for (uint64_t sender = 0; sender <= DEBT_SHARES_MAX; sender++) {
        debt_shares_add(&d, sender, 10);
    }
    assert_until_repaid(&d, 0, 10L * DEBT_SHARES_MAX);
    assert_true(isinf(debt_shares_bytes_until_repaid(&d, DEBT_SHARES_MAX)));
    debt_shares_deinit(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repayment_is_divided_equally),
        cmocka_unit_test(a_sender_beyond_the_maximum_waits_for_everything),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
