/* Tests Debezium's change events: their kinds, logical types, and unavailable values. */
#include "formats_fixture.h"

#define SOURCE "'source':{'table':'t','lsn':7}"
#define TIME(type, name) "'type':'" type "','name':'io.debezium.time." name "'"
#define DATA(type, name) "'type':'" type "','name':'io.debezium.data." name "'"
#define CONNECT(type, name) "'type':'" type "','name':'org.apache.kafka.connect.data." name "'"
#define MISSING "'__debezium_unavailable_value'"
#define MISSING_BYTES "'X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=='"

static struct format_decoder *open_debezium(void)
{
    return open_decoder((struct format_spec){.debezium = true});
}

static void test_kinds_of_events(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"{ 'id': 1 }", "{'before':null,'after':{'id': 1, 'a': [1, ' ']}," SOURCE ",'op':'c'}",
         "row op=c key={'id':1} {'id':1,'a':[1,' ']}"},
        {"{'id':1}", "{'op':'r','after':{'id':1}}", "row op=r key={'id':1} {'id':1}"},
        {NULL, "{'op':'u','before':{'a':1},'after':{'a':2}}", "row op=u {'a':2}"},
        {"{'id':1}", "{'op':'d','before':{'id':1},'after':null}",
         "delete op=d key={'id':1} before={'id':1}"},
        {"{'id':1}", "{'op':'d','before':null,'after':null}", "delete op=d key={'id':1}"},
        {NULL, "{'op':'d','before':{'a':1}}", "delete op=d before={'a':1}"},
        {NULL, "{'op':'d'," SOURCE "}", "!neither a key nor the previous row"},
        {NULL, "{'op':'t'," SOURCE "}", "truncate op=t"},
        {"{'prefix':'p'}", "{'op':'m'," SOURCE ",'message':{'prefix':'p'}}",
         "skipped: a logical decoding message"},
        {"k", "{'op':'x'," SOURCE "}", "!unknown operation 'x'"},
        {"k", "{'after':{}," SOURCE "}", "!unknown operation null"},
        {"k", "{'op':'c','after':'{}'," SOURCE "}", "!no object 'after'"},
        /* tombstones */
        {"{'id':1}", NULL, "delete key={'id':1}"},
        {"{'id':1}", "", "delete key={'id':1}"},
        {"{'id':1}", "null", "delete key={'id':1}"},
        {"{'schema':null,'payload':{'id':1}}", "{'schema':null,'payload':null}",
         "delete key={'id':1}"},
        {"{'schema':null,'payload':null}", NULL, "skipped: a tombstone without a key"},
        /* flattened */
        {"k", "{'id':1,'__deleted':'false'}", "row key=k {'id':1}"},
        {"1", "{'__deleted':'true','id':1}", "delete op=d key=1 before={'id':1}"},
        {"1", "{'id':1,'__deleted':true}", "delete op=d key=1 before={'id':1}"},
        {"1", "{'id':1,'__op':'d'}", "delete op=d key=1 before={'id':1,'__op':'d'}"},
        {"1", "{'id':1,'__op':'u'}", "row op=u key=1 {'id':1,'__op':'u'}"},
        /* flattened rows whose columns are named like an envelope's members */
        {NULL, "{'op':'d','source':'web','after':3}", "row {'op':'d','source':'web','after':3}"},
        {NULL, "{'schema':'s','payload':'p'}", "row {'schema':'s','payload':'p'}"},
        {NULL, "{'schema':null,'payload':1,'id':2}", "row {'schema':null,'payload':1,'id':2}"},
        {"{'ts_ms':1}", "{'ts_ms':1}", "row key={'ts_ms':1} {'ts_ms':1}"},
        /* no rows */
        {"{'serverName':'s'}", "{'ts_ms':1}", "skipped: a heartbeat"},
        {"{'id':'5'}", "{'status':'BEGIN','id':'5','event_count':null,'data_collections':null}",
         "skipped: a transaction's boundary"},
        {NULL, "{" SOURCE ",'databaseName':'d','ddl':'DROP TABLE t'}", "skipped: a schema change"},
        /* not events */
        {NULL, "{'specversion':'1.0','iodebeziumop':'c','data':{}}", "!CloudEvents"},
        {NULL, "[1]", "!not a JSON object"},
        {NULL, "{'op':'c','after':{}} x", "!not a JSON object"},
        {NULL, "#0000000001 02", "!no registry is declared"},
        {NULL, "{'schema':{'type':'int7'},'payload':{}}", "!the type 'int7' is unknown"},
    };
    struct format_decoder *d = open_debezium();
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_decodes(d, cases[i][0], cases[i][1], cases[i][2]);
    }
    format_decoder_close(d);
}

