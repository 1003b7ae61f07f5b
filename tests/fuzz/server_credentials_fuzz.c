/* Fuzzes the console's authentication headers. The first byte selects Basic authorization or
 * Cookie. */
#include "fuzz.h"

#include "server/console/credentials.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    uint8_t *copy = fuzz_copy(data + 1, size - 1);
    const struct http_view header = {(const char *)copy, size - 1};
    if (data[0] % 2 == 0) {
        struct credentials c;
        if (credentials_basic(header, &c)) {
            sluice_assert(c.access_key == c.text && c.secret == c.text + c.access_key_n + 1);
            sluice_assert(c.secret + strlen(c.secret) <= c.text + CREDENTIALS_MAX);
        }
    } else {
        char value[5];
        if (credentials_cookie(header, "id", value, 4)) {
            sluice_assert(size - 1 >= 7 && memchr(value, ';', 4) == NULL);
            sluice_assert(memmem(copy, size - 1, value, 4) != NULL);
        }
    }
    free(copy);
    return 0;
}
