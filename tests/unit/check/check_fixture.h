/* check_fixture.h: makes valid histories of many shapes from a seed: an imagined cluster that does everything right, with clients that are only partly told so.
 *
 * Time goes on in steps; each step may put (acknowledged, unknown or surely failed), read, split, merge, or strike. Logs are the truth; replicas, reads and acknowledgements
 * are cut from them. What a test plants goes into the finished history. */
#ifndef SLUICE_TESTS_UNIT_CHECK_FIXTURE_H
#define SLUICE_TESTS_UNIT_CHECK_FIXTURE_H

#include "proto/base.h"
#include "tests/check/check.h"

#include <stdlib.h>

enum { LOGS_MAX = 64, PUTTERS = 6, READERS = 3, KEYS = 200 };
#define MS 1000000ull
#define HOUR (3600000 * MS)

struct log {                   /* one shard */
    struct check_shard told;
    struct check_record *v;
    uint64_t *at;              /* when each was put */
    size_t n, cap, trim;
    size_t read_to[READERS];
    bool open;
};

struct made {
    struct history h;
    uint64_t random, now, value, puts;
    struct log logs[LOGS_MAX];
    unsigned n_logs;
    uint64_t sent[PUTTERS];
};

static uint64_t draw(struct made *m, uint64_t below)
{
    m->random = m->random * 6364136223846793005u + 1442695040888963407u;
    return (m->random >> 33) % below;
}

static struct log *add_log(struct made *m, const struct hash128 *first, const struct hash128 *last, const uint32_t *parents, unsigned n_parents)
{
    struct log *l = &m->logs[m->n_logs];
    *l = (struct log){.open = true, .told = {.shard = m->n_logs, .n_parents = n_parents, .first = *first, .last = *last, .created_s = 1000 + m->now / (1000 * MS) + m->n_logs}};
    for (unsigned i = 0; i < n_parents; i++) {
        l->told.parents[i] = parents[i];
    }
    m->n_logs++;
    return l;
}

static struct log *log_of(struct made *m, const struct hash128 *hash)
{
    for (unsigned i = 0; i < m->n_logs; i++) {
        if (m->logs[i].open && hash_compare(&m->logs[i].told.first, hash) <= 0 && hash_compare(hash, &m->logs[i].told.last) <= 0) {
            return &m->logs[i];
        }
    }
    abort();
}

static void append(struct made *m, struct log *l, uint64_t value)
{
    if (l->n == l->cap) {
        l->cap = l->cap ? l->cap * 2 : 64;
        l->v = xrealloc(l->v, l->cap * sizeof *l->v);
        l->at = xrealloc(l->at, l->cap * sizeof *l->at);
    }
    l->at[l->n] = m->now;
    l->v[l->n] = (struct check_record){l->n, value};
    l->n++;
}

static void make_put(struct made *m)
{
    uint32_t process = 1 + (uint32_t)draw(m, PUTTERS);
    struct check_put p = {.process = process, .value = ++m->value, .start = m->now - draw(m, 900000), .key = 1 + draw(m, KEYS), .order = ++m->sent[process - 1]};
    char text[32];
    hash_key_of(text, (size_t)snprintf(text, sizeof text, "%llu", (unsigned long long)p.key), &p.hash);
    struct log *l = log_of(m, &p.hash);
    p.shard = l->told.shard;
    p.end = m->now + 1 + draw(m, 900000);
    uint64_t outcome = draw(m, 100);
    if (outcome < 2) {
        p.result = CHECK_FAIL;
    } else {
        p.result = outcome < 6 ? CHECK_INFO : CHECK_OK;
        if (outcome != 5) { /* an unknown one may have been done */
            p.offset = l->n;
            append(m, l, p.value);
        }
    }
    p.created_s = p.result == CHECK_OK ? l->told.created_s : 0;
    p.order = p.result == CHECK_OK ? p.order : 0;
    m->puts++;
    history_put(&m->h, &p);
}

static bool parents_read(const struct made *m, const struct log *l, unsigned reader)
{
    for (unsigned i = 0; i < l->told.n_parents; i++) {
        const struct log *p = &m->logs[l->told.parents[i]];
        if (p->read_to[reader] != p->n || !parents_read(m, p, reader)) {
            return false;
        }
    }
    return true;
}

static void make_read(struct made *m, unsigned reader, struct log *l, size_t most)
{
    size_t from = l->read_to[reader], n = min_u64(l->n - from, most);
    if (!parents_read(m, l, reader) || (n == 0 && from == 0)) {
        return;
    }
    struct check_read r = {.process = 100 + reader, .application = 100 + reader, .session = 1 + l->told.shard, .shard = l->told.shard, .start = m->now - 1000, .end = m->now,
                           .from = from == 0 ? UINT64_MAX : from, .horizon = from == 0, .closed = !l->open && from + n == l->n};
    history_read(&m->h, r, l->v + from, n);
    l->read_to[reader] = from + n;
}

static void make_fresh(struct made *m, const struct log *l)
{
    history_read(&m->h, (struct check_read){.process = 90, .application = 90, .shard = l->told.shard, .start = m->now, .end = m->now + 1, .from = l->n, .fresh = true, .tail = true}, NULL, 0);
}

