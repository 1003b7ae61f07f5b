/* vault_kms.c: another key management service locks the vault: AWS KMS, or whatever speaks its protocol, another cluster of Sluice for example.
 *
 *   vault = https://HOST[:PORT]/KEY      KEY: id, ARN or alias/NAME
 *   vault-secret = FILE                  ACCESS_KEY SECRET [REGION]; without a region: the setting region
 *
 * Each call is a POST of TrentService.Encrypt or .Decrypt, signed with version 4, by libcurl, which blocks: this runs on a helper thread. The service sees 32 random bytes, never data. Without TLS only this
 * very machine may be asked, as the secret travels in the call. Proxies of the environment are not used. */
#include <arpa/inet.h>
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/error.h"
#include "proto/util/calendar.h"
#include "server/aws/aws_signature.h"
#include "server/keys/secret.h"
#include "server/keys/vault_impl.h"

enum { CONNECT_MS = 10000 /* with the look-up, which may have to turn to a second name server */, CALL_MS = 13000, BODY_MAX = 4096, ANSWER_MAX = 16384, KEY_MAX = 2048, WORD_MAX = 128 };

/* Of hosts, and with / of keys. */
#define LETTERS "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._:"

/* The key service returns the context's name and value in its audit log, and a policy may ask for it. */
#define CONTEXT "\"EncryptionContext\":{\"purpose\":\"sluice-vault\"}"

/* In locked memory, with all that is sent and received. libcurl's own buffers are not. */
struct service {
    struct vault_provider provider;
    struct env *env;
    char root[300], host[300];     /* https://HOST:PORT/ and HOST:PORT */
    char key[KEY_MAX + 1];
    char authorities[1024];        /* file of them; "": the system's */
    char access_key[WORD_MAX + 1], secret[WORD_MAX + 1], region[WORD_MAX + 1];
    char body[BODY_MAX], answer[ANSWER_MAX + 1];
    size_t answer_n;
};

static struct aws_text text_of(const char *s) { return (struct aws_text){s, strlen(s)}; }

/* ---- calls ---- */

static size_t take_answer(char *data, size_t size, size_t n, void *arg)
{
    struct service *s = arg;
    if (n > ANSWER_MAX - s->answer_n) {
        return 0; /* libcurl ends the call */
    }
    memcpy(s->answer + s->answer_n, data, n);
    s->answer_n += n;
    return size * n;
}

/* Fills the header lines of a signed request. False: a host or operation beyond all bounds. */
static bool sign(struct service *s, const char *target, struct curl_slist **out)
{
    char now[CALENDAR_BASIC_MAX], digest[2 * AWS_SHA256 + 1], signature[2 * AWS_SHA256 + 1],
        line[1024];
    uint8_t hash[AWS_SHA256], key[AWS_SHA256];
    calendar_format_basic(now, (int64_t)(env_wall_ms(s->env) / 1000));
    aws_sha256(hash, s->body, strlen(s->body));
    *hex_write(digest, hash, sizeof hash) = '\0';
    const struct aws_header headers[] = {
        {text_of("content-type"), text_of("application/x-amz-json-1.1")}, {text_of("host"), text_of(s->host)}, {text_of("x-amz-date"), text_of(now)}, {text_of("x-amz-target"), text_of(target)},
    };
    struct aws_request r = {.method = text_of("POST"), .target = text_of("/"), .headers = headers, .n_headers = ARRAY_LEN(headers), .body_n = strlen(s->body)};
    struct aws_signature sig = {.date = {now, 8}, .region = text_of(s->region), .service = text_of("kms"), .signed_headers = text_of("content-type;host;x-amz-date;x-amz-target")};
    struct arena arena;
    arena_init(&arena, AWS_SIGNATURE_MEMORY);
    aws_signing_key(text_of(s->secret), sig.date, sig.region, sig.service, key);
    bool ok = aws_signature_compute(&r, &sig, &arena, text_of(now), key, text_of(digest), signature);
    arena_deinit(&arena);
    explicit_bzero(key, sizeof key);
    for (unsigned i = 0; ok && i < ARRAY_LEN(headers); i++) {
        snprintf(line, sizeof line, "%.*s: %.*s", (int)headers[i].name.n, headers[i].name.p, (int)headers[i].value.n, headers[i].value.p);
        *out = curl_slist_append(*out, line);
    }
    snprintf(line, sizeof line, "Authorization: AWS4-HMAC-SHA256 Credential=%s/%.8s/%s/kms/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, Signature=%s", s->access_key, now,
             s->region, signature);
    *out = curl_slist_append(*out, line);
    return ok;
}

