/* definition.c: see definition.h. Capacity settings are stored and reported, so that Terraform's
 * plans are empty, but have no effect. */
#include "server/aws/dynamodb/definition.h"

#include <string.h>

#include "proto/base.h"
#include "proto/lease_table.h"
#include "server/state/tag_text.h"

enum {
    INDEXES_MAX = 25,
    ATTRIBUTE_DEFINITIONS_MAX = 2 * (INDEXES_MAX + 1),
    PROJECTED_ATTRIBUTES_MAX = 100,
    SCHEMA_NAME_MAX = 255,
    TABLE_TAGS_MAX = 50,
    /* what AWS reports for a new on-demand table */
    WARM_READS_PER_S = 12000,
    WARM_WRITES_PER_S = 4000
};

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

/* Copies the space-separated members that `from` has. */
static void copy_members(json_t *to, json_t *from, const char *members)
{
    const char *name;
    json_t *value;
    json_object_foreach(from, name, value)
    {
        if (dynamodb_word_in(name, members)) {
            json_object_set_new(to, name, json_deep_copy(value));
        }
    }
}

/* Returns a member, after setting it to `initial` if it is missing. Takes over `initial`. */
static json_t *ensure_member(json_t *object, const char *member, json_t *initial)
{
    if (json_object_get(object, member) == NULL) {
        json_object_set(object, member, initial);
    }
    json_decref(initial);
    return json_object_get(object, member);
}

static bool name_fits(const char *name)
{
    return name[0] != '\0' && strlen(name) <= SCHEMA_NAME_MAX;
}

/* ---- keys and indexes ---- */

static bool is_key_attribute(const json_t *definition, const char *name)
{
    const json_t *owner = definition;
    for (size_t i = 0; owner != NULL; owner = definition_index(definition, i++)) {
        const json_t *parts = json_object_get(owner, "KeySchema");
        if (dynamodb_find(parts, "AttributeName", name) < json_array_size(parts)) {
            return true;
        }
    }
    return false;
}

static void remove_unused_attributes(json_t *definition)
{
    json_t *all = json_object_get(definition, "AttributeDefinitions");
    for (size_t i = json_array_size(all); i-- > 0;) {
        if (!is_key_attribute(definition,
                              dynamodb_string(json_array_get(all, i), "AttributeName"))) {
            json_array_remove(all, i);
        }
    }
}

static bool merge_attributes(json_t *definition, const json_t *input, char err[ERR_MAX])
{
    const json_t *given = json_object_get(input, "AttributeDefinitions");
    json_t *all = ensure_member(definition, "AttributeDefinitions", json_array());
    if (json_array_size(given) > ATTRIBUTE_DEFINITIONS_MAX) {
        return err_fail(err, INVALID_PARAMETER "There are too many AttributeDefinitions");
    }
    for (size_t i = 0; i < json_array_size(given); i++) {
        json_t *attribute = json_array_get(given, i);
        const char *name = dynamodb_string(attribute, "AttributeName");
        const json_t *known = json_array_get(all, dynamodb_find(all, "AttributeName", name));
        if (!name_fits(name) ||
            !dynamodb_word_in(dynamodb_string(attribute, "AttributeType"), "S N B")) {
            return err_fail(err, INVALID_PARAMETER "An attribute needs a name and type S, N or B");
        }
        if (known == NULL) {
            json_array_append(all, attribute);
        } else if (!json_equal(known, attribute)) {
            return err_fail(err, INVALID_PARAMETER "The attribute %s has another type", name);
        }
    }
    return true;
}

/* Checks the KeySchema of `owner`, which is the table or an index. */
static bool check_key_schema(const json_t *definition, const json_t *owner, char err[ERR_MAX])
{
    const json_t *parts = json_object_get(owner, "KeySchema");
    const json_t *attributes = json_object_get(definition, "AttributeDefinitions");
    bool valid = json_array_size(parts) > 0 && json_array_size(parts) <= KEY_PARTS_MAX;
    for (size_t i = 0; valid && i < json_array_size(parts); i++) {
        const char *name = dynamodb_string(json_array_get(parts, i), "AttributeName");
        if (dynamodb_find(attributes, "AttributeName", name) == json_array_size(attributes)) {
            return err_fail(err, INVALID_PARAMETER "The key %s is not in AttributeDefinitions",
                            name);
        }
        valid = dynamodb_find(parts, "KeyType", i == 0 ? "HASH" : "RANGE") == i &&
                dynamodb_find(parts, "AttributeName", name) == i;
    }
    return valid || err_fail(err, "Invalid KeySchema: it must have a HASH key, optionally followed "
                                  "by a RANGE key with another name");
}

