/* records_open.c: passes on the values that inferred columns would not hold; see records_impl.h. */
#include <stdlib.h>

#include "client/query/db/fields.h"
#include "client/query/engine/encode.h"
#include "client/query/engine/records_impl.h"

static int compare_names(const void *a, const void *b)
{
    const struct text_span *x = a, *y = b;
    return cell_compare_bytes((const uint8_t *)x->p, x->n, (const uint8_t *)y->p, y->n);
}

void record_others_init(struct record_reader *r)
{
    const struct record_format *f = r->format;
    r->members = xcalloc(f->n + 1, sizeof *r->members);
    for (size_t i = 0; i < f->n; i++) {
        const struct json_path *path = &f->columns[i].path;
        if (path->n == 1 && path->steps->kind == JSON_STEP_MEMBER) {
            r->members[r->n_members++] = path->steps->name;
        }
    }
    qsort(r->members, r->n_members, sizeof *r->members, compare_names);
}

static void append_strict(struct out_buffer *out, struct text_span json)
{
    out_append(out, "\"", field_is_nan_text(json));
    out_append(out, json.p, json.n);
    out_append(out, "\"", field_is_nan_text(json));
}

bool record_collect_others(struct record_reader *r, struct text_span row, struct record_value *v)
{
    const char *end = row.p + row.n;
    size_t offset = r->decoded.len;
    v->kind = VALUE_NULL;
    for (struct json_entries e = json_entries_begin(row.p, end);
         *row.p == '{' && json_entries_next(&e);) {
        const char *start = e.p;
        const struct text_span name = json_entries_name(&e, &r->name);
        e.p = json_skip_value(start, end);
        if (bsearch(&name, r->members, r->n_members, sizeof name, compare_names) == NULL) {
            out_append(&r->decoded, r->decoded.len == offset ? "{\"" : ",\"", 2);
            out_append(&r->decoded, e.name.p, e.name.n);
            out_append(&r->decoded, "\":", 2);
            append_strict(&r->decoded, (struct text_span){start, (size_t)(e.p - start)});
        }
    }
    if (r->decoded.len == offset) {
        return true;
    }
    out_u8(&r->decoded, '}');
    struct text_span object = record_use_decoded(r, offset, v);
    return json_valid_value_end(object.p, object.p + object.n) != NULL;
}

void record_respell(struct record_reader *r, const struct record_column *c, struct text_span json,
                    struct record_value *v)
{
    bool is_time = c->sampled_type == FIELD_TIME, is_string = *json.p == '"';
    const struct cell_type type = {
        .form = CELL_FIXED, .id = is_time ? DUCKDB_TIMESTAMP_TZ : DUCKDB_DOUBLE, .width = 8};
    const struct text_span text = is_string ? (struct text_span){json.p + 1, json.n - 2} : json;
    _Alignas(VALUE_BYTES) uint8_t bytes[VALUE_BYTES];
    size_t offset = r->decoded.len;
    if ((is_time || c->sampled_type == FIELD_DOUBLE) &&
        value_parse_exact(&type, text, is_string, bytes)) {
        encode_json(&r->decoded, &(struct cells){.type = &type, .data = bytes}, 0);
    } else if (field_is_nan_text(json)) {
        append_strict(&r->decoded, json);
    } else {
        return;
    }
    record_use_decoded(r, offset, v);
}
