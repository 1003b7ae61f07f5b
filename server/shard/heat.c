/* heat.c: see heat.h.
 *
 * Decay is implemented by giving later load more weight, doubling each half-life. Nothing needs to
 * be decayed when a batch arrives; readers divide by the current weight. All sums are rescaled
 * occasionally.
 *
 * Hot keys are found with the Space-Saving algorithm (Metwally et al.): a key that is not in the
 * table replaces the coldest one and inherits its rank. Hot keys climb, and cold ones replace each
 * other. A key's own sums start at zero, so its share is load that was really observed. */
#include "server/shard/heat.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/batch_extras.h"
#include "proto/utf8.h"
#include "server/shard/overload.h"
#include "server/state/scaling/hash_position.h"

enum { CLUSTER_KEYS = 4 };
enum heat_dimension { BYTES, RECORDS, DIMENSIONS };
#define GROWTH_MAX 1048576.0 /* weight after 20 half-lives, at which the sums are rescaled */

struct heat {
    struct hash128 first, last;
    double limit_per_s[DIMENSIONS];        /* the shard's limits per second */
    uint64_t since_ms, base_ms;            /* base_ms is the time at which `unit` was 1 */
    uint64_t first_refused_ms, refused_ms; /* bit 0 of refused_bits is the second of refused_ms */
    uint32_t refused_bits; /* one bit per second, set if a batch was throttled in it */
    bool keep_names;
    double unit; /* weight of load in the current window */
    uint64_t random, window_ms;
    /* batches in the current window; one in `sample_every` is sampled */
    uint32_t counted, sample_every;
    struct batch_draws draws;
    double all[DIMENSIONS], refused[DIMENSIONS]; /* exact sums over all batches, not sampled */
    double kafka[DIMENSIONS]; /* from Kafka fronts; `all` has these bytes, but not the records */
    double kafka_refused;     /* records, which `refused` does not have either */
    struct overload overload;
    double before_second[DIMENSIONS]; /* `all` at second_ms, when the current second began */
    uint64_t second_ms, busy_end_ms;  /* busy_end_ms is 0 if no earlier second was busy */
    double drawn[DIMENSIONS];         /* sum of all buckets */
    float buckets[DIMENSIONS][HEAT_BUCKETS];
    /* Hot key candidates; a free slot has rank 0. */
    struct hash128 keys[HEAT_KEYS];
    float ranks[HEAT_KEYS]; /* own plus inherited load, as a fraction of the shard's limit */
    float sums[DIMENSIONS][HEAT_KEYS];
    char names[HEAT_KEYS][HEAT_KEY_NAME + 1];
};
_Static_assert(sizeof(struct heat) <= 4096, "a shard's heat is small");

/* Returns the position of the range's last key, relative to its first key. */
static hash_position last_position(const struct heat *h)
{
    return hash_to_position(&h->last) - hash_to_position(&h->first);
}
static hash_position bucket_width(const struct heat *h)
{
    return last_position(h) / HEAT_BUCKETS + 1;
}

struct heat *heat_new(const struct heat_options *o)
{
    sluice_assert(hash_compare(&o->first, &o->last) <= 0);
    struct heat *h = xcalloc(1, sizeof *h);
    h->first = o->first;
    h->last = o->last;
    heat_configure(h, o->limits, o->names);
    h->since_ms = h->base_ms = h->window_ms = h->second_ms = o->since_ms;
    h->unit = 1;
    h->sample_every = 1;
    return h;
}

void heat_configure(struct heat *h, struct write_limits limits, bool names)
{
    sluice_assert(limits.bytes_per_s > 0 && limits.records_per_s > 0);
    h->limit_per_s[BYTES] = (double)limits.bytes_per_s;
    h->limit_per_s[RECORDS] = (double)limits.records_per_s;
    h->keep_names = names;
    if (!names) {
        memset(h->names, 0, sizeof h->names);
    }
}

void heat_free(struct heat *h)
{
    free(h);
}

