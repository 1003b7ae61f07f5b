/* sluice app tables|items: shows the lease tables in an application (proto/lease_table.h). */
#include <string.h>

#include "client/cli/streams/app.h"
#include "proto/lease_table.h"

enum { ROWS_PER_PAGE = 1000 };

struct table_contents {
    json_t *definition; /* NULL if the table does not exist */
    size_t rows, bytes;
};

static json_t *decode_value(const Sluice__Item *it)
{
    return json_loadb((const char *)it->value.data, it->value.len, JSON_DISABLE_EOF_CHECK, NULL);
}

static void add_page(struct table_contents *t, const Sluice__ItemsReply *page, bool print)
{
    json_decref(t->definition);
    t->definition = decode_value(page->items[0]);
    for (size_t i = 1; i < page->n_items; i++) {
        t->rows++;
        t->bytes += page->items[i]->key.len + page->items[i]->value.len;
        if (print) {
            json_t *row = decode_value(page->items[i]);
            cli_print_json(row != NULL ? row : json_object());
        }
    }
}

/* Reads a table of the application c->words[0], and prints its rows if `print` is set. Returns the
 * exit status. The caller releases t->definition in either case. */
static int read_table(struct cli *c, const char *table, bool print, struct table_contents *t)
{
    char group[APP_GROUP_NAME], prefix[2 * APP_GROUP_NAME];
    const struct sluice_call_options o = {.stream = group};
    app_group(c->words[0], group);
    snprintf(prefix, sizeof prefix, LEASE_TABLE_KEYS "%s/", table);
    ProtobufCBinaryData definition = {strlen(prefix) - 1, (uint8_t *)prefix};
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &definition;
    m.n_get = 1;
    m.prefix = (ProtobufCBinaryData){strlen(prefix), (uint8_t *)prefix};
    m.limit = ROWS_PER_PAGE;
    m.fresh = true;
    *t = (struct table_contents){0};
    for (Sluice__ItemsReply *previous = NULL, *page;; previous = page) {
        int status = cli_request(c, FRAME_ITEMS, &m.base, &o, &page);
        if (previous != NULL) {
            cli_free(previous);
        }
        if (status != CLI_DONE) {
            return status;
        }
        if (page->n_items > 0) {
            add_page(t, page, print);
        }
        if (!page->more || page->n_items < 2) {
            cli_free(page);
            return CLI_DONE;
        }
        m.after = page->items[page->n_items - 1]->key;
    }
}

static const char *key_name(const json_t *definition, size_t part)
{
    return json_string_value(json_object_get(
        json_array_get(json_object_get(definition, "KeySchema"), part), "AttributeName"));
}

static void add_summary(const char *name, const struct table_contents *t, json_t *all,
                        struct cli_table *out)
{
    const char *attributes[] = {key_name(t->definition, 0), key_name(t->definition, 1),
                                json_string_value(json_object_get(t->definition, LEASE_TABLE_TTL))};
    json_array_append_new(all, json_pack("{s:s, s:s?, s:s?, s:s?, s:I, s:I}", "name", name,
                                         "partition_key", attributes[0], "sort_key", attributes[1],
                                         "ttl_attribute", attributes[2], "items",
                                         (json_int_t)t->rows, "bytes", (json_int_t)t->bytes));
    cli_table_cell(out, "%s", name);
    for (size_t i = 0; i < ARRAY_LEN(attributes); i++) {
        cli_table_cell(out, "%s", attributes[i] != NULL ? attributes[i] : "none");
    }
    cli_table_cell(out, "%zu", t->rows);
    cli_table_cell(out, "%zu", t->bytes);
}

static int list_tables(struct cli *c)
{
    static const char *const suffixes[] = {LEASE_TABLE_SUFFIXES};
    static const char *const titles[] = {"TABLE",         "PARTITION KEY", "SORT KEY",
                                         "TTL ATTRIBUTE", "ITEMS",         "BYTES"};
    struct cli_table out = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        char name[APP_GROUP_NAME];
        struct table_contents t;
        snprintf(name, sizeof name, "%s%s", c->words[0], suffixes[i]);
        int status = read_table(c, name, false, &t);
        if (t.definition != NULL) {
            add_summary(name, &t, all, &out);
            json_decref(t.definition);
        }
        if (status != CLI_DONE) {
            return cli_finish_list(c, status, all, &out);
        }
    }
    return cli_print_list(c, all, &out);
}

const struct cli_command cli_app_tables = {
    "app",
    "tables",
    "NAME",
    1,
    1,
    "List an application's lease tables. Consumer libraries such as the KCL create them through "
    "the DynamoDB API.",
    {{.name = NULL}},
    list_tables};

static int print_items(struct cli *c)
{
    const char *table = c->words[c->n_words - 1];
    struct table_contents t;
    int status = read_table(c, table, true, &t);
    if (status == CLI_DONE && t.definition == NULL) {
        return cli_error("application %s has no lease table %s", c->words[0], table);
    }
    json_decref(t.definition);
    return status;
}

const struct cli_command cli_app_items = {
    "app",
    "items",
    "NAME [TABLE]",
    1,
    2,
    "Print the items of a lease table. Each line is one item in DynamoDB's JSON format. The "
    "default table has the application's name.",
    {{.name = NULL}},
    print_items};
