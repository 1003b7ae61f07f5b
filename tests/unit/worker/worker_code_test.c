/* Tests function code archives: they are unpacked faithfully, nothing is written outside the target
 * directory, and the code cache respects its size limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <archive.h>
#include <archive_entry.h>
#include <cmocka.h>

#include "client/worker/functions/code.h"
#include "proto/base.h"
#include "proto/function.h"
#include "proto/util/err.h"

struct zip_test_entry {
    const char *name, *text; /* entry's path, and its contents or, for a symlink, its target */
    mode_t mode;             /* permissions and file type bits */
};

static char test_dir[64];

static size_t write_zip(const struct zip_test_entry *v, size_t n, uint8_t *out, size_t capacity)
{
    size_t used = 0;
    struct archive *a = archive_write_new();
    archive_write_set_format_zip(a);
    archive_write_open_memory(a, out, capacity, &used);
    for (size_t i = 0; i < n; i++) {
        struct archive_entry *e = archive_entry_new();
        bool link = S_ISLNK(v[i].mode);
        archive_entry_set_pathname(e, v[i].name);
        archive_entry_set_mode(e, v[i].mode);
        if (link) {
            archive_entry_set_symlink(e, v[i].text);
        }
        archive_entry_set_size(e, S_ISREG(v[i].mode) ? (la_int64_t)strlen(v[i].text) : 0);
        assert_int_equal(archive_write_header(a, e), ARCHIVE_OK);
        if (S_ISREG(v[i].mode)) {
            archive_write_data(a, v[i].text, strlen(v[i].text));
        }
        archive_entry_free(e);
    }
    assert_int_equal(archive_write_close(a), ARCHIVE_OK);
    archive_write_free(a);
    return used;
}

static bool unpack(const struct zip_test_entry *v, size_t n, char err[ERR_MAX])
{
    uint8_t data[64 << 10];
    uint64_t bytes;
    code_remove(test_dir);
    assert_int_equal(mkdir(test_dir, 0755), 0);
    return code_unpack(data, write_zip(v, n, data, sizeof data), test_dir, &bytes, err);
}

static mode_t mode_of(const char *name)
{
    char path[200];
    struct stat st;
    snprintf(path, sizeof path, "%s/%s", test_dir, name);
    return lstat(path, &st) == 0 ? st.st_mode : 0;
}

static void test_unpacks(void **state)
{
    (void)state;
    char err[ERR_MAX] = "";
    const struct zip_test_entry v[] = {{"bootstrap", "#!/bin/sh\n", S_IFREG | 0700},
                                       {"lib/deep/app.py", "print(1)\n", S_IFREG | 0600},
                                       {"empty/", "", S_IFDIR | 0700},
                                       {"app.py", "lib/deep/app.py", S_IFLNK | 0777},
                                       {"suid", "x", S_IFREG | 04755}};
    assert_true(unpack(v, ARRAY_LEN(v), err));
    /* the function runs as a different user */
    assert_int_equal(mode_of("bootstrap"), S_IFREG | 0755);
    assert_int_equal(mode_of("lib/deep/app.py"), S_IFREG | 0644);
    assert_int_equal(mode_of("empty"), S_IFDIR | 0755);
    assert_true(S_ISLNK(mode_of("app.py")));
    assert_int_equal(mode_of("suid"), S_IFREG | 0755);
}