/* The text that the answer gives a name, without escapes. False: there is none, or it is longer than `size`. Done here so that no parser's memory keeps a secret. */
static bool find_text(const struct service *s, const char *name, char *out, size_t size)
{
    char quoted[40];
    snprintf(quoted, sizeof quoted, "\"%s\"", name);
    const char *at = strstr(s->answer, quoted);
    at = at != NULL ? at + strlen(quoted) : "";
    at += strspn(at, " \t\r\n:");
    size_t n = 0;
    if (*at++ != '"') {
        return false;
    }
    for (; *at != '"'; at++) {
        at += *at == '\\';
        if (*at == '\0' || n + 1 >= size) {
            return false;
        }
        out[n++] = *at;
    }
    out[n] = '\0';
    return true;
}

static int refused(const struct service *s, long status, char err[VAULT_TEXT])
{
    char type[100] = "", message[160] = "";
    find_text(s, "__type", type, sizeof type);
    if (!find_text(s, "message", message, sizeof message)) {
        find_text(s, "Message", message, sizeof message);
    }
    const char *name = strrchr(type, '#');
    snprintf(err, VAULT_TEXT, "the key service returned %ld %.60s%s%.150s", status,
             name != NULL ? name + 1 : type, message[0] != '\0' ? ": " : "", message);
    return -EACCES;
}

static int call(struct service *s, const char *target, char err[VAULT_TEXT])
{
    CURL *c = curl_easy_init();
    struct curl_slist *headers = NULL;
    if (c == NULL || !sign(s, target, &headers)) {
        snprintf(err, VAULT_TEXT, "cannot create the request to the key service");
        curl_slist_free_all(headers);
        curl_easy_cleanup(c);
        return -EINVAL;
    }
    char why[CURL_ERROR_SIZE] = "";
    long status = 0;
    s->answer_n = 0;
    curl_easy_setopt(c, CURLOPT_URL, s->root);
    curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(c, CURLOPT_PROXY, "");
    curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS);
    curl_easy_setopt(c, CURLOPT_TIMEOUT_MS, (long)CALL_MS);
    curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(c, CURLOPT_POSTFIELDS, s->body);
    curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, take_answer);
    curl_easy_setopt(c, CURLOPT_WRITEDATA, s);
    curl_easy_setopt(c, CURLOPT_ERRORBUFFER, why);
    if (s->authorities[0] != '\0') {
        curl_easy_setopt(c, CURLOPT_CAINFO, s->authorities);
        curl_easy_setopt(c, CURLOPT_CAPATH, NULL);
    }
    CURLcode rc = curl_easy_perform(c);
    curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &status);
    s->answer[s->answer_n] = '\0';
    curl_slist_free_all(headers);
    curl_easy_cleanup(c);
    if (rc != CURLE_OK) {
        snprintf(err, VAULT_TEXT, "the key service at %.80s is not responding: %.130s", s->host,
                 why[0] != '\0' ? why : curl_easy_strerror(rc));
        return -EIO;
    }
    return status == 200 ? 0 : refused(s, status, err);
}

/* Bytes of an answer in base64. */
static int take_bytes(struct service *s, const char *name, uint8_t *out, size_t max, size_t *n, char err[VAULT_TEXT])
{
    char text[2 * VAULT_LOCKED_MAX];
    size_t bad;
    bool ok = find_text(s, name, text, sizeof text) && strlen(text) / 4 * 3 <= max + 2 && base64_decode((uint8_t *)text, text, strlen(text), n, &bad) == BASE64_OK && *n <= max;
    if (ok) {
        memcpy(out, text, *n);
    } else {
        snprintf(err, VAULT_TEXT, "the key service's response has no usable %s", name);
    }
    explicit_bzero(text, sizeof text);
    return ok ? 0 : -EPROTO;
}

/* The name of an operation's own bytes and the bytes, as JSON. */
static void write_body(struct service *s, const char *key, const char *name, const uint8_t *p, size_t n)
{
    int at = snprintf(s->body, sizeof s->body, "{\"KeyId\":\"%.*s\"," CONTEXT ",\"%s\":\"", KEY_MAX, key, name);
    base64_encode(s->body + at, p, n);
    snprintf(s->body + at + base64_encoded_size(n), 3, "\"}");
}
_Static_assert(BODY_MAX > KEY_MAX + 4 * VAULT_LOCKED_MAX / 3 + 200, "the longest body");

static void wipe(struct service *s)
{
    explicit_bzero(s->body, sizeof s->body);
    explicit_bzero(s->answer, sizeof s->answer);
}

static int service_lock(struct vault_provider *p, const uint8_t secret[CRYPT_KEY], const uint8_t random[32], uint8_t *out, size_t *n, char err[VAULT_TEXT])
{
    (void)random;
    struct service *s = container_of(p, struct service, provider);
    write_body(s, s->key, "Plaintext", secret, CRYPT_KEY);
    int rc = call(s, "TrentService.Encrypt", err);
    char *key = (char *)out; /* what an alias means now: it may be given to another key */
    if (rc == 0 && (!find_text(s, "KeyId", key, VAULT_LOCKED_MAX / 2) || key[strspn(key, LETTERS "/")] != '\0')) {
        snprintf(err, VAULT_TEXT, "the key service's response has no usable KeyId");
        rc = -EPROTO;
    }
    if (rc == 0) {
        size_t head = strlen(key) + 1;
        rc = take_bytes(s, "CiphertextBlob", out + head, VAULT_LOCKED_MAX - head, n, err);
        *n += head;
    }
    wipe(s);
    return rc;
}

