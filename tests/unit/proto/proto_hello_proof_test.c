/* The proof in a Hello: what it is (against Python's hmac), and that everything it covers counts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/crypt.h"
#include "proto/hello_proof.h"

static const char id[] = "SLAKEXAMPLE000000001", secret[] = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";

/* The first line is Amazon's own example for the derivation of a signing key. */
static void test_vectors(void **state)
{
    (void)state;
    static const uint8_t aws[] = "\x2c\x94\xc0\xcf\x53\x78\xad\xa6\x88\x7f\x09\xbb\x69\x7d\xf8\xfc\x0a\xff\xdb\x34\xba\x1c\xdd\x5b\xda\x32\xb6\x64\xbd\x55\xb7\x3c";
    static const uint8_t plain[] = "\x41\xa8\x4b\xdc\x46\x65\x92\x45\xd1\xf8\x14\x3f\x29\xe5\x91\x29\xdf\x2b\xad\xb5\x37\x30\xa7\x46\x11\x69\x07\xf5\xf3\xcb\x3c\x82";
    static const uint8_t bound[] = "\x13\xf0\x94\x5c\xea\x6e\x57\x14\x92\xd5\x70\x7b\xd7\x9a\x94\x0a\x8d\x83\xe3\xf5\xf5\xf2\xb0\x31\x69\x18\x8c\xfe\x1e\x1a\x02\x97";
    uint8_t binding[HELLO_BINDING] = {0}, out[HELLO_PROOF];
    crypt_signing_key(crypt_text(secret), crypt_text("20150830"), crypt_text("us-east-1"), crypt_text("iam"), out);
    assert_memory_equal(out, aws, sizeof out);
    hello_proof(id, secret, 1440938160000, binding, out);
    assert_memory_equal(out, plain, sizeof out);
    for (unsigned i = 0; i < sizeof binding; i++) {
        binding[i] = (uint8_t)i;
    }
    hello_proof(id, secret, 1440979199999, binding, out); /* the last millisecond of its day in UTC */
    assert_memory_equal(out, bound, sizeof out);
}

static void test_all_of_it_counts(void **state)
{
    (void)state;
    const uint64_t made = 1440938160000;
    uint8_t binding[HELLO_BINDING] = {7}, other[HELLO_BINDING] = {8}, proof[HELLO_PROOF];
    hello_proof(id, secret, made, binding, proof);
    struct hello_claim good = {.access_key = id, .time_ms = made, .proof = proof, .n = sizeof proof}, c = good;
    assert_int_equal(hello_proof_check(&c, secret, made + HELLO_SKEW_MS, binding), HELLO_GOOD);
    assert_int_equal(hello_proof_check(&c, secret, made - HELLO_SKEW_MS, binding), HELLO_GOOD);
    assert_int_equal(hello_proof_check(&c, secret, made + HELLO_SKEW_MS + 1, binding), HELLO_CLOCK);
    assert_int_equal(hello_proof_check(&c, secret, made - HELLO_SKEW_MS - 1, binding), HELLO_CLOCK);
    assert_int_equal(hello_proof_check(&c, secret, made, other), HELLO_WRONG); /* said again on another connection */
    assert_int_equal(hello_proof_check(&c, "another", made, binding), HELLO_WRONG);
    c.access_key = "SLAKEXAMPLE000000002";
    assert_int_equal(hello_proof_check(&c, secret, made, binding), HELLO_WRONG);
    c = good;
    c.time_ms++;
    assert_int_equal(hello_proof_check(&c, secret, made, binding), HELLO_WRONG);
    c = good;
    for (c.n = 0; c.n < sizeof proof; c.n++) {
        assert_int_equal(hello_proof_check(&c, secret, made, binding), HELLO_WRONG);
    }
    for (unsigned i = 0; i < sizeof proof; i++) {
        proof[i] ^= 1;
        assert_int_equal(hello_proof_check(&good, secret, made, binding), HELLO_WRONG);
        proof[i] ^= 1;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_vectors), cmocka_unit_test(test_all_of_it_counts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
