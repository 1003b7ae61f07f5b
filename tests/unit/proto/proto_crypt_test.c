/* The ciphers give what their standards say, and open nothing that was changed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "proto/base.h"
#include "proto/crypt.h"

struct bytes { size_t n; uint8_t p[256]; };

static struct bytes hex(const char *text)
{
    struct bytes b = {0};
    for (; text[2 * b.n] != '\0'; b.n++) {
        unsigned v;
        assert_int_equal(sscanf(text + 2 * b.n, "%2x", &v), 1);
        b.p[b.n] = (uint8_t)v;
    }
    return b;
}

static struct crypt_bytes of(const struct bytes *b) { return (struct crypt_bytes){b->p, b->n}; }

/* The examples with 256-bit keys and 96-bit nonces of "The Galois/Counter Mode of Operation" (McGrew, Viega), which NIST SP 800-38D goes back to: 13 to 16. */
static void test_gcm_examples(void **state)
{
    (void)state;
    static const char zeros[] = "0000000000000000000000000000000000000000000000000000000000000000";
    static const char key[] = "feffe9928665731c6d6a8f9467308308feffe9928665731c6d6a8f9467308308", nonce[] = "cafebabefacedbaddecaf888";
    const struct { const char *key, *nonce, *aad, *plain, *sealed; } cases[] = {
        {zeros, "000000000000000000000000", "", "", "530f8afbc74536b9a963b4f1c4cb738b"},
        {zeros, "000000000000000000000000", "", "00000000000000000000000000000000", "cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919"},
        {key, nonce, "",
         "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a721c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b391aafd255",
         "522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f662898015adb094dac5d93471bdec1a502270e3cc6c"},
        {key, nonce, "feedfacedeadbeeffeedfacedeadbeefabaddad2",
         "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a721c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39",
         "522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f66276fc6ece0f4e1768cddf8853bb2d551b"},
    };
    struct crypt_gcm *g = crypt_gcm_make();
    for (unsigned round = 0; round < 2; round++) { /* the second time the context has the key of the last case */
        for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
            struct bytes k = hex(cases[i].key), iv = hex(cases[i].nonce), aad = hex(cases[i].aad), plain = hex(cases[i].plain), sealed = hex(cases[i].sealed);
            uint8_t out[256];
            crypt_gcm_seal(g, k.p, iv.p, of(&aad), of(&plain), out);
            assert_memory_equal(out, sealed.p, sealed.n);
            crypt_seal(k.p, iv.p, of(&aad), of(&plain), out);
            assert_memory_equal(out, sealed.p, sealed.n);
            assert_true(crypt_gcm_open(g, k.p, iv.p, of(&aad), of(&sealed), out));
            assert_memory_equal(out, plain.p, plain.n);
            assert_true(crypt_open(k.p, iv.p, of(&aad), (struct crypt_bytes){sealed.p, sealed.n}, out));
            assert_memory_equal(out, plain.p, plain.n);
        }
    }
    crypt_gcm_free(g);
}

static void test_what_was_changed_does_not_open(void **state)
{
    (void)state;
    struct crypt_gcm *g = crypt_gcm_make();
    uint8_t key[CRYPT_KEY] = {1}, nonce[CRYPT_NONCE] = {2}, aad[20] = {3}, sealed[40 + CRYPT_TAG], out[40];
    static const uint8_t plain[40] = "forty bytes that nobody shall know of", nothing[40];
    struct crypt_bytes head = {aad, sizeof aad};
    crypt_gcm_seal(g, key, nonce, head, (struct crypt_bytes){plain, sizeof plain}, sealed);
    struct { uint8_t *p; size_t n; } parts[] = {{key, sizeof key}, {nonce, sizeof nonce}, {aad, sizeof aad}, {sealed, sizeof sealed}};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        for (size_t k = 0; k < parts[i].n; k++) {
            parts[i].p[k] ^= 0x10;
            assert_false(crypt_gcm_open(g, key, nonce, head, (struct crypt_bytes){sealed, sizeof sealed}, out));
            assert_memory_equal(out, nothing, sizeof out); /* not even a wrong plaintext */
            parts[i].p[k] ^= 0x10;
        }
    }
    for (size_t n = 0; n < sizeof sealed; n++) {
        assert_false(crypt_gcm_open(g, key, nonce, head, (struct crypt_bytes){sealed, n}, out));
    }
    assert_true(crypt_gcm_open(g, key, nonce, head, (struct crypt_bytes){sealed, sizeof sealed}, out));
    crypt_gcm_forget(g);
    assert_true(crypt_gcm_open(g, key, nonce, head, (struct crypt_bytes){sealed, sizeof sealed}, out));
    assert_memory_equal(out, plain, sizeof plain);
    crypt_gcm_free(g);
}

