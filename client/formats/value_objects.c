/* value_objects.c: converts the scalars that Debezium encodes as structs: decimals with their own
 * scale, geometry, and the times of time.precision.mode=structured. */
#include <math.h>

#include "client/formats/json_members.h"
#include "client/formats/value_writer.h"

enum { WKB_HEADER_BYTES = 5, WKB_POINT_BYTES = 16, BOX_POINTS = 5, EWKB_HAS_SRID = 0x20000000 };

static bool write_variable_decimal(struct value_writer *w, struct text_span object)
{
    int64_t scale;
    if (!member_read_integer(member_find(object, "scale"), &scale) ||
        !member_read_base64(member_find(object, "value"), &w->bytes)) {
        return value_fail(w, "a decimal needs a scale, and a value in base64");
    }
    return value_write_decimal(w, value_span_of(&w->bytes), scale);
}

/* ---- geometry ---- */

static void write_hex(struct value_writer *w, const void *bytes, size_t n)
{
    hex_write((char *)out_reserve(w->out, 2 * n + 1), bytes, n);
    w->out->len += 2 * n;
}

/* PostGIS's bytes contain their SRID, and MySQL's do not. */
static bool write_ewkb(struct value_writer *w, struct text_span object)
{
    const struct text_span srid_json = member_find(object, "srid");
    int64_t srid = 0;
    if (!member_read_base64(member_find(object, "wkb"), &w->bytes) ||
        w->bytes.len < WKB_HEADER_BYTES || w->bytes.data[0] > 1 ||
        !(member_is_null(srid_json) || member_read_integer(srid_json, &srid))) {
        return value_fail(w, "a geometry needs WKB in base64, and an integer as its SRID");
    }
    uint8_t *wkb = w->bytes.data;
    bool is_little_endian = wkb[0] == 1;
    uint32_t flag = is_little_endian ? EWKB_HAS_SRID : __builtin_bswap32(EWKB_HAS_SRID);
    uint32_t id = is_little_endian ? (uint32_t)srid : __builtin_bswap32((uint32_t)srid);
    bool adds_srid = srid != 0 && (get_u32(wkb + 1) & flag) == 0;
    put_u32(wkb + 1, get_u32(wkb + 1) | (adds_srid ? flag : 0));
    value_put(w, '"');
    write_hex(w, wkb, WKB_HEADER_BYTES);
    write_hex(w, &id, adds_srid ? sizeof id : 0);
    write_hex(w, wkb + WKB_HEADER_BYTES, w->bytes.len - WKB_HEADER_BYTES);
    value_put(w, '"');
    return true;
}

/* Writes `before`, then the number in a member. */
static bool write_coordinate(struct value_writer *w, const char *before, struct text_span object,
                             const char *name)
{
    struct text_span value = member_find(object, name);
    if (value_span_is(value, "\"NaN\"") || value_span_is(value, "\"Infinity\"") ||
        value_span_is(value, "\"-Infinity\"")) {
        value = (struct text_span){value.p + 1, value.n - 2};
    } else if (value.p == NULL || json_number_end(value.p, value.p + value.n) == NULL) {
        return value_fail(w, "a geometry has no number '%s'", name);
    }
    value_puts(w, before);
    value_append(w, value.p, value.n);
    return true;
}

static bool write_point(struct value_writer *w, struct text_span object)
{
    const struct text_span srid = member_find(object, "srid");
    if (!member_is_null(srid) && !value_span_is(srid, "0")) {
        return write_ewkb(w, object); /* the other form would lose the SRID */
    }
    bool ok = write_coordinate(w, "\"(", object, "x") && write_coordinate(w, ",", object, "y");
    value_puts(w, ")\"");
    return ok;
}