static void scale_sums(struct heat *h, double by)
{
    for (unsigned d = 0; d < DIMENSIONS; d++) {
        h->all[d] *= by;
        h->refused[d] *= by;
        h->kafka[d] *= by;
        h->before_second[d] *= by;
        h->drawn[d] *= by;
        for (unsigned i = 0; i < HEAT_BUCKETS; i++) {
            h->buckets[d][i] *= (float)by;
        }
        for (unsigned i = 0; i < HEAT_KEYS; i++) {
            h->sums[d][i] *= (float)by;
        }
    }
    h->kafka_refused *= by;
    for (unsigned i = 0; i < HEAT_KEYS; i++) {
        h->ranks[i] *= (float)by;
    }
}

/* Returns the weight of load at now_ms relative to load at base_ms. */
static double growth(const struct heat *h, uint64_t now_ms)
{
    return now_ms <= h->base_ms ? 1 : exp2((double)(now_ms - h->base_ms) / HEAT_HALF_LIFE_MS);
}

static void set_unit(struct heat *h, uint64_t now_ms)
{
    h->unit = growth(h, now_ms);
    if (h->unit > GROWTH_MAX) {
        scale_sums(h, 1 / h->unit);
        h->base_ms = now_ms;
        h->unit = 1;
    }
}

/* Returns the dimension, bytes or records, in which the load is closer to its limit. */
static enum heat_dimension dominant_dimension(const struct heat *h)
{
    double bytes = h->all[BYTES] / h->limit_per_s[BYTES];
    return h->all[RECORDS] / h->limit_per_s[RECORDS] > bytes ? RECORDS : BYTES;
}

/* Copies a partition key for display, truncated at a character boundary. A key that is not UTF-8
 * becomes "". */
static void name_copy(char name[HEAT_KEY_NAME + 1], const uint8_t *key, uint32_t len)
{
    uint32_t n = len < HEAT_KEY_NAME ? len : HEAT_KEY_NAME;
    while (n > 0 && n < len && (key[n] & 0xc0) == 0x80) {
        n--;
    }
    if (memchr(key, '\0', n) != NULL || !utf8_valid((const char *)key, n)) {
        n = 0;
    }
    memcpy(name, key, n);
    name[n] = '\0';
}

/* Returns the key's slot in the hot key table, evicting the coldest key if it is new. */
static unsigned key_slot(struct heat *h, const struct batch_draw *d)
{
    uint64_t high = get_u64(d->hash.b), low = get_u64(d->hash.b + 8);
    for (unsigned i = 0; i < HEAT_KEYS; i++) {
        if (get_u64(h->keys[i].b) == high && get_u64(h->keys[i].b + 8) == low && h->ranks[i] > 0) {
            return i;
        }
    }
    unsigned coldest = 0;
    for (unsigned i = 1; i < HEAT_KEYS; i++) {
        coldest = h->ranks[i] < h->ranks[coldest] ? i : coldest;
    }
    h->keys[coldest] = d->hash;
    h->sums[BYTES][coldest] = h->sums[RECORDS][coldest] = 0;
    h->names[coldest][0] = '\0';
    if (h->keep_names && d->key != NULL) {
        name_copy(h->names[coldest], d->key, d->key_len);
    }
    return coldest;
}

/* Returns the end of the last busy second, which may be the current one, or 0. */
static uint64_t find_busy_end_ms(const struct heat *h)
{
    for (unsigned d = 0; d < DIMENSIONS; d++) {
        double load = (h->all[d] - h->before_second[d]) / h->unit;
        if (load > h->limit_per_s[d] * HEAT_BUSY_PERCENT / 100) {
            return h->second_ms + 1000;
        }
    }
    return h->busy_end_ms;
}

