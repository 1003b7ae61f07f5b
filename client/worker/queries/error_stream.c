/* error_stream.c: see error_stream.h. */
#include "client/worker/queries/error_stream.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/calendar.h"
#include "proto/util/csv.h"
#include "proto/util/json_escape.h"

const Sluice__QueryOutput *error_stream_find_output(const Sluice__Query *q)
{
    bool supported = q->dialect == SLUICE__QUERY__DIALECT__KINESIS && q->engine >= 2;
    size_t i = ARRAY_INDEX_BY(strcasecmp, q->outputs, q->n_outputs, ->name, "error_stream");
    return supported && i < q->n_outputs ? q->outputs[i] : NULL;
}

void error_stream_add_pump(struct error_stream *s, const char *text)
{
    strbuf_printf(&s->pumps, "\n%s", text);
}

/* Returns the name of the only pump on the line, which ends at a line feed or NUL, or NULL. */
static const char *find_pump(const struct error_stream *s, uint32_t line)
{
    char prefix[16];
    int n = snprintf(prefix, sizeof prefix, "\n%" PRIu32 " ", line);
    const char *found = s->pumps.len > 0 ? strstr(s->pumps.data, prefix) : NULL;
    return found != NULL && strstr(found + n, prefix) == NULL ? found + n : NULL;
}

struct aws_row_writer {
    struct strbuf *out;
    bool csv, started;
};

/* Adds a column. `text` is NULL for SQL's NULL. */
static void add_column(struct aws_row_writer *w, const char *name, const char *text, size_t len)
{
    strbuf_puts(w->out, w->started ? "," : w->csv ? "" : "{");
    w->started = true;
    if (w->csv) {
        if (text != NULL) {
            csv_write_field(byte_writer_strbuf(w->out), text, len);
        }
        return;
    }
    strbuf_printf(w->out, "\"%s\":%s", name, text == NULL ? "null" : "");
    if (text != NULL) {
        const struct json_style style = {.short_escapes = JSON_SHORT_ALL,
                                         .non_ascii = utf8_valid(text, len) ? NULL : "?"};
        json_quote(byte_writer_strbuf(w->out), text, len, &style);
    }
}

static void add_string(struct aws_row_writer *w, const char *name, const char *text)
{
    add_column(w, name, text, text != NULL ? strlen(text) : 0);
}

/* Returns the time as in "2026-01-31 12:00:00.500". */
static const char *format_time(char out[CALENDAR_TEXT_MAX], uint64_t ms)
{
    calendar_format_iso_ms(out, ms);
    out[strcspn(out, "T")] = ' ';
    out[strcspn(out, "Z")] = '\0';
    return out;
}

static void add_message(struct aws_row_writer *w, const struct query_error *e, size_t data_len)
{
    struct strbuf message = {0};
    const char *excerpt = strstr(e->reason, "\n\nLINE "); /* of SQL that the user has not written */
    strbuf_add(&message, e->reason,
               excerpt != NULL ? (size_t)(excerpt - e->reason) : strlen(e->reason));
    if (e->expired) {
        strbuf_printf(&message, " (record %" PRIu64 " of shard %" PRIu32 " of %s has expired)",
                      e->record.offset, e->shard, e->stream);
    } else if (data_len < e->record.data_len) {
        strbuf_printf(&message, " (DATA_ROW has the first %zu of %zu bytes)", data_len,
                      e->record.data_len);
    }
    add_column(w, "MESSAGE", message.len > 0 ? message.data : "", message.len);
    strbuf_free(&message);
}

void error_stream_format(const struct error_stream *s, const struct query_error *e, uint64_t now_ms,
                         size_t data_max, struct strbuf *out)
{
    struct aws_row_writer w = {.out = out,
                               .csv = s->output->format == SLUICE__QUERY_FORMAT__QUERY_CSV};
    char time[CALENDAR_TEXT_MAX];
    size_t len = e->expired ? 0 : min_u64(e->record.data_len, data_max);
    bool has_record = e->stream != NULL && !e->expired;
    add_string(&w, "ERROR_TIME", format_time(time, now_ms));
    add_string(&w, "ERROR_LEVEL", "ERROR");
    add_string(&w, "ERROR_NAME",
               e->late             ? "Late record"
               : e->stream != NULL ? "Failed record"
                                   : "Failed row");
    add_message(&w, e, len);
    add_string(&w, "DATA_ROWTIME", has_record ? format_time(time, e->record.time_ms) : NULL);
    char *hex = xmalloc(2 * len + 1);
    hex_write(hex, e->record.data, len);
    add_column(&w, "DATA_ROW", e->expired ? NULL : hex, 2 * len);
    free(hex);
    const char *pump = find_pump(s, e->line);
    add_column(&w, "PUMP_NAME", pump, pump != NULL ? strcspn(pump, "\n") : 0);
    strbuf_puts(out, w.csv ? "" : "}");
}
