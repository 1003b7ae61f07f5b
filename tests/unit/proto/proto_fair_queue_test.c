/* The order in which a fair queue serves accounts and users. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "proto/util/fair_queue.h"

static const struct tenant ann = {"1", "ann", false}, bob = {"1", "bob", false};
static const struct tenant other_ann = {"2", "ann", false}, node = {0};

static void accounts_take_turns_and_their_users_share_them(void **state)
{
    (void)state;
    const struct tenant *owners[] = {&bob, &bob, &bob, &ann, &other_ann, &other_ann, &node};
    const size_t order[] = {0, 4, 6, 3, 5, 1, 2};
    struct fair_entry entries[ARRAY_LEN(owners)] = {0};
    struct fair_queue q = {0};
    for (size_t i = 0; i < ARRAY_LEN(owners); i++) {
        fair_queue_push(&q, &entries[i], owners[i]);
    }
    for (size_t i = 0; i < ARRAY_LEN(order); i++) {
        assert_int_equal(fair_queue_has_user(&q, &ann), i <= 3);
        assert_ptr_equal(fair_queue_pop(&q), &entries[order[i]]);
    }
    assert_null(fair_queue_pop(&q));
    assert_null(q.groups.slots);
}

static bool is_other(struct fair_entry *e, void *blocked)
{
    return e != blocked;
}

static void a_blocked_entry_holds_up_only_its_user(void **state)
{
    (void)state;
    struct fair_entry first = {0}, second = {0}, other = {0};
    struct fair_queue q = {0};
    fair_queue_push(&q, &first, &bob);
    fair_queue_push(&q, &second, &bob);
    fair_queue_push(&q, &other, &ann);
    assert_ptr_equal(fair_queue_find(&q, is_other, &first), &other);
    fair_queue_remove(&q, &other);
    fair_queue_remove(&q, &other);
    assert_null(fair_queue_find(&q, is_other, &first));
    fair_queue_remove(&q, &second);
    assert_ptr_equal(fair_queue_pop(&q), &first);
    assert_int_equal(q.n, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(accounts_take_turns_and_their_users_share_them),
        cmocka_unit_test(a_blocked_entry_holds_up_only_its_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
