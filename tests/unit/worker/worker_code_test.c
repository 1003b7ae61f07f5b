/* Functions' code: archives are unpacked as they are, nothing is written outside, and the folder keeps its bound. */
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

struct entry {
    const char *name, *text; /* a link: its target */
    mode_t mode;             /* with the kind */
};

static char folder[64];

static size_t pack(const struct entry *v, size_t n, uint8_t *out, size_t room)
{
    size_t used = 0;
    struct archive *a = archive_write_new();
    archive_write_set_format_zip(a);
    archive_write_open_memory(a, out, room, &used);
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

static bool unpack(const struct entry *v, size_t n, char why[ERR_MAX])
{
    uint8_t data[64 << 10];
    uint64_t bytes;
    code_remove(folder);
    assert_int_equal(mkdir(folder, 0755), 0);
    return code_unpack(data, pack(v, n, data, sizeof data), folder, &bytes, why);
}

static mode_t mode_of(const char *name)
{
    char path[200];
    struct stat st;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return lstat(path, &st) == 0 ? st.st_mode : 0;
}

static void test_unpacks(void **state)
{
    (void)state;
    char why[ERR_MAX] = "";
    const struct entry v[] = {{"bootstrap", "#!/bin/sh\n", S_IFREG | 0700},
                              {"lib/deep/app.py", "print(1)\n", S_IFREG | 0600},
                              {"empty/", "", S_IFDIR | 0700},
                              {"app.py", "lib/deep/app.py", S_IFLNK | 0777},
                              {"suid", "x", S_IFREG | 04755}};
    assert_true(unpack(v, ARRAY_LEN(v), why));
    assert_int_equal(mode_of("bootstrap"), S_IFREG | 0755); /* the function has another user */
    assert_int_equal(mode_of("lib/deep/app.py"), S_IFREG | 0644);
    assert_int_equal(mode_of("empty"), S_IFDIR | 0755);
    assert_true(S_ISLNK(mode_of("app.py")));
    assert_int_equal(mode_of("suid"), S_IFREG | 0755);
}

static void test_stays_inside(void **state)
{
    (void)state;
    static const struct {
        struct entry v[3];
        const char *why;
    } bad[] = {
        {{{"../out", "x", S_IFREG | 0644}}, "leads out"},
        {{{"a/../../out", "x", S_IFREG | 0644}}, "leads out"},
        {{{"/tmp/out", "x", S_IFREG | 0644}}, "leads out"},
        {{{"link", "/etc", S_IFLNK | 0777}}, "leads out"},
        {{{"link", "../..", S_IFLNK | 0777}}, "leads out"},
        {{{"link", "nothing", S_IFLNK | 0777}}, "or nowhere"},
        {{{"a/b/up", "../..", S_IFLNK | 0777}, {"more", "a/b/up/..", S_IFLNK | 0777}}, "leads out"},
        {{{"link", "..", S_IFLNK | 0777}, {"link/out", "x", S_IFREG | 0644}}, "File exists"},
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        char why[ERR_MAX] = "";
        size_t n = bad[i].v[1].name != NULL ? 2 : 1;
        if (unpack(bad[i].v, n, why) || strstr(why, bad[i].why) == NULL) {
            fail_msg("archive %zu: '%s', not '%s'", i, why, bad[i].why);
        }
    }
    char out[100];
    snprintf(out, sizeof out, "%s/../out", folder);
    assert_int_not_equal(access(out, F_OK), 0);
}

static void test_damaged(void **state)
{
    (void)state;
    uint8_t data[4096];
    uint64_t bytes;
    char why[ERR_MAX] = "";
    const struct entry v = {"app.py", "print('this is a file that is long enough')\n",
                            S_IFREG | 0644};
    size_t n = pack(&v, 1, data, sizeof data);
    code_remove(folder);
    mkdir(folder, 0755);
    assert_false(code_unpack("hello", 5, folder, &bytes, why));
    assert_non_null(strstr(why, "it is no zip archive"));
    for (size_t cut = 0; cut < n; cut++) { /* whatever it is, it ends */
        code_unpack(data, cut, folder, &bytes, why);
    }
    for (size_t i = 0; i < n; i++) {
        data[i] ^= 0xff;
        code_unpack(data, n, folder, &bytes, why);
        data[i] ^= 0xff;
    }
}

/* ---- the folder ------------------------------------------------------------------------------------------ */

static unsigned fetched;

static uint8_t *fetch(void *user, char why[ERR_MAX])
{
    const struct entry v = {"app.py", user, S_IFREG | 0644};
    uint8_t *data = xmalloc(4096);
    fetched++;
    if (user == NULL) {
        err_set(why, "nobody has it");
        free(data);
        return NULL;
    }
    pack(&v, 1, data, 4096);
    return data;
}

static struct code *taken(struct codes *c, uint8_t hash, const char *text, char why[ERR_MAX])
{
    uint8_t sha256[32] = {hash}, data[4096];
    const struct entry v = {"app.py", text != NULL ? text : "", S_IFREG | 0644};
    Sluice__FunctionCode code = SLUICE__FUNCTION_CODE__INIT;
    code.sha256 = (ProtobufCBinaryData){32, sha256};
    code.size = pack(&v, 1, data, sizeof data);
    const struct code_source s = {&code, fetch, (void *)(uintptr_t)text};
    return code_take(c, &s, why);
}

static void test_folder(void **state)
{
    (void)state;
    char why[ERR_MAX] = "";
    code_remove(folder);
    /* Room for one whose size is not known yet, and a bit. */
    struct codes *c = codes_open(folder, FUNCTION_UNPACKED_MAX + 10, why);
    assert_non_null(c);
    assert_null(codes_open(folder, 1, why));
    assert_non_null(strstr(why, "another worker"));
    fetched = 0;
    struct code *a = taken(c, 1, "12345678", why), *same = taken(c, 1, "12345678", why);
    assert_ptr_equal(a, same);
    assert_int_equal(fetched, 1);
    struct code *b = taken(c, 2, "12345678", why);
    assert_non_null(b);
    assert_null(taken(c, 3, "x", why)); /* both are in use */
    assert_non_null(strstr(why, "running functions"));
    code_return(c, a);
    assert_null(taken(c, 3, "x", why));
    code_return(c, same);
    struct code *d = taken(c, 3, "x", why);
    assert_non_null(d);
    assert_int_equal(access(code_folder(b), F_OK), 0);
    code_return(c, b);
    code_return(c, d);
    assert_null(taken(c, 4, NULL, why));
    assert_string_equal(why, "nobody has it");
    assert_non_null(a = taken(c, 4, "x", why)); /* it is tried again */
    code_return(c, a);
    codes_close(c);
}

int main(void)
{
    umask(077);
    snprintf(folder, sizeof folder, "/tmp/worker-code-%d", getpid());
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unpacks),
        cmocka_unit_test(test_stays_inside),
        cmocka_unit_test(test_damaged),
        cmocka_unit_test(test_folder),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    code_remove(folder);
    return failed;
}
