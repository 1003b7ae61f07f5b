/* See quota_state.h. */
#include "server/state/accounts/quota_state.h"

#include <string.h>

#include "proto/base.h"

enum { BODY_VERSION = 1 };

static const char defaults_account[] = "000000000000";
static const char *const names[] = {[QUOTA_OF_USER] = "user:",
                                    [QUOTA_OF_ACCOUNT] = "account",
                                    [QUOTA_USER_DEFAULT] = "default:user",
                                    [QUOTA_ACCOUNT_DEFAULT] = "default:account"};

static struct access_entry make_key(struct quota_subject who)
{
    struct access_entry e = {.type = ACCESS_QUOTA};
    const char *account = who.scope >= QUOTA_USER_DEFAULT ? defaults_account : who.account;
    size_t n = strlen(names[who.scope]);
    memcpy(e.account, account, strnlen(account, sizeof e.account - 1));
    memcpy(e.name, names[who.scope], n);
    if (who.scope == QUOTA_OF_USER) {
        memcpy(e.name + n, who.user, strnlen(who.user, ACCESS_NAME_MAX - n));
    }
    return e;
}

bool quota_name_parse(const char *account, const char *name, struct quota_subject *out)
{
    size_t n = strlen(names[QUOTA_OF_USER]);
    if (strncmp(name, names[QUOTA_OF_USER], n) == 0) {
        *out = (struct quota_subject){QUOTA_OF_USER, account, name + n};
        return name[n] != '\0';
    }
    for (enum quota_scope scope = QUOTA_OF_ACCOUNT; scope <= QUOTA_ACCOUNT_DEFAULT; scope++) {
        if (strcmp(name, names[scope]) == 0) {
            *out = (struct quota_subject){scope, scope == QUOTA_OF_ACCOUNT ? account : "", ""};
            return scope == QUOTA_OF_ACCOUNT || strcmp(account, defaults_account) == 0;
        }
    }
    return false;
}

bool quota_body_decode(const uint8_t *body, size_t n, struct quota_values *out)
{
    struct cursor c = {.p = body, .left = n};
    bool valid = cursor_u8(&c) == BODY_VERSION;
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        out->of[k] = cursor_u64(&c);
        valid = valid && (out->of[k] <= quota_kind_max(k) || out->of[k] == QUOTA_UNLIMITED);
    }
    return valid && n == QUOTA_BODY_BYTES;
}

bool quota_state_any(const struct access_state *s)
{
    unsigned at = access_state_position(s, ACCESS_QUOTA, "", "");
    return s != NULL && at < s->n && s->objects[at].type == ACCESS_QUOTA;
}

struct quota_values quota_state_configured(const struct access_state *s, struct quota_subject who)
{
    const struct access_entry key = make_key(who);
    const struct access_object *o = access_state_find(s, key.type, key.account, key.name);
    struct quota_values v;
    return o != NULL && quota_body_decode(o->body, o->n, &v) ? v : (struct quota_values){0};
}

struct quota_values quota_state_effective(const struct access_state *s, struct quota_subject who)
{
    struct quota_values v = quota_state_configured(s, who);
    bool of_user = who.scope == QUOTA_OF_USER || who.scope == QUOTA_USER_DEFAULT;
    who.scope = of_user ? QUOTA_USER_DEFAULT : QUOTA_ACCOUNT_DEFAULT;
    const struct quota_values defaults = quota_state_configured(s, who);
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        uint64_t value = v.of[k] != 0 ? v.of[k] : defaults.of[k];
        v.of[k] = value != QUOTA_UNLIMITED ? value : 0;
    }
    return v;
}

struct access_entry quota_entry_make(const struct access_state *s, struct quota_subject who,
                                     const struct quota_values *values, uint8_t *body)
{
    struct access_entry e = make_key(who);
    const struct access_object *o = access_state_find(s, e.type, e.account, e.name);
    e.known = o != NULL ? o->index : 0;
    e.body = body;
    body[0] = BODY_VERSION;
    for (size_t k = 0; k < QUOTA_KINDS; k++) {
        put_u64(body + 1 + 8 * k, values->of[k]);
        e.n = values->of[k] != 0 ? QUOTA_BODY_BYTES : e.n;
    }
    return e;
}
