/* golden.h: reads the hex files in tests/golden. In these files, '#' starts a comment. */
#ifndef GOLDEN_H
#define GOLDEN_H

#include <stdint.h>
#include <stdio.h>
#include <string.h>

/* Decodes tests/golden/<name>.hex into `bytes`. Returns the number of bytes. Fails the test if
 * there are more than `size`. */
static inline size_t golden_read(const char *name, uint8_t *bytes, size_t size)
{
    char path[1000], line[4096];
    snprintf(path, sizeof path, "%s/%s.hex", SLUICE_GOLDEN_DIR, name);
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    memset(bytes, 0, size);
    size_t n = 0;
    while (fgets(line, sizeof line, f) != NULL) {
        unsigned v;
        for (const char *p = line; *p != '#' && sscanf(p, " %2x", &v) == 1; n++) {
            assert_true(n < size);
            bytes[n] = (uint8_t)v;
            p += strspn(p, " ") + 2;
        }
    }
    fclose(f);
    return n;
}

#endif
