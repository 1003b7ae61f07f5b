/* Fuzzes the notation of formats. What parses must be written in a form that parses alike. */
#include "fuzz.h"

#include "proto/record_formats.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[ERR_MAX], *text = malloc(size + 1);
    memcpy(text, data, size);
    text[size] = '\0';
    Sluice__RecordFormats *first, *second;
    if (record_formats_apply(NULL, text, &first, err)) {
        struct strbuf written = {0};
        record_formats_write(first, &written);
        sluice_assert(record_formats_apply(NULL, written.data, &second, err));
        sluice_assert(record_formats_equal(first, second));
        sluice__record_formats__free_unpacked(first, NULL);
        sluice__record_formats__free_unpacked(second, NULL);
        strbuf_free(&written);
    }
    free(text);
    return 0;
}
