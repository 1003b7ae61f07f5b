/* statement_set.h: a set of a plan's statements. Its bytes are stored data: statement i is bit
 * i % 8 of byte i / 8. */
#ifndef SLUICE_QUERY_STATEMENT_SET_H
#define SLUICE_QUERY_STATEMENT_SET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { STATEMENT_SET_BYTES = 64 };

struct statement_set {
    uint8_t bits[STATEMENT_SET_BYTES];
};

static inline bool statement_set_has(const struct statement_set *s, size_t i)
{
    return (s->bits[i / 8] >> (i % 8) & 1) != 0;
}

static inline void statement_set_add(struct statement_set *s, size_t i)
{
    s->bits[i / 8] |= (uint8_t)(1U << (i % 8));
}

/* Adds the members of `other`. Returns true if the set has grown. */
static inline bool statement_set_add_all(struct statement_set *s, const struct statement_set *other)
{
    bool grown = false;
    for (size_t i = 0; i < STATEMENT_SET_BYTES; i++) {
        grown |= (other->bits[i] & ~s->bits[i]) != 0;
        s->bits[i] |= other->bits[i];
    }
    return grown;
}

#endif
