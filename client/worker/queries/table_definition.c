/* table_definition.c: see table_definition.h. */
#include "client/worker/queries/table_definition.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/crc32c.h"

static uint32_t hash_string(uint32_t crc, const char *text)
{
    return crc32c(crc, text, strlen(text) + 1);
}

void table_format_key(const Sluice__QueryTable *t, char key[TABLE_KEY_SIZE])
{
    const uint8_t kind[] = {(uint8_t)t->format, t->sql[0] != '\0'};
    uint32_t crc = hash_string(crc32c(0, kind, sizeof kind), t->name);
    crc = hash_string(hash_string(hash_string(crc, t->separator), t->row_separator), t->row_path);
    for (size_t i = 0; i < t->n_columns; i++) {
        const Sluice__QueryColumn *c = t->columns[i];
        const uint8_t inferred = c->inferred != 0;
        crc = hash_string(hash_string(hash_string(crc, c->name), c->type), c->path);
        crc = crc32c(crc, &inferred, 1);
    }
    snprintf(key, TABLE_KEY_SIZE, "t%08x", crc);
}

static bool has_column(const Sluice__QueryTable *t, const Sluice__QueryColumn *wanted)
{
    for (size_t i = 0; i < t->n_columns; i++) {
        const Sluice__QueryColumn *c = t->columns[i];
        if (strcasecmp(c->name, wanted->name) == 0) {
            return strcasecmp(c->type, wanted->type) == 0 && strcmp(c->path, wanted->path) == 0;
        }
    }
    return false;
}

bool table_can_read(const Sluice__QueryTable *reader, const Sluice__QueryTable *owner)
{
    bool detects_separator = reader->separator[0] == '\0' && strlen(owner->separator) == 1 &&
                             strchr(",;\t|", owner->separator[0]) != NULL;
    bool same = reader->format == owner->format &&
                (detects_separator || strcmp(reader->separator, owner->separator) == 0) &&
                strcmp(reader->row_separator, owner->row_separator) == 0 &&
                strcmp(reader->row_path, owner->row_path) == 0;
    for (size_t i = 0; i < reader->n_columns && same; i++) {
        same = has_column(owner, reader->columns[i]);
    }
    return same;
}