/* Checks an event whose column v has this value. `type` is its Connect schema, or NULL. */
static void assert_value(struct format_decoder *d, const char *type, const char *value,
                         const char *wanted)
{
    struct strbuf event = {0}, row = {0};
    if (type != NULL) {
        strbuf_printf(&event,
                      "{'schema':{'type':'struct','fields':[{'type':'struct','field':'after',"
                      "'fields':[{'field':'v',%s}]},{'type':'string','field':'op'}]},'payload':",
                      type);
    }
    strbuf_printf(&event, "{'op':'u','after':{'v':%s}}%s", value, type != NULL ? "}" : "");
    strbuf_printf(&row,
                  *wanted == '!' ? "%s"
                  : *wanted      ? "row op=u {'v':%s}"
                                 : "row op=u {} -v%s",
                  wanted);
    assert_decodes(d, NULL, event.data, row.data);
    strbuf_free(&event);
    strbuf_free(&row);
}

static void test_times(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {TIME("int32", "Date"), "20000", "'2024-10-04'"},
        {TIME("int32", "Date"), "null", "null"},
        {TIME("int32", "Date"), "-735160", "'0044-03-15 BC'"},
        {TIME("int32", "Date"), "2932897", "'10000-01-01'"},
        {TIME("int32", "Date"), "-2147472692", "'infinity'"},
        {TIME("int32", "Date"), "-2147472691", "'-infinity'"},
        {TIME("int32", "Date"), "-622191234", "'infinity'"},
        {TIME("int32", "Date"), "1.5", "!field 'v': 1.5 is not a value of type date"},
        {TIME("int32", "Date"), "86400000000", "!not a number of days"},
        {TIME("int32", "Time"), "47100250", "'13:05:00.25'"},
        {TIME("int64", "MicroTime"), "86400000000", "'24:00:00'"},
        {TIME("int64", "MicroTime"), "-3020399000000", "'-838:59:59'"},
        {TIME("int64", "NanoTime"), "1", "'00:00:00.000000001'"},
        {TIME("int64", "Timestamp"), "1728000000123", "'2024-10-04T00:00:00.123'"},
        {TIME("int64", "Timestamp"), "9223372036825200", "'infinity'"},
        {TIME("int64", "MicroTimestamp"), "-1", "'1969-12-31T23:59:59.999999'"},
        {TIME("int64", "MicroTimestamp"), "9223372036825200000", "'infinity'"},
        {TIME("int64", "MicroTimestamp"), "-9223372036832400000", "'-infinity'"},
        {TIME("int64", "NanoTimestamp"), "-9223372036854775808", "'-infinity'"},
        {TIME("int64", "NanoTimestamp"), "1000000001", "'1970-01-01T00:00:01.000000001'"},
        {TIME("int64", "MicroDuration"), "86400000000", "'P1D'"},
        {TIME("int64", "MicroDuration"), "-90061500000", "'P-1DT-1H-1M-1.5S'"},
        {TIME("int64", "MicroDuration"), "0", "'PT0S'"},
        {TIME("int64", "NanoDuration"), "-1", "'PT-0.000000001S'"},
        {TIME("string", "Interval"), "'P1Y2M3DT4H5M6.78S'", "'P1Y2M3DT4H5M6.78S'"},
        {TIME("string", "ZonedTime"), "'07:15:00.5Z'", "'07:15:00.5Z'"},
        {TIME("string", "ZonedTimestamp"), "'2024-10-04T01:02:03Z'", "'2024-10-04T01:02:03Z'"},
        {TIME("string", "ZonedTimestamp"), "'+21016-11-04T06:51:30Z'", "'21016-11-04T06:51:30Z'"},
        {TIME("string", "ZonedTimestamp"), "'-0043-03-15T12:00:00Z'", "'0044-03-15T12:00:00Z BC'"},
        {TIME("string", "ZonedTimestamp"), "'-infinity'", "'-infinity'"},
        {TIME("string", "ZonedTimestamp"), "'today'", "!not in ISO 8601"},
        {TIME("string", "IsoDate"), "'2024-10-04Z'", "'2024-10-04'"},
        {TIME("string", "IsoDate"), "'+5877611-06-21Z'", "'infinity'"},
        {TIME("string", "IsoTime"), "'01:02:03Z'", "'01:02:03'"},
        {TIME("string", "IsoTimestamp"), "'+294247-01-10T04:00:25.2Z'", "'infinity'"},
        {TIME("int32", "Year"), "2024", "2024"},
        {TIME("struct", "StructuredDate"), "{'year':2024,'month':2,'day':29}", "'2024-02-29'"},
        {TIME("struct", "StructuredDate"), "{'year':0,'month':0,'day':0}", "!is not a date"},
        {TIME("struct", "StructuredTimestamp"), "{'specialValue':'POSITIVE_INFINITY'}",
         "'infinity'"},
        {TIME("struct", "StructuredZonedTime"), "{'hour':1,'offsetSeconds':-19800}",
         "'01:00:00-05:30'"},
        {TIME("struct", "StructuredZonedTimestamp"),
         "{'year':2024,'month':1,'day':1,'nanos':5000,'offsetSeconds':3600}",
         "'2023-12-31T23:00:00.000005Z'"},
        {TIME("struct", "StructuredDuration"), "{'months':-1,'seconds':-2,'nanos':500000000}",
         "'P-1MT-1.5S'"},
        {CONNECT("int32", "Date"), "1", "'1970-01-02'"},
        {CONNECT("int32", "Time"), "1", "'00:00:00.001'"},
        {CONNECT("int64", "Timestamp"), "1", "'1970-01-01T00:00:00.001'"},
    };
    struct format_decoder *d = open_debezium();
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_value(d, cases[i][0], cases[i][1], cases[i][2]);
    }
    format_decoder_close(d);
}

