/* Fuzzes the saved state of operators. An accepted state must survive a round trip and more rows.
 * The first byte selects the spec: that of a golden file if it is a kind, else a random one. */
#include "fuzz.h"

#include "tests/unit/query/query_operator_fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct test_operator t;
    uint64_t seed = data[0];
    if (seed <= OPERATOR_FRAMES) {
        init_golden_operator(&t, (enum operator_kind)seed);
    } else if (seed >= TIMED_LEARNED) {
        init_timed_operator(&t, (enum timed_operator)seed);
    } else {
        draw_operator(&seed, (enum operator_kind)(data[0] % (OPERATOR_REPLAY + 1)), &t);
    }
    uint8_t *copy = fuzz_copy(data + 1, size - 1);
    exercise_state(&t, copy, size - 1);
    free(copy);
    return 0;
}
