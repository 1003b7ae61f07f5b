/* cells.c: see cells.h. */
#include "client/query/db/cells.h"

#include "client/query/db/open_numbers.h"
#include "proto/utf8.h"

enum { DEPTH_MAX = 64 };

/* ---- types ---- */

static uint8_t fixed_width(int id)
{
    static const uint8_t widths[] = {
        [DUCKDB_BOOLEAN] = 1,      [DUCKDB_TINYINT] = 1,     [DUCKDB_SMALLINT] = 2,
        [DUCKDB_INTEGER] = 4,      [DUCKDB_BIGINT] = 8,      [DUCKDB_UTINYINT] = 1,
        [DUCKDB_USMALLINT] = 2,    [DUCKDB_UINTEGER] = 4,    [DUCKDB_UBIGINT] = 8,
        [DUCKDB_FLOAT] = 4,        [DUCKDB_DOUBLE] = 8,      [DUCKDB_TIMESTAMP] = 8,
        [DUCKDB_DATE] = 4,         [DUCKDB_TIME] = 8,        [DUCKDB_INTERVAL] = 16,
        [DUCKDB_HUGEINT] = 16,     [DUCKDB_TIMESTAMP_S] = 8, [DUCKDB_TIMESTAMP_MS] = 8,
        [DUCKDB_TIMESTAMP_NS] = 8, [DUCKDB_UUID] = 16,       [DUCKDB_TIMESTAMP_TZ] = 8,
        [DUCKDB_UHUGEINT] = 16};
    return id > 0 && (size_t)id < ARRAY_LEN(widths) ? widths[id] : 0;
}

static void add_child(struct cell_type *t, struct duckdb *d, void *logical, char *name)
{
    t->children = xrealloc(t->children, (t->n_children + 1) * sizeof *t->children);
    t->names = xrealloc(t->names, (t->n_children + 1) * sizeof *t->names);
    cell_type_init(&t->children[t->n_children], d, logical);
    t->names[t->n_children++] = name;
    t->n_names = t->n_children;
}

static char *adopt_string(struct duckdb *d, char *text)
{
    char *copy = xstrdup(text);
    d->free(text);
    return copy;
}

static void init_enum(struct cell_type *t, struct duckdb *d)
{
    t->width = fixed_width(d->enum_internal_type(t->logical));
    t->n_names = d->enum_dictionary_size(t->logical);
    t->names = xcalloc(t->n_names + 1, sizeof *t->names);
    for (size_t i = 0; i < t->n_names; i++) {
        t->names[i] = adopt_string(d, d->enum_dictionary_value(t->logical, i));
    }
}

static void init_map(struct cell_type *t, struct duckdb *d)
{
    t->children = xcalloc(1, sizeof *t->children);
    t->n_children = 1;
    t->children->form = CELL_STRUCT;
    t->children->id = DUCKDB_STRUCT;
    add_child(t->children, d, d->map_type_key_type(t->logical), xstrdup("key"));
    add_child(t->children, d, d->map_type_value_type(t->logical), xstrdup("value"));
}

void cell_type_init(struct cell_type *t, struct duckdb *d, void *logical)
{
    *t = (struct cell_type){.logical = logical, .id = d->get_type_id(logical)};
    t->width = fixed_width(t->id);
    t->form = t->width > 0 ? CELL_FIXED : CELL_OTHER;
    char *alias;
    switch (t->id) {
    case DUCKDB_VARCHAR:
    case DUCKDB_BLOB:
        t->form = CELL_TEXT;
        t->base64 = t->id == DUCKDB_BLOB && d->writes_base64;
        alias = d->logical_type_get_alias(logical);
        if (alias != NULL) {
            t->json = strcmp(alias, "JSON") == 0;
            d->free(alias);
        }
        break;
    case DUCKDB_DECIMAL:
        t->form = CELL_FIXED;
        t->width = fixed_width(d->decimal_internal_type(logical));
        t->scale = d->decimal_scale(logical);
        t->digits = d->decimal_width(logical);
        t->trimmed = d->has_open_numbers && t->scale >= OPEN_NUMBER_SCALE;
        break;
    case DUCKDB_ENUM:
        t->form = CELL_FIXED;
        init_enum(t, d);
        break;
    case DUCKDB_LIST:
        t->form = CELL_LIST;
        add_child(t, d, d->list_type_child_type(logical), xstrdup(""));
        break;
    case DUCKDB_MAP:
        t->form = CELL_LIST;
        init_map(t, d);
        break;
    case DUCKDB_STRUCT:
        t->form = CELL_STRUCT;
        for (uint64_t i = 0, n = d->struct_type_child_count(logical); i < n; i++) {
            add_child(t, d, d->struct_type_child_type(logical, i),
                      adopt_string(d, d->struct_type_child_name(logical, i)));
        }
        break;
    default:;
    }
}