static void test_other_logical_types(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {CONNECT("bytes", "Decimal") ",'parameters':{'scale':'2'}", "'+x4='", "-12.50"},
        {CONNECT("bytes", "Decimal") ",'parameters':{'scale':'-2'}", "'DA=='", "1200"},
        {CONNECT("bytes", "Decimal") ",'parameters':{'scale':'2'}", "12.50", "12.50"},
        {CONNECT("bytes", "Decimal") ",'parameters':{'scale':'2'}", "'12.50'", "!not in base64"},
        {DATA("struct", "VariableScaleDecimal"), "{'scale':3,'value':'BOI='}", "1.250"},
        {DATA("struct", "VariableScaleDecimal"), "{'value':'BOI='}", "!needs a scale"},
        {"'type':'string','parameters':{'__debezium.source.column.type':'NUMERIC'}",
         "'POSITIVE_INFINITY'", "'Infinity'"},
        {DATA("bytes", "Bits") ",'parameters':{'length':'10'}", "'BQE='", "'0100000101'"},
        {DATA("bytes", "Bits") ",'parameters':{'length':'3'}", "''", "'000'"},
        {DATA("bytes", "Bits") ",'parameters':{'length':'2'}", "'BQ=='", "!longer than 2 bits"},
        {DATA("bytes", "Bits") ",'parameters':{'length':'2147483647'}", "'BQ=='", "'101'"},
        {DATA("string", "Json"), "'{\\'a\\':\\n1.10}'", "{'a': 1.10}"},
        {DATA("string", "Json"), "'{'", "!its JSON is invalid"},
        {DATA("string", "Xml"), "'<a/>'", "'<a/>'"},
        {DATA("string", "Enum"), "'a'", "'a'"},
        {DATA("struct", "geometry.Point"), "{'x':1.5,'y':-2.0,'wkb':'','srid':null}",
         "'(1.5,-2.0)'"},
        {DATA("struct", "geometry.Circle"), "{'center':{'x':1,'y':2},'radius':3}", "'<(1,2),3>'"},
        {DATA("struct", "geometry.Line"), "{'a':1,'b':2,'c':3}", "'{1,2,3}'"},
        {DATA("struct", "geometry.Geometry"),
         "{'wkb':'AQIAAAACAAAAAAAAAAAA8D8AAAAAAAAAQAAAAAAAAAhAAAAAAAAAEEA=',"
         "'extensions':{'type':'path','closed':'true'}}",
         "'((1.0,2.0),(3.0,4.0))'"},
        {DATA("struct", "geometry.Geometry"), "{'wkb':'AQcAAAAAAAAA','extensions':{'type':'box'}}",
         "!does not fit its type"},
        /* An empty collection: MySQL's lacks its SRID, and PostGIS's has it. */
        {DATA("struct", "geometry.Geometry"), "{'wkb':'AQcAAAAAAAAA','srid':4326}",
         "'0107000020e610000000000000'"},
        {DATA("struct", "geometry.Geography"), "{'wkb':'AQcAACDmEAAAAAAAAA==','srid':4326}",
         "'0107000020e610000000000000'"},
        {"'type':'bytes'", "'AAEC/w=='", "'AAEC/w=='"},
        {"'type':'double'", "'NaN'", "'NaN'"},
        {"'type':'array','items':{" TIME("int32", "Date") "}", "[1, null]", "['1970-01-02',null]"},
        {"'type':'map','keys':{'type':'string'},'values':{" TIME("int32", "Date") "}", "{'k':1}",
         "{'k':'1970-01-02'}"},
    };
    struct format_decoder *d = open_debezium();
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_value(d, cases[i][0], cases[i][1], cases[i][2]);
    }
    format_decoder_close(d);
    d = open_decoder((struct format_spec){.debezium = true, .json_as_string = true});
    assert_value(d, DATA("string", "Json"), "'null'", "'null'");
    format_decoder_close(d);
}

