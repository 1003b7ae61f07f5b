/* Tests Avro schemas and records: exact values, malformed input, limits and columns. The encodings
 * were computed by hand. tests/formats compares random ones with fastavro. */
#include "formats_fixture.h"

#define LOGICAL(type, name) "{'type':'" type "','logicalType':'" name "'}"
#define DECIMAL(digits, scale) \
    "{'type':'bytes','logicalType':'decimal','precision':" #digits ",'scale':" #scale "}"
#define ARRAY(items) "{'type':'array','items':" items "}"
#define RECORD(name, fields) "{'type':'record','name':'" name "','fields':[" fields "]}"
#define FIELD(name, type) "{'name':'" name "','type':" type "}"
#define LIST RECORD("L", FIELD("next", "['null','L']"))

static struct format_decoder *open_avro(const char *schema)
{
    return open_decoder((struct format_spec){.value = {FORMAT_AVRO, schema, 0}});
}

static void assert_cases(const char *const cases[][3], size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct format_decoder *d = open_avro(cases[i][0]);
        assert_decodes(d, NULL, cases[i][1], cases[i][2]);
        format_decoder_close(d);
    }
}

static void test_primitives_are_exact(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"'null'", "", "row null"},
        {"'boolean'", "#01", "row true"},
        {"'int'", "#ffffffff0f", "row -2147483648"},
        {"'long'", "#feffffffffffffffff01", "row 9223372036854775807"},
        {"'long'", "#ffffffffffffffffff01", "row -9223372036854775808"},
        {"'float'", "#cdcccc3d", "row 0.1"},
        {"'float'", "#ffff7f7f", "row 3.4028235e+38"},
        {"'float'", "#0000c07f", "row 'NaN'"},
        {"'double'", "#0000000000000080", "row -0.0"},
        {"'double'", "#000000000000f0ff", "row '-Infinity'"},
        {"'double'", "#343333333333d33f", "row 0.30000000000000004"},
        {"'string'", "#0c 61 00 22 0a c3a4", "row 'a\\u0000\\'\\n\xc3\xa4'"},
        {"'bytes'", "#08 000102ff", "row 'AAEC/w=='"},
        {"{'type':'fixed','name':'F','size':2}", "#00ff", "row 'AP8='"},
        {"{'type':'enum','name':'E','symbols':['A','B']}", "#02", "row 'B'"},
        {"['null','int','string']", "#04 02 61", "row 'a'"},
        {ARRAY("'int'"), "#00", "row []"},
        {ARRAY("'int'"), "#03 04 02 04  02 06  00", "row [1,2,3]"},
        {"{'type':'map','values':'null'}", "#01 04 02 6b 00", "row {'k':null}"},
        {RECORD("R", ""), "", "row {}"},
        {LIST, "#02 02 00", "row {'next':{'next':{'next':null}}}"},
    };
    assert_cases(cases, ARRAY_LEN(cases));
}

static void test_logical_types(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {DECIMAL(9, 2), "#04 04e2", "row 12.50"},
        {DECIMAL(9, 4), "#02 ff", "row -0.0001"},
        {DECIMAL(9, 2), "#02 00", "row 0.00"},
        {DECIMAL(19, 0), "#10 8000000000000000", "row -9223372036854775808"},
        {DECIMAL(39, 1), "#20 80000000000000000000000000000000",
         "row -17014118346046923173168730371588410572.8"},
        {DECIMAL(28, 0), "#18 033b2e3c9fd0803ce8000000", "row 1000000000000000000000000000"},
        {DECIMAL(28, 0), "#14 00000000000000000000", "row 0"},
        {DECIMAL(1, 2), "#02 05", "row 'BQ=='"}, /* an invalid annotation is ignored */
        {LOGICAL("bytes", "big-decimal"), "#06 02 0c 03", "row 1200"},
        {LOGICAL("int", "date"), "#c0b802", "row '2024-10-04'"},
        {LOGICAL("int", "date"), "#f5e457", "row '0001-12-31 BC'"},
        {LOGICAL("int", "time-millis"), "#d20f", "row '00:00:01.001'"},
        {LOGICAL("long", "time-micros"), "#02", "row '00:00:00.000001'"},
        {LOGICAL("long", "timestamp-millis"), "#01", "row '1969-12-31T23:59:59.999Z'"},
        {LOGICAL("long", "timestamp-nanos"), "#feffffffffffffffff01",
         "row '2262-04-11T23:47:16.854775807Z'"},
        {LOGICAL("long", "local-timestamp-micros"), "#14", "row '1970-01-01T00:00:00.00001'"},
        {LOGICAL("string", "date"), "#02 61", "row 'a'"},
        {LOGICAL("long", "unknown"), "#02", "row 1"},
        {"{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}",
         "#123e4567e89b12d3a456426614174000", "row '123e4567-e89b-12d3-a456-426614174000'"},
        {"{'type':'fixed','name':'D','size':12,'logicalType':'duration'}",
         "#0e000000 02000000 54f03600", "row 'P14M2DT1H0.468S'"},
    };
    assert_cases(cases, ARRAY_LEN(cases));
}

