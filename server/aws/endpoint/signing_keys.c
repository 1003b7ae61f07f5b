/* signing_keys.c: see signing_keys.h. A place for each, by a hash: another one takes it over. */
#include "server/aws/endpoint/signing_keys.h"

#include <string.h>

#include "proto/base.h"
#include "proto/util/hash_bytes.h"
#include "server/access/caller.h"
#include "server/keys/secret.h"

enum { PLACES = 128, DATE = 8 };

struct signing_keys {
    struct place {
        uint64_t version;
        const char *service; /* NULL: free */
        char date[DATE], id[CALLER_KEY_MAX + 1];
        uint8_t key[AWS_SHA256];
    } places[PLACES];
};

struct signing_keys *signing_keys_make(void) { return secret_alloc(sizeof(struct signing_keys)); }
void signing_keys_free(struct signing_keys *s) { secret_free(s); }

void signing_keys_clear(struct signing_keys *s)
{
    if (s != NULL) {
        explicit_bzero(s, sizeof *s);
    }
}

/* Around midnight both days are in use. */
static unsigned place_of(const struct signing_scope *of)
{
    uint64_t scope = (uint8_t)of->date.p[DATE - 1] << 8 | (uint8_t)of->service[1];
    return hash_mix(hash_bytes(of->id, strlen(of->id)) ^ scope) % PLACES;
}

const uint8_t *signing_key(struct signing_keys *s, const struct signing_scope *of)
{
    sluice_assert(of->date.n == DATE && strlen(of->id) <= CALLER_KEY_MAX);
    struct place *p = &s->places[place_of(of)];
    if (p->service == NULL || p->version != of->version || strcmp(p->service, of->service) != 0 || memcmp(p->date, of->date.p, DATE) != 0 || strcmp(p->id, of->id) != 0) {
        p->version = of->version;
        p->service = of->service;
        memcpy(p->date, of->date.p, DATE);
        memcpy(p->id, of->id, strlen(of->id) + 1);
        aws_signing_key((struct aws_text){of->secret, strlen(of->secret)}, of->date, (struct aws_text){of->region, strlen(of->region)}, (struct aws_text){of->service, strlen(of->service)}, p->key);
    }
    return p->key;
}
