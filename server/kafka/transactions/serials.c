/* See serials.h. */
#include "server/kafka/transactions/serials.h"

#include <string.h>

#include "proto/md5.h"

/* Computes the id's digest. Returns its position, or s->n. */
static unsigned locate_id(const struct kafka_serials *s, const char *id, uint8_t digest[16])
{
    md5(id, strlen(id), digest);
    unsigned i = 0;
    while (i < s->n && memcmp(s->known[i].id_digest, digest, sizeof s->known[i].id_digest) != 0) {
        i++;
    }
    return i;
}

uint64_t kafka_serials_find(const struct kafka_serials *s, const char *id)
{
    uint8_t digest[16];
    unsigned i = locate_id(s, id, digest);
    return i < s->n ? s->known[i].serial : 0;
}

void kafka_serials_learn(struct kafka_serials *s, const char *id, uint64_t serial)
{
    struct kafka_known_serial learned = {.serial = serial};
    unsigned replaced = locate_id(s, id, learned.id_digest);
    if (replaced == KAFKA_SERIALS_MAX) {
        replaced--;
    } else if (replaced == s->n) {
        s->n++;
    }
    memmove(s->known + 1, s->known, replaced * sizeof learned);
    s->known[0] = learned;
}
