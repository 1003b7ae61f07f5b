/* compressed_input.c: see compressed_input.h. */
#include "client/cli/records/compressed_input.h"

#include <string.h>

#include "proto/base.h"

#define FORMAT(offset, signature, name, command) \
    { \
        offset, sizeof(signature) - 1, signature, \
            "the input is compressed with " name ". Pipe it through '" command "' to write its " \
            "lines, or use --whole to write it as one record" \
    }

const char *compressed_input_get_refusal(const char *block, size_t n)
{
    static const struct {
        size_t offset, len;
        const char *signature, *refusal;
    } formats[] = {FORMAT(0, "\x1f\x8b\x08", "gzip", "gzip -dc"),
                   FORMAT(0, "\x28\xb5\x2f\xfd", "zstd", "zstd -dc"),
                   FORMAT(0, "\xfd\x37zXZ\0", "xz", "xz -dc"),
                   FORMAT(0, "\x04\x22\x4d\x18", "LZ4", "lz4 -dc"),
                   FORMAT(0, "PK\x03\x04", "ZIP", "funzip"),
                   FORMAT(4, "1AY&SY", "bzip2", "bzip2 -dc")}; /* after "BZh" and a digit */
    for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
        if (n >= formats[i].offset + formats[i].len &&
            memcmp(block + formats[i].offset, formats[i].signature, formats[i].len) == 0) {
            return formats[i].refusal;
        }
    }
    return NULL;
}
