/* Fuzzes a record's extras, as packed bytes and as JSON. Whatever parses must survive a round trip
 * through the other form. */
#include "fuzz.h"

#include "client/common/extras_json.h"

static void check_round_trip(const struct batch_extras *x)
{
    char err[ERR_MAX];
    json_t *object = json_object();
    struct extras_buffer again = {0};
    extras_json_set_member(object, x);
    sluice_assert(extras_json_parse(json_object_get(object, "extras"), &again, err));

    size_t size = extras_packed_size(&again.extras);
    uint8_t *packed = xmalloc(size);
    struct batch_extras unpacked;
    json_t *twice = json_object();
    extras_pack(&again.extras, packed);
    sluice_assert(extras_unpack(packed, size, &unpacked));
    extras_json_set_member(twice, &unpacked);
    sluice_assert(json_equal(object, twice));

    struct strbuf map = {0};
    extras_json_add_header_map(&map, x);
    json_t *parsed = json_loadb(map.data, map.len, JSON_REJECT_DUPLICATES, NULL);
    sluice_assert(parsed != NULL);
    json_decref(parsed);
    strbuf_free(&map);
    json_decref(twice);
    free(packed);
    extras_buffer_free(&again);
    json_decref(object);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[ERR_MAX];
    struct batch_extras x;
    if (extras_unpack(data, size, &x)) {
        check_round_trip(&x);
    }
    struct extras_buffer parsed = {0};
    json_t *value = json_loadb((const char *)data, size, JSON_ALLOW_NUL, NULL);
    if (value != NULL && extras_json_parse(value, &parsed, err)) {
        check_round_trip(&parsed.extras);
    }
    extras_buffer_free(&parsed);
    json_decref(value);
    return 0;
}
