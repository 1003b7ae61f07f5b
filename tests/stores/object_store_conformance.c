/* Checks that the store at STORE_URL, which must be empty, behaves as object_store.h
 * specifies. Each test has its own prefix below that URL. */
#include "object_store.h"

static struct object_store *open_prefix(const char *prefix)
{
    char url[1024];
    snprintf(url, sizeof url, "%s/%s", getenv("STORE_URL"), prefix);
    struct object_store *store = open_with(get_options(url));
    expect_status(store, get_request(OBJECT_STORE_MARKER, 0, 1), -ENOENT);
    expect_status(store, put_request(OBJECT_STORE_MARKER, 1, 0), 0);
    return store;
}

static void test_put_keeps_existing_object(void **state)
{
    (void)state;
    struct object_store *store = open_prefix("put");
    expect_status(store, get_request("a/b/c", 0, 10), -ENOENT);
    struct object_request *r = execute(store, put_request("a/b/c", 10, 1), 0);
    check_pattern(r, 10, 1);
    object_request_free(r);
    expect_status(store, put_request("a/b/c", 20, 2), -EEXIST);
    expect_data(store, get_request("a/b/c", 0, 100), 10, 1);
    r = put_request("a/b/c", 20, 2);
    r->replace = true;
    expect_status(store, r, 0);
    expect_data(store, get_request("a/b/c", 0, 100), 20, 2);
    expect_status(store, get_request("a/b/c/d", 0, 10), -ENOENT);
    expect_status(store, get_request("a/b/d", 0, 0), -ENOENT);
    expect_status(store, put_request("empty", 0, 0), 0);
    expect_data(store, get_request("empty", 0, 100), 0, 0);
    object_store_close(store);
}

static void test_one_concurrent_put_wins(void **state)
{
    (void)state;
    struct object_store *store = open_prefix("race");
    struct object_request *puts[8];
    unsigned n_winners = 0, winner = 0;
    for (unsigned i = 0; i < ARRAY_LEN(puts); i++) {
        puts[i] = submit(store, put_request("owner/1", 1000, i));
    }
    wait_for_requests();
    for (unsigned i = 0; i < ARRAY_LEN(puts); i++) {
        n_winners += puts[i]->status == 0;
        winner = puts[i]->status == 0 ? i : winner;
        check_status(puts[i], puts[i]->status == 0 ? 0 : -EEXIST);
        object_request_free(puts[i]);
    }
    assert_int_equal(n_winners, 1);
    expect_data(store, get_request("owner/1", 0, 2000), 1000, winner);
    object_store_close(store);
}

/* Reads "a" back as if `len` bytes had been put, with the one at `changed` inverted. */
static bool is_identical(struct object_store *store, size_t len, size_t changed)
{
    struct object_request *put = put_request("a", len, 1);
    if (changed < len) {
        put->data[changed] ^= 0xff;
    }
    struct object_request *get = execute(store, object_request_read_back(put), 0);
    bool identical = get->identical;
    object_request_free(put);
    object_request_free(get);
    return identical;
}

static void test_read_back_compares_every_byte(void **state)
{
    (void)state;
    enum { LEN = (1 << 20) + 7 };
    struct object_store *store = open_prefix("compare");
    struct object_request *lost = put_request("a", LEN, 1);
    expect_status(store, object_request_read_back(lost), -ENOENT);
    object_request_free(lost);
    expect_status(store, put_request("a", LEN, 1), 0);
    assert_true(is_identical(store, LEN, SIZE_MAX));
    assert_false(is_identical(store, LEN, 0));
    assert_false(is_identical(store, LEN, LEN / 2));
    assert_false(is_identical(store, LEN, LEN - 1));
    assert_false(is_identical(store, LEN - 1, SIZE_MAX));
    assert_false(is_identical(store, LEN + 1, SIZE_MAX));
    assert_false(is_identical(store, 0, SIZE_MAX));
    object_store_close(store);
}

