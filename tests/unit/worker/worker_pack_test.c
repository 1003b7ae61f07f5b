/* Compressed objects hold what was put in, are read by other programs, and are the same bytes each time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#include <snappy-c.h>

#include "client/worker/delivery/pack.h"
#include "proto/base.h"
#include "proto/crc32c.h"

enum { LINES = 20000 };

static uint8_t *packed(Sluice__DeliveryObjects__Compression c, size_t *len)
{
    char line[64];
    size_t total = 0;
    for (int i = 0; i < LINES; i++) {
        total += (size_t)snprintf(line, sizeof line, "{\"n\":%d}\n", i);
    }
    struct pack *p = pack_open(c, total, "logs-1");
    for (int i = 0; i < LINES; i++) {
        pack_add(p, line, (size_t)snprintf(line, sizeof line, "{\"n\":%d}\n", i));
    }
    uint8_t *data;
    pack_close(p, &data, len);
    return data;
}

/* The reader gets the object as its standard input, or its name as $1. */
static void read_by(Sluice__DeliveryObjects__Compression c, const char *reader)
{
    size_t len, again_len;
    uint8_t *data = packed(c, &len), *again = packed(c, &again_len);
    assert_int_equal(len, again_len);
    assert_memory_equal(data, again, len);
    char path[] = "/tmp/sluice-pack-XXXXXX", command[512], line[64], expected[64];
    int fd = mkstemp(path);
    assert_true(fd >= 0 && write(fd, data, len) == (ssize_t)len && close(fd) == 0);
    snprintf(command, sizeof command, "f() { %s; }; f %s <%s", reader, path, path);
    FILE *out = popen(command, "r");
    for (int i = 0; i < LINES; i++) {
        snprintf(expected, sizeof expected, "{\"n\":%d}\n", i);
        assert_non_null(fgets(line, sizeof line, out));
        assert_string_equal(line, expected);
    }
    assert_null(fgets(line, sizeof line, out));
    assert_int_equal(pclose(out), 0);
    unlink(path);
    free(data);
    free(again);
}

static void test_other_programs_read_it(void **state)
{
    (void)state;
    read_by(SLUICE__DELIVERY_OBJECTS__COMPRESSION__NONE, "cat");
    read_by(SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP, "gzip -dc");
    read_by(SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD, "zstd -dcq");
    read_by(SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZIP,
            "python3 -c 'import sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); "
            "sys.stdout.buffer.write(z.read(z.namelist()[0]))' $1");
}

/* Snappy's own framing, and Hadoop's: lengths in other places and of another byte order. */
static void unpack_snappy(Sluice__DeliveryObjects__Compression c, const uint8_t *at, size_t len)
{
    bool hadoop = c == SLUICE__DELIVERY_OBJECTS__COMPRESSION__HADOOP_SNAPPY;
    if (!hadoop) {
        assert_memory_equal(at, "\xff\x06\0\0sNaPpY", 10);
        at += 10;
        len -= 10;
    }
    char *all = xmalloc(1 << 20), line[64];
    size_t total = 0;
    while (len > 0) {
        size_t n = hadoop ? __builtin_bswap32(get_u32(at + 4)) : (get_u32(at) >> 8) - 4,
               room = (1 << 20) - total;
        assert_true(hadoop || at[0] == 0);
        assert_int_equal(snappy_uncompress((const char *)at + 8, n, all + total, &room), SNAPPY_OK);
        if (hadoop) {
            assert_int_equal(__builtin_bswap32(get_u32(at)), room);
        } else {
            uint32_t crc = crc32c_portable(0, all + total, room);
            assert_int_equal(get_u32(at + 4),
                             (uint32_t)(((crc >> 15) | (crc << 17)) + 0xa282ead8u));
        }
        total += room;
        at += 8 + n;
        len -= 8 + n;
    }
    size_t pos = 0;
    for (int i = 0; i < LINES; i++) {
        size_t n = (size_t)snprintf(line, sizeof line, "{\"n\":%d}\n", i);
        assert_memory_equal(all + pos, line, n);
        pos += n;
    }
    assert_int_equal(pos, total);
    free(all);
}

static void test_snappy(void **state)
{
    (void)state;
    static const Sluice__DeliveryObjects__Compression kinds[] = {
        SLUICE__DELIVERY_OBJECTS__COMPRESSION__SNAPPY,
        SLUICE__DELIVERY_OBJECTS__COMPRESSION__HADOOP_SNAPPY};
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        size_t len;
        uint8_t *data = packed(kinds[i], &len);
        unpack_snappy(kinds[i], data, len);
        free(data);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_other_programs_read_it),
        cmocka_unit_test(test_snappy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
