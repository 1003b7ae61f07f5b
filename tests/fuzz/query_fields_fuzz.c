/* Fuzzes reading records as columns. Columns are inferred from the first half of the input, and the
 * second half is read. Strings must point into the record, and widening the columns as reported
 * must make the record fit. */
#include "fuzz.h"

#include "client/query/db/fields.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fields f = {0};
    size_t half = size / 2, n = size - half, misfit = 0;
    char *first = malloc(half + 1), *second = malloc(n + 1);
    memcpy(first, data, half);
    bool learnt = fields_infer(&f, first, half);
    sluice_assert(learnt || f.n == 0);
    const struct field **wanted = calloc(f.n + 1, sizeof *wanted);
    struct field_value *v = calloc(f.n + 1, sizeof *v);
    for (size_t i = 0; i < f.n; i++) {
        wanted[i] = &f.v[i];
    }
    enum fields_result r = FIELDS_MISMATCH;
    for (size_t turn = 0; r == FIELDS_MISMATCH; turn++) {
        enum field_type type;
        sluice_assert(turn <= 4 * f.n); /* each turn widens a column */
        memcpy(second, data + half, n);
        r = fields_read(wanted, f.n, second, n, v, &misfit, &type);
        if (r == FIELDS_MISMATCH) {
            sluice_assert(type != f.v[misfit].type);
            f.v[misfit].type = type;
        }
    }
    for (size_t i = 0; i < f.n; i++) {
        sluice_assert(!v[i].there || (v[i].text >= second && v[i].text + v[i].n <= second + n));
    }
    free(wanted);
    free(v);
    free(first);
    free(second);
    fields_free(&f);
    return 0;
}