static void test_expected_columns(void **state)
{
    (void)state;
    static const struct {
        enum format_type type;
        int precision, scale;
        const char *value, *wanted;
    } cases[] = {
        {FORMAT_TYPE_DATE, 0, 0, "20000", "'2024-10-04'"},
        {FORMAT_TYPE_DATE, 0, 0, "'2024-10-04'", "'2024-10-04'"},
        {FORMAT_TYPE_DATE, 0, 0, "'20000'", "!not in ISO 8601"},
        {FORMAT_TYPE_DATE, 0, 0, "true", "!not a value of type date"},
        {FORMAT_TYPE_INTERVAL, 3, 0, "86400000000", "'P1D'"},
        {FORMAT_TYPE_TIME, 3, 0, "1000", "'00:00:01'"},
        {FORMAT_TYPE_TIME, 3, 0, "47100250000", "!unit of the time"},
        {FORMAT_TYPE_TIME, 6, 0, "47100250000", "'13:05:00.25'"},
        {FORMAT_TYPE_TIMESTAMP, 0, 0, "1728000000000", "'2024-10-04T00:00:00'"},
        {FORMAT_TYPE_TIMESTAMP, 6, 0, "1728000000000000", "'2024-10-04T00:00:00'"},
        {FORMAT_TYPE_TIMESTAMP, 6, 0, "0", "'1970-01-01T00:00:00'"},
        {FORMAT_TYPE_TIMESTAMP, 6, 0, "1728000000000", "!unit of the time"},
        {FORMAT_TYPE_TIMESTAMP, 3, 0, "1728000000000000", "!unit of the time"},
        {FORMAT_TYPE_TIMESTAMP, 6, 0, "1728000000000000000", "!unit of the time"},
        {FORMAT_TYPE_TIMESTAMP, 3, 0, "9223372036825200000", "'infinity'"},
        {FORMAT_TYPE_TIMESTAMP_TZ, 6, 0, "1728000000000000", "!not a value of type timestamptz"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "'BOI='", "12.50"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "'12.50'", "12.50"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "12.5", "12.5"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "'NAN'", "'NaN'"},
        {FORMAT_TYPE_DECIMAL, 10, 0, "'1234'", "!digits or its base64"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "'1234'", "!digits or its base64"},
        {FORMAT_TYPE_DECIMAL, 10, 2, "'0234'", "-29209.68"},
        {FORMAT_TYPE_DECIMAL, 0, 0, "'1234'", "1234"},
        {FORMAT_TYPE_DECIMAL, 0, 0, "'BOI='", "!scale of a decimal in base64 is unknown"},
        {FORMAT_TYPE_DECIMAL, 0, 0, "{'scale':1,'value':'BOI='}", "125.0"},
        {FORMAT_TYPE_BYTES, 0, 0, "'AAEC/w=='", "'AAEC/w=='"},
        {FORMAT_TYPE_BYTES, 0, 0, "'000102ff'", "!may be hexadecimal"},
        {FORMAT_TYPE_BYTES, 0, 0, "''", "''"},
        {FORMAT_TYPE_BYTES, 0, 0, "'text!'", "!not in base64"},
        {FORMAT_TYPE_BITS, 1, 0, "true", "'1'"},
        {FORMAT_TYPE_JSON_TEXT, 0, 0, "'[1]'", "[1]"},
        {FORMAT_TYPE_MAP, 0, 0, "'{\\'k\\':null}'", "{'k':null}"},
        {FORMAT_TYPE_POINT, 0, 0, "{'x':1,'y':2}", "'(1,2)'"},
        {FORMAT_TYPE_BIGINT, 0, 0, "20000", "20000"},
    };
    struct format_decoder *d = open_debezium();
    assert_value(d, NULL, "'{\\'a\\': 1}'", "'{\\'a\\': 1}'");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct format_column column = {.name = i % 2 ? "v" : "V",
                                             .type = cases[i].type,
                                             .precision = cases[i].precision,
                                             .scale = cases[i].scale};
        format_decoder_expect(d, &column, 1);
        assert_value(d, NULL, cases[i].value, cases[i].wanted);
    }
    const struct format_column day = {.name = "v", .type = FORMAT_TYPE_DATE};
    format_decoder_expect(d, &day, 1);
    assert_decodes(d, "{'v':1}", "{'v':1,'w':1}",
                   "row key={'v':'1970-01-02'} {'v':'1970-01-02','w':1}");
    assert_decodes(d, "{'v':1}", "{'op':'d','before':{'v':[]}}",
                   "delete op=d key={'v':'1970-01-02'}");
    assert_value(d, "'type':'int32'", "1", "1"); /* a record's own schema has precedence */
    format_decoder_close(d);
}

