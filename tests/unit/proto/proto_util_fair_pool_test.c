/* Tests the rule of fair pools with values computed by hand, and their bookkeeping with seeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/util/pool_totals.h"

static const struct tenant ann = {"1", "ann", false}, bob = {"1", "bob", false},
                           eve = {"2", "eve", false}, root = {"1", "root", true}, nobody;

/* Takes single items until the pool refuses. Returns their number. */
static uint64_t fill(struct fair_pool *pool, const struct tenant *tenant)
{
    uint64_t n = 0;
    for (; fair_pool_admits(pool, tenant, 1); n++) {
        fair_pool_take(pool, tenant, 1);
    }
    return n;
}

static void each_user_and_account_leaves_an_eighth(void **state)
{
    (void)state;
    struct fair_pool pool;
    fair_pool_init(&pool, NULL, "p", 640);
    assert_int_equal(fill(&pool, &ann), 490); /* of the account's 560 */
    assert_int_equal(fill(&pool, &bob), 61);  /* of the remaining 70 */
    assert_int_equal(fill(&pool, &eve), 67);  /* of 77, of the remaining 89 */
    assert_int_equal(fill(&pool, &nobody), 22);
    assert_int_equal(fill(&pool, &(struct tenant){"3", "late", false}), 0);
    assert_int_equal(fill(&pool, &root), 41);
    assert_string_equal(fair_pool_find_heaviest(&pool)->user, "ann");
    fair_pool_deinit(&pool);
}

static void a_first_item_may_have_any_size(void **state)
{
    (void)state;
    struct fair_pool pool;
    fair_pool_init(&pool, NULL, "p", 100);
    assert_true(fair_pool_admits(&pool, &nobody, 1000));
    assert_true(fair_pool_admits(&pool, &ann, 1000));
    struct fair_share *share = fair_pool_take(&pool, &ann, 1);
    assert_false(fair_pool_admits(&pool, &ann, UINT64_MAX));
    assert_false(fair_pool_admits(&pool, &nobody, 100));
    assert_true(fair_pool_admits(&pool, &bob, 1000));
    fair_pool_release(&pool, share, 1);
    assert_null(fair_pool_find_heaviest(&pool));
    fair_pool_deinit(&pool);
}

static void one_user_never_excludes_another(void **state)
{
    (void)state;
    for (uint64_t limit = 3; limit < 300; limit++) {
        struct fair_pool pool;
        fair_pool_init(&pool, NULL, "p", limit);
        assert_true(fill(&pool, &ann) > 0);
        assert_true(fill(&pool, &bob) > 0);
        assert_true(fill(&pool, &eve) > 0);
        assert_true(pool.used <= limit);
        assert_true(fill(&pool, &root) > 0);
        fair_pool_deinit(&pool);
    }
}

static void a_heavy_colleague_and_another_account_exclude_nobody(void **state)
{
    (void)state;
    struct fair_pool pool;
    fair_pool_init(&pool, NULL, "p", 640);
    assert_int_equal(fill(&pool, &ann), 490);
    assert_int_equal(fill(&pool, &eve), 114); /* the first account's share is now 460 */
    assert_int_equal(fill(&pool, &bob), 1);
    assert_int_equal(fill(&pool, &ann), 0);
    fair_pool_deinit(&pool);
}

static void competing_users_converge(void **state)
{
    (void)state;
    struct fair_pool pool;
    fair_pool_init(&pool, NULL, "p", 10000);
    const struct tenant *users[] = {&ann, &bob};
    struct fair_share *shares[] = {fair_pool_take(&pool, &ann, 1), fair_pool_take(&pool, &bob, 1)};
    for (unsigned i = 0; i < 200; i++) {
        fair_pool_release(&pool, shares[i % 2], shares[i % 2]->held / 4);
        fill(&pool, users[i % 2]);
    }
    /* x = 7/8 * (8750 - x) gives 4083. */
    assert_in_range(shares[0]->held, 4070, 4096);
    assert_in_range(shares[1]->held, 4070, 4096);
    fair_pool_deinit(&pool);
}

enum { ITEMS = 40, USERS = 400, ACCOUNTS = 7 };
struct held_item {
    unsigned user;
    uint64_t n;
    struct fair_share *share;
};

