/* A token whose library never comes back: the time for which its keys may be used runs all the same. */
#include "tests/unit/env/env_uv_fixture.h"
#include "server/keys/vault.h"

#include <semaphore.h>

struct hanging { struct vault_provider provider; sem_t on; bool hangs; /* atomic */ };
struct world { struct env *env; struct vault *vault; struct hanging *token; unsigned said; };

static int hang_lock(struct vault_provider *p, const uint8_t secret[CRYPT_KEY], const uint8_t random[32], uint8_t *out, size_t *n, char err[VAULT_TEXT])
{
    (void)p;
    (void)random;
    (void)err;
    memcpy(out, secret, CRYPT_KEY);
    *n = CRYPT_KEY;
    return 0;
}

static int hang_unlock(struct vault_provider *p, const uint8_t *locked, size_t n, uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    struct hanging *h = container_of(p, struct hanging, provider);
    (void)n;
    (void)err;
    if (__atomic_load_n(&h->hangs, __ATOMIC_ACQUIRE)) {
        sem_wait(&h->on);
    }
    memcpy(secret, locked, CRYPT_KEY);
    return 0;
}

static void hang_close(struct vault_provider *p) { (void)p; }

/* open, in trouble, closed, open again */
static void changed(void *arg)
{
    struct world *w = arg;
    struct vault_state s;
    vault_state(w->vault, &s);
    if (w->said == 0 && s.open && s.trouble[0] == '\0') {
        w->said++;
        __atomic_store_n(&w->token->hangs, true, __ATOMIC_RELEASE);
    } else if (w->said == 1 && s.trouble[0] != '\0') {
        assert_string_equal(s.trouble, "the hanging token is not responding");
        w->said += s.open;
    }
    if (w->said == 2 && !s.open) {
        w->said++;
        __atomic_store_n(&w->token->hangs, false, __ATOMIC_RELEASE);
        sem_post(&w->token->on);
    } else if (w->said == 3 && s.open) {
        assert_string_equal(s.trouble, "");
        env_stop(w->env);
    }
}

static void test_the_grace_ends_while_a_call_hangs(void **state)
{
    (void)state;
    struct hanging h = {.provider = {.name = "hanging token", .kind = VAULT_BY_PKCS11, .lock = hang_lock, .unlock = hang_unlock, .close = hang_close}};
    struct world w = {.env = open_loop(), .token = &h};
    char dir[64], path[80], err[VAULT_TEXT];
    sem_init(&h.on, 0, 0);
    make_dir(dir);
    snprintf(path, sizeof path, "%s/vault", dir);
    assert_int_equal(vault_start(&w.vault, &(struct vault_options){.env = w.env, .path = path, .provider = &h.provider, .grace_ms = 1000, .arg = &w, .changed = changed}, err), 0);
    run_loop(w.env);
    assert_int_equal(w.said, 3);
    vault_stop(w.vault, NULL, NULL);
    env_uv_close(w.env);
    sem_destroy(&h.on);
    remove_dir(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_grace_ends_while_a_call_hangs)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