static void test_malformed_records_fail(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"'boolean'", "#02", "!neither 0 nor 1"},
        {"'int'", "#8080808010", "!more than 32 bits"},
        {"'long'", "#ffffffffffffffffff02", "!more than 64 bits"},
        {"'long'", "#0202", "!another schema"},
        {"'string'", "#01", "!negative"},
        {"'string'", "#02 ff", "!not UTF-8"},
        {"'bytes'", "#feffffffffffffffff01", "!ends too early"},
        {"['null']", "#02", "!the union has no entry 1"},
        {"{'type':'enum','name':'E','symbols':['A']}", "#01", "!the enum has no entry -1"},
        {ARRAY("'int'"), "#01 04 02 00", "!declared size"},
        {ARRAY("'null'"), "#ffffffffffffffffff01 00", "!larger than 64 MiB"},
        {ARRAY("'null'"), "#80808080800100", "!larger than 64 MiB"},
        {DECIMAL(9, 2), "#00", "!no bytes"},
        {LOGICAL("bytes", "big-decimal"), "#0e 02 01 feffffff0f", "!scale is out of range"},
        {RECORD("R", FIELD("a", RECORD("S", FIELD("b", "'int'")))), "", "!field 'a.b': the data"},
        {RECORD("R", FIELD("r", "'R'")), "", "!more than 100 levels"},
    };
    assert_cases(cases, ARRAY_LEN(cases));
}

static void test_every_truncation_fails(void **state)
{
    (void)state;
    struct format_decoder *d = open_avro(RECORD(
        "R", FIELD("a", "['null','double']") "," FIELD("b", ARRAY("'string'")) "," FIELD(
                 "c", "{'type':'map','values':" DECIMAL(4, 1) "}") "," FIELD("d", "'long'")));
    char hex[] = "#02000000000000f03f010402610002026b020f008001";
    assert_decodes(d, NULL, hex, "row {'a':1.0,'b':['a'],'c':{'k':1.5},'d':64}");
    for (size_t n = strlen(hex); n > 1; n -= 2) {
        hex[n - 2] = '\0';
        assert_decodes(d, NULL, hex, "!ends too early");
    }
    format_decoder_close(d);
}

static enum format_outcome decode_bytes(struct format_decoder *d, const void *bytes, size_t n,
                                        struct format_result *result)
{
    return format_decode(d, &(struct format_record){.value = {bytes, n}}, result);
}

static void test_depth_is_limited(void **state)
{
    (void)state;
    struct format_decoder *d = open_avro(LIST);
    struct format_result result;
    char bytes[FORMAT_DEPTH_MAX + 1] = {0};
    memset(bytes, 2, FORMAT_DEPTH_MAX);
    assert_int_equal(decode_bytes(d, bytes + 1, FORMAT_DEPTH_MAX, &result), FORMAT_ROW);
    assert_int_equal(decode_bytes(d, bytes, FORMAT_DEPTH_MAX + 1, &result), FORMAT_FAILED);
    format_decoder_close(d);
}

/* Each record type has two fields of the previous one, so no input expands to 2^40 values. */
static void test_expansion_is_limited(void **state)
{
    (void)state;
    struct strbuf schema = {0}, type = {0};
    for (int i = 40; i > 0; i--) {
        strbuf_printf(&schema,
                      "{'type':'record','name':'R%d','fields':[{'name':'%0200d','type':", i, 0);
    }
    strbuf_puts(&schema, RECORD("R0", ""));
    for (int i = 0; i < 40; i++) {
        strbuf_printf(&schema, "},{'name':'b','type':'R%d'}]}", i);
    }
    struct format_decoder *d = open_avro(schema.data);
    struct format_result result;
    assert_decodes(d, NULL, "", "!larger than 64 MiB");
    assert_int_equal(format_describe(d, 0, 0, &result), FORMAT_ROW);
    format_column_write_type(result.value_type, FORMAT_SQL_DUCKDB, &type);
    assert_in_range(type.len, 1000, 4 << 20);
    format_decoder_close(d);
    strbuf_free(&schema);
    strbuf_free(&type);
}

