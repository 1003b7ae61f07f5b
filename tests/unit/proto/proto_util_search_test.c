/* Seeded tests of the binary search and the hash table, against linear scans. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/util/hash_bytes.h"
#include "proto/util/id_table.h"
#include "proto/util/lower_bound.h"

static void lower_bound_agrees_with_a_scan(void **state)
{
    (void)state;
    unsigned seed = 1;
    for (size_t round = 0; round < 700; round++) {
        size_t n = round % 70;
        int *v = n > 0 ? xmalloc(n * sizeof *v) : NULL, last = 0;
        for (size_t i = 0; i < n; i++) {
            v[i] = last += rand_r(&seed) % 3;
        }
        for (int key = -1; key <= last + 1; key++) {
            size_t less = 0, not_greater = 0;
            for (size_t i = 0; i < n; i++) {
                less += v[i] < key;
                not_greater += v[i] <= key;
            }
            assert_int_equal(LOWER_BOUND(i, n, v[i] < key), less);
            assert_int_equal(LOWER_BOUND(i, n, v[i] <= key), not_greater);
        }
        free(v);
    }
}

static void lower_bound_covers_the_largest_range(void **state)
{
    (void)state;
    size_t n = SIZE_MAX / 2, probes = 0;
    assert_int_equal(LOWER_BOUND(i, n--, ++probes > 0 && i < SIZE_MAX / 2 - 1), SIZE_MAX / 2 - 1);
    assert_int_equal(n, SIZE_MAX / 2 - 1);
    assert_in_range(probes, 62, 63);
}

enum { STEPS = 600, COLORS = 3 };

/* The model is an array of all entries that were ever added, oldest first. */
struct model {
    struct model_entry {
        uint64_t id;
        int color;
        bool present;
    } v[STEPS];
    size_t n;
};

/* Returns the newest entry with the id and color, or NULL. A negative color matches all. */
static struct model_entry *model_find(struct model *m, uint64_t id, int color)
{
    for (size_t i = m->n; i-- > 0;) {
        if (m->v[i].present && m->v[i].id == id && (color < 0 || m->v[i].color == color)) {
            return &m->v[i];
        }
    }
    return NULL;
}

static void change_at_random(struct id_table *t, struct model *m, uint64_t id, unsigned *seed)
{
    int action = rand_r(seed) % 10, color = rand_r(seed) % COLORS;
    struct model_entry *old = model_find(m, id, action == 0 ? color : -1);
    if (action == 0 && old != NULL) {
        id_table_remove(t, id, old);
    } else if (action == 1 || action == 2) {
        assert_ptr_equal(id_table_take(t, id), old);
    } else if (action == 3) {
        assert_true(id_table_reserve(t, t->n + (size_t)color));
        return;
    } else {
        m->v[m->n] = (struct model_entry){.id = id, .color = color, .present = true};
        (action == 4 ? id_table_put : id_table_add)(t, id, &m->v[m->n++]);
    }
    if (action <= 4 && old != NULL) {
        old->present = false;
    }
}

static void assert_same_entries(const struct id_table *t, struct model *m)
{
    size_t present = 0, used = 0;
    for (size_t i = 0; i < m->n; i++) {
        const struct model_entry *x = &m->v[i];
        present += x->present;
        assert_ptr_equal(id_table_get(t, x->id), model_find(m, x->id, -1));
        assert_ptr_equal(ID_TABLE_FIND(t, x->id, struct model_entry, e, e->color == x->color),
                         model_find(m, x->id, x->color));
    }
    for (size_t i = 0; i < t->cap; i++) {
        used += t->slots[i].value != NULL;
    }
    assert_int_equal(t->n, present);
    assert_int_equal(used, present);
    assert_true(2 * t->n <= t->cap);
}

static void remove_color_while_iterating(struct id_table *t, struct model *m, int color)
{
    for (size_t i = 0; i < t->cap; i++) {
        for (struct model_entry *e; (e = t->slots[i].value) != NULL && e->color == color;) {
            id_table_remove(t, e->id, e);
        }
    }
    for (size_t i = 0; i < m->n; i++) {
        m->v[i].present = m->v[i].present && m->v[i].color != color;
    }
}

/* Few ids give long runs that wrap around. Ids that differ only in high bits share their home. */
static void id_table_agrees_with_a_list(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 200; round++) {
        unsigned seed = round, n_ids = 1 + round % 50 * (round % 7);
        struct id_table t = {0};
        struct model m = {0};
        for (size_t step = 0; step < STEPS; step++) {
            uint64_t id = (uint64_t)rand_r(&seed) % n_ids << (round % 3 == 0 ? 48 : 0);
            change_at_random(&t, &m, id + round / 2, &seed);
            if (step % 100 == 10) {
                assert_same_entries(&t, &m);
            }
        }
        remove_color_while_iterating(&t, &m, 0);
        assert_same_entries(&t, &m);
        id_table_clear(&t);
        for (size_t i = 0; i < m.n; i++) {
            m.v[i].present = false;
        }
        assert_same_entries(&t, &m);
        id_table_deinit(&t);
        assert_same_entries(&t, &m);
    }
}

static void id_table_does_not_allocate_within_its_reserve(void **state)
{
    (void)state;
    for (size_t n = 1; n < 70; n++) {
        struct id_table t = {0};
        assert_true(id_table_reserve(&t, n));
        size_t cap = t.cap;
        for (size_t id = 0; id < n; id++) {
            id_table_put(&t, id, &t);
        }
        assert_int_equal(t.cap, cap);
        id_table_deinit(&t);
    }
}

static void hash_depends_on_every_bit_and_the_length(void **state)
{
    (void)state;
    for (size_t n = 1; n < 40; n++) {
        uint8_t *bytes = xcalloc(n, 1);
        uint64_t hash = hash_bytes(bytes, n);
        assert_int_not_equal(hash_bytes(bytes, n - 1), hash);
        assert_int_equal(hash_unmix(hash_mix(hash)), hash);
        for (size_t bit = 0; bit < 8 * n; bit++) {
            bytes[bit / 8] = (uint8_t)(1 << bit % 8);
            assert_int_not_equal(hash_bytes(bytes, n), hash);
            bytes[bit / 8] = 0;
        }
        free(bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lower_bound_agrees_with_a_scan),
        cmocka_unit_test(lower_bound_covers_the_largest_range),
        cmocka_unit_test(id_table_agrees_with_a_list),
        cmocka_unit_test(id_table_does_not_allocate_within_its_reserve),
        cmocka_unit_test(hash_depends_on_every_bit_and_the_length),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
