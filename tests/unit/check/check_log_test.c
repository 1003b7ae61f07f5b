/* Each anomaly of logs, reads, lineage and retention is planted into valid histories of many shapes, in several ways, and found by its number; unplanted ones are valid. */
#include "tests/unit/check/check_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

enum { SEEDS = 24, PUTS = 3000 };

/* ---- choosing a place; NULL: this history has none ---- */

static struct check_put *some_put(struct made *m, bool (*fits)(struct made *, const struct check_put *))
{
    size_t from = draw(m, m->h.n_puts);
    for (size_t i = 0; i < m->h.n_puts; i++) {
        struct check_put *p = &m->h.puts[(from + i) % m->h.n_puts];
        if (fits(m, p)) {
            return p;
        }
    }
    return NULL;
}

static struct check_read *some_read(struct made *m, bool (*fits)(struct made *, const struct check_read *))
{
    size_t from = draw(m, m->h.n_reads);
    for (size_t i = 0; i < m->h.n_reads; i++) {
        struct check_read *r = &m->h.reads[(from + i) % m->h.n_reads];
        if (fits(m, r)) {
            return r;
        }
    }
    return NULL;
}

static bool is_kept(struct made *m, const struct check_put *p) { return p->result == CHECK_OK && p->offset >= m->logs[p->shard].trim; }
static bool is_failed(struct made *m, const struct check_put *p) { return (void)m, p->result == CHECK_FAIL; }
static bool is_long(struct made *m, const struct check_read *r) { return (void)m, r->n >= 3; }

/* What every replica has at a place, changed. */
static void change_replicas(struct made *m, uint32_t shard, uint64_t offset, uint64_t value)
{
    for (size_t i = 0; i < m->h.n_finals; i++) {
        struct check_final *f = &m->h.finals[i];
        if (f->shard == shard && offset >= f->trim && offset < f->trim + f->n) {
            m->h.records[f->first + (offset - f->trim)].value = value;
        }
    }
}

/* One more record at the end of every replica of a shard that is open. */
static uint32_t append_replicas(struct made *m, uint64_t value)
{
    uint32_t shard = m->n_logs - 1; /* the youngest is open */
    struct log *l = &m->logs[shard];
    append(m, l, value);
    for (size_t i = 0; i < m->h.n_finals; i++) {
        struct check_final f = m->h.finals[i];
        if (f.shard == shard) {
            history_final(&m->h, f, l->v + f.trim, l->n - f.trim);
            m->h.finals[i] = m->h.finals[--m->h.n_finals];
        }
    }
    return shard;
}

/* ---- the plants ---- */

