/* pack_columns.c: see pack_columns.h. */
#include "storage/journal/pack/pack_columns.h"

#include "proto/util/varint.h"

static const uint8_t zero_row[PACK_ROW_MAX];

static uint64_t get_number(const uint8_t *p, unsigned width)
{
    return width == 8 ? get_u64(p) : width == 4 ? get_u32(p) : *p;
}

static void put_number(uint8_t *p, unsigned width, uint64_t value)
{
    if (width == 8) {
        put_u64(p, value);
    } else if (width == 4) {
        put_u32(p, (uint32_t)value);
    } else {
        *p = (uint8_t)value;
    }
}

static const uint8_t *base_row(const struct pack_rows *rows, const struct pack_column *column,
                               size_t i)
{
    size_t distance = column->adjacent ? 1 : rows->bytes[i * rows->size];
    return distance == 0 || distance > i ? zero_row : rows->bytes + (i - distance) * rows->size;
}

static uint64_t predict(const struct pack_column *column, const uint8_t *row, const uint8_t *base)
{
    uint64_t value = get_number(base + column->pos, column->width);
    if (column->follows != 0) {
        value += get_number(row + column->follows, column->width) -
                 get_number(base + column->follows, column->width);
    }
    return value;
}

void pack_columns_encode(const struct pack_rows *rows, struct out_buffer *out)
{
    for (size_t i = 0; i < rows->n; i++) {
        out_u8(out, rows->bytes[i * rows->size]);
    }
    for (size_t k = 0; k < rows->n_columns; k++) {
        const struct pack_column *column = &rows->columns[k];
        for (size_t i = 0; i < rows->n; i++) {
            const uint8_t *row = rows->bytes + i * rows->size, *base = base_row(rows, column, i);
            const uint8_t *field = row + column->pos;
            if (column->width <= sizeof(uint64_t)) {
                uint64_t change = get_number(field, column->width) - predict(column, row, base);
                out_varint(out, zigzag(change));
            } else {
                bool differs = memcmp(field, base + column->pos, column->width) != 0;
                out_u8(out, differs);
                out_bytes(out, field, differs ? column->width : 0);
            }
        }
    }
}

void pack_columns_decode(const struct pack_rows *rows, struct cursor *c)
{
    for (size_t i = 0; i < rows->n; i++) {
        rows->bytes[i * rows->size] = cursor_u8(c);
    }
    for (size_t k = 0; k < rows->n_columns && !c->bad; k++) {
        const struct pack_column *column = &rows->columns[k];
        for (size_t i = 0; i < rows->n; i++) {
            uint8_t *row = rows->bytes + i * rows->size, *field = row + column->pos;
            const uint8_t *base = base_row(rows, column, i);
            if (column->width <= sizeof(uint64_t)) {
                uint64_t change = unzigzag(cursor_varint(c));
                put_number(field, column->width, predict(column, row, base) + change);
            } else if (cursor_bool(c)) {
                cursor_bytes(c, field, column->width);
            } else {
                memcpy(field, base + column->pos, column->width);
            }
        }
    }
}