static int service_unlock(struct vault_provider *p, const uint8_t *locked, size_t n, uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    struct service *s = container_of(p, struct service, provider);
    size_t got = 0, head = strnlen((const char *)locked, n) + 1;
    if (head >= n) {
        snprintf(err, VAULT_TEXT, "the vault file does not identify the key that locked it");
        return -EINVAL;
    }
    write_body(s, (const char *)locked, "CiphertextBlob", locked + head, n - head);
    int rc = call(s, "TrentService.Decrypt", err);
    rc = rc == 0 ? take_bytes(s, "Plaintext", secret, CRYPT_KEY, &got, err) : rc;
    if (rc == 0 && got != CRYPT_KEY) {
        snprintf(err, VAULT_TEXT,
                 "the key service returned something other than the vault's secret");
        rc = -EPROTO;
    }
    wipe(s);
    return rc;
}

/* ---- life ---- */

static void service_close(struct vault_provider *p)
{
    secret_free(container_of(p, struct service, provider));
    curl_global_cleanup();
}

/* One word after another; false: none is left, or it does not fit. */
static bool take_word(const char **at, char out[WORD_MAX + 1])
{
    *at += strspn(*at, " \t\r\n");
    size_t n = strcspn(*at, " \t\r\n");
    if (n == 0 || n > WORD_MAX) {
        return false;
    }
    memcpy(out, *at, n);
    out[n] = '\0';
    *at += n;
    return true;
}

static bool take_credentials(struct service *s, const struct vault_secret *secret, const char *region, char err[VAULT_TEXT])
{
    const char *at = secret->text;
    snprintf(s->region, sizeof s->region, "%.*s", WORD_MAX, region);
    bool ok = take_word(&at, s->access_key) && take_word(&at, s->secret) && (take_word(&at, s->region) || *at == '\0') && at[strspn(at, " \t\r\n")] == '\0';
    if (!ok) {
        snprintf(err, VAULT_TEXT,
                 "setting vault-secret: the file must contain the access key, the secret and "
                 "optionally a region, separated by whitespace");
    }
    return ok;
}

/* By its address, as 127.example.org is a name. */
static bool this_machine(const char *host)
{
    char name[INET_ADDRSTRLEN];
    struct in_addr address;
    size_t n = strcspn(host, host[0] == '[' ? "]" : ":");
    n += host[n] == ']';
    if (n >= sizeof name || (host[n] != '\0' && host[n] != ':')) {
        return false;
    }
    memcpy(name, host, n);
    name[n] = '\0';
    return strcasecmp(name, "localhost") == 0 || strcmp(name, "[::1]") == 0 || (inet_pton(AF_INET, name, &address) == 1 && ntohl(address.s_addr) >> 24 == 127);
}

static bool take_url(struct service *s, const char *url, char err[VAULT_TEXT])
{
    const char *host = strstr(url, "://") + 3, *key = host + strspn(host, LETTERS "[]");
    size_t n = (size_t)(key - host), key_n = strlen(key);
    if (n == 0 || n >= sizeof s->host || key_n < 2 || key_n > KEY_MAX || key[0] != '/' || strspn(key, LETTERS "/") != key_n) {
        snprintf(err, VAULT_TEXT,
                 "setting vault: \"%.80s\" is not http(s)://HOST:PORT/KEY, where KEY is an ID, an "
                 "ARN or alias/NAME",
                 url);
        return false;
    }
    memcpy(s->host, host, n);
    if (strncmp(url, "http:", 5) == 0 && !this_machine(s->host)) {
        snprintf(err, VAULT_TEXT,
                 "setting vault: http is allowed only for this machine, because requests contain "
                 "the secret: use https");
        return false;
    }
    snprintf(s->key, sizeof s->key, "%s", key + 1);
    snprintf(s->root, sizeof s->root, "%.*s", (int)(key - url + 1), url);
    return true;
}

int vault_make_kms(struct env *env, const struct settings *o, struct vault_secret *secret, struct vault_provider **out, char err[VAULT_TEXT])
{
    struct service *s = secret_alloc(sizeof *s);
    s->provider = (struct vault_provider){.name = "kms", .kind = VAULT_BY_KMS, .lock = service_lock, .unlock = service_unlock, .close = service_close};
    s->env = env;
    bool ok = take_url(s, o->vault, err) && take_credentials(s, secret, o->region, err) && (size_t)snprintf(s->authorities, sizeof s->authorities, "%s", o->vault_ca) < sizeof s->authorities;
    secret_free(secret);
    curl_global_init(CURL_GLOBAL_DEFAULT);
    if (!ok) {
        service_close(&s->provider);
        return SLUICE_E_INVALID;
    }
    *out = &s->provider;
    return 0;
}