/* Writes a coordinate in little-endian WKB, without the quotes of NaN and the infinities. */
static void write_wkb_coordinate(struct value_writer *w, const char *before, const uint8_t *bytes)
{
    double value;
    memcpy(&value, bytes, sizeof value);
    value_puts(w, before);
    if (isfinite(value)) {
        value_write_floating(w, value, false);
    } else {
        value_puts(w, isnan(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity");
    }
}

/* Writes PostgreSQL's own box, lseg, path or polygon, which Debezium has converted to a line string
 * or to a polygon with one closed ring. `extensions` names the original type. */
static bool write_native_shape(struct value_writer *w, struct text_span object,
                               struct text_span extensions)
{
    const struct text_span type = member_find(extensions, "type");
    bool is_box = value_span_is(type, "\"box\"");
    bool is_ring = is_box || value_span_is(type, "\"polygon\"");
    if (!is_ring && !value_span_is(type, "\"path\"") && !value_span_is(type, "\"lseg\"")) {
        return write_ewkb(w, object);
    }
    size_t start = WKB_HEADER_BYTES + (is_ring ? 2 : 1) * sizeof(uint32_t);
    bool ok = member_read_base64(member_find(object, "wkb"), &w->bytes) && w->bytes.len > start &&
              w->bytes.data[0] == 1;
    size_t n = ok ? get_u32(w->bytes.data + start - sizeof(uint32_t)) : 0;
    if (!ok || w->bytes.len != start + n * WKB_POINT_BYTES || (is_box && n != BOX_POINTS)) {
        return value_fail(w, "a geometry's WKB does not fit its type");
    }
    const uint8_t *points = w->bytes.data + start;
    n -= is_ring && n > 1 &&
         memcmp(points, points + (n - 1) * WKB_POINT_BYTES, WKB_POINT_BYTES) == 0;
    bool is_closed = is_ring || value_span_is(member_find(extensions, "closed"), "\"true\"");
    value_puts(w, is_closed ? "\"(" : "\"[");
    for (size_t i = 0; i < (is_box ? 3 : n); i += is_box ? 2 : 1) { /* a box's opposite corners */
        write_wkb_coordinate(w, i == 0 ? "(" : ",(", points + i * WKB_POINT_BYTES);
        write_wkb_coordinate(w, ",", points + i * WKB_POINT_BYTES + sizeof(double));
        value_put(w, ')');
    }
    value_puts(w, is_closed ? ")\"" : "]\"");
    return true;
}

static bool write_geometry(struct value_writer *w, const struct schema_node *node,
                           struct text_span object)
{
    bool ok;
    if (node->variant == SCHEMA_CIRCLE) {
        const struct text_span center = member_find(object, "center");
        ok = write_coordinate(w, "\"<(", center, "x") && write_coordinate(w, ",", center, "y") &&
             write_coordinate(w, "),", object, "radius");
        value_puts(w, ">\"");
    } else if (node->variant == SCHEMA_LINE) {
        ok = write_coordinate(w, "\"{", object, "a") && write_coordinate(w, ",", object, "b") &&
             write_coordinate(w, ",", object, "c");
        value_puts(w, "}\"");
    } else {
        ok = write_native_shape(w, object, member_find(object, "extensions"));
    }
    return ok;
}

/* ---- times ---- */

static bool write_structured_time(struct value_writer *w, enum format_type type,
                                  struct text_span object)
{
    enum { OFFSET = 7, SPECIAL, N_MEMBERS };
    static const char *const names[][N_MEMBERS] = {
        {"year", "month", "day", "hour", "minute", "second", "nanos", "offsetSeconds",
         "specialValue"},
        {"years", "months", "days", "hours", "minutes", "seconds", "nanos", "offsetSeconds",
         "specialValue"}};
    struct text_span members[N_MEMBERS];
    int64_t v[SPECIAL] = {0};
    bool is_interval = type == FORMAT_TYPE_INTERVAL, has_parts = false;
    member_find_all(object, names[is_interval], N_MEMBERS, members);
    bool is_positive = value_span_is(members[SPECIAL], "\"POSITIVE_INFINITY\"");
    if (is_positive || value_span_is(members[SPECIAL], "\"NEGATIVE_INFINITY\"")) {
        value_puts(w, is_positive ? "\"infinity\"" : "\"-infinity\"");
        return true;
    }
    const int64_t limit = is_interval ? INT64_MAX / 4 : INT32_MAX;
    for (size_t i = 0; i < SPECIAL; i++) {
        has_parts |= !member_is_null(members[i]);
        if (!member_is_null(members[i]) &&
            (!member_read_integer(members[i], &v[i]) || v[i] > limit || v[i] < -limit)) {
            return value_fail(w, "a time's '%s' is invalid", names[is_interval][i]);
        }
    }
    if (!has_parts || !member_is_null(members[SPECIAL])) {
        return value_fail(w, "an object is not a time");
    }
    const struct value_interval parts = {v[0], v[1], v[2], v[3], v[4], v[5], v[6]};
    if (is_interval) {
        value_write_interval(w, parts);
        return true;
    }
    return value_write_time_parts(w, type, &parts, v[OFFSET]);
}

bool value_convert_object(struct value_writer *w, const struct schema_node *node,
                          struct text_span object)
{
    switch (node->type) {
    case FORMAT_TYPE_DECIMAL:
        return write_variable_decimal(w, object);
    case FORMAT_TYPE_POINT:
        return write_point(w, object);
    case FORMAT_TYPE_GEOMETRY:
        return write_geometry(w, node, object);
    default:
        return write_structured_time(w, node->type, object);
    }
}

bool value_replace_object(struct value_writer *w, const struct schema_node *node, size_t start)
{
    w->object.len = 0;
    out_append(&w->object, w->out->data + start, w->out->len - start);
    w->out->len = start;
    return value_convert_object(w, node, value_span_of(&w->object));
}
