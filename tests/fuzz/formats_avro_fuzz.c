/* Fuzzes Avro records of a schema that has every type, and is recursive. */
#include "formats_fuzz.h"

#define TYPE(type, attributes) "{\"type\":\"" type "\"," attributes "},"
#define LOGICAL(type, name) TYPE(type, "\"logicalType\":\"" name "\"")
#define CONNECT(type, name) TYPE(type, "\"connect.name\":\"io.debezium." name "\"")
#define FIXED(size, name) \
    TYPE("fixed", "\"name\":\"" name "\",\"logicalType\":\"" name "\",\"size\":" #size)
#define STRUCT(name, first, second) \
    TYPE("record", "\"name\":\"io.debezium.data." name "\",\"fields\":[{\"name\":\"" first \
                   "\",\"type\":\"int\"},{\"name\":\"" second "\",\"type\":\"bytes\"}]")

static const char *const schema_parts[] = {
    "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"v\",\"type\":[\"null\",",
    "\"boolean\",\"int\",\"long\",\"float\",\"double\",\"bytes\",\"string\",",
    TYPE("array", "\"items\":\"R\""),
    TYPE("map", "\"values\":\"R\""),
    TYPE("enum", "\"name\":\"E\",\"symbols\":[\"A\",\"B\"]"),
    TYPE("bytes", "\"logicalType\":\"decimal\",\"precision\":40,\"scale\":9"),
    LOGICAL("bytes", "big-decimal"),
    LOGICAL("int", "date"),
    LOGICAL("long", "time-micros"),
    LOGICAL("long", "timestamp-millis"),
    LOGICAL("long", "local-timestamp-nanos"),
    FIXED(16, "uuid"),
    FIXED(12, "duration"),
    CONNECT("long", "time.MicroDuration"),
    CONNECT("string", "time.ZonedTimestamp"),
    CONNECT("string", "data.Json"),
    CONNECT("bytes", "data.Bits"),
    STRUCT("VariableScaleDecimal", "scale", "value"),
    STRUCT("geometry.Geometry", "srid", "wkb"),
    "\"R\"]}]}"};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct format_decoder *d;
    if (d == NULL) {
        char err[ERR_MAX];
        struct strbuf schema = {0};
        for (size_t i = 0; i < ARRAY_LEN(schema_parts); i++) {
            strbuf_puts(&schema, schema_parts[i]);
        }
        d = format_decoder_open(&(struct format_spec){.value = {FORMAT_AVRO, schema.data, 0}}, err);
        sluice_assert(d != NULL);
        strbuf_free(&schema);
    }
    char *copy = (char *)fuzz_copy(data, size);
    check_record(d, (struct format_record){.value = {copy, size}});
    free(copy);
    return 0;
}
