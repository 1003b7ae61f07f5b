/* input_function.c: sluice_input('STREAM'); see columns.h. */
#include <jansson.h>
#include <stdlib.h>

#include "client/query/db/vectors.h"
#include "client/query/shell/columns.h"
#include "client/query/shell/stream_decoding.h"

/* Global, because a callback needs it to get its struct streams. */
static void *(*get_extra_info)(void *info);

/* Returns the members of a QueryInput that depend on the stream, and "empty". */
static char *describe_input(struct streams *s, const struct stream_table *t)
{
    Sluice__StreamColumns *all = columns_of_table(s, t);
    json_t *columns = json_array();
    for (size_t i = 0; i < all->n_columns; i++) {
        const Sluice__QueryColumn *c = all->columns[i];
        json_array_append_new(columns,
                              json_pack("{s:s, s:s, s:s, s:b, s:s, s:b}", "name", c->name, "type",
                                        c->type, "path", c->path, "inferred", c->inferred, "sample",
                                        c->sample, "from_schema", c->from_schema));
    }
    json_int_t schema = t->decoding != NULL ? t->decoding->reader_schema_id : 0;
    json_t *input = json_pack("{s:o, s:I, s:b}", "columns", columns, "reader_schema_id", schema,
                              "empty", t->declared == NULL && !t->has_records);
    char *text = json_dumps(input, JSON_COMPACT);
    json_decref(input);
    sluice__stream_columns__free_unpacked(all, NULL);
    return text;
}

static void describe_inputs(void *info, void *chunk, void *result)
{
    struct streams *s = get_extra_info(info);
    struct duckdb *d = s->duckdb;
    void *vector = d->data_chunk_get_vector(chunk, 0);
    const struct cells names = {.data = d->vector_get_data(vector),
                                .valid = d->vector_get_validity(vector)};
    pthread_mutex_lock(&s->lock);
    for (uint64_t row = 0, n = d->data_chunk_get_size(chunk); row < n; row++) {
        size_t len = 0;
        const char *name = cells_null(&names, row) ? "" : cells_text(&names, row, &len);
        char *text = NULL;
        for (size_t i = 0; i < s->n_tables && text == NULL; i++) {
            const struct stream_table *t = s->tables[i];
            bool matches = strlen(t->name) == len && memcmp(t->name, name, len) == 0;
            text = matches ? describe_input(s, t) : NULL;
        }
        if (text != NULL) {
            vector_text(d, result, row, text, strlen(text));
        } else {
            vector_null(d, result, row);
        }
        free(text);
    }
    pthread_mutex_unlock(&s->lock);
}

bool columns_function_register(struct streams *s)
{
    struct duckdb *d = s->duckdb;
    void *f = d->create_scalar_function(), *text = d->create_logical_type(DUCKDB_VARCHAR);
    get_extra_info = d->scalar_function_get_extra_info;
    d->scalar_function_set_name(f, "sluice_input");
    d->scalar_function_add_parameter(f, text);
    d->scalar_function_set_return_type(f, text);
    d->scalar_function_set_extra_info(f, s, NULL);
    d->scalar_function_set_function(f, describe_inputs);
    bool ok = d->register_scalar_function(d->connection, f) == 0;
    d->destroy_logical_type(&text);
    d->destroy_scalar_function(&f);
    return ok;
}
