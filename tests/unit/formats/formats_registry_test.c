/* Tests records with a registry's prefix: requests for schemas, references, schema evolution,
 * JSON Schema and the cache. */
#include "formats_fixture.h"

#define USER(fields) "{'type':'record','name':'User','fields':[" fields "]}"

static struct format_decoder *open_registry(uint32_t reader_id)
{
    return open_decoder((struct format_spec){.key = {FORMAT_REGISTRY, NULL, 0},
                                             .value = {FORMAT_REGISTRY, NULL, reader_id}});
}

static void test_schemas_are_requested(void **state)
{
    (void)state;
    struct format_decoder *d = open_registry(0);
    const char *key = "#0000000001 02", *value = "#00fffffffe 0261";
    assert_decodes(d, key, value, "needs 1");
    add_schema(d, 1, FORMAT_SCHEMA_AVRO, "'int'");
    assert_decodes(d, key, value, "needs 4294967294");
    add_schema(d, 4294967294, FORMAT_SCHEMA_UNKNOWN, NULL);
    assert_decodes(d, key, value, "!schema 4294967294, which is not in the registry");
    format_decoder_remove_schema(d, 4294967294);
    assert_decodes(d, key, value, "needs 4294967294");
    add_schema(d, 4294967294, FORMAT_SCHEMA_PROTOBUF, "syntax = 'proto3';");
    assert_decodes(d, key, value, "!the value is in Protobuf");
    add_schema(d, 4294967294, FORMAT_SCHEMA_AVRO, "'Nothing'");
    assert_decodes(d, key, value, "!invalid: the type 'Nothing' is not defined");
    add_schema(d, 4294967294, FORMAT_SCHEMA_AVRO, "'string'");
    assert_decodes(d, key, value, "row key=1 'a'");
    assert_decodes(d, key, NULL, "delete key=1");
    assert_decodes(d, NULL, value, "row 'a'");
    assert_decodes(d, "k", value, "!the key does not begin with a schema registry's prefix");
    assert_decodes(d, key, "#00000001", "!the value does not begin with");
    assert_decodes(d, "#0000000001", value, "!cannot decode the key with schema 1: the data ends");
    add_schema(d, 2, FORMAT_SCHEMA_AVRO, "'bytes'");
    assert_decodes(d, NULL, "#0000000002 000102ff", "row 'AAEC/w=='");
    format_decoder_close(d);
}

static void test_plain_parts_are_unchanged(void **state)
{
    (void)state;
    struct format_decoder *d = open_decoder((struct format_spec){0});
    assert_decodes(d, "{ 'id': 1 }", "not JSON", "row key={ 'id': 1 } not JSON");
    assert_decodes(d, "k", "", "row key=k ");
    assert_decodes(d, "k", NULL, "delete key=k");
    format_decoder_close(d);
}

static void add_with_references(struct format_decoder *d, enum format_schema_type type,
                                const char *text, const char *const pairs[][2], size_t n)
{
    struct format_reference references[3];
    char *json = make_json(text);
    for (size_t i = 0; i < n; i++) {
        references[i] = (struct format_reference){pairs[i][0], make_json(pairs[i][1])};
    }
    format_decoder_add_schema(d, &(struct format_schema){1, type, json, references, n});
    for (size_t i = 0; i < n; i++) {
        free((char *)references[i].text);
    }
    free(json);
}

static void test_avro_references_in_any_order(void **state)
{
    (void)state;
    static const char *const references[][2] = {
        {"x.Address", "{'type':'record','name':'x.Address','fields':[{'name':'c','type':'C'}]}"},
        {"x.C", "{'type':'enum','name':'C','namespace':'x','symbols':['DE','FR']}"},
        {"x.Address", "{'type':'record','name':'x.Address','fields':[{'name':'c','type':'C'}]}"},
    };
    struct format_decoder *d = open_registry(0);
    for (size_t first = 0; first < 2; first++) {
        add_with_references(d, FORMAT_SCHEMA_AVRO, "['x.C','x.Address']", references + first, 2);
        assert_decodes(d, NULL, "#0000000001 02 02", "row {'c':'FR'}");
    }
    add_with_references(d, FORMAT_SCHEMA_AVRO, "'x.Address'", references, 3);
    assert_decodes(d, NULL, "#0000000001 00", "row {'c':'DE'}");
    add_with_references(d, FORMAT_SCHEMA_AVRO, "'x.Address'", references, 1);
    assert_decodes(d, NULL, "#0000000001 00", "!'x.C' is not defined");
    format_decoder_close(d);
}

