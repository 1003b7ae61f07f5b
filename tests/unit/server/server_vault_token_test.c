/* A token locks the vault, through real PKCS#11 calls: SoftHSM, with a token made for this test. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <dlfcn.h>
#include <p11-kit/p11-kit.h>
#include <unistd.h>
#include <cmocka.h>

#include "proto/base.h"
#include "server/keys/vault.h"
#include "storage/env_uv.h"

#define MODULE "/usr/lib/softhsm/libsofthsm2.so"

static char folder[] = "/tmp/sluice-token-XXXXXX";
static struct env *env;
static const uint8_t secret[CRYPT_KEY] = "32 bytes that nobody else knows", random_bytes[32] = {1, 2, 3};

static void write_text(const char *name, const char *text)
{
    char path[200];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static int begin(void **state)
{
    (void)state;
    char text[400];
    if (access(MODULE, R_OK) != 0) {
        print_message("no SoftHSM here: deploy/packages test installs it\n");
        exit(77); /* as the other tests do that lack something */
    }
    if (mkdtemp(folder) == NULL || env_uv_open(&env) != 0) {
        return -1;
    }
    snprintf(text, sizeof text, "directories.tokendir = %s/tokens\nobjectstore.backend = file\nlog.level = ERROR\n", folder);
    write_text("conf", text);
    snprintf(text, sizeof text, "%s/conf", folder);
    setenv("SOFTHSM2_CONF", text, 1);
    snprintf(text, sizeof text, "mkdir %s/tokens && softhsm2-util --init-token --free --label sluice --pin 123456 --so-pin 654321 >/dev/null", folder);
    write_text("pin", "123456\n");
    write_text("wrong-pin", "123457\n");
    return system(text);
}

static int end(void **state)
{
    (void)state;
    char text[100];
    snprintf(text, sizeof text, "rm -rf %s", folder);
    env_uv_close(env);
    return system(text);
}

static int make(const char *uri, const char *pin, struct vault_provider **out, char err[VAULT_TEXT])
{
    struct settings s;
    settings_defaults(&s);
    snprintf(s.vault, sizeof s.vault, "%s", uri);
    snprintf(s.vault_secret, sizeof s.vault_secret, "%s/%s", folder, pin);
    return vault_provider_make(env, &s, out, err);
}

#define URI "pkcs11:token=sluice;object=root?module-path=" MODULE

static void test_only_the_token_opens_what_it_locked(void **state)
{
    (void)state;
    struct vault_provider *p, *again;
    char err[VAULT_TEXT] = "";
    uint8_t locked[VAULT_LOCKED_MAX], out[CRYPT_KEY];
    size_t n;
    assert_int_equal(make(URI, "pin", &p, err), 0);
    assert_false(p->local);
    int rc = p->lock(p, secret, random_bytes, locked, &n, err); /* makes the key */
    assert_string_equal(err, "");
    assert_int_equal(rc, 0);
    assert_null(memmem(locked, n, secret, 8));
    assert_int_equal(p->unlock(p, locked, n, out, err), 0);
    assert_memory_equal(out, secret, CRYPT_KEY);
    for (size_t i = 0; i < n; i++) {
        locked[i] ^= 4;
        assert_int_not_equal(p->unlock(p, locked, n, out, err), 0);
        locked[i] ^= 4;
    }
    p->close(p);

    assert_int_equal(make(URI, "pin", &again, err), 0); /* another start finds the key again */
    assert_int_equal(again->unlock(again, locked, n, out, err), 0);
    assert_memory_equal(out, secret, CRYPT_KEY);
    again->close(again);

    assert_int_equal(make("pkcs11:token=sluice;object=other?module-path=" MODULE, "pin", &p, err), 0);
    assert_int_not_equal(p->unlock(p, locked, n, out, err), 0);
    assert_non_null(strstr(err, "does not have the key \"other\""));
    p->close(p);
}

/* Tokens lock themselves after a few wrong PINs. */
static void test_a_refused_pin_is_not_tried_again(void **state)
{
    (void)state;
    struct vault_provider *p;
    char err[VAULT_TEXT];
    uint8_t locked[VAULT_LOCKED_MAX];
    size_t n;
    assert_int_equal(make(URI, "wrong-pin", &p, err), 0);
    assert_int_not_equal(p->lock(p, secret, random_bytes, locked, &n, err), 0);
    assert_non_null(strstr(err, "login"));
    assert_int_not_equal(p->lock(p, secret, random_bytes, locked, &n, err), 0);
    assert_non_null(strstr(err, "does not retry"));
    p->close(p);
}

/* A token that is taken out and put back. */
static void test_a_token_comes_back(void **state)
{
    (void)state;
    struct vault_provider *p;
    char err[VAULT_TEXT], away[100], here[100];
    uint8_t locked[VAULT_LOCKED_MAX], out[CRYPT_KEY];
    size_t n;
    snprintf(here, sizeof here, "%s/tokens", folder);
    snprintf(away, sizeof away, "%s/away", folder);
    assert_int_equal(make(URI, "pin", &p, err), 0);
    assert_int_equal(p->lock(p, secret, random_bytes, locked, &n, err), 0);
    assert_int_equal(rename(here, away), 0);
    assert_int_equal(mkdir(here, 0700), 0);
    assert_int_not_equal(p->unlock(p, locked, n, out, err), 0);
    assert_int_equal(rmdir(here), 0);
    assert_int_equal(rename(away, here), 0);
    assert_int_equal(p->unlock(p, locked, n, out, err), 0);
    assert_memory_equal(out, secret, CRYPT_KEY);
    p->close(p);
}