void cell_type_deinit(struct cell_type *t, struct duckdb *d)
{
    for (size_t i = 0; i < t->n_children; i++) {
        cell_type_deinit(&t->children[i], d);
    }
    for (size_t i = 0; i < t->n_names; i++) {
        free(t->names[i]);
    }
    free(t->children);
    free(t->names);
    if (t->logical != NULL) {
        d->destroy_logical_type(&t->logical);
    }
}

bool cell_type_known(const struct cell_type *t)
{
    bool known = t->form != CELL_OTHER;
    for (size_t i = 0; i < t->n_children; i++) {
        known = known && cell_type_known(&t->children[i]);
    }
    return known;
}

bool cell_type_same(const struct cell_type *a, const struct cell_type *b)
{
    bool same = a->id == b->id && a->width == b->width && a->scale == b->scale &&
                a->digits == b->digits && a->json == b->json && a->n_children == b->n_children &&
                a->n_names == b->n_names;
    for (size_t i = 0; same && i < a->n_names; i++) {
        same = strcmp(a->names[i], b->names[i]) == 0;
    }
    for (size_t i = 0; same && i < a->n_children; i++) {
        same = cell_type_same(&a->children[i], &b->children[i]);
    }
    return same;
}

/* ---- reading vectors ---- */

void cells_open(struct cells *c, struct duckdb *d, const struct cell_type *t, void *vector)
{
    *c = (struct cells){
        .type = t, .data = d->vector_get_data(vector), .valid = d->vector_get_validity(vector)};
    if (t->n_children > 0) {
        c->children = xcalloc(t->n_children, sizeof *c->children);
    }
    for (size_t i = 0; i < t->n_children; i++) {
        cells_open(&c->children[i], d, &t->children[i],
                   t->form == CELL_LIST ? d->list_vector_get_child(vector)
                                        : d->struct_vector_get_child(vector, i));
    }
}

void cells_close(struct cells *c)
{
    for (size_t i = 0; c->children != NULL && i < c->type->n_children; i++) {
        cells_close(&c->children[i]);
    }
    free(c->children);
    c->children = NULL;
}

static void put_list(const struct cells *c, uint64_t row, struct out_buffer *out)
{
    const uint64_t *entry = (const uint64_t *)(const void *)c->data + 2 * row; /* offset, length */
    out_u32(out, (uint32_t)entry[1]);
    for (uint64_t i = 0; i < entry[1]; i++) {
        cells_put(&c->children[0], entry[0] + i, out);
    }
}

void cells_put(const struct cells *c, uint64_t row, struct out_buffer *out)
{
    const struct cell_type *t = c->type;
    size_t n, at;
    if (cells_null(c, row)) {
        out_u8(out, 0);
        return;
    }
    out_u8(out, 1);
    switch (t->form) {
    case CELL_FIXED:
        out_append(out, c->data + row * t->width, t->width);
        break;
    case CELL_TEXT: {
        const char *text = cells_text(c, row, &n);
        out_u32(out, (uint32_t)n);
        out_append(out, text, n);
        break;
    }
    default:
        at = out->len;
        out_u32(out, 0);
        if (t->form == CELL_LIST) {
            put_list(c, row, out);
        }
        for (size_t i = 0; t->form == CELL_STRUCT && i < t->n_children; i++) {
            cells_put(&c->children[i], row, out);
        }
        put_u32(out->data + at, (uint32_t)(out->len - at - 4));
    }
}

