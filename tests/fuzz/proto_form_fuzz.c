/* Fuzzes the parser of forms, and its round trip with the encoder. */
#include "fuzz.h"

#include "proto/base.h"
#include "proto/form.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = xcalloc(size + 1, 1), value[32];
    memcpy(text, data, size);
    sluice_assert(!form_get(text, "a", value, sizeof value) || strlen(value) < strlen(text));
    struct strbuf form = {0};
    form_add(&form, "ab", text);
    form_add(&form, "a", text);
    bool found = form_get(form.data, "a", value, sizeof value);
    sluice_assert(found ? strcmp(value, text) == 0 : strlen(text) >= sizeof value);
    strbuf_free(&form);
    free(text);
    return 0;
}