static bool check_index(const json_t *definition, const json_t *index, char err[ERR_MAX])
{
    const char *name = dynamodb_string(index, "IndexName");
    const json_t *projection = json_object_get(index, "Projection");
    size_t n = json_array_size(json_object_get(projection, "NonKeyAttributes"));
    if (!name_fits(name) || name[strspn(name, NAME_CHARACTERS)] != '\0') {
        return err_fail(err, "IndexName must have 1 to 255 characters from a-z A-Z 0-9 _ . -");
    }
    if (definition_index_named(definition, name) != NULL) {
        return err_fail(err, INVALID_PARAMETER "Duplicate index name: %s", name);
    }
    if (definition_index(definition, INDEXES_MAX - 1) != NULL) {
        return err_fail(err, INVALID_PARAMETER "A table can have %d indexes", INDEXES_MAX);
    }
    if (n > PROJECTED_ATTRIBUTES_MAX ||
        !dynamodb_word_in(dynamodb_string(projection, "ProjectionType"),
                          n > 0 ? "INCLUDE" : "ALL KEYS_ONLY")) {
        return err_fail(err, INVALID_PARAMETER "ProjectionType must be ALL, KEYS_ONLY, or INCLUDE "
                                               "with 1 to 100 NonKeyAttributes");
    }
    return check_key_schema(definition, index, err);
}

static bool add_index(json_t *definition, const char *list, const json_t *index, char err[ERR_MAX])
{
    if (!check_index(definition, index, err)) {
        return false;
    }
    struct key_schema table = key_schema_of(definition, NULL);
    struct key_schema own = key_schema_of(definition, index);
    if (strcmp(list, "LocalSecondaryIndexes") == 0 &&
        (table.n == 1 || own.n == 1 || strcmp(table.names[0], own.names[0]) != 0)) {
        return err_fail(err, INVALID_PARAMETER "A local index and its table need the same HASH "
                                               "key, and a RANGE key each");
    }
    json_array_append_new(ensure_member(definition, list, json_array()), json_deep_copy(index));
    return true;
}

static bool add_indexes(json_t *definition, const char *list, const json_t *input,
                        char err[ERR_MAX])
{
    const json_t *given = json_object_get(input, list);
    for (size_t i = 0; i < json_array_size(given); i++) {
        if (!add_index(definition, list, json_array_get(given, i), err)) {
            return false;
        }
    }
    return true;
}

/* Applies one entry of GlobalSecondaryIndexUpdates. */
static bool change_index(json_t *definition, const json_t *change, char err[ERR_MAX])
{
    json_t *all = json_object_get(definition, "GlobalSecondaryIndexes");
    json_t *given = attribute_content(change);
    size_t at = dynamodb_find(all, "IndexName", dynamodb_string(given, "IndexName"));
    json_t *index = json_array_get(all, at);
    if (attribute_is(change, "Create")) {
        /* Workers that start together all create the index, and KCL 3 does not recover from a
         * refusal. */
        return json_equal(index, given) ||
               add_index(definition, "GlobalSecondaryIndexes", given, err);
    }
    if (index == NULL || !attribute_is(change, "Update Delete")) {
        return err_fail(err, INVALID_PARAMETER "An index update must create a global index, or "
                                               "update or delete an existing one");
    }
    if (attribute_is(change, "Delete")) {
        json_array_remove(all, at);
    } else {
        copy_members(index, given, "ProvisionedThroughput OnDemandThroughput WarmThroughput");
    }
    return true;
}

/* ---- settings ---- */

static bool check_supported(const json_t *input, char err[ERR_MAX])
{
    static const char *const unsupported[] = {"GlobalTableSourceArn", "GlobalTableWitnessUpdates",
                                              "ReplicaUpdates", "ResourcePolicy"};
    for (size_t i = 0; i < ARRAY_LEN(unsupported); i++) {
        if (json_object_get(input, unsupported[i]) != NULL) {
            return err_fail(err, "%s is not supported for lease tables", unsupported[i]);
        }
    }
    if (json_is_true(
            json_object_get(json_object_get(input, "StreamSpecification"), "StreamEnabled"))) {
        return err_fail(err, "DynamoDB Streams is not supported: remove StreamSpecification");
    }
    return dynamodb_string(json_object_get(input, "SSESpecification"), "KMSMasterKeyId")[0] == 0 ||
           err_fail(err, "KMSMasterKeyId is not supported: the cluster's own key encrypts tables");
}