static void test_unavailable_values(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"'type':'string'", MISSING},
        {DATA("string", "Json"), MISSING},
        {DATA("struct", "VariableScaleDecimal"), MISSING},
        {"'type':'bytes'", MISSING_BYTES},
        {"'type':'array','items':{'type':'string'}", "[ " MISSING " ]"},
        {"'type':'array','items':{'type':'bytes'}", "[" MISSING_BYTES "]"},
        {"'type':'array','items':{'type':'string'}", "['b68a35a7-17ad-35b3-af2a-ae46edb4545a']"},
        {"'type':'array','items':{" TIME("int32", "Date") "}",
         "[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,"
         "97,108,117,101]"},
        {"'type':'map','values':{'type':'string'}", "{" MISSING ":" MISSING "}"},
        {DATA("string", "Json"),
         "'{\\'__debezium_unavailable_value\\':\\'__debezium_unavailable_value\\'}'"},
    };
    struct format_decoder *d = open_debezium();
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_value(d, cases[i][0], cases[i][1], "");
        assert_value(d, NULL, cases[i][1], "");
    }
    assert_decodes(d, NULL, "{'a':" MISSING ",'id':1,'\\u00e4':" MISSING "}",
                   "row {'id':1} -a -\xc3\xa4");
    assert_decodes(d, NULL, "{'op':'r','after':{'a':" MISSING "}}", "row op=r {'a':" MISSING "}");
    format_decoder_close(d);

    d = open_decoder((struct format_spec){.debezium = true, .unavailable_value = "hex:3f3f"});
    assert_value(d, NULL, "'\?\?'", "");
    assert_value(d, NULL, "[63,63]", "");
    assert_value(d, NULL, MISSING, MISSING);
    format_decoder_close(d);
    char err[ERR_MAX];
    assert_null(format_decoder_open(&(struct format_spec){.unavailable_value = "hex:3"}, err));
}

