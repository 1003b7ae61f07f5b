#include "proto/seqno.h"

#include "proto/base.h"

/* 192 bits as three words, the lowest first. From the lowest bit up: 2 (4 bits) | shard (32) | time (36) | 00 (8) |
 * offset (64, below 2^63) | shard & 0xf (4) | created (36) | 2 (4). */
struct wide {
    uint64_t word[3];
};

enum { POS_SHARD = 4, POS_TIME = 36, POS_ZERO = 72, POS_OFFSET = 80, POS_NIBBLE = 144, POS_CREATED = 148, POS_VERSION = 184 };
enum { BITS_36 = 36, DIGITS_MAX = 56 };
#define SECONDS_LIMIT (1ULL << BITS_36)
#define LAYOUT_VERSION 2
enum { CHUNK = 100000000, CHUNK_DIGITS = 8, CHUNKS = DIGITS_MAX / CHUNK_DIGITS, LIMBS = 6 };

static void put_bits(struct wide *w, unsigned pos, uint64_t value)
{
    unsigned word = pos / 64;
    unsigned shift = pos % 64;
    w->word[word] |= value << shift;
    if (shift > 0 && word < 2) {
        w->word[word + 1] |= value >> (64 - shift);
    }
}

static uint64_t get_bits(const struct wide *w, unsigned pos, unsigned bits)
{
    unsigned word = pos / 64;
    unsigned shift = pos % 64;
    uint64_t value = w->word[word] >> shift;
    if (shift > 0 && word < 2) {
        value |= w->word[word + 1] << (64 - shift);
    }
    return bits == 64 ? value : value & ((1ULL << bits) - 1);
}

/* Row i is 2^(32 i) in base CHUNK, lowest digit first. */
static const uint32_t limb_weights[LIMBS][CHUNKS] = {
    {1},
    {94967296, 42},
    {9551616, 67440737, 1844},
    {43950336, 43375935, 16251426, 79228},
    {68211456, 46074317, 46346337, 66920938, 3402823},
    {32542976, 30196559, 83271628, 18203684, 73309029, 46150163, 1},
};

/* Writes v < CHUNK as eight digits. Each step divides all fields of the word at once, by 100 and
 * then by 10, with reciprocals that are exact for fields below 10,000 and 100. */
static void write_chunk(char *out, uint64_t v)
{
    uint64_t fours = v / 10000 | v % 10000 << 32;
    uint64_t hundreds = fours * 10486 >> 20 & 0x0000007f0000007f;
    uint64_t twos = hundreds | (fours - 100 * hundreds) << 16;
    uint64_t tens = twos * 103 >> 10 & 0x000f000f000f000f;
    put_u64(out, tens | (twos - 10 * tens) << 8 | 0x3030303030303030);
}

void seqno_format(const struct seqno *s, char text[SEQNO_TEXT_MAX])
{
    sluice_assert(s->shard_created_s < SECONDS_LIMIT);
    sluice_assert(s->time_s < SECONDS_LIMIT);
    sluice_assert(s->offset <= SEQNO_OFFSET_MAX);
    struct wide w = {{0}};
    put_bits(&w, 0, LAYOUT_VERSION);
    put_bits(&w, POS_SHARD, s->shard);
    put_bits(&w, POS_TIME, s->time_s);
    put_bits(&w, POS_OFFSET, s->offset);
    put_bits(&w, POS_NIBBLE, s->shard & 0xf);
    put_bits(&w, POS_CREATED, s->shard_created_s);
    put_bits(&w, POS_VERSION, LAYOUT_VERSION);

    /* The number is between 2^185 and 3 * 2^184, so it has 56 digits. A sum is below 2^62. */
    uint64_t sum = 0;
#pragma GCC unroll 7
    for (int k = 0; k < CHUNKS; k++, sum /= CHUNK) {
#pragma GCC unroll 6
        for (int i = 0; i < LIMBS; i++) {
            sum += (w.word[i / 2] >> i % 2 * 32 & UINT32_MAX) * limb_weights[i][k];
        }
        write_chunk(text + (CHUNKS - 1 - k) * CHUNK_DIGITS, sum % CHUNK);
    }
    text[DIGITS_MAX] = '\0';
}

/* False if not a decimal integer below 2^192, or with a needless zero in front. */
static bool wide_from_decimal(const char *text, struct wide *w)
{
    size_t n = strnlen(text, DIGITS_MAX + 1);
    if (n == 0 || n > DIGITS_MAX || (text[0] == '0' && n > 1)) {
        return false;
    }
    *w = (struct wide){{0}};
    for (size_t i = 0; i < n; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        unsigned __int128 carry = (unsigned)(text[i] - '0');
        for (int k = 0; k < 3; k++) {
            carry += (unsigned __int128)w->word[k] * 10;
            w->word[k] = (uint64_t)carry;
            carry >>= 64;
        }
        if (carry != 0) {
            return false;
        }
    }
    return true;
}

bool seqno_parse(const char *text, struct seqno *out)
{
    struct wide w;
    if (!wide_from_decimal(text, &w)) {
        return false;
    }
    struct seqno s = {
        .shard_created_s = get_bits(&w, POS_CREATED, BITS_36),
        .shard = (uint32_t)get_bits(&w, POS_SHARD, 32),
        .offset = get_bits(&w, POS_OFFSET, 64),
        .time_s = get_bits(&w, POS_TIME, BITS_36),
    };
    if (get_bits(&w, POS_VERSION, 8) != LAYOUT_VERSION || get_bits(&w, 0, 4) != LAYOUT_VERSION ||
        get_bits(&w, POS_ZERO, 8) != 0 || get_bits(&w, POS_NIBBLE, 4) != (s.shard & 0xf) || s.offset > SEQNO_OFFSET_MAX) {
        return false;
    }
    *out = s;
    return true;
}

bool seqno_is_place(const struct seqno *s)
{
    return s->time_s == 0 || (s->offset == 0 && s->time_s == s->shard_created_s);
}

uint64_t seqno_after(const struct seqno *s)
{
    return s->offset + (seqno_is_place(s) ? 0 : 1);
}

int seqno_compare_text(const char *a, const char *b)
{
    a += strspn(a, "0");
    b += strspn(b, "0");
    size_t na = strlen(a);
    size_t nb = strlen(b);
    if (na != nb) {
        return na < nb ? -1 : 1;
    }
    int order = strcmp(a, b);
    return (order > 0) - (order < 0);
}