static void test_ranges(void **state)
{
    (void)state;
    enum { SIZE = (16 << 20) + 4321 }; /* more than a part of a multipart upload */
    static const struct {
        uint64_t offset;
        size_t len, expected;
    } ranges[] = {{0, SIZE, SIZE},
                  {0, 1, 1},
                  {0, 0, 0},
                  {4095, 2, 2},
                  {4096, 4096, 4096},
                  {12345, 1 << 20, 1 << 20},
                  {SIZE - 1, 100, 1},
                  {SIZE, 100, 0},
                  {SIZE + 5000, 100, 0},
                  {UINT64_MAX, 9, 0},
                  {SIZE - 7, SIZE_MAX, 7}};
    struct object_store *store = open_prefix("ranges");
    expect_status(store, put_request("large", SIZE, 3), 0);
    for (size_t i = 0; i < ARRAY_LEN(ranges); i++) {
        expect_data(store, get_request("large", ranges[i].offset, ranges[i].len),
                    ranges[i].expected, 3);
    }
    object_store_close(store);
}

static void test_list(void **state)
{
    (void)state;
    static const char *const names[] = {"e/2/b", "e/1/b", "e/10/a", "e/1/a", "e0", "d", "e/3"};
    struct object_store *store = open_prefix("list"), *neighbor = open_prefix("list2");
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        expect_status(store, put_request(names[i], i, 0), 0);
    }
    expect_names(store, list_request("", "", 100),
                 "d e/1/a e/1/b e/10/a e/2/b e/3 e0 sluice-store ");
    expect_names(store, list_request("e/", "", 3), "e/1/a e/1/b e/10/a ");
    expect_names(store, list_request("e/1", "", 100), "e/1/a e/1/b e/10/a ");
    expect_names(store, list_request("e/1/", "", 100), "e/1/a e/1/b ");
    expect_names(store, list_request("e/", "e/1/a", 2), "e/1/b e/10/a ");
    expect_names(store, list_request("e/", "e/1/b", 1), "e/10/a ");
    expect_names(store, list_request("e/", "e/1/aa", 1), "e/1/b ");
    expect_names(store, list_request("e/", "e/2/", 100), "e/2/b e/3 ");
    expect_names(store, list_request("e/", "e/15/z", 100), "e/2/b e/3 ");
    expect_names(store, list_request("", "e/2/b", 2), "e/3 e0 ");
    expect_names(store, list_request("e/2/", "a", 100), "e/2/b ");
    expect_names(store, list_request("e/", "f", 100), "");
    expect_names(store, list_request("d", "d", 100), "");
    expect_names(store, list_request("absent/", "", 100), "");
    expect_names(store, list_request("", "", 0), "");
    expect_names(neighbor, list_request("", "", 100), "sluice-store ");
    struct object_request *r = execute(store, list_request("e/3", "", 1), 0);
    assert_int_equal(r->n_entries, 1);
    assert_int_equal(r->entries[0].bytes, 6);
    object_request_free(r);
    object_store_close(neighbor);
    object_store_close(store);
}

static void test_delete(void **state)
{
    (void)state;
    struct object_store *store = open_prefix("delete/a&b");
    expect_status(store, put_request("a/1/x", 1, 0), 0);
    expect_status(store, put_request("a/1/y", 1, 0), 0);
    expect_status(store, put_request("a/2/x", 1, 0), 0);
    expect_status(store, delete_request(""), 0);
    expect_status(store, delete_request("a/1/x a/1/absent b/absent a/2/x"), 0);
    expect_names(store, list_request("a/", "", 100), "a/1/y ");
    expect_status(store, get_request("a/2/x", 0, 1), -ENOENT);
    expect_status(store, put_request("a/2/x", 5, 7), 0);
    expect_data(store, get_request("a/2/x", 0, 9), 5, 7);
    object_store_close(store);
}

