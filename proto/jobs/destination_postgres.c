/* destination_postgres.c: deliveries that insert each record as a row. */
#include "proto/jobs/columns.h"
#include "proto/jobs/destination.h"

static const struct job_option options[] = {
    {"columns", "COLUMN=FIELD,...", "columns of the table, and the record's fields for them",
     "delivery.table.columns", .type = &columns_type_table},
    {0},
};

const struct job_destination destination_postgres = {
    .kind = SLUICE__CONNECTION__KIND__POSTGRES,
    .noun = "postgres",
    .title = "PostgreSQL",
    .target = {"to", "postgres:TABLE", "name of the table", "delivery.table.name",
               .type = &destination_type_named, .max = 512, .title = "the table's name"},
    .options = options,
    .ignored_options = "rotate id copy-options staging staging-connection",
    .check = columns_check_table,
    .firehose_kind = SLUICE__CONNECTION__KIND__REDSHIFT,
    .address = DESTINATION_DATABASE,
};