void cells_put_row(const struct cells *columns, size_t n, uint64_t row, struct out_buffer *out)
{
    for (const struct cells *c = columns; c < columns + n; c++) {
        bool present = !cells_null(c, row);
        if (present && c->type->form == CELL_FIXED && c->type->width == sizeof(uint64_t)) {
            uint8_t *p = out_reserve(out, 1 + sizeof(uint64_t));
            out->len += 1 + sizeof(uint64_t);
            p[0] = 1;
            memcpy(p + 1, c->data + row * sizeof(uint64_t), sizeof(uint64_t));
        } else if (present && c->type->form == CELL_TEXT) {
            size_t len;
            const char *text = cells_text(c, row, &len);
            uint8_t *p = out_reserve(out, 5 + len);
            out->len += 5 + len;
            p[0] = 1;
            put_u32(p + 1, (uint32_t)len);
            memcpy(p + 5, text, len);
        } else {
            cells_put(c, row, out);
        }
    }
}

/* ---- validation ---- */

static void check_cell(const struct cell_type *t, struct cursor *c, unsigned depth);

static void check_nested(const struct cell_type *t, struct cursor *c, unsigned depth)
{
    uint32_t len = cursor_u32(c);
    const uint8_t *p = cursor_take(c, len);
    struct cursor in = {.p = p, .left = p != NULL ? len : 0, .bad = p == NULL};
    uint32_t n = t->form == CELL_LIST ? cursor_u32(&in) : (uint32_t)t->n_children;
    for (uint32_t i = 0; i < n && !in.bad; i++) {
        check_cell(&t->children[t->form == CELL_LIST ? 0 : i], &in, depth + 1);
    }
    c->bad |= in.bad || in.left != 0;
}

static void check_cell(const struct cell_type *t, struct cursor *c, unsigned depth)
{
    uint8_t present = cursor_u8(c);
    c->bad |= present > 1 || depth > DEPTH_MAX;
    if (present != 1 || c->bad) {
        return;
    }
    if (t->form == CELL_TEXT) {
        uint32_t n = cursor_u32(c);
        const uint8_t *p = cursor_take(c, n);
        c->bad |= p != NULL && t->id == DUCKDB_VARCHAR && !utf8_valid((const char *)p, n);
    } else if (t->form == CELL_FIXED) {
        const uint8_t *p = cursor_take(c, t->width);
        if (p != NULL && t->id == DUCKDB_ENUM) {
            uint32_t v = 0;
            memcpy(&v, p, t->width);
            c->bad |= v >= t->n_names;
        }
        c->bad |= p != NULL && t->id == DUCKDB_BOOLEAN && *p > 1;
    } else {
        check_nested(t, c, depth);
    }
}

void cell_check(const struct cell_type *t, struct cursor *c)
{
    check_cell(t, c, 0);
}

/* ---- writing vectors ---- */

/* Appends the elements to the child vector, which all rows share. */
static void store_list(const struct cell_type *t, struct duckdb *d, void *vector, uint64_t row,
                       const uint8_t *p)
{
    uint64_t at = d->list_vector_get_size(vector), n = get_u32(p);
    d->list_vector_reserve(vector, at + n);
    d->list_vector_set_size(vector, at + n);
    uint64_t *entry = (uint64_t *)d->vector_get_data(vector) + 2 * row;
    entry[0] = at;
    entry[1] = n;
    p += 4;
    for (uint64_t i = 0; i < n; i++) {
        p = cell_take(&t->children[0], d, d->list_vector_get_child(vector), at + i, p);
    }
}

static void store_null(const struct cell_type *t, struct duckdb *d, void *vector, uint64_t row)
{
    d->vector_ensure_validity_writable(vector);
    d->vector_get_validity(vector)[row / 64] &= ~(1ULL << (row % 64));
    for (size_t i = 0; t->form == CELL_STRUCT && i < t->n_children; i++) {
        store_null(&t->children[i], d, d->struct_vector_get_child(vector, i), row);
    }
}

const uint8_t *cell_take(const struct cell_type *t, struct duckdb *d, void *vector, uint64_t row,
                         const uint8_t *p)
{
    const uint8_t *end = cell_skip(t, p);
    if (*p++ == 0) {
        store_null(t, d, vector, row);
    } else if (t->form == CELL_FIXED) {
        memcpy((uint8_t *)d->vector_get_data(vector) + row * t->width, p, t->width);
    } else if (t->form == CELL_TEXT) {
        d->vector_assign_string_element_len(vector, row, (const char *)p + 4, get_u32(p));
    } else if (t->form == CELL_LIST) {
        store_list(t, d, vector, row, p + 4);
    } else {
        p += 4;
        for (size_t i = 0; i < t->n_children; i++) {
            p = cell_take(&t->children[i], d, d->struct_vector_get_child(vector, i), row, p);
        }
    }
    return end;
}