struct batch_draws *heat_begin_batch(struct heat *h, uint64_t now_ms)
{
    h->counted++;
    if (now_ms >= h->window_ms + HEAT_WINDOW_MS) {
        uint64_t batches = (uint64_t)h->counted * HEAT_WINDOW_MS / (now_ms - h->window_ms);
        h->sample_every = (uint32_t)(batches / HEAT_SAMPLED_BATCHES) + 1;
        h->counted = 0;
        h->window_ms = now_ms;
        if (now_ms >= h->second_ms + 1000) {
            h->busy_end_ms = find_busy_end_ms(h);
            h->second_ms = now_ms;
            memcpy(h->before_second, h->all, sizeof h->all);
        }
        set_unit(h, now_ms);
    }
    /* Golden-ratio steps sample evenly, even if producers alternate in a fixed pattern. */
    h->random += 0x9e3779b97f4a7c15u;
    h->draws.n = 0;
    if (h->random > UINT64_MAX / h->sample_every) {
        return NULL;
    }
    h->draws.random = h->random * h->sample_every; /* scale back up to the full 64-bit range */
    return &h->draws;
}

static void add_draw(struct heat *h, const struct batch_draw *d, bool is_kafka, double unit,
                     enum heat_dimension leads)
{
    sluice_assert(hash_compare(&d->hash, &h->first) >= 0);
    sluice_assert(hash_compare(&d->hash, &h->last) <= 0);
    double load[DIMENSIONS] = {
        [BYTES] = unit * d->bytes, [RECORDS] = is_kafka ? 0 : unit * d->records};
    unsigned bucket =
        (unsigned)((hash_to_position(&d->hash) - hash_to_position(&h->first)) / bucket_width(h));
    for (unsigned k = 0; k < DIMENSIONS; k++) {
        h->drawn[k] += load[k];
        h->buckets[k][bucket] += (float)load[k];
    }
    if (d->key != NULL && batch_key_is_null(d->key, d->key_len)) {
        return; /* its hash key only stands for its Kafka partition */
    }
    unsigned key = key_slot(h, d);
    for (unsigned k = 0; k < DIMENSIONS; k++) {
        h->sums[k][key] += (float)load[k];
    }
    h->ranks[key] += (float)(load[leads] / h->limit_per_s[leads]);
}

/* Returns the seconds of the shard's limit that a batch takes. */
static double batch_load_s(const struct heat *h, const struct batch_header *batch, bool is_kafka)
{
    double by_bytes = batch_header_weight(batch) / h->limit_per_s[BYTES];
    double by_records = is_kafka ? 0 : batch->record_count / h->limit_per_s[RECORDS];
    return by_bytes > by_records ? by_bytes : by_records;
}

void heat_add(struct heat *h, const struct batch_header *batch, bool is_kafka)
{
    double bytes = batch_header_weight(batch), records = is_kafka ? 0 : batch->record_count;
    h->all[BYTES] += h->unit * bytes;
    h->all[RECORDS] += h->unit * records;
    if (is_kafka) {
        h->kafka[BYTES] += h->unit * bytes;
        h->kafka[RECORDS] += h->unit * batch->record_count;
    }
    overload_add(&h->overload, batch_load_s(h, batch, is_kafka), h->window_ms);
    for (unsigned i = 0; i < h->draws.n; i++) {
        add_draw(h, &h->draws.draws[i], is_kafka, h->unit * h->sample_every, dominant_dimension(h));
    }
}

static uint32_t refused_bits_at(const struct heat *h, uint64_t second)
{
    uint64_t passed = second - min_u64(second, h->refused_ms / 1000);
    return passed < 32 ? h->refused_bits << passed : 0;
}

void heat_refuse(struct heat *h, const struct batch_header *batch, bool is_kafka)
{
    uint64_t now_ms = h->window_ms; /* the batch arrived in this window or just after it */
    if (h->refused_bits == 0 || now_ms >= h->refused_ms + HEAT_IDLE_MS) {
        h->first_refused_ms = now_ms;
    }
    h->refused_bits = refused_bits_at(h, now_ms / 1000) | 1;
    h->refused_ms = now_ms;
    overload_refuse(&h->overload, batch_load_s(h, batch, is_kafka));
    h->refused[BYTES] += h->unit * batch_header_weight(batch);
    *(is_kafka ? &h->kafka_refused : &h->refused[RECORDS]) += h->unit * batch->record_count;
}