static void test_settings_that_cannot_work_say_why(void **state)
{
    (void)state;
    static const struct { const char *uri, *why; } bad[] = {
        {"pkcs11:object=root?module-path=" MODULE, "it must be pkcs11:token=LABEL"},
        {"pkcs11:token=sluice?module-path=" MODULE, "it must be pkcs11:token=LABEL"},
        {"pkcs11:token=sluice;object=root", "it must be pkcs11:token=LABEL"},
        {"pkcs11:token=sluice;object=root?module-path=/none.so", "cannot be loaded"},
        {"pkcs11:token", "setting vault"},
    };
    struct vault_provider *p;
    char err[VAULT_TEXT];
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_not_equal(make(bad[i].uri, "pin", &p, err), 0);
        assert_non_null(strstr(err, bad[i].why));
    }
}

/* ---- tokens in FIPS mode: SoftHSM behind a door that makes the nonces ---- */

enum fips { OUR_NONCE, WANTS_ZEROS, APPENDS_12, APPENDS_16, TELLS_NOBODY };
static struct { enum fips mode; CK_FUNCTION_LIST *real, door; uint8_t nonce[16]; CK_ULONG nonce_n; } fips;

static CK_RV fips_encrypt_init(CK_SESSION_HANDLE session, CK_MECHANISM *how, CK_OBJECT_HANDLE key)
{
    static const uint8_t zeros[16];
    CK_GCM_PARAMS own = *(CK_GCM_PARAMS *)how->pParameter;
    CK_MECHANISM mechanism = {CKM_AES_GCM, &own, sizeof own};
    if (fips.mode == WANTS_ZEROS && memcmp(own.pIv, zeros, own.ulIvLen) != 0) {
        return CKR_MECHANISM_PARAM_INVALID;
    }
    if (fips.mode != OUR_NONCE) {
        fips.nonce_n = fips.mode == APPENDS_16 ? 16 : 12;
        memset(fips.nonce, 0x5a, sizeof fips.nonce);
        if (fips.mode == WANTS_ZEROS) {
            memcpy(own.pIv, fips.nonce, 12);
        }
        own.pIv = fips.nonce;
        own.ulIvLen = fips.nonce_n;
        own.ulIvBits = 8 * fips.nonce_n;
    }
    return fips.real->C_EncryptInit(session, &mechanism, key);
}

static CK_RV fips_encrypt(CK_SESSION_HANDLE session, CK_BYTE *in, CK_ULONG in_n, CK_BYTE *out, CK_ULONG *n)
{
    CK_RV rv = fips.real->C_Encrypt(session, in, in_n, out, n);
    if (rv == CKR_OK && (fips.mode == APPENDS_12 || fips.mode == APPENDS_16)) {
        memcpy(out + *n, fips.nonce, fips.nonce_n);
        *n += fips.nonce_n;
    }
    return rv;
}

/* These stand before those of the library, and call them. */
CK_FUNCTION_LIST *p11_kit_module_load(const char *path, int flags)
{
    CK_FUNCTION_LIST *(*load)(const char *, int) = (CK_FUNCTION_LIST * (*)(const char *, int)) dlsym(RTLD_NEXT, "p11_kit_module_load");
    fips.real = load(path, flags);
    if (fips.real == NULL || fips.mode == OUR_NONCE) {
        return fips.real;
    }
    fips.door = *fips.real;
    fips.door.C_EncryptInit = fips_encrypt_init;
    fips.door.C_Encrypt = fips_encrypt;
    return &fips.door;
}

static CK_FUNCTION_LIST *behind(CK_FUNCTION_LIST *module) { return module == &fips.door ? fips.real : module; }
CK_RV p11_kit_module_initialize(CK_FUNCTION_LIST *module) { return ((CK_RV(*)(CK_FUNCTION_LIST *))dlsym(RTLD_NEXT, "p11_kit_module_initialize"))(behind(module)); }
CK_RV p11_kit_module_finalize(CK_FUNCTION_LIST *module) { return ((CK_RV(*)(CK_FUNCTION_LIST *))dlsym(RTLD_NEXT, "p11_kit_module_finalize"))(behind(module)); }
void p11_kit_module_release(CK_FUNCTION_LIST *module) { ((void (*)(CK_FUNCTION_LIST *))dlsym(RTLD_NEXT, "p11_kit_module_release"))(behind(module)); }

/* However a token tells its own nonce, it opens later what it locked; one that does not tell it is refused at once. */
static void test_tokens_that_make_the_nonce(void **state)
{
    (void)state;
    struct vault_provider *p;
    char err[VAULT_TEXT];
    uint8_t locked[VAULT_LOCKED_MAX], out[CRYPT_KEY];
    size_t n;
    for (enum fips mode = WANTS_ZEROS; mode <= TELLS_NOBODY; mode++) {
        fips.mode = mode;
        assert_int_equal(make(URI, "pin", &p, err), 0);
        int rc = p->lock(p, secret, random_bytes, locked, &n, err);
        if (mode == TELLS_NOBODY) {
            assert_int_not_equal(rc, 0);
            p->close(p);
            continue;
        }
        assert_int_equal(rc, 0);
        assert_non_null(memmem(locked, n, fips.nonce, fips.nonce_n));
        p->close(p);
        assert_int_equal(make(URI, "pin", &p, err), 0);
        assert_int_equal(p->unlock(p, locked, n, out, err), 0);
        assert_memory_equal(out, secret, CRYPT_KEY);
        p->close(p);
    }
    fips.mode = OUR_NONCE;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_the_token_opens_what_it_locked),
        cmocka_unit_test(test_a_refused_pin_is_not_tried_again),
        cmocka_unit_test(test_a_token_comes_back),
        cmocka_unit_test(test_settings_that_cannot_work_say_why),
        cmocka_unit_test(test_tokens_that_make_the_nonce),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