static void make_listing(struct made *m)
{
    struct check_shard list[LOGS_MAX];
    for (unsigned i = 0; i < m->n_logs; i++) {
        list[i] = m->logs[i].told;
        list[i].closed = !m->logs[i].open;
    }
    history_listing(&m->h, (struct check_listing){.node = 1 + (uint32_t)draw(m, 3), .end = m->now}, list, m->n_logs);
}

/* Nothing is under way between a parent's last put and its children's first. */
static void make_split(struct made *m)
{
    struct log *l = &m->logs[draw(m, m->n_logs)];
    if (!l->open || m->n_logs + 2 > LOGS_MAX) {
        return;
    }
    m->now += 2 * MS;
    l->open = false;
    struct hash128 middle, before;
    hash_middle(&l->told.first, &l->told.last, &middle);
    hash_before(&middle, &before);
    add_log(m, &l->told.first, &before, &l->told.shard, 1);
    add_log(m, &middle, &l->told.last, &l->told.shard, 1);
    m->now += 2 * MS;
}

static void make_merge(struct made *m)
{
    struct log *a = &m->logs[draw(m, m->n_logs)], *b = NULL;
    for (unsigned i = 0; i < m->n_logs && a->open; i++) {
        b = m->logs[i].open && hash_follows(&a->told.last, &m->logs[i].told.first) ? &m->logs[i] : b;
    }
    if (b == NULL || m->n_logs == LOGS_MAX) {
        return;
    }
    m->now += 2 * MS;
    a->open = b->open = false;
    add_log(m, &a->told.first, &b->told.last, (uint32_t[]){a->told.shard, b->told.shard}, 2);
    m->now += 2 * MS;
}

static void make_finals(struct made *m)
{
    m->now += 10 * MS;
    for (unsigned i = 0; i < m->n_logs; i++) {
        struct log *l = &m->logs[i];
        l->told.closed = !l->open;
        history_shard(&m->h, &l->told);
        for (uint32_t node = 1; node <= 3; node++) {
            size_t trim = l->trim > 5 ? l->trim - draw(m, 5) : l->trim; /* replicas trim at moments of their own */
            history_final(&m->h, (struct check_final){.shard = i, .node = node, .trim = trim, .closed = !l->open, .at = m->now, .created_s = l->told.created_s}, l->v + trim, l->n - trim);
        }
    }
    for (unsigned reader = 0; reader < READERS; reader++) {
        history_drained(&m->h, 100 + reader, m->now);
    }
}

/* A history of about `puts` puts. Seeds differ in shards, in whether these are split and merged, in how much readers take at once, and in whether old records go. */
static void made_init(struct made *m, uint64_t seed, size_t puts)
{
    memset(m, 0, sizeof *m);
    history_init(&m->h);
    m->random = seed * 0x9e3779b97f4a7c15u + 1;
    m->now = 1000 * MS;
    unsigned shards = 1 + (unsigned)draw(m, 6);
    bool reshards = seed % 3 != 0, expires = seed % 4 == 2;
    uint64_t most = 1 + draw(m, 200);
    for (unsigned i = 0; i < shards; i++) {
        struct hash128 first, last;
        hash_range(i, shards, &first, &last);
        add_log(m, &first, &last, NULL, 0);
    }
    m->h.retain = 24 * HOUR;
    m->h.skew = 1000 * MS;
    m->h.trim_period = 30000 * MS;
    while (m->puts < puts) {
        m->now += 1000 + draw(m, 2 * MS);
        make_put(m);
        struct log *l = &m->logs[draw(m, m->n_logs)];
        if (draw(m, 4) == 0) {
            make_read(m, (unsigned)draw(m, READERS), l, most);
        }
        if (draw(m, 30) == 0 && l->open) {
            make_fresh(m, l);
        }
        if (reshards && draw(m, puts / 16 + 1) == 0) {
            draw(m, 2) == 0 ? make_split(m) : make_merge(m);
            make_listing(m);
        }
    }
    m->now += 10 * MS;
    for (unsigned reader = 0; reader < READERS; reader++) {
        for (unsigned i = 0; i < m->n_logs; i++) {
            while (parents_read(m, &m->logs[i], reader) && m->logs[i].read_to[reader] < m->logs[i].n) {
                make_read(m, reader, &m->logs[i], 500);
            }
        }
    }
    if (expires) { /* the nodes' clocks are put ahead by a day and some, so that the older half is due */
        for (unsigned i = 0; i < m->n_logs; i++) {
            m->logs[i].trim = m->logs[i].n;
        }
        history_clock(&m->h, &(struct check_clock){m->now, (int64_t)(25 * HOUR)});
        m->now += 20000 * MS;
        for (unsigned i = 0; i < 200; i++) {
            m->now += 2 * MS;
            make_put(m);
        }
        for (unsigned reader = 0; reader < READERS; reader++) {
            for (unsigned i = 0; i < m->n_logs; i++) {
                make_read(m, reader, &m->logs[i], 1000);
            }
        }
    }
    make_finals(m);
}

static void made_deinit(struct made *m)
{
    for (unsigned i = 0; i < m->n_logs; i++) {
        free(m->logs[i].v);
        free(m->logs[i].at);
    }
    history_deinit(&m->h);
}

#endif