/* ---- queries ---- */

/* Returns the fraction of a dimension's load that a split can move. */
static double movable_share(const struct heat *h, enum heat_dimension d)
{
    enum heat_dimension leads = dominant_dimension(h);
    unsigned hottest = 0;
    for (unsigned i = 1; i < HEAT_KEYS; i++) {
        hottest = h->sums[leads][i] > h->sums[leads][hottest] ? i : hottest;
    }
    if (h->drawn[d] <= 0) {
        return 0;
    }
    double pinned = d == BYTES ? h->kafka[BYTES] / h->all[BYTES] : 0;
    return fmax(1 - fmax(h->sums[d][hottest] / h->drawn[d], pinned), 0);
}

static uint32_t measure_throttled_ms(const struct heat *h, uint64_t now_ms)
{
    enum heat_dimension d = dominant_dimension(h);
    bool throttling = now_ms < h->refused_ms + HEAT_THROTTLED_MS &&
                      h->refused[d] > h->all[d] * HEAT_THROTTLED_PERCENT / 100;
    return throttling ? (uint32_t)min_u64(h->refused_ms - h->first_refused_ms + 1, UINT32_MAX) : 0;
}

void heat_rates(const struct heat *h, uint64_t now_ms, struct heat_rates *out)
{
    uint64_t observed = now_ms > h->since_ms ? now_ms - h->since_ms : 0;
    /* `sum` is what a steady load of 1 per second accumulates. The observation counts as at least
     * one second. */
    double seen_ms = (double)max_u64(observed, 1000);
    double sum = HEAT_HALF_LIFE_MS / 1000.0 / M_LN2 * (1 - exp2(-seen_ms / HEAT_HALF_LIFE_MS));
    double per_s = 1 / (sum * growth(h, now_ms));
    *out = (struct heat_rates){
        .bytes_per_s = h->all[BYTES] * per_s,
        .records_per_s = (h->all[RECORDS] + h->kafka[RECORDS]) * per_s,
        .kafka_records_per_s = (h->kafka[RECORDS] - h->kafka_refused) * per_s,
        .refused_bytes_per_s = h->refused[BYTES] * per_s,
        .refused_records_per_s = (h->refused[RECORDS] + h->kafka_refused) * per_s,
        .idle = now_ms >= h->window_ms + HEAT_IDLE_MS,
        .throttled_ms = measure_throttled_ms(h, now_ms),
        .observed_ms = observed,
    };
    uint64_t busy_end_ms = find_busy_end_ms(h);
    if (busy_end_ms != 0) {
        out->busy_ago_ms = now_ms > busy_end_ms ? now_ms - busy_end_ms : 1;
    }
    uint32_t lately = refused_bits_at(h, now_ms / 1000) & ((1u << HEAT_FULL_WINDOW_S) - 1);
    out->full = __builtin_popcount(lately) >= HEAT_FULL_S;
    double bytes = out->bytes_per_s / h->limit_per_s[BYTES];
    double records = h->all[RECORDS] * per_s / h->limit_per_s[RECORDS];
    out->overload = overload_measure(&h->overload, now_ms, &out->overload_s);
    out->load = fmax(bytes, records);
    out->rest = fmax(bytes * movable_share(h, BYTES), records * movable_share(h, RECORDS));
}

/* An interval of the range with evenly spread load, or a single key. */
struct heat_interval {
    /* positions relative to the first key; `to` is exclusive, except at the range's end */
    hash_position from, to;
    double load;
    bool single;
};

struct heat_cutter {
    const struct heat *h;
    double part, passed; /* load of each part, and load before the current interval */
    unsigned wanted, made, found;
    hash_position above; /* position of the last cut */
    struct hash128 *out;
};

