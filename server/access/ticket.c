/* ticket.c: see ticket.h. */
#include "server/access/ticket.h"

#include <stdlib.h>

#include "proto/base64.h"
#include "proto/error.h"
#include "proto/frame.h"
#include "proto/unpack.h"
#include "server/keys/keyring.h"
#include "sluice.pb-c.h"

#define PREFIX "ticket-"
enum { PLAIN_MAX = 600 };
_Static_assert(sizeof PREFIX + (PLAIN_MAX + KEYRING_BLOB + 2) / 3 * 4 <= TICKET_ID_MAX,
               "a ticket has room for its texts");

static const struct crypt_bytes context = {"sluice ticket", sizeof "sluice ticket" - 1};

static char *unconst_string(const char *text)
{
    return (char *)(uintptr_t)text;
}

static const struct cluster_key *own_key(const struct keyring *k)
{
    return k != NULL ? keyring_keys(k)->own : NULL;
}

int ticket_issue(const struct keyring *k, struct env *env, const struct caller *who,
                 uint64_t until_ms, struct ticket *out, const char **err)
{
    *out = (struct ticket){.id = ""};
    *err = "";
    if (who->kind == CALLER_ANYONE) {
        return 0;
    }
    if (who->kind != CALLER_USER || who->job[0] != '\0' || who->ticket_until_ms != 0) {
        *err = "only a user, not a job, can have a worker read streams on their behalf";
        return SLUICE_E_REFUSED;
    }
    uint8_t random[TICKET_SECRET_MAX / 2];
    env_random(env, random, sizeof random);
    *hex_write(out->secret, random, sizeof random) = '\0';
    Sluice__Caller caller = SLUICE__CALLER__INIT;
    caller.kind = (uint32_t)who->kind;
    caller.account = unconst_string(who->account);
    caller.user = unconst_string(who->user);
    caller.access_key = unconst_string(who->access_key);
    caller.source = unconst_string(who->source);
    caller.endpoint = unconst_string(who->endpoint);
    caller.secure = who->secure;
    Sluice__Ticket m = SLUICE__TICKET__INIT;
    m.caller = &caller;
    m.until_ms = until_ms;
    m.secret = out->secret;
    uint8_t plain[PLAIN_MAX], sealed[PLAIN_MAX + KEYRING_BLOB];
    size_t n = sluice__ticket__get_packed_size(&m);
    sluice_assert(n <= sizeof plain);
    sluice__ticket__pack(&m, plain);
    const struct cluster_key *own = own_key(k);
    int code = own != NULL ? keyring_encrypt(k, env, own->id, context,
                                             (struct crypt_bytes){plain, n}, sealed)
                           : SLUICE_E_KEY_UNAVAILABLE;
    explicit_bzero(plain, sizeof plain);
    if (code != 0) {
        *out = (struct ticket){.id = ""};
        *err = "cannot issue a ticket: the cluster's own key is unavailable on this node";
        return SLUICE_E_KEY_UNAVAILABLE;
    }
    memcpy(out->id, PREFIX, sizeof PREFIX - 1);
    base64_encode(out->id + sizeof PREFIX - 1, sealed, n + KEYRING_BLOB);
    return 0;
}

bool ticket_has_prefix(const char *access_key)
{
    return strncmp(access_key, PREFIX, sizeof PREFIX - 1) == 0;
}

static void copy_string(char *to, size_t size, const char *from)
{
    snprintf(to, size, "%s", from);
}

int ticket_open(const struct keyring *k, const char *id, uint64_t now_ms, struct caller *caller,
                char secret[TICKET_SECRET_MAX + 1])
{
    uint8_t sealed[TICKET_ID_MAX], plain[TICKET_ID_MAX];
    size_t length = strlen(id), n = 0, bad_at;
    if (!ticket_has_prefix(id) || length > TICKET_ID_MAX ||
        base64_decode(sealed, id + sizeof PREFIX - 1, length - (sizeof PREFIX - 1), &n, &bad_at) !=
            BASE64_OK ||
        n <= KEYRING_BLOB) {
        return SLUICE_E_UNAUTHENTICATED;
    }
    int code = k == NULL
                   ? SLUICE_E_KEY_UNAVAILABLE
                   : keyring_decrypt(k, context, (struct crypt_bytes){sealed, n}, plain, NULL);
    if (code != 0) {
        return code == SLUICE_E_KEY_UNAVAILABLE ? code : SLUICE_E_UNAUTHENTICATED;
    }
    Sluice__Ticket *m = sluice__ticket__unpack(unpack_memory(), n - KEYRING_BLOB, plain);
    const Sluice__Caller *who = m != NULL ? m->caller : NULL;
    explicit_bzero(plain, sizeof plain);
    code = SLUICE_E_UNAUTHENTICATED;
    if (who != NULL && who->kind == CALLER_USER && m->until_ms > now_ms && m->secret[0] != '\0') {
        *caller = (struct caller){
            .kind = CALLER_USER, .secure = who->secure, .ticket_until_ms = m->until_ms};
        copy_string(caller->account, sizeof caller->account, who->account);
        copy_string(caller->user, sizeof caller->user, who->user);
        copy_string(caller->access_key, sizeof caller->access_key, who->access_key);
        copy_string(caller->source, sizeof caller->source, who->source);
        copy_string(caller->endpoint, sizeof caller->endpoint, who->endpoint);
        copy_string(secret, TICKET_SECRET_MAX + 1, m->secret);
        code = 0;
    }
    sluice__ticket__free_unpacked(m, NULL);
    return code;
}

bool ticket_allows(uint8_t kind)
{
    return kind == FRAME_FETCH || kind == FRAME_POSITION || kind == FRAME_STREAM_DESCRIBE ||
           kind == FRAME_STREAM_LIST || kind == FRAME_PING;
}