/* Stores a string setting as {"MEMBERSummary": {"MEMBER": value}}. */
static void set_summary(json_t *definition, const char *summary, const json_t *input,
                        const char *member)
{
    json_t *value = json_object_get(input, member);
    if (value != NULL) {
        json_object_set_new(definition, summary, json_pack("{s:O}", member, value));
    }
}

static void apply_settings(json_t *definition, json_t *input)
{
    const json_t *encryption = json_object_get(input, "SSESpecification");
    copy_members(
        definition, input,
        "DeletionProtectionEnabled OnDemandThroughput ProvisionedThroughput WarmThroughput");
    set_summary(definition, "BillingModeSummary", input, "BillingMode");
    set_summary(definition, "TableClassSummary", input, "TableClass");
    if (json_is_true(json_object_get(encryption, "Enabled"))) {
        json_object_set_new(definition, "SSEDescription",
                            json_pack("{s:s, s:s}", "Status", "ENABLED", "SSEType", "AES256"));
    } else if (encryption != NULL) {
        json_object_del(definition, "SSEDescription");
    }
    remove_unused_attributes(definition);
}

/* Sets the capacity of a table or an index in the form that descriptions have. */
static void complete_capacity(json_t *owner, const json_t *definition)
{
    const char *mode =
        dynamodb_string(json_object_get(definition, "BillingModeSummary"), "BillingMode");
    const json_t *given = strcmp(mode, "PAY_PER_REQUEST") != 0
                              ? json_object_get(owner, "ProvisionedThroughput")
                              : NULL;
    json_int_t reads = json_integer_value(json_object_get(given, "ReadCapacityUnits"));
    json_int_t writes = json_integer_value(json_object_get(given, "WriteCapacityUnits"));
    json_object_set_new(owner, "ProvisionedThroughput",
                        json_pack("{s:I, s:I, s:i}", "ReadCapacityUnits", reads,
                                  "WriteCapacityUnits", writes, "NumberOfDecreasesToday", 0));
}

/* ---- operations ---- */

bool definition_create(json_t *definition, json_t *input, char err[ERR_MAX])
{
    copy_members(definition, input, "KeySchema");
    if (!check_supported(input, err) || !merge_attributes(definition, input, err) ||
        !check_key_schema(definition, definition, err) ||
        !add_indexes(definition, "GlobalSecondaryIndexes", input, err) ||
        !add_indexes(definition, "LocalSecondaryIndexes", input, err)) {
        return false;
    }
    apply_settings(definition, input);
    complete_capacity(definition, definition);
    return json_object_get(input, "Tags") == NULL || definition_tag(definition, input, err);
}

bool definition_update(json_t *definition, json_t *input, char err[ERR_MAX])
{
    const json_t *changes = json_object_get(input, "GlobalSecondaryIndexUpdates");
    char key_type = key_schema_of(definition, NULL).types[0][0];
    if (!check_supported(input, err) || !merge_attributes(definition, input, err)) {
        return false;
    }
    if (key_schema_of(definition, NULL).types[0][0] != key_type) { /* see key_schema_of() */
        return err_fail(err, INVALID_PARAMETER "The type of the table's key cannot be changed");
    }
    for (size_t i = 0; i < json_array_size(changes); i++) {
        if (!change_index(definition, json_array_get(changes, i), err)) {
            return false;
        }
    }
    apply_settings(definition, input);
    complete_capacity(definition, definition);
    return true;
}

bool definition_begin_deletion(json_t *definition, json_t *input, char err[ERR_MAX])
{
    (void)input;
    json_object_set_new(definition, LEASE_TABLE_DELETING, json_true());
    json_object_del(definition, "ProvisionedThroughput"); /* a full application cannot grow */
    return !json_is_true(json_object_get(definition, "DeletionProtectionEnabled")) ||
           err_fail(err, "Resource cannot be deleted as it is currently protected against "
                         "deletion. Disable deletion protection first.");
}

bool definition_set_ttl(json_t *definition, json_t *input, char err[ERR_MAX])
{
    const json_t *given = json_object_get(input, "TimeToLiveSpecification");
    const json_t *enable = json_object_get(given, "Enabled");
    const char *name = dynamodb_string(given, "AttributeName");
    const char *current = dynamodb_string(definition, LEASE_TABLE_TTL);
    bool enabled = current[0] != '\0';
    if (!json_is_boolean(enable) || !name_fits(name)) {
        return err_fail(err, "TimeToLiveSpecification needs Enabled and an AttributeName");
    }
    if (enabled && strcmp(current, name) != 0) {
        return err_fail(err,
                        "TimeToLive is active on a different AttributeName: current "
                        "AttributeName is %s",
                        current);
    }
    if (enabled == json_is_true(enable)) {
        return err_fail(err, "TimeToLive is already %s", enabled ? "enabled" : "disabled");
    }
    if (enabled) {
        json_object_del(definition, LEASE_TABLE_TTL);
    } else {
        json_object_set_new(definition, LEASE_TABLE_TTL, json_string(name));
    }
    return true;
}

