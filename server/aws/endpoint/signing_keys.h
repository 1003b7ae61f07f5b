/* signing_keys.h: the keys that requests are signed by, which are made of an access key's secret, a day, a region and a service, and stay the same for that day: those of the last ones are kept. */
#ifndef SLUICE_SIGNING_KEYS_H
#define SLUICE_SIGNING_KEYS_H

#include "server/aws/aws_signature.h"

struct signing_keys;

struct signing_keys *signing_keys_make(void); /* in locked memory */
void signing_keys_free(struct signing_keys *s); /* NULL is fine */
void signing_keys_clear(struct signing_keys *s); /* NULL is fine */

struct signing_scope {
    uint64_t version;         /* of the users that the secret is from (access_version()): another one is looked at anew */
    const char *id, *secret;  /* of the access key */
    struct aws_text date;     /* YYYYMMDD */
    const char *region;       /* the same until signing_keys_clear() */
    const char *service;      /* "kinesis", "kms": a text that stays */
};
/* AWS_SHA256 bytes, valid until the next call. */
const uint8_t *signing_key(struct signing_keys *s, const struct signing_scope *of);

#endif