static void test_stays_inside(void **state)
{
    (void)state;
    static const struct {
        struct zip_test_entry v[3];
        const char *err;
    } bad[] = {
        {{{"../out", "x", S_IFREG | 0644}}, "points outside"},
        {{{"a/../../out", "x", S_IFREG | 0644}}, "points outside"},
        {{{"/tmp/out", "x", S_IFREG | 0644}}, "points outside"},
        {{{"link", "/etc", S_IFLNK | 0777}}, "points outside"},
        {{{"link", "../..", S_IFLNK | 0777}}, "points outside"},
        {{{"link", "nothing", S_IFLNK | 0777}}, "is broken"},
        {{{"a/b/up", "../..", S_IFLNK | 0777}, {"more", "a/b/up/..", S_IFLNK | 0777}},
         "points outside"},
        {{{"link", "..", S_IFLNK | 0777}, {"link/out", "x", S_IFREG | 0644}}, "File exists"},
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        char err[ERR_MAX] = "";
        size_t n = bad[i].v[1].name != NULL ? 2 : 1;
        if (unpack(bad[i].v, n, err) || strstr(err, bad[i].err) == NULL) {
            fail_msg("archive %zu: '%s', not '%s'", i, err, bad[i].err);
        }
    }
    char out[100];
    snprintf(out, sizeof out, "%s/../out", test_dir);
    assert_int_not_equal(access(out, F_OK), 0);
}

static void test_damaged(void **state)
{
    (void)state;
    uint8_t data[4096];
    uint64_t bytes;
    char err[ERR_MAX] = "";
    const struct zip_test_entry v = {"app.py", "print('this is a file that is long enough')\n",
                                     S_IFREG | 0644};
    size_t n = write_zip(&v, 1, data, sizeof data);
    code_remove(test_dir);
    mkdir(test_dir, 0755);
    assert_false(code_unpack("hello", 5, test_dir, &bytes, err));
    assert_non_null(strstr(err, "not a valid zip archive"));
    for (size_t cut = 0; cut < n; cut++) {
        /* the result does not matter, as long as the call returns */
        code_unpack(data, cut, test_dir, &bytes, err);
    }
    for (size_t i = 0; i < n; i++) {
        data[i] ^= 0xff;
        code_unpack(data, n, test_dir, &bytes, err);
        data[i] ^= 0xff;
    }
}

/* ---- code cache ---- */

static unsigned fetched;

static uint8_t *fetch(void *user, char err[ERR_MAX])
{
    const struct zip_test_entry v = {"app.py", user, S_IFREG | 0644};
    uint8_t *data = xmalloc(4096);
    fetched++;
    if (user == NULL) {
        err_set(err, "nobody has it");
        free(data);
        return NULL;
    }
    write_zip(&v, 1, data, 4096);
    return data;
}

static struct tenant_key code_user;

static struct code *acquire_code(struct code_cache *c, uint8_t hash, const char *text,
                                 char err[ERR_MAX])
{
    uint8_t sha256[32] = {hash}, data[4096];
    const struct zip_test_entry v = {"app.py", text != NULL ? text : "", S_IFREG | 0644};
    Sluice__FunctionCode code = SLUICE__FUNCTION_CODE__INIT;
    code.sha256 = (ProtobufCBinaryData){32, sha256};
    code.size = write_zip(&v, 1, data, sizeof data);
    const struct code_source s = {&code, fetch, (void *)(uintptr_t)text, NULL, code_user};
    return code_acquire(c, &s, err);
}

static void test_folder(void **state)
{
    (void)state;
    char err[ERR_MAX] = "";
    code_remove(test_dir);
    /* The cache has capacity for one archive of unknown unpacked size, plus 10 bytes. */
    struct code_cache *c = code_cache_open(test_dir, FUNCTION_UNPACKED_MAX + 10, err);
    assert_non_null(c);
    assert_null(code_cache_open(test_dir, 1, err));
    assert_non_null(strstr(err, "another worker"));
    fetched = 0;
    struct code *a = acquire_code(c, 1, "12345678", err),
                *same = acquire_code(c, 1, "12345678", err);
    assert_ptr_equal(a, same);
    assert_int_equal(fetched, 1);
    struct code *b = acquire_code(c, 2, "12345678", err);
    assert_non_null(b);
    assert_null(acquire_code(c, 3, "x", err)); /* both cached archives are in use */
    assert_non_null(strstr(err, "running functions"));
    code_release(c, a);
    assert_null(acquire_code(c, 3, "x", err));
    code_release(c, same);
    struct code *d = acquire_code(c, 3, "x", err);
    assert_non_null(d);
    assert_int_equal(access(code_directory(b), F_OK), 0);
    code_release(c, b);
    code_release(c, d);
    assert_null(acquire_code(c, 4, NULL, err));
    assert_string_equal(err, "nobody has it");
    assert_non_null(a = acquire_code(c, 4, "x", err)); /* a failed fetch is retried */
    code_release(c, a);
    code_cache_close(c);
}

