/* A message is unpacked whole, whether or not it fits into the buffer. ASan checks the freeing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "server/native/unpack_buffer.h"
#include "sluice.pb-c.h"

enum { ID_MAX = 600 };

static void test_messages_of_every_size(void **state)
{
    (void)state;
    uint8_t id[ID_MAX], packed[ID_MAX + 32];
    memset(id, 0xab, sizeof id);
    for (size_t n = 1; n <= ID_MAX; n++) {
        Sluice__Fetch sent = SLUICE__FETCH__INIT;
        sent.stream_id = (ProtobufCBinaryData){.len = n, .data = id};
        sent.offset = n;
        size_t len = sluice__fetch__pack(&sent, packed);
        struct unpack_buffer b;
        Sluice__Fetch *m = sluice__fetch__unpack(unpack_buffer_begin(&b), len, packed);
        assert_non_null(m);
        assert_int_equal(m->offset, n);
        assert_int_equal(m->stream_id.len, n);
        assert_memory_equal(m->stream_id.data, id, n);
        assert_true(n > 16 || !b.overflowed);
        assert_true(n < sizeof b.bytes || b.overflowed);
        unpack_buffer_end(&b, m);

        assert_null(sluice__fetch__unpack(unpack_buffer_begin(&b), len - 1, packed));
        unpack_buffer_end(&b, NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_messages_of_every_size)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