static void test_evolution(void **state)
{
    (void)state;
    static const char reader[] =
        USER("{'name':'id','type':'long'},{'name':'name','type':'string','aliases':['login']},"
             "{'name':'day','type':{'type':'int','logicalType':'date'},'default':20000},"
             "{'name':'required','type':'int'}");
    struct format_decoder *d = open_registry(2);
    add_schema(d, 1, FORMAT_SCHEMA_AVRO,
               USER("{'name':'id','type':'int'},{'name':'login','type':'bytes'},"
                    "{'name':'old','type':'boolean'}"));
    assert_decodes(d, NULL, "#0000000001 02 0261 01", "needs 2");
    add_schema(d, 2, FORMAT_SCHEMA_AVRO, reader);
    assert_decodes(d, NULL, "#0000000001 02 0261 01",
                   "row {'id':1,'name':'a','old':true,'day':'2024-10-04'}");
    assert_decodes(d, NULL, "#0000000002 02 0261 00 06",
                   "row {'id':1,'name':'a','day':'1970-01-01','required':3}");

    /* A newer version has dropped fields, and added one that is named like the alias. */
    add_schema(d, 3, FORMAT_SCHEMA_AVRO,
               USER("{'name':'login','type':'int'},{'name':'name','type':'string'}"));
    assert_decodes(d, NULL, "#0000000003 02 00", "row {'login':1,'name':'','day':'2024-10-04'}");
    /* Another kind of record in the same stream gets no defaults. */
    add_schema(d, 4, FORMAT_SCHEMA_AVRO, "{'type':'record','name':'Ping','fields':[]}");
    assert_decodes(d, NULL, "#0000000004", "row {}");

    /* Resolved schemas outlive an identical reader's schema, but not a different one. */
    add_schema(d, 2, FORMAT_SCHEMA_AVRO, reader);
    assert_true(format_decoder_has_schema(d, 3));
    add_schema(d, 2, FORMAT_SCHEMA_UNKNOWN, NULL);
    assert_decodes(d, NULL, "#0000000003 02 00", "needs 3");
    add_schema(d, 3, FORMAT_SCHEMA_AVRO, USER("{'name':'login','type':'int'}"));
    assert_decodes(d, NULL, "#0000000003 02", "row {'login':1}");
    format_decoder_close(d);
}

static void test_defaults_of_every_kind(void **state)
{
    (void)state;
    struct format_decoder *d = open_registry(2);
    add_schema(d, 1, FORMAT_SCHEMA_AVRO,
               "{'type':'record','name':'old.Person','fields':[{'name':'list','type':"
               "{'type':'array','items':{'type':'record','name':'I','fields':[]}}}]}");
    add_schema(
        d, 2, FORMAT_SCHEMA_AVRO,
        "{'type':'record','name':'User','aliases':['old.Person'],'fields':["
        "{'name':'list','type':['null',{'type':'array','items':{'type':'record','name':'I',"
        "'fields':[{'name':'x','type':'float','default':1.5}]}}]},"
        "{'name':'a','type':['null','string'],'default':'second'},"
        "{'name':'b','type':{'type':'fixed','name':'F','size':2},'default':'\\u0000\\u00ff'},"
        "{'name':'c','type':{'type':'enum','name':'E','symbols':['X','Y']},'default':'Y'},"
        "{'name':'d','type':{'type':'map','values':'I'},'default':{'k':{}}},"
        "{'name':'e','type':{'type':'array','items':'boolean'},'default':[true]},"
        "{'name':'f','type':'double','default':'NaN'},"
        "{'name':'invalid','type':'int','default':'x'},"
        "{'name':'cycle','type':'User','default':{'list':null,'invalid':1}}]}");
    assert_decodes(d, NULL, "#0000000001 02 00",
                   "row {'list':[{'x':1.5}],'a':'second','b':'AP8=','c':'Y','d':{'k':{'x':1.5}},"
                   "'e':[true],'f':'NaN'}");
    format_decoder_close(d);
}