static void test_full_pages(void **state)
{
    (void)state;
    static struct object_request *puts[OBJECT_LIST_MAX + 2];
    struct object_store *store = open_prefix("pages");
    char name[OBJECT_NAME_MAX];
    for (size_t i = 0; i < ARRAY_LEN(puts); i++) {
        snprintf(name, sizeof name, "p/%04zu", i);
        puts[i] = submit(store, put_request(name, 1, 0));
    }
    wait_for_requests();
    expect_names(store, list_request("p/", "p/0499", 2), "p/0500 p/0501 ");
    struct object_request *page = execute(store, list_request("p/", "", OBJECT_LIST_MAX), 0);
    assert_int_equal(page->n_entries, OBJECT_LIST_MAX);
    for (size_t i = 0; i < ARRAY_LEN(puts); i++) {
        check_status(puts[i], 0);
        assert_true(i >= OBJECT_LIST_MAX || strcmp(page->entries[i].name, puts[i]->name) == 0);
        object_request_free(puts[i]);
    }
    assert_true(page->truncated);
    struct object_request *all = execute(store, object_request_new(OBJECT_LIST, "p/"), 0);
    assert_true(all->n_entries == ARRAY_LEN(puts) && !all->truncated);
    object_request_free(all);
    page->op = OBJECT_DELETE;
    expect_status(store, page, 0);
    expect_names(store, list_request("p/", "", OBJECT_LIST_MAX), "p/1000 p/1001 ");
    object_store_close(store);
}

static void test_invalid_requests_change_nothing(void **state)
{
    (void)state;
    static const char *const names[] = {"", "../a", "a/../b", "/a", "a//b", "a/", "a?b", "."};
    struct object_store *store = open_prefix("invalid");
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        expect_error(store, put_request(names[i], 1, 0), -EIO, "invalid");
        expect_error(store, get_request(names[i], 0, 1), -EIO, "invalid");
    }
    expect_error(store, list_request("../", "", 1), -EIO, "invalid");
    expect_error(store, list_request("", "", OBJECT_LIST_MAX + 1), -EIO, "invalid");
    expect_error(store, delete_request(OBJECT_STORE_MARKER " ../a"), -EIO, "invalid");
    expect_names(store, list_request("", "", 100), "sluice-store ");
    object_store_close(store);
}

static void fail_on_completion(struct object_request *r)
{
    fail_msg("the cancelled request for '%s' completed", r->name);
}

static void cancel_other(struct object_request *r)
{
    object_request_cancel(r->user);
    count_completion(r);
}

static void test_cancel_and_close(void **state)
{
    (void)state;
    struct object_store *store = open_prefix("cancel");
    for (unsigned i = 0; i < 50; i++) {
        struct object_request *r = put_request("cancelled", 100000, 0);
        object_store_submit(store, r, fail_on_completion, NULL);
        object_request_cancel(r);
    }
    /* Both requests are invalid, so both have finished when the first callback runs. */
    struct object_request *first = get_request("", 0, 1), *second = get_request("", 0, 1);
    n_pending++;
    object_store_submit(store, first, cancel_other, second);
    object_store_submit(store, second, fail_on_completion, NULL);
    struct object_request *last = submit(store, get_request(OBJECT_STORE_MARKER, 0, 5));
    object_store_close(store);
    wait_for_requests();
    check_status(last, 0);
    check_pattern(last, 1, 0);
    object_request_free(first);
    object_request_free(last);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_put_keeps_existing_object),
        cmocka_unit_test(test_one_concurrent_put_wins),
        cmocka_unit_test(test_read_back_compares_every_byte),
        cmocka_unit_test(test_ranges),
        cmocka_unit_test(test_list),
        cmocka_unit_test(test_delete),
        cmocka_unit_test(test_full_pages),
        cmocka_unit_test(test_invalid_requests_change_nothing),
        cmocka_unit_test(test_cancel_and_close),
    };
    return cmocka_run_group_tests(tests, open_loop, close_loop);
}