static void test_names_and_namespaces(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        /* The inner F is a.F, and b.F is another type. */
        {RECORD("a.R", FIELD("x", "{'type':'fixed','name':'F','size':1}") "," FIELD(
                           "y", "{'type':'enum','name':'F','namespace':'b','symbols':['S']}") //
                "," FIELD("z", "'F'") "," FIELD("w", "{'type':'b.F'}")),
         "#00 00 00 00", "row {'x':'AA==','y':'S','z':'AA==','w':'S'}"},
        {RECORD("R", FIELD("x", "{'type':'enum','name':'E','symbols':['S']}") "," FIELD(
                         "y", RECORD("n.Q", FIELD("e", "'E'")))),
         "#00 00", "row {'x':'S','y':{'e':'S'}}"},
        {RECORD("record", FIELD("a", "['null','record']")), "#0200", "row {'a':{'a':null}}"},
        {"\xef\xbb\xbf{'type':\r\n{'type':'int'}}", "#02", "row 1"},
    };
    assert_cases(cases, ARRAY_LEN(cases));
}

static void test_invalid_schemas_are_refused(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {NULL, "it is empty"},
        {"{", "not JSON: line 1"},
        {"7", "a type must be"},
        {"'Missing'", "'Missing' is not defined"},
        {"[['int']]", "contains another union"},
        {"{'type':'array'}", "has no \"items\""},
        {"{'type':'record','fields':[]}", "has no name"},
        {"{'type':'record','name':'R'}", "no array \"fields\""},
        {"{'type':'fixed','name':'F','size':-1}", "no valid size"},
        {"{'type':'enum','name':'E','symbols':[1]}", "not a string"},
        {RECORD("R", "{'name':'a'}"), "field 1 of 'R'"},
        {RECORD("R", FIELD("a", "'int'") "," FIELD("a", "'int'")), "two fields named 'a'"},
        {RECORD("R", FIELD("a", RECORD("R", ""))), "defined twice"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char err[ERR_MAX], *schema = make_json(cases[i][0]);
        assert_null(
            format_decoder_open(&(struct format_spec){.key = {FORMAT_AVRO, schema, 0}}, err));
        if (strstr(err, cases[i][1]) == NULL || strstr(err, "of the keys") == NULL) {
            fail_msg("%s: %s", schema, err);
        }
        free(schema);
    }
}

static void test_columns(void **state)
{
    (void)state;
    struct format_decoder *d = open_avro(
        "{'type':'record','name':'R','fields':[{'name':'id','type':'long'},"
        "{'name':'price','type':['null'," DECIMAL(
            10, 2) "],'default':null},"
                   "{'name':'wide','type':" DECIMAL(
                       60,
                       2) ",'default':'\\u00ff'},"
                          "{'name':'at','type':{'type':'long','logicalType':'timestamp-micros'},'"
                          "default':0},"
                          "{'name':'tags','type':{'type':'array','items':['null','string']}},"
                          "{'name':'map','type':{'type':'map','values':'bytes'}},"
                          "{'name':'number','type':['int','long']},{'name':'any','type':['null','"
                          "int','string']},"
                          "{'name':'inner','type':{'type':'record','name':'I','fields':["
                          "{'name':'a','type':'float'},{'name':'parent','type':['null','R']}]}},"
                          "{'name':'cases','type':{'type':'record','name':'C','fields':["
                          "{'name':'a','type':'int'},{'name':'A','type':'int'}]}}]}");
    struct format_result result;
    assert_int_equal(format_describe(d, 0, 0, &result), FORMAT_ROW);
    assert_null(result.key_type);
    assert_columns(result.value_type, FORMAT_SQL_POSTGRES,
                   "id bigint NOT NULL, price numeric(10,2), wide numeric(60,2) NOT NULL DEFAULT "
                   "-0.01, at timestamptz NOT NULL DEFAULT '1970-01-01T00:00:00Z', tags text[] NOT "
                   "NULL, map jsonb NOT NULL, number bigint NOT NULL, any jsonb, inner jsonb NOT "
                   "NULL, cases jsonb NOT NULL");
    const struct format_column *inner = format_column_find(result.value_type, "inner", 5);
    assert_columns(inner, FORMAT_SQL_DUCKDB, "a FLOAT NOT NULL, parent JSON");
    assert_int_equal(format_column_find(result.value_type, "cases", 5)->type, FORMAT_TYPE_ANY);
    assert_null(format_column_find(result.value_type, "inne", 4));
    format_decoder_close(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_primitives_are_exact),
        cmocka_unit_test(test_logical_types),
        cmocka_unit_test(test_malformed_records_fail),
        cmocka_unit_test(test_every_truncation_fails),
        cmocka_unit_test(test_depth_is_limited),
        cmocka_unit_test(test_expansion_is_limited),
        cmocka_unit_test(test_names_and_namespaces),
        cmocka_unit_test(test_invalid_schemas_are_refused),
        cmocka_unit_test(test_columns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