bool definition_set_recovery(json_t *definition, json_t *input, char err[ERR_MAX])
{
    json_t *given = json_object_get(input, "PointInTimeRecoverySpecification");
    json_object_set(definition, LEASE_TABLE_RECOVERY, given);
    return json_is_boolean(json_object_get(given, "PointInTimeRecoveryEnabled")) ||
           err_fail(err, "PointInTimeRecoverySpecification needs PointInTimeRecoveryEnabled");
}

bool definition_tag(json_t *definition, json_t *input, char err[ERR_MAX])
{
    const json_t *given = json_object_get(input, "Tags");
    json_t *tags = ensure_member(definition, LEASE_TABLE_TAGS, json_object());
    for (size_t i = 0; i < json_array_size(given); i++) {
        const char *key = dynamodb_string(json_array_get(given, i), "Key");
        json_t *value = json_object_get(json_array_get(given, i), "Value");
        if (!tag_key_ok(key) || !json_is_string(value) || !tag_line_ok(json_string_value(value))) {
            return err_fail(err, INVALID_PARAMETER "The tag \"%s\" has an invalid key or value",
                            key);
        }
        json_object_set(tags, key, value);
    }
    return (given != NULL && json_object_size(tags) <= TABLE_TAGS_MAX) ||
           err_fail(err, "Tags is required, and a table can have %d tags", TABLE_TAGS_MAX);
}

bool definition_untag(json_t *definition, json_t *input, char err[ERR_MAX])
{
    const json_t *keys = json_object_get(input, "TagKeys");
    for (size_t i = 0; i < json_array_size(keys); i++) {
        json_object_del(json_object_get(definition, LEASE_TABLE_TAGS),
                        json_string_value(json_array_get(keys, i)));
    }
    return json_array_size(keys) > 0 || err_fail(err, "TagKeys must have at least one key");
}

/* ---- descriptions ---- */

bool definition_is_deleting(const json_t *definition)
{
    return json_is_true(json_object_get(definition, LEASE_TABLE_DELETING));
}

bool definition_needs_upgrade(const json_t *definition)
{
    struct key_schema key = key_schema_of(definition, NULL);
    return key.n > 1 || strcmp(key.types[0], "S") != 0 || definition_is_deleting(definition) ||
           json_object_get(definition, LEASE_TABLE_TTL) != NULL;
}

/* Terraform waits until the warm throughput of a table and its indexes is ACTIVE. */
static void describe_throughput(json_t *owner, const json_t *definition)
{
    json_t *warm = ensure_member(owner, "WarmThroughput", json_object());
    ensure_member(warm, "ReadUnitsPerSecond", json_integer(WARM_READS_PER_S));
    ensure_member(warm, "WriteUnitsPerSecond", json_integer(WARM_WRITES_PER_S));
    json_object_set_new(warm, "Status", json_string("ACTIVE"));
    complete_capacity(owner, definition);
}

json_t *definition_describe(const json_t *definition, const char *name, const char *arn)
{
    static const char *const internal[] = {LEASE_TABLE_DELETING, LEASE_TABLE_RECOVERY,
                                           LEASE_TABLE_TAGS, LEASE_TABLE_TTL};
    json_t *table = json_deep_copy(definition), *index;
    size_t n_global = json_array_size(json_object_get(table, "GlobalSecondaryIndexes"));
    for (size_t i = 0; i < ARRAY_LEN(internal); i++) {
        json_object_del(table, internal[i]);
    }
    for (size_t i = 0; (index = definition_index(table, i)) != NULL; i++) {
        json_object_update_new(index, json_pack("{s:s++, s:i, s:i}", "IndexArn", arn, "/index/",
                                                dynamodb_string(index, "IndexName"),
                                                "IndexSizeBytes", 0, "ItemCount", 0));
        if (i < n_global) {
            json_object_set_new(index, "IndexStatus", json_string("ACTIVE"));
            describe_throughput(index, definition);
        }
    }
    describe_throughput(table, definition);
    const char *status = definition_is_deleting(definition) ? "DELETING" : "ACTIVE";
    json_object_update_new(table, json_pack("{s:s, s:s, s:s, s:i, s:i}", "TableName", name,
                                            "TableArn", arn, "TableStatus", status,
                                            "TableSizeBytes", 0, "ItemCount", 0));
    return table;
}
