/* Fuzzes the validation of function code archives, which reads only the ZIP directory. */
#include "fuzz.h"

#include "server/aws/lambda/lambda_impl.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *copy = malloc(size + 1); /* a copy, so that the sanitizer detects overreads */
    memcpy(copy, data, size);
    const char *wrong = lambda_zip_check(copy, size, &(uint64_t){0});
    sluice_assert(wrong == NULL || wrong[0] != '\0');
    free(copy);
    return 0;
}
