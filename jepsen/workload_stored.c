/* workload_stored.c: `sluice-workload values`, which prints the values in a delivery's output files
 * for the checker. */
#include <stdlib.h>

#include "jepsen/workload.h"
#include "proto/base.h"

/* Reads a whole file into a buffer that the caller frees. Returns NULL after printing the error to
 * stderr. */
static uint8_t *read_whole(const char *path, size_t *n)
{
    FILE *f = fopen(path, "rb");
    uint8_t *data = NULL;
    *n = 0;
    for (size_t capacity = 1 << 16, got = 1; f != NULL && got > 0; capacity *= 2) {
        data = xrealloc(data, capacity);
        got = fread(data + *n, 1, capacity - *n, f);
        *n += got;
    }
    if (f == NULL || ferror(f)) {
        perror(path);
        free(data);
        data = NULL;
    }
    if (f != NULL) {
        fclose(f);
    }
    return data;
}

int values_print(char *const *files, int n)
{
    for (int i = 0; i < n; i++) {
        size_t len, taken;
        uint8_t *data = read_whole(files[i], &len);
        if (data == NULL) {
            return 1;
        }
        putchar('[');
        for (size_t at = 0; at < len; at += taken) {
            printf("%s%llu", at > 0 ? "," : "",
                   (unsigned long long)value_next(data + at, len - at, &taken));
        }
        puts("]");
        free(data);
    }
    return 0;
}