static void check_random_step(struct fair_pool *pool, struct held_item *items, unsigned *seed)
{
    struct held_item *item = &items[rand_r(seed) % ITEMS];
    fair_pool_release(pool, item->share, item->n);
    const int users = rand_r(seed) % 2 != 0 ? USERS : 3;
    *item = (struct held_item){.user = (unsigned)(rand_r(seed) % users)};
    char account[TENANT_ACCOUNT_SIZE], user[TENANT_USER_SIZE];
    snprintf(account, sizeof account, "%u", item->user % ACCOUNTS);
    snprintf(user, sizeof user, "%u", item->user / ACCOUNTS);
    const struct tenant tenant = {account, user, false};
    struct fair_usage expected = {.limit = pool->limit};
    for (unsigned i = 0; i < ITEMS; i++) {
        expected.total += items[i].n;
        expected.account += items[i].user % ACCOUNTS == item->user % ACCOUNTS ? items[i].n : 0;
        expected.user += items[i].user == item->user ? items[i].n : 0;
    }
    const struct fair_usage usage = fair_pool_usage(pool, &tenant);
    assert_memory_equal(&usage, &expected, sizeof usage);
    const uint64_t n = 1 + (uint64_t)rand_r(seed) % 20;
    const bool admitted = fair_pool_admits(pool, &tenant, n);
    assert_int_equal(admitted, fair_usage_admits(&expected, &tenant, n));
    if (admitted) {
        assert_true(expected.total + (expected.user > 0 ? n : 1) <= pool->limit);
        expected.user /= 2; /* a lighter user of the account is admitted too */
        assert_true(fair_usage_admits(&expected, &tenant, n));
        item->n = n;
        item->share = fair_pool_take(pool, &tenant, n);
    }
    assert_true(pool->shares.n < USERS / 2); /* empty shares are freed */
}

static void random_use_agrees_with_a_list_of_items(void **state)
{
    (void)state;
    for (unsigned round = 1; round <= 40; round++) {
        unsigned seed = round;
        struct held_item items[ITEMS] = {0};
        struct fair_pool pool;
        fair_pool_init(&pool, NULL, "p", (uint64_t)round * round);
        for (unsigned i = 0; i < 3000; i++) {
            check_random_step(&pool, items, &seed);
        }
        fair_pool_deinit(&pool);
    }
}

static void totals_sum_pools_and_users_by_name(void **state)
{
    (void)state;
    struct fair_pools list = {0};
    struct fair_pool pools[3];
    for (unsigned i = 0; i < 3; i++) {
        fair_pool_init(&pools[i], &list, i == 1 ? "a" : "b", 100);
        fair_pool_take(&pools[i], &ann, 4);
        pools[i].refusals = i + 1;
    }
    fair_pool_take(&pools[0], &bob, 7);
    fair_pool_take(&pools[2], &nobody, 20);
    struct pool_totals part = {0}, totals = {0};
    pool_totals_add_list(&part, &list);
    for (unsigned i = 0; i < 3; i++) {
        fair_pool_deinit(&pools[i]);
    }
    assert_true(LIST_EMPTY(&list));
    pool_totals_merge(&totals, &part);
    struct strbuf text = {0};
    pool_totals_print(&totals, &text);
    assert_non_null(strstr(text.data, "{pool=\"a\"} 4\nsluice_pool_used{pool=\"b\"} 35\n"));
    assert_non_null(strstr(text.data, "\nsluice_pool_limit{pool=\"b\"} 200\n"));
    assert_non_null(strstr(text.data, "\nsluice_pool_heaviest_user_used{pool=\"b\"} 8\n"));
    assert_non_null(strstr(text.data, "\nsluice_pool_refusals_total{pool=\"b\"} 4\n"));
    strbuf_free(&text);
    pool_totals_free(&totals);
}

static void headroom_keeps_a_whole_limit_and_capacity_for_others(void **state)
{
    (void)state;
    for (uint64_t n = 1; n < 70; n++) {
        struct fair_pool pool;
        fair_pool_init(&pool, NULL, "p", fair_add_headroom(n));
        assert_int_equal(fill(&pool, &ann), n);
        assert_true(fill(&pool, &bob) > 0 && fill(&pool, &eve) > 0 && fill(&pool, &root) > 0);
        struct fair_usage u = {.limit = pool.limit, .total = n - 1};
        for (u.account = 0; u.account <= u.total; u.account++) {
            for (u.user = 0; u.user <= u.account; u.user++) {
                assert_true(fair_usage_admits(&u, &ann, 1));
            }
        }
        fair_pool_deinit(&pool);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_user_and_account_leaves_an_eighth),
        cmocka_unit_test(a_first_item_may_have_any_size),
        cmocka_unit_test(one_user_never_excludes_another),
        cmocka_unit_test(a_heavy_colleague_and_another_account_exclude_nobody),
        cmocka_unit_test(competing_users_converge),
        cmocka_unit_test(random_use_agrees_with_a_list_of_items),
        cmocka_unit_test(headroom_keeps_a_whole_limit_and_capacity_for_others),
        cmocka_unit_test(totals_sum_pools_and_users_by_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
