/* Measures client/formats against Avro C on the same records, in alternating rounds. Avro C is
 * timed both when it only reads the values into memory, and when it also writes JSON. */
#include <avro.h>
#include <stdio.h>
#include <time.h>

#include "client/formats/formats.h"
#include "proto/util/varint.h"

enum { RECORDS = 20000, ROUNDS = 9 };
enum contender { SLUICE, AVRO_READ, AVRO_JSON, CONTENDERS };

static const char schema_text[] =
    "{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"},"
    "{\"name\":\"customer\",\"type\":\"string\"},{\"name\":\"price\",\"type\":\"double\"},"
    "{\"name\":\"at\",\"type\":{\"type\":\"long\",\"logicalType\":\"timestamp-millis\"}},"
    "{\"name\":\"note\",\"type\":[\"null\",\"string\"]},"
    "{\"name\":\"items\",\"type\":{\"type\":\"array\",\"items\":\"int\"}}]}";

static void write_record(struct out_buffer *out, uint64_t i)
{
    char name[32];
    size_t n = (size_t)snprintf(name, sizeof name, "customer-%u", (unsigned)(i * 7919 % 100000));
    double price = (double)(i * 31 % 100000) / 100;
    out_varint(out, zigzag(1000000 + i));
    out_varint(out, zigzag(n));
    out_bytes(out, name, n);
    out_bytes(out, &price, sizeof price);
    out_varint(out, zigzag(1760000000000 + i * 37));
    out_bytes(out, i % 2 ? "\x02\x16leave at 12" : "", i % 2 ? 13 : 1);
    out_bytes(out, "\x06\x02\x50\x90\x03", 6);
}

static double get_cpu_seconds(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static int compare_doubles(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

struct avro_bench {
    struct format_decoder *decoder;
    avro_reader_t reader;
    avro_value_t value;
};

static void decode_record(struct avro_bench *b, enum contender who, struct text_span bytes)
{
    struct format_result result;
    char *json = NULL;
    bool ok;
    if (who == SLUICE) {
        ok = format_decode(b->decoder, &(struct format_record){.value = bytes}, &result) ==
             FORMAT_ROW;
    } else {
        avro_reader_memory_set_source(b->reader, bytes.p, (int64_t)bytes.n);
        ok = avro_value_read(b->reader, &b->value) == 0 &&
             (who == AVRO_READ || avro_value_to_json(&b->value, 1, &json) == 0);
    }
    sluice_assert(ok);
    free(json);
}

int main(void)
{
    static const char *const names[] = {"Sluice, to JSON", "Avro C, to memory", "Avro C, to JSON"};
    static size_t ends[RECORDS + 1];
    struct out_buffer data = {0};
    for (size_t i = 0; i < RECORDS; i++) {
        write_record(&data, i);
        ends[i + 1] = data.len;
    }
    char err[ERR_MAX];
    const struct format_spec spec = {.value = {FORMAT_AVRO, schema_text, 0}};
    struct avro_bench b = {format_decoder_open(&spec, err), avro_reader_memory("", 0), {0}};
    avro_schema_t schema;
    if (avro_schema_from_json_length(schema_text, strlen(schema_text), &schema) != 0 ||
        avro_generic_value_new(avro_generic_class_from_schema(schema), &b.value) != 0) {
        return 1;
    }
    double seconds[CONTENDERS][ROUNDS];
    for (int round = 0; round < ROUNDS; round++) {
        for (enum contender who = SLUICE; who < CONTENDERS; who++) {
            double start = get_cpu_seconds();
            for (size_t i = 0; i < RECORDS; i++) {
                const char *p = (const char *)data.data + ends[i];
                decode_record(&b, who, (struct text_span){p, ends[i + 1] - ends[i]});
            }
            seconds[who][round] = get_cpu_seconds() - start;
        }
    }
    for (enum contender who = SLUICE; who < CONTENDERS; who++) {
        qsort(seconds[who], ROUNDS, sizeof(double), compare_doubles);
        double median = seconds[who][ROUNDS / 2];
        printf("%-18s %9.0f records per CPU second; Sluice is %.2f times as fast\n", names[who],
               RECORDS / median, median / seconds[SLUICE][ROUNDS / 2]);
    }
    return 0;
}