/* The secret is that of RFC 5869, A.1; what comes out was computed by Python's cryptography: that example's own context has no purpose in it. */
static void test_derived_keys(void **state)
{
    (void)state;
    struct bytes secret = hex("077709362c2e32df0ddc3f0dc47bba6390b6c73bb50f9c3122ec844ad7c2b3e5"), want = hex("0f6e641a2e77f5698a8c697289075237a848964cff65cb9e4f957c066bf92e34");
    uint8_t out[CRYPT_KEY];
    crypt_derive(secret.p, "purpose", (struct crypt_bytes){"context", 7}, out);
    assert_memory_equal(out, want.p, sizeof out);
    crypt_derive(secret.p, "purposec", (struct crypt_bytes){"ontext", 6}, out);
    assert_memory_not_equal(out, want.p, sizeof out);
}

/* Both pairs are those of RFC 7748, 6.1. The box was made by Python's cryptography. */
static void test_boxes(void **state)
{
    (void)state;
    struct bytes alice = hex("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a"), bob = hex("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
    struct bytes alices = hex("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"), bobs = hex("de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f");
    struct bytes want = hex("8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6aa6d520514587d73ef981f9c60b1ac2e9df311c3a44bf0fb038a2619ff88ca7");
    uint8_t public_key[CRYPT_PUBLIC], box[15 + CRYPT_BOX], out[15];
    crypt_box_public(alice.p, public_key);
    assert_memory_equal(public_key, alices.p, sizeof public_key);
    crypt_box_public(bob.p, public_key);
    assert_memory_equal(public_key, bobs.p, sizeof public_key);

    assert_true(crypt_box_close(alice.p, bobs.p, "root", (struct crypt_bytes){"what lies in it", 15}, box));
    assert_int_equal(sizeof box, want.n);
    assert_memory_equal(box, want.p, want.n);
    const struct crypt_pair whole = {bob.p, bobs.p}, half = {bob.p, NULL}, other = {alice.p, alices.p};
    assert_true(crypt_box_open(&whole, "root", (struct crypt_bytes){box, sizeof box}, out));
    assert_memory_equal(out, "what lies in it", sizeof out);
    memset(out, 0, sizeof out);
    assert_true(crypt_box_open(&half, "root", (struct crypt_bytes){box, sizeof box}, out));
    assert_memory_equal(out, "what lies in it", sizeof out);

    assert_false(crypt_box_open(&whole, "import", (struct crypt_bytes){box, sizeof box}, out));
    assert_false(crypt_box_open(&other, "root", (struct crypt_bytes){box, sizeof box}, out));
    for (size_t i = 0; i < sizeof box; i++) {
        box[i] ^= 1;
        assert_false(crypt_box_open(&whole, "root", (struct crypt_bytes){box, sizeof box}, out));
        box[i] ^= 1;
        assert_false(crypt_box_open(&whole, "root", (struct crypt_bytes){box, i}, out));
    }
    static const uint8_t nobody[CRYPT_PUBLIC]; /* whatever the secret, the shared key would be zero */
    assert_false(crypt_box_close(alice.p, nobody, "root", (struct crypt_bytes){"x", 1}, box));
}

/* RFC 8032, 7.1, tests 1 and 3; FIPS 180-4's example "abc". */
static void test_signatures(void **state)
{
    (void)state;
    const struct { const char *secret, *public_key, *text, *signature; } cases[] = {
        {"9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60", "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a", "",
         "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b"},
        {"c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7", "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025", "af82",
         "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct bytes secret = hex(cases[i].secret), public_key = hex(cases[i].public_key), text = hex(cases[i].text), signature = hex(cases[i].signature);
        uint8_t out[CRYPT_SIGNATURE];
        crypt_sign_public(secret.p, out);
        assert_memory_equal(out, public_key.p, CRYPT_PUBLIC);
        for (unsigned known = 0; known < 2; known++) {
            memset(out, 0, sizeof out);
            crypt_sign(&(struct crypt_pair){secret.p, known ? public_key.p : NULL}, of(&text), out);
            assert_memory_equal(out, signature.p, CRYPT_SIGNATURE);
        }
        assert_true(crypt_signed(public_key.p, of(&text), out));
        out[10] ^= 1;
        assert_false(crypt_signed(public_key.p, of(&text), out));
    }
    struct bytes hash = hex("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    uint8_t out[CRYPT_HASH];
    crypt_hash((const struct crypt_bytes[]){{"a", 1}, {"bc", 2}}, 2, out);
    assert_memory_equal(out, hash.p, CRYPT_HASH);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_gcm_examples),
        cmocka_unit_test(test_what_was_changed_does_not_open),
        cmocka_unit_test(test_derived_keys),
        cmocka_unit_test(test_boxes),
        cmocka_unit_test(test_signatures),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