static void test_users_share_the_cache(void **state)
{
    (void)state;
    char err[ERR_MAX];
    code_remove(test_dir);
    struct code_cache *c = code_cache_open(test_dir, FUNCTION_UNPACKED_MAX + 10, err);
    code_user = tenant_key_make(&(struct tenant){"1", "bob", false});
    struct code *bobs = acquire_code(c, 1, "12345678", err);
    assert_null(acquire_code(c, 2, "12345678", err));
    assert_non_null(strstr(err, "their share"));
    code_user = tenant_key_make(&(struct tenant){"1", "ann", false});
    struct code *anns = acquire_code(c, 3, "x", err);
    assert_true(bobs != NULL && anns != NULL);
    code_release(c, bobs);
    code_release(c, anns);
    assert_int_equal(code_cache_get_pinned(c)->used, 0);
    code_cache_close(c);
    code_user = (struct tenant_key){0};
}

static uint8_t *fetch_layer(void *user, size_t i, size_t *len, char err[ERR_MAX])
{
    enum { CAPACITY = 64 << 10 };
    const struct zip_test_entry *entries = user;
    uint8_t *data = xmalloc(CAPACITY);
    err[0] = '\0';
    *len = write_zip(&entries[i], 1, data, CAPACITY);
    return data;
}

/* Unpacks three layers of one entry each. */
static bool merge(struct zip_test_entry a, struct zip_test_entry b, struct zip_test_entry c)
{
    struct zip_test_entry entries[] = {a, b, c};
    const struct code_layers layers = {ARRAY_LEN(entries), fetch_layer, entries};
    uint64_t bytes;
    char err[ERR_MAX];
    code_remove(test_dir);
    assert_int_equal(mkdir(test_dir, 0755), 0);
    return code_unpack_layers(&layers, test_dir, &bytes, err);
}

static void test_layers_replace_but_never_follow_links(void **state)
{
    (void)state;
    const struct zip_test_entry target = {"d/t", "x", S_IFREG | 0644},
                                link = {"a", "d", S_IFLNK | 0777},
                                file = {"a", "x", S_IFREG | 0755},
                                below = {"a/t", "x", S_IFREG | 0755};
    assert_true(merge(target, link, file));
    assert_true(S_ISREG(mode_of("a")));
    assert_true(merge(target, file, link));
    assert_int_equal(mode_of("a/t") & 0777, 0644);
    assert_true(merge(target, link, below));
    assert_int_equal(mode_of("a/t") & 0777, 0755);
    assert_int_equal(mode_of("d/t") & 0777, 0644);
    assert_false(merge(target, below, link));
    assert_false(merge(target, file, (struct zip_test_entry){"a", "..", S_IFLNK | 0777}));
}

int main(void)
{
    umask(077);
    char parent[] = "/tmp/worker-code-XXXXXX"; /* a test checks that nothing appears in it */
    if (mkdtemp(parent) == NULL) {
        return 1;
    }
    snprintf(test_dir, sizeof test_dir, "%s/code", parent);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unpacks),
        cmocka_unit_test(test_stays_inside),
        cmocka_unit_test(test_damaged),
        cmocka_unit_test(test_users_share_the_cache),
        cmocka_unit_test(test_folder),
        cmocka_unit_test(test_layers_replace_but_never_follow_links),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    code_remove(parent);
    return failed;
}