static void cut_at(struct heat_cutter *c, hash_position position)
{
    position = position > last_position(c->h) ? last_position(c->h) : position;
    c->made++;
    if (position > c->above) {
        c->out[c->found++] = hash_at_position(hash_to_position(&c->h->first) + position);
        c->above = position;
    }
}

static void cut_interval(struct heat_cutter *c, const struct heat_interval *s)
{
    while (c->made < c->wanted && c->part * (c->made + 1) < c->passed + s->load) {
        double into = (c->part * (c->made + 1) - c->passed) / s->load;
        if (!s->single) {
            cut_at(c, s->from + (hash_position)((double)(s->to - s->from) * fmax(into, 0)));
        } else {
            /* cut before or after the key; the range's first key cannot start an upper child */
            cut_at(c, into < 0.5 && s->from > 0 ? s->from : s->from + 1);
        }
    }
    c->passed += s->load;
}

struct heat_key_load {
    struct hash128 hash;
    double load;
};

static int by_hash(const void *a, const void *b)
{
    const struct heat_key_load *x = a, *y = b;
    return hash_compare(&x->hash, &y->hash);
}

/* Tracked keys count at their exact positions; the rest of each bucket is assumed to be uniform.
 * Several keys in one bucket show that its load is clustered, and then serve as its samples. */
unsigned heat_cuts(const struct heat *h, unsigned n, struct hash128 *out)
{
    sluice_assert(n <= HEAT_CUTS);
    enum heat_dimension d = dominant_dimension(h);
    struct heat_key_load keys[HEAT_KEYS];
    unsigned n_keys = 0;
    for (unsigned i = 0; i < HEAT_KEYS; i++) {
        if (h->sums[d][i] > 0) {
            keys[n_keys++] = (struct heat_key_load){h->keys[i], h->sums[d][i]};
        }
    }
    qsort(keys, n_keys, sizeof *keys, by_hash);
    struct heat_cutter c = {.h = h, .part = h->drawn[d] / (n + 1), .wanted = n, .out = out};
    hash_position first = hash_to_position(&h->first), width = bucket_width(h),
                  end = last_position(h);
    unsigned next = 0;
    for (unsigned b = 0; b < HEAT_BUCKETS && width * b <= end; b++) {
        hash_position from = width * b, to = end - from < width ? end : from + width;
        double rest = h->buckets[d][b];
        unsigned end_key = next;
        for (; end_key < n_keys && hash_to_position(&keys[end_key].hash) - first - from < width;
             end_key++) {
            rest -= keys[end_key].load;
        }
        if (end_key - next >= CLUSTER_KEYS && rest > 0) {
            for (unsigned k = next; k < end_key; k++) {
                keys[k].load += rest / (end_key - next);
            }
            rest = 0;
        }
        double density = to > from && rest > 0 ? rest / (double)(to - from) : 0;
        for (; next < end_key; next++) {
            hash_position position = hash_to_position(&keys[next].hash) - first;
            cut_interval(&c, &(struct heat_interval){from, position,
                                                     density * (double)(position - from), false});
            cut_interval(&c, &(struct heat_interval){position, position, keys[next].load, true});
            from = position;
        }
        cut_interval(&c, &(struct heat_interval){from, to, density * (double)(to - from), false});
    }
    return c.found;
}

static int by_share(const void *a, const void *b)
{
    const struct heat_key *x = a, *y = b;
    return (x->share < y->share) - (x->share > y->share);
}

unsigned heat_keys(const struct heat *h, double min_share, struct heat_key *out)
{
    enum heat_dimension d = dominant_dimension(h);
    unsigned n = 0;
    for (unsigned i = 0; i < HEAT_KEYS; i++) {
        double load = h->sums[d][i];
        if (load > 0 && load > min_share * h->drawn[d]) {
            out[n] = (struct heat_key){.hash = h->keys[i], .share = load / h->drawn[d]};
            memcpy(out[n++].name, h->names[i], sizeof h->names[i]);
        }
    }
    qsort(out, n, sizeof *out, by_share);
    return n;
}