static void test_events_in_avro(void **state)
{
    (void)state;
    struct format_decoder *d = open_decoder((struct format_spec){.key.encoding = FORMAT_REGISTRY,
                                                                 .value.encoding = FORMAT_REGISTRY,
                                                                 .debezium = true,
                                                                 .wants_before = true});
    add_schema(d, 1, FORMAT_SCHEMA_AVRO,
               "{'type':'record','name':'Key','fields':[{'name':'id','type':'int'}]}");
    add_schema(d, 2, FORMAT_SCHEMA_AVRO,
               "{'type':'record','name':'Envelope','namespace':'s.t','fields':["
               "{'name':'before','type':['null',{'type':'record','name':'Value','fields':["
               "{'name':'id','type':{'type':'int','connect.type':'int16','connect.parameters':"
               "{'__debezium.source.column.type':'INT2','__debezium.source.column.length':'5'}}},"
               "{'name':'doc','type':{'type':'string','connect.name':'io.debezium.data.Json'}},"
               "{'name':'n','type':['null',{'type':'record','name':'VariableScaleDecimal',"
               "'namespace':'io.debezium.data','fields':[{'name':'scale','type':'int'},"
               "{'name':'value','type':'bytes'}]}]}]}]},{'name':'after','type':['null','Value']},"
               "{'name':'op','type':'string'}]}");
    const char *key = "#0000000001 02";
    assert_decodes(d, key, "#0000000002 00 02 02 045b5d 02 04 0404e2 0263",
                   "row op=c key={'id':1} {'id':1,'doc':[],'n':12.50}");
    assert_decodes(d, key, "#0000000002 02 02 0231 00 02 02 38|__debezium_unavailable_value",
                   "!ends too early");
    assert_decodes(d, key,
                   "#0000000002 02 02 0231 00 02 02 38"
                   "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565 00 0275",
                   "row op=u key={'id':1} {'id':1,'n':null} before={'id':1,'doc':1,'n':null} -doc");
    /* The unknown column of the deleted row is an empty string, which is not JSON. */
    assert_decodes(d, key, "#0000000002 02 02 00 00 00 0264",
                   "delete op=d key={'id':1} before={'id':1,'doc':'','n':null}");
    assert_decodes(d, key, NULL, "delete key={'id':1}");

    struct format_result result;
    assert_int_equal(format_describe(d, 1, 2, &result), FORMAT_ROW);
    assert_columns(result.key_type, FORMAT_SQL_POSTGRES, "id integer NOT NULL");
    assert_columns(result.value_type, FORMAT_SQL_POSTGRES,
                   "id smallint NOT NULL, doc jsonb NOT NULL, n numeric");
    assert_string_equal(result.value_type->children[0].source_type, "INT2");
    assert_int_equal(result.value_type->children[0].source_length, 5);
    assert_int_equal(result.value_type->children[0].source_scale, -1);
    format_decoder_close(d);
}

static void test_columns_follow_the_wrapper(void **state)
{
    (void)state;
    static const char *const values[] = {
        "{'schema':{'type':'struct','fields':[{'field':'a','type':'int8'}]},'payload':{'a':1}}",
        "{'payload':{'a':1},'schema':{'type':'struct','fields':[{'field':'a','type':'int8'},"
        "{'field':'__deleted','type':'string'},{'field':'b','optional':true,'default':'BOI=',"
        "'type':'bytes','name':'org.apache.kafka.connect.data.Decimal','parameters':{'scale':'2'}}"
        "]}}"};
    static const char *const columns[] = {"a SMALLINT NOT NULL",
                                          "a SMALLINT NOT NULL, b DECIMAL(38,2) DEFAULT 12.50"};
    struct format_decoder *d = open_debezium();
    uint64_t versions[4];
    for (size_t i = 0; i < ARRAY_LEN(versions); i++) {
        const struct format_record record = {
            make_bytes("{'schema':{" TIME("int32", "Date") "},'payload':1}"),
            make_bytes(values[i % 2])};
        struct format_result result;
        assert_int_equal(format_decode(d, &record, &result), FORMAT_ROW);
        assert_memory_equal(result.key.p, "\"1970-01-02\"", 12);
        assert_columns(result.value_type, FORMAT_SQL_DUCKDB, columns[i % 2]);
        versions[i] = result.types_version;
        free((char *)record.key.p);
        free((char *)record.value.p);
    }
    assert_true(versions[0] != versions[1]);
    assert_true(versions[0] == versions[2] && versions[1] == versions[3]);
    format_decoder_close(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_kinds_of_events),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_other_logical_types),
        cmocka_unit_test(test_expected_columns),
        cmocka_unit_test(test_unavailable_values),
        cmocka_unit_test(test_events_in_avro),
        cmocka_unit_test(test_columns_follow_the_wrapper),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