static bool other_value_on_one_replica(struct made *m)
{
    struct check_final *f = &m->h.finals[draw(m, m->h.n_finals)];
    if (f->n == 0) {
        return false;
    }
    m->h.records[f->first + draw(m, f->n)].value = 1 + draw(m, m->value);
    return true;
}
static bool short_replica(struct made *m)
{
    struct check_final *f = &m->h.finals[draw(m, m->h.n_finals)];
    size_t less = 1 + draw(m, 3);
    f->n -= f->n >= less ? less : 0;
    return f->n > 0;
}
static bool end_lost_everywhere(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    for (size_t i = 0; p != NULL && i < m->h.n_finals; i++) {
        struct check_final *f = &m->h.finals[i];
        f->n = f->shard == p->shard ? p->offset - f->trim : f->n;
    }
    return p != NULL;
}
static bool overwritten_everywhere(struct made *m)
{
    struct check_put *p = some_put(m, is_kept), *q = some_put(m, is_failed);
    if (p == NULL || q == NULL) {
        return false;
    }
    change_replicas(m, p->shard, p->offset, q->value);
    return true;
}
static bool two_acks_for_one_place(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    for (size_t i = 0; p != NULL && i < m->h.n_puts; i++) {
        struct check_put *q = &m->h.puts[i];
        if (q->result == CHECK_OK && q->shard == p->shard && q != p) {
            q->offset = p->offset;
            return true;
        }
    }
    return false;
}
static bool read_other_value(struct made *m)
{
    struct check_read *r = some_read(m, is_long);
    if (r != NULL) {
        m->h.records[r->first + 1].value = 1 + draw(m, m->value);
    }
    return r != NULL && m->h.records[r->first + 1].value != m->logs[r->shard].v[m->h.records[r->first + 1].offset].value;
}
static bool is_expired(struct made *m, const struct check_read *r) { return r->n >= 3 && m->h.records[r->first + r->n - 1].offset + 10 < m->logs[r->shard].trim; }
static bool read_other_value_that_is_trimmed(struct made *m)
{
    struct check_read *r = some_read(m, is_expired);
    if (r != NULL) {
        m->h.records[r->first + 1].value = m->h.records[r->first].value;
    }
    return r != NULL;
}
static bool nobodys_value(struct made *m) { return append_replicas(m, m->value + 77), true; }
static bool failed_value(struct made *m)
{
    struct check_put *p = some_put(m, is_failed);
    if (p != NULL) {
        append_replicas(m, p->value);
    }
    return p != NULL;
}
static bool read_of_nobodys_value(struct made *m)
{
    struct check_read *r = some_read(m, is_long);
    if (r != NULL) {
        m->h.records[r->first + 2].value = m->value + 78;
    }
    return r != NULL;
}
static bool record_twice(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    if (p != NULL) {
        append_replicas(m, p->value);
    }
    return p != NULL;
}
static bool is_unknown_and_there(struct made *m, const struct check_put *p)
{
    return p->result == CHECK_INFO && p->offset >= m->logs[p->shard].trim && p->offset < m->logs[p->shard].n && m->logs[p->shard].v[p->offset].value == p->value;
}
static bool unknown_record_twice(struct made *m)
{
    struct check_put *p = some_put(m, is_unknown_and_there);
    if (p != NULL) {
        append_replicas(m, p->value);
    }
    return p != NULL;
}
static bool read_beyond_the_end(struct made *m)
{
    const struct log *l = &m->logs[m->n_logs - 1];
    struct check_put p = {.process = 1, .value = ++m->value, .result = CHECK_INFO, .start = m->now, .end = m->now, .shard = m->n_logs - 1};
    history_put(&m->h, &p);
    history_read(&m->h, (struct check_read){.process = 80, .application = 80, .shard = p.shard, .start = m->now, .end = m->now, .from = l->n}, &(struct check_record){l->n, p.value}, 1);
    return true;
}
static bool read_back_to_front(struct made *m)
{
    struct check_read *r = some_read(m, is_long);
    if (r != NULL) {
        struct check_record *v = &m->h.records[r->first], first = v[1];
        v[1] = v[2];
        v[2] = first;
    }
    return r != NULL;
}
static bool replica_with_odd_numbers(struct made *m)
{
    struct check_final *f = &m->h.finals[draw(m, m->h.n_finals)];
    if (f->n > 3) {
        m->h.records[f->first + 2].offset++;
    }
    return f->n > 3;
}
static bool has_ordered_brother(struct made *m, const struct check_put *p)
{
    return is_kept(m, p) && m->logs[p->shard].told.n_parents == 0 && p > m->h.puts;
}
static bool client_out_of_order(struct made *m)
{
    struct check_put *p = some_put(m, has_ordered_brother);
    for (struct check_put *q = p; p != NULL && q-- > m->h.puts;) {
        if (q->result == CHECK_OK && q->shard == p->shard && q->process == p->process) {
            uint64_t order = q->order;
            q->order = p->order;
            p->order = order;
            return true;
        }
    }
    return false;
}
static bool read_with_a_hole(struct made *m)
{
    struct check_read *r = some_read(m, is_long);
    if (r != NULL) {
        memmove(&m->h.records[r->first + 1], &m->h.records[r->first + 2], (r->n - 2) * sizeof *m->h.records);
        r->n--;
    }
    return r != NULL;
}
static bool is_between(struct made *m, const struct check_read *r) { return r->n > 0 && r->session != 0 && m->h.records[r->first + r->n - 1].offset + 1 < m->logs[r->shard].n; }
static bool session_with_a_hole(struct made *m)
{
    struct check_read *r = some_read(m, is_between);
    if (r == NULL || r->from == UINT64_MAX || m->logs[r->shard].trim > 0) {
        return false;
    }
    memmove(r, r + 1, (size_t)(m->h.reads + --m->h.n_reads - r) * sizeof *r);
    return true;
}
static bool session_repeats(struct made *m)
{
    struct check_read *r = some_read(m, is_long);
    if (r != NULL) {
        history_read(&m->h, *r, (struct check_record[]){m->h.records[r->first]}, 1);
    }
    return r != NULL;
}
static bool closed_before_the_end(struct made *m)
{
    struct check_read *r = some_read(m, is_between);
    if (r != NULL) {
        r->closed = true;
    }
    return r != NULL;
}
static bool open_called_closed(struct made *m)
{
    uint32_t shard = m->n_logs - 1;
    history_read(&m->h, (struct check_read){.process = 80, .shard = shard, .start = m->now, .end = m->now, .from = m->logs[shard].n, .closed = true}, NULL, 0);
    return true;
}
static struct check_put *behind(struct made *m, const struct check_put *p, bool same_key)
{
    for (struct check_put *q = m->h.puts; q < m->h.puts + m->h.n_puts; q++) {
        if (q->result == CHECK_OK && q->end > p->end && (same_key ? q->key == p->key : q->shard == p->shard && q->offset > p->offset)) {
            return q;
        }
    }
    return NULL;
}
static bool begun_after_a_later_one(struct made *m)
{
    struct check_put *p = some_put(m, is_kept), *q = p != NULL ? behind(m, p, false) : NULL;
    if (q != NULL) {
        p->start = q->end + 1;
        p->end = q->end + 2;
    }
    return q != NULL;
}
static bool key_begun_after_a_later_one(struct made *m)
{
    struct check_put *p = some_put(m, is_kept), *q = p != NULL ? behind(m, p, true) : NULL;
    if (q != NULL) {
        p->start = q->end + 1;
        p->end = q->end + 2;
    }
    return q != NULL;
}
static bool clients_key_out_of_order(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    for (struct check_put *q = p; p != NULL && q-- > m->h.puts;) {
        if (q->result == CHECK_OK && q->key == p->key && q->process == p->process) {
            uint64_t order = q->order;
            q->order = p->order;
            p->order = order;
            return true;
        }
    }
    return false;
}
static bool is_fresh(struct made *m, const struct check_read *r) { return (void)m, r->fresh && r->from > 20; }
static bool stale_tail(struct made *m)
{
    struct check_read *r = some_read(m, is_fresh);
    if (r != NULL) {
        r->from -= 20;
    }
    return r != NULL;
}
static bool foreign_key(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    if (p == NULL || m->logs[p->shard].told.last.b[0] == 0xff) {
        return false;
    }
    memset(&p->hash, 0xff, sizeof p->hash);
    return true;
}
static bool shard_missing(struct made *m)
{
    m->h.shards[m->n_logs - 1] = m->h.shards[0];
    m->h.n_shards = m->n_logs - 1;
    return m->h.n_shards > 0;
}
static bool listing_overlaps(struct made *m)
{
    if (m->h.n_listings == 0) {
        return false;
    }
    const struct check_listing *l = &m->h.listings[draw(m, m->h.n_listings)];
    for (size_t i = l->first; i < l->first + l->n; i++) {
        if (!m->h.listed[i].closed && m->h.listed[i].first.b[0] > 0) {
            m->h.listed[i].first.b[0]--;
            return true;
        }
    }
    return false;
}
static struct check_shard *some_child(struct made *m)
{
    size_t from = draw(m, m->h.n_shards);
    for (size_t i = 0; i < m->h.n_shards; i++) {
        struct check_shard *s = &m->h.shards[(from + i) % m->h.n_shards];
        if (s->n_parents > 0) {
            return s;
        }
    }
    return NULL;
}
static bool parent_open(struct made *m)
{
    struct check_shard *s = some_child(m);
    if (s != NULL) {
        m->h.shards[s->parents[0]].closed = false;
    }
    return s != NULL;
}
static bool child_numbers_below(struct made *m)
{
    struct check_shard *s = some_child(m);
    if (s != NULL) {
        s->created_s = m->h.shards[s->parents[0]].created_s;
    }
    return s != NULL;
}
static bool accepted_by_a_parent(struct made *m)
{
    struct check_shard *s = some_child(m);
    for (size_t i = 0; s != NULL && i < m->h.n_puts; i++) {
        struct check_put *p = &m->h.puts[i], *q = m->h.puts;
        while (q < m->h.puts + m->h.n_puts && (q->shard != s->shard || q->result != CHECK_OK)) {
            q++;
        }
        if (p->result == CHECK_OK && p->shard == s->parents[0] && q < m->h.puts + m->h.n_puts) {
            p->start = q->end + 1;
            p->end = q->end + 2;
            return true;
        }
    }
    return false;
}
static bool child_first(struct made *m)
{
    struct check_shard *s = some_child(m);
    for (size_t i = 0; s != NULL && m->logs[s->parents[0]].trim == 0 && i < m->h.n_reads; i++) {
        struct check_read *r = &m->h.reads[i];
        if (r->shard == s->shard && r->session != 0 && r->n > 0 && m->logs[s->parents[0]].n > 0) {
            for (struct check_read *p = r; p-- > m->h.reads;) { /* the parent's last one, told after it */
                p->closed = p->closed && p->shard != s->parents[0]; /* who is told of the end has got there */
                if (p->application == r->application && p->shard == s->parents[0] && p->n > 0) {
                    struct check_read last = *p;
                    last.start = last.end = r->end;
                    memmove(p, p + 1, (size_t)(r - p) * sizeof *p);
                    *r = last;
                    return true;
                }
            }
        }
    }
    return false;
}
static bool last_read_missing(struct made *m)
{
    for (size_t i = m->h.n_reads; i-- > 0;) {
        struct check_read *r = &m->h.reads[i];
        for (size_t k = r->n; r->session != 0 && k-- > 0;) {
            const struct check_record *last = &m->h.records[r->first + k];
            for (size_t p = 0; p < m->h.n_puts; p++) {
                if (m->h.puts[p].value == last->value && is_kept(m, &m->h.puts[p])) {
                    r->n = k;
                    return true;
                }
            }
        }
    }
    return false;
}
static bool shard_never_read(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    for (size_t i = 0; p != NULL && i < m->h.n_reads; i++) {
        m->h.reads[i].n = m->h.reads[i].shard == p->shard && m->h.reads[i].application == 101 ? 0 : m->h.reads[i].n;
    }
    return p != NULL;
}
static bool trimmed_early(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    for (size_t i = 0; p != NULL && i < m->h.n_finals; i++) {
        struct check_final *f = &m->h.finals[i];
        if (f->shard == p->shard) {
            f->first += p->offset + 1 - f->trim;
            f->n -= p->offset + 1 - f->trim;
            f->trim = p->offset + 1;
        }
    }
    return p != NULL;
}
static bool reader_begins_late(struct made *m)
{
    struct check_put *p = some_put(m, is_kept);
    const struct log *l = p != NULL ? &m->logs[p->shard] : NULL;
    if (l == NULL || p->offset + 1 >= l->n) {
        return false;
    }
    history_read(&m->h, (struct check_read){.process = 80, .application = 80, .session = 1, .shard = p->shard, .start = m->now, .end = m->now, .from = UINT64_MAX, .horizon = true},
                 &l->v[p->offset + 1], 1);
    return true;
}
static bool kept_too_long(struct made *m)
{
    for (uint32_t i = 0; i < m->n_logs; i++) {
        const struct log *l = &m->logs[i];
        if (l->trim > 0) {
            history_final(&m->h, (struct check_final){.shard = i, .node = 4, .closed = !l->open, .at = m->now + 60000 * MS}, l->v, l->n);
            return true;
        }
    }
    return false;
}

