/* destination_postgres.c: deliveries that insert each record as a row. */
#include <string.h>

#include "proto/jobs/columns.h"
#include "proto/jobs/destination.h"

static const char *const epoch_units[] = {"auto", "s", "ms", "us", "ns", NULL};
static const char *const inexact_actions[] = {"refuse", "round", NULL};
static const char *const extra_field_actions[] = {"ignore", "refuse", NULL};

static const struct job_option options[] = {
    {"columns", "COLUMN=FIELD,...", "table columns and the record fields that populate them",
     "delivery.table.columns", .type = &columns_type_table},
    {"upsert", "COLUMN,...",
     "columns of a unique key; a record updates the row that has the same key",
     "delivery.table.upsert_key", .type = &job_type_string, .max = 2048, .title = "the upsert key",
     .feature_level = 10},
    {"key-column", "COLUMN",
     "column that receives the partition key; each record upserts or deletes its row",
     "delivery.table.key_column", .type = &job_type_string, .max = 256, .title = "the key column",
     .feature_level = 10},
    {"natural-key", "COLUMN,...",
     "columns encoded in the partition key; each record upserts or deletes its row",
     "delivery.table.natural_key", .type = &job_type_string, .max = 2048,
     .title = "the natural key", .feature_level = 10},
    {"epoch", "UNIT", "unit of numeric values for timestamp columns", "delivery.table.epoch",
     .type = &job_type_choice, .title = "the epoch unit", .words = epoch_units,
     .feature_level = 10},
    {"inexact", "ACTION", "how to handle a value that its column would round or truncate",
     "delivery.table.inexact", .type = &job_type_choice, .title = "the action for inexact values",
     .words = inexact_actions, .feature_level = 10},
    {"extra-fields", "ACTION", "how to handle a field that has no column",
     "delivery.table.extra_fields", .type = &job_type_choice,
     .title = "the action for extra fields", .words = extra_field_actions, .feature_level = 10},
    {0},
};

static bool check_column_list(const char *flag, const char *list, char err[ERR_MAX])
{
    if (list[0] != '\0' &&
        (list[0] == ',' || list[strlen(list) - 1] == ',' || strstr(list, ",,"))) {
        return err_fail(err, "--%s needs column names, separated by commas", flag);
    }
    return true;
}

static bool check_key(const Sluice__DeliveryTable *t, char err[ERR_MAX])
{
    if ((t->upsert_key[0] != '\0') + (t->key_column[0] != '\0') + (t->natural_key[0] != '\0') > 1) {
        return err_fail(err, "use only one of --upsert, --key-column and --natural-key; an empty "
                             "value removes an option");
    }
    if (strchr(t->key_column, ',') != NULL) {
        return err_fail(err, "--key-column takes one column; for several, use --natural-key");
    }
    return check_column_list("upsert", t->upsert_key, err) &&
           check_column_list("natural-key", t->natural_key, err);
}

static bool check_postgres(const Sluice__Delivery *d, char err[ERR_MAX])
{
    if (!columns_check_table(d, err) || !check_key(d->table, err)) {
        return false;
    }
    if (d->table->n_columns > 0 &&
        d->table->extra_fields == SLUICE__DELIVERY_TABLE__EXTRA_FIELDS__REFUSE_FIELD) {
        return err_fail(err, "--extra-fields refuse cannot be combined with --columns, which "
                             "ignores all other fields");
    }
    return true;
}

const struct job_destination destination_postgres = {
    .kind = SLUICE__CONNECTION__KIND__POSTGRES,
    .noun = "postgres",
    .title = "PostgreSQL",
    .target = {"to", "postgres:TABLE", "name of the table", "delivery.table.name",
               .type = &destination_type_named, .max = 512, .title = "the table name"},
    .options = options,
    .ignored_options = "rotate id copy-options staging staging-connection",
    .check = check_postgres,
    .firehose_kind = SLUICE__CONNECTION__KIND__REDSHIFT,
    .address = DESTINATION_DATABASE,
};
