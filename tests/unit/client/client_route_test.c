/* The producer's choice of a shard, at the boundaries of hash key ranges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/lib/producer_impl.h"

static struct hash128 make_key(uint8_t high, uint8_t low)
{
    return (struct hash128){.b = {[7] = high, [15] = low}};
}

static void ranges_may_share_the_upper_half_of_their_first_key(void **state)
{
    (void)state;
    struct hash128 first[] = {make_key(0, 0), make_key(0, 2), make_key(1, 1), make_key(1, 2),
                              make_key(1, 4), make_key(3, 0), make_key(4, 3)};
    uint64_t first_high[ARRAY_LEN(first)];
    struct queue all[ARRAY_LEN(first)], *queues[ARRAY_LEN(first)];
    struct sluice_producer p = {.queues = queues, .first = first, .first_high = first_high};
    for (size_t last = 0; last < ARRAY_LEN(first); last++) {
        first_high[last] = first[last].b[7];
        queues[p.n_queues++] = &all[last];
        size_t expected = 0;
        for (uint8_t i = 0; i < 6 * 6; i++) {
            struct hash128 key = make_key(i / 6, i % 6);
            expected += expected < last && memcmp(&key, &first[expected + 1], sizeof key) == 0;
            assert_ptr_equal(producer_route(&p, &key), &all[expected]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ranges_may_share_the_upper_half_of_their_first_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