static const struct plant { unsigned kind; const char *name; bool (*plant)(struct made *m); } plants[] = {
#define PLANT(kind, name) {kind, #name, name}
    PLANT(1, other_value_on_one_replica), PLANT(1, short_replica), PLANT(2, end_lost_everywhere), PLANT(2, overwritten_everywhere), PLANT(3, two_acks_for_one_place),
    PLANT(3, read_other_value), PLANT(3, read_other_value_that_is_trimmed), PLANT(4, nobodys_value), PLANT(4, failed_value), PLANT(4, read_of_nobodys_value),
    PLANT(5, record_twice), PLANT(5, unknown_record_twice), PLANT(6, read_beyond_the_end), PLANT(6, end_lost_everywhere), PLANT(7, read_back_to_front),
    PLANT(7, replica_with_odd_numbers), PLANT(7, client_out_of_order), PLANT(8, read_with_a_hole), PLANT(8, session_with_a_hole), PLANT(8, session_repeats),
    PLANT(9, closed_before_the_end), PLANT(9, open_called_closed), PLANT(10, begun_after_a_later_one), PLANT(11, key_begun_after_a_later_one), PLANT(11, clients_key_out_of_order),
    PLANT(12, stale_tail), PLANT(13, foreign_key), PLANT(14, shard_missing), PLANT(14, listing_overlaps), PLANT(14, parent_open), PLANT(14, child_numbers_below),
    PLANT(14, accepted_by_a_parent), PLANT(15, child_first), PLANT(16, last_read_missing), PLANT(16, shard_never_read), PLANT(20, trimmed_early), PLANT(20, reader_begins_late),
    PLANT(20, kept_too_long),
};

