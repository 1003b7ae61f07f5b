/* Listings of several pages, and the search for the newest claim, on a store of computed names. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/tiering/store/store_newest.h"

static struct fake_store {
    struct object_store base;
    unsigned claims, per_owner, foreign; /* the foreign names follow the claims */
    unsigned pages, failing_page;
    struct object_request *pending;
    bool closed;
} fake;

static char *format_name(unsigned i, char name[OBJECT_NAME_MAX])
{
    snprintf(name, OBJECT_NAME_MAX, "owner/%08x-%016x-%016x%s", 1 + i / fake.per_owner,
             i % fake.per_owner, 0u, i < fake.claims ? "" : ".tmp");
    return name;
}

static void submit_page(struct object_store *store, struct object_request *r)
{
    (void)store;
    assert_false(fake.closed);
    char name[OBJECT_NAME_MAX];
    unsigned total = fake.claims + fake.foreign, at = 0;
    for (unsigned step = 1u << 24; step > 0; step /= 2) {
        if (at + step <= total && strcmp(format_name(at + step - 1, name), r->after) <= 0) {
            at += step;
        }
    }
    r->entries = xcalloc(r->len, sizeof *r->entries);
    while (at < total && r->n_entries < r->len) {
        format_name(at++, r->entries[r->n_entries++].name);
    }
    r->status = ++fake.pages == fake.failing_page ? -EACCES : 0;
    fake.pending = r;
}

static void cancel_page(struct object_store *store, struct object_request *r)
{
    (void)store;
    fake.pending = NULL;
    object_request_free(r);
}

static void close_fake(struct object_store *store)
{
    (void)store;
    fake.closed = true;
}

static void open_fake(unsigned claims, unsigned per_owner, unsigned foreign)
{
    static const struct object_store_ops ops = {submit_page, cancel_page, close_fake};
    fake = (struct fake_store){
        .base.ops = &ops, .claims = claims, .per_owner = per_owner, .foreign = foreign};
}

static void on_listed(struct object_request *r)
{
    (void)r;
    fake.pending = NULL;
}

static void complete_pages(void)
{
    while (fake.pending != NULL) {
        fake.pending->done(fake.pending);
    }
}

static void test_a_listing_is_complete_or_fails(void **state)
{
    (void)state;
    static const struct {
        unsigned claims, failing_page;
        int status;
    } cases[] = {{0, 0, 0}, {1000, 0, 0}, {2001, 0, 0}, {2001, 3, -EACCES}, {100001, 0, -EIO}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        open_fake(cases[i].claims, 10, 0);
        fake.failing_page = cases[i].failing_page;
        struct object_request *r = object_request_new(OBJECT_LIST, "owner/");
        object_store_submit(&fake.base, r, on_listed, NULL);
        object_store_close(&fake.base);
        complete_pages();
        assert_int_equal(r->status, cases[i].status);
        assert_int_equal(r->n_entries, r->status == 0 ? cases[i].claims : 0);
        assert_true(fake.closed);
        object_request_free(r);
    }
}

static void test_a_listing_is_cancelled_in_its_second_page(void **state)
{
    (void)state;
    open_fake(3000, 10, 0);
    struct object_request *r = object_request_new(OBJECT_LIST, "owner/");
    object_store_submit(&fake.base, r, on_listed, NULL);
    fake.pending->done(fake.pending);
    object_store_close(&fake.base);
    object_request_cancel(r);
    assert_true(fake.closed && fake.pending == NULL);
}

static void test_the_newest_name_takes_few_pages(void **state)
{
    (void)state;
    static const unsigned counts[] = {0, 1, 999, 1000, 1001, 2000, 2001, 3000, 54321, 5000000};
    for (size_t i = 0; i < 4 * ARRAY_LEN(counts); i++) {
        unsigned n = counts[i / 4];
        open_fake(n, i % 2 == 0 ? UINT32_MAX : n / 3 + 1, i % 4 < 2 ? 0 : 2500);
        struct store_newest s;
        for (struct object_request *r = store_newest_start(&s, "owner/"), *next; r != NULL;
             r = next) {
            object_store_submit(&fake.base, r, on_listed, NULL);
            complete_pages();
            next = store_newest_continue(&s, r);
            object_request_free(r);
        }
        char name[OBJECT_NAME_MAX];
        assert_string_equal(s.name, n > 0 ? format_name(n - 1, name) : "");
        assert_in_range(fake.pages, 1, 32);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_listing_is_complete_or_fails),
        cmocka_unit_test(test_a_listing_is_cancelled_in_its_second_page),
        cmocka_unit_test(test_the_newest_name_takes_few_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
