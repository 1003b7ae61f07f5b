/* Fuzzes user-written column definitions. Anything that parses must survive a format and parse
 * round trip. */
#include "fuzz.h"

#include "client/common/column_text.h"
#include "proto/util/err.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[ERR_MAX], *text = malloc(size + 1);
    memcpy(text, data, size);
    text[size] = '\0';
    Sluice__StreamColumns *c = column_text_read(text, err);
    if (c != NULL) {
        char *written = column_text_write(c->columns, c->n_columns);
        Sluice__StreamColumns *again = column_text_read(written, err);
        sluice_assert(again != NULL && again->n_columns == c->n_columns);
        char *twice = column_text_write(again->columns, again->n_columns);
        sluice_assert(strcmp(written, twice) == 0);
        sluice__stream_columns__free_unpacked(again, NULL);
        sluice__stream_columns__free_unpacked(c, NULL);
        free(written);
        free(twice);
    }
    free(text);
    return 0;
}
