/* Requests of the console's API: whatever JSON comes, either a message is made of it or the reason is told. What was made
 * is written, and read again to the same. First byte: which message. */
#include "fuzz.h"

#include "proto/requests.h"
#include "proto/util/err.h"
#include "server/console/message_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct request_info *i = size > 0 ? request_info((uint8_t)(data[0] & ~1)) : NULL;
    if (i == NULL) {
        return 0;
    }
    uint8_t *copy = fuzz_copy(data + 1, size - 1);
    json_t *in = json_loadb((const char *)copy, size - 1, JSON_ALLOW_NUL, NULL);
    free(copy);
    if (in == NULL) {
        return 0;
    }
    char why[ERR_MAX] = "";
    ProtobufCMessage *m = message_from_json(i->message, in, why);
    json_decref(in);
    if (m == NULL) {
        sluice_assert(why[0] != '\0');
        return 0;
    }
    json_t *out = message_to_json(m);
    ProtobufCMessage *again = message_from_json(i->message, out, why);
    sluice_assert(again != NULL);
    json_t *same = message_to_json(again);
    sluice_assert(json_equal(out, same));
    json_decref(out);
    json_decref(same);
    protobuf_c_message_free_unpacked(m, NULL);
    protobuf_c_message_free_unpacked(again, NULL);
    return 0;
}
