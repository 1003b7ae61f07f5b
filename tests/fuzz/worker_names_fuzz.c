/* Prefixes of objects as users write them. The first byte: what is made; then a prefix, a prefix of failures and a time zone, a line each. Whatever is taken makes names within S3's bounds, and the same ones again. */
#include "fuzz.h"

#include "client/worker/delivery/names.h"
#include "proto/util/err.h"

static char *line_cut(char **p)
{
    char *line = strsep(p, "\n");
    return line != NULL ? line : (char *)"";
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    char *copy = calloc(1, size), *p = copy, why[ERR_MAX] = "";
    memcpy(copy, data + 1, size - 1);
    Sluice__DeliveryObjects o = SLUICE__DELIVERY_OBJECTS__INIT;
    o.prefix = line_cut(&p);
    o.error_prefix = line_cut(&p);
    o.time_zone = line_cut(&p);
    o.compression = data[0] % 6;
    struct names *n = names_open(&o, why);
    sluice_assert((n == NULL) == (why[0] != '\0')); /* every refusal says why */
    if (n != NULL) {
        const char *values[64];
        for (size_t i = 0; i < ARRAY_LEN(values); i++) {
            values[i] = "value";
        }
        struct sink_batch b = {.job = "logs",
                               .planned_ms = 1700000000000,
                               .failure = data[0] & 128 ? "processing-failed" : NULL};
        struct sink_record first = {.offset = 7};
        const struct names_object object = {&b, &first, 1700000000000, values};
        char *name = names_make(n, &object, why), *again = names_make(n, &object, why);
        sluice_assert((name == NULL) == (again == NULL) &&
                      (name == NULL || (strcmp(name, again) == 0 && strlen(name) <= 1024)));
        free(name);
        free(again);
        names_close(n);
    }
    free(copy);
    return 0;
}