static void test_valid_histories(void **state)
{
    (void)state;
    static struct check_summary s;
    for (uint64_t seed = 1; seed <= 2 * SEEDS; seed++) {
        static struct made m;
        made_init(&m, seed, PUTS);
        check(&m.h, &s, stderr);
        if (s.anomalies > 0) {
            fail_msg("seed %llu is valid and was found to have %zu anomalies", (unsigned long long)seed, s.anomalies);
        }
        assert_int_equal(s.n_reasons, 0);
        assert_true(s.acked > PUTS * 9 / 10 && s.failed > 0 && s.unknown > 0 && s.records_read > PUTS);
        made_deinit(&m);
    }
}

static void test_planted(void **state)
{
    (void)state;
    static struct check_summary s;
    for (size_t i = 0; i < ARRAY_LEN(plants); i++) {
        unsigned planted = 0;
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            static struct made m;
            made_init(&m, seed, PUTS / 3);
            if (plants[i].plant(&m)) {
                planted++;
                check(&m.h, &s, NULL);
                if (s.by_kind[plants[i].kind] == 0) {
                    check_print(&s, stderr);
                    fail_msg("seed %llu: %s was not found as anomaly %u", (unsigned long long)seed, plants[i].name, plants[i].kind);
                }
                assert_non_null(strstr(s.told[plants[i].kind][0].text, " "));
            }
            made_deinit(&m);
        }
        if (planted < 4) {
            fail_msg("%s found a place in %u histories only", plants[i].name, planted);
        }
    }
}

/* Twice the history, twice the steps: no clock is needed to see that nothing is quadratic. */
static void test_steps_grow_with_the_history(void **state)
{
    (void)state;
    static struct check_summary s;
    static struct made m;
    uint64_t steps[2];
    for (unsigned i = 0; i < 2; i++) {
        made_init(&m, 3, 20000u << i);
        check(&m.h, &s, NULL);
        steps[i] = s.steps * 1000 / (m.h.n_records + m.h.n_puts + m.h.n_reads);
        made_deinit(&m);
    }
    assert_true(steps[0] > 0 && steps[1] * 10 < steps[0] * 12);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_valid_histories),
        cmocka_unit_test(test_planted),
        cmocka_unit_test(test_steps_grow_with_the_history),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