static void test_json_schema(void **state)
{
    (void)state;
    static const char *const references[][2] = {
        {"https://example.org/place.json",
         "{'$defs':{'a/b':{'type':'object','properties':{'lat':{'$ref':'#/$defs/n'}}},"
         "'n':{'type':'number'}}}"}};
    struct format_decoder *d = open_registry(0);
    add_with_references(
        d, FORMAT_SCHEMA_JSON,
        "{'allOf':[{'$ref':'#/definitions/base'}],'required':['id','note'],'properties':{"
        "'note':{'type':['string','null']},'at':{'type':'string','format':'date-time'},"
        "'place':{'anyOf':[{'$ref':'place.json#/$defs/a~1b'},{'type':'null'}]},"
        "'tags':{'type':'array','items':{'enum':['a','b']}},'parent':{'$ref':'#'},"
        "'counts':{'type':'object','additionalProperties':{'type':'integer'}},"
        "'mixed':{'type':['string','number']},'loop':{'$ref':'#/properties/loop'},"
        "'missing':{'$ref':'other.json'},'anything':true},'definitions':{'base':{'properties':"
        "{'id':{'type':'integer','maximum':18446744073709551615}}}}}",
        references, 1);
    struct format_result result;
    assert_int_equal(format_describe(d, 0, 1, &result), FORMAT_ROW);
    assert_columns(result.value_type, FORMAT_SQL_DUCKDB,
                   "id BIGINT NOT NULL, note VARCHAR, at TIMESTAMPTZ, place STRUCT('lat' DOUBLE), "
                   "tags VARCHAR[], parent JSON, counts MAP(VARCHAR, BIGINT), mixed JSON, "
                   "loop JSON, missing JSON, anything JSON");
    assert_decodes(d, NULL, "#0000000001|{'id': 18446744073709551615, 'at': 'soon'}\n",
                   "row {'id': 18446744073709551615, 'at': 'soon'}");
    assert_decodes(d, NULL, "#0000000001|{'id':", "!not JSON");
    assert_decodes(d, NULL, "#0000000001", "!not JSON");
    format_decoder_close(d);
}

static void test_json_schema_from_connect(void **state)
{
    (void)state;
    struct format_decoder *d = open_registry(0);
    add_schema(d, 1, FORMAT_SCHEMA_JSON,
               "{'type':'object','properties':{'day':{'connect.index':1,'oneOf':[{'type':'null'},"
               "{'type':'integer','title':'io.debezium.time.Date','connect.type':'int32',"
               "'default':1}]},'price':{'type':'number','connect.index':0,'connect.type':'bytes',"
               "'title':'org.apache.kafka.connect.data.Decimal','connect.parameters':{'scale':'2',"
               "'connect.decimal.precision':'6'}}}}");
    assert_decodes(d, NULL, "#0000000001|{'price':'BOI=','day':20000}",
                   "row {'price':12.50,'day':'2024-10-04'}");
    assert_decodes(d, NULL, "#0000000001|{'price':12.5,'day':null}",
                   "row {'price':12.5,'day':null}");
    struct format_result result;
    assert_int_equal(format_describe(d, 0, 1, &result), FORMAT_ROW);
    assert_columns(result.value_type, FORMAT_SQL_DUCKDB,
                   "price DECIMAL(6,2), day DATE DEFAULT '1970-01-02'");
    format_decoder_close(d);
}

static void test_cache_is_limited(void **state)
{
    (void)state;
    struct format_decoder *d = open_registry(1);
    for (uint32_t id = 1; id <= FORMAT_CACHED_SCHEMAS_MAX + 1; id++) {
        add_schema(d, id, FORMAT_SCHEMA_AVRO, "'int'");
        if (id > 2) {
            assert_decodes(d, "#0000000002 02", NULL, "delete key=1");
        }
    }
    assert_true(format_decoder_has_schema(d, 1));
    assert_true(format_decoder_has_schema(d, 2));
    assert_false(format_decoder_has_schema(d, 3));
    assert_true(format_decoder_has_schema(d, 4));
    format_decoder_close(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_schemas_are_requested),
        cmocka_unit_test(test_plain_parts_are_unchanged),
        cmocka_unit_test(test_avro_references_in_any_order),
        cmocka_unit_test(test_evolution),
        cmocka_unit_test(test_defaults_of_every_kind),
        cmocka_unit_test(test_json_schema),
        cmocka_unit_test(test_json_schema_from_connect),
        cmocka_unit_test(test_cache_is_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
