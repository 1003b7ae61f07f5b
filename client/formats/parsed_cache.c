/* parsed_cache.c: see parsed_cache.h. */
#include "client/formats/parsed_cache.h"

#include "proto/util/hash_bytes.h"

/* A record needs at most a writer's and a reader's schema for each of its two parts. */
enum { SCHEMAS_IN_USE_MAX = 4 };

static struct parsed_schema *create_entry(bool for_debezium)
{
    struct parsed_schema *entry = xcalloc(1, sizeof *entry);
    schema_init(&entry->schema, for_debezium);
    return entry;
}

void parsed_schema_free(struct parsed_schema *entry)
{
    if (entry != NULL) {
        schema_deinit(&entry->schema);
        free(entry);
    }
}

/* Returns a hash of the texts, and sets *size to their length. */
static uint64_t hash_source(const struct format_schema *source, size_t *size)
{
    uint64_t hash = source->type + 1U;
    *size = 0;
    for (size_t i = 0; i <= source->n_references; i++) {
        const char *text = i == 0 ? source->text : source->references[i - 1].text;
        size_t n = text != NULL ? strlen(text) : 0;
        hash = hash_mix(hash ^ hash_bytes(text, n));
        *size += n;
    }
    return hash;
}

struct parsed_schema *parsed_schema_parse(const struct format_schema *source, bool for_debezium)
{
    struct parsed_schema *entry = create_entry(for_debezium);
    struct schema *s = &entry->schema;
    size_t size;
    entry->type = source->type;
    entry->version = hash_source(source, &size);
    if (source->text == NULL) {
        err_set(s->err, "it is empty");
    } else if (size > FORMAT_SCHEMA_BYTES_MAX || source->n_references > FORMAT_REFERENCES_MAX) {
        err_set(s->err, "it has more than %d MiB or %d references", FORMAT_SCHEMA_BYTES_MAX >> 20,
                FORMAT_REFERENCES_MAX);
    } else if (source->type == FORMAT_SCHEMA_AVRO) {
        avro_schema_parse(s, source);
    } else if (source->type == FORMAT_SCHEMA_JSON) {
        json_schema_parse(s, source);
    }
    if (s->root == NULL) {
        schema_deinit(s);
    }
    return entry;
}

static void drop_entry(struct parsed_cache *c, struct parsed_schema *entry)
{
    for (size_t i = 0; i < ARRAY_LEN(c->recent); i++) {
        c->recent[i] = c->recent[i] == entry ? NULL : c->recent[i];
    }
    id_table_remove(&c->entries, entry->slot, entry);
    parsed_schema_free(entry);
}

void parsed_cache_deinit(struct parsed_cache *c)
{
    for (size_t i = 0; i < c->entries.cap; i++) {
        parsed_schema_free(c->entries.slots[i].value);
    }
    id_table_deinit(&c->entries);
}

/* Drops the least recently used schema if the cache is too large. Returns false if it is not. */
static bool evict_one(struct parsed_cache *c)
{
    struct parsed_schema *oldest = NULL;
    size_t bytes = 0;
    for (size_t i = 0; i < c->entries.cap; i++) {
        struct parsed_schema *entry = c->entries.slots[i].value;
        bytes += entry != NULL ? entry->schema.arena.total : 0;
        if (entry != NULL && !entry->is_reader &&
            (oldest == NULL || entry->last_use < oldest->last_use)) {
            oldest = entry;
        }
    }
    if (oldest == NULL || c->entries.n <= SCHEMAS_IN_USE_MAX ||
        (c->entries.n <= FORMAT_CACHED_SCHEMAS_MAX && bytes <= FORMAT_CACHED_BYTES_MAX)) {
        return false;
    }
    drop_entry(c, oldest);
    return true;
}

static void insert_entry(struct parsed_cache *c, struct parsed_schema *entry, uint64_t slot)
{
    entry->slot = slot;
    entry->last_use = ++c->clock;
    id_table_add(&c->entries, slot, entry);
    while (evict_one(c)) {
    }
}

void parsed_cache_remove(struct parsed_cache *c, uint32_t id)
{
    struct parsed_schema *entry = id_table_get(&c->entries, id);
    if (entry == NULL) {
        return;
    }
    bool was_reader = entry->is_reader;
    drop_entry(c, entry);
    for (size_t i = 0; was_reader && i < c->entries.cap;) {
        entry = c->entries.slots[i].value;
        if (entry != NULL && (entry->is_resolved[0] || entry->is_resolved[1])) {
            drop_entry(c, entry);
        } else {
            i++;
        }
    }
}

void parsed_cache_add(struct parsed_cache *c, const struct format_schema *source, bool is_reader)
{
    const struct parsed_schema *old = parsed_cache_get(c, source->id);
    size_t size;
    if (old == NULL || old->version != hash_source(source, &size)) {
        parsed_cache_remove(c, source->id);
        struct parsed_schema *entry = parsed_schema_parse(source, c->for_debezium);
        entry->is_reader = is_reader;
        insert_entry(c, entry, source->id);
    }
}

struct parsed_schema *parsed_cache_get(struct parsed_cache *c, uint32_t id)
{
    struct parsed_schema *entry = id_table_get(&c->entries, id);
    if (entry != NULL) {
        entry->last_use = ++c->clock;
    }
    return entry;
}

static bool begins_with_schema(struct text_span text, const struct parsed_schema *entry)
{
    return entry != NULL && entry->text.n <= text.n &&
           memcmp(entry->text.p, text.p, entry->text.n) == 0;
}

static struct parsed_schema *use_wrapped(struct parsed_cache *c, struct parsed_schema *entry)
{
    if (c->recent[0] != entry) {
        c->recent[1] = c->recent[0];
        c->recent[0] = entry;
    }
    entry->last_use = ++c->clock;
    return entry;
}

struct parsed_schema *parsed_cache_match_wrapped(struct parsed_cache *c, struct text_span rest)
{
    for (size_t i = 0; i < ARRAY_LEN(c->recent); i++) {
        if (begins_with_schema(rest, c->recent[i]) && c->recent[i]->schema.root != NULL) {
            return use_wrapped(c, c->recent[i]);
        }
    }
    return NULL;
}

struct parsed_schema *parsed_cache_get_wrapped(struct parsed_cache *c, struct text_span text)
{
    uint64_t slot = hash_bytes(text.p, text.n) | 1ULL << 63;
    struct parsed_schema *entry = ID_TABLE_FIND(&c->entries, slot, struct parsed_schema, e,
                                                e->text.n == text.n && begins_with_schema(text, e));
    if (entry == NULL) {
        entry = create_entry(c->for_debezium);
        entry->type = FORMAT_SCHEMA_JSON;
        entry->version = slot;
        entry->text = (struct text_span){schema_copy_text(&entry->schema, text.p, text.n), text.n};
        connect_schema_parse(&entry->schema, text);
        insert_entry(c, entry, slot);
    }
    return use_wrapped(c, entry);
}
