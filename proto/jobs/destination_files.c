/* destination_files.c: deliveries that write files on the workers' machines. */
#include <string.h>

#include "proto/job_check.h"
#include "proto/jobs/columns.h"
#include "proto/jobs/destination.h"
#include "proto/jobs/objects.h"

static const struct job_option options[] = {
    OBJECTS_OPTIONS("delivery.objects", "", 0),
    OBJECTS_OPTION_GZIP("delivery.objects"),
    {"columns", "COLUMN=FIELD,...", "Parquet columns, each as COLUMN:TYPE=FIELD",
     "delivery.objects.columns", .type = &columns_type_parquet},
    {0},
};

static bool check_files(const Sluice__Delivery *d, char err[ERR_MAX])
{
    if (d->objects == NULL) {
        return err_fail(err, "a delivery to files needs `objects`");
    }
    if (d->backup_all && d->backup != NULL && d->backup_to == d->to &&
        strcmp(d->backup->prefix, d->objects->prefix) == 0) {
        return err_fail(err, "--backup-all needs a separate prefix, or the delivery could "
                             "overwrite the backup files");
    }
    return objects_check_files(d->objects, "", err);
}

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    if (c->user[0] != '\0' || c->region[0] != '\0' || c->ca[0] != '\0') {
        return err_fail(err, "a connection to files cannot have a user, region or CA certificates");
    }
    struct strbuf path = {0};
    strbuf_printf(&path, "%s/", c->address);
    bool ok = job_text_ok("the address", c->address, 255, err) &&
              objects_check_directories("the address, such as 'archive',", path.data, err);
    strbuf_free(&path);
    return ok;
}

const struct job_destination destination_files = {
    .kind = SLUICE__CONNECTION__KIND__FILES,
    .noun = "files",
    .title = "files",
    .feature_level = 10,
    .target = {"to", "files:PREFIX", "prefix of the file names, within the connection's directory",
               "delivery.objects", "prefix", .type = &objects_type_files},
    .options = options,
    .check = check_files,
    .stores_failures = true,
    .address = DESTINATION_DIRECTORY,
    .secret_needs_user = true,
    .check_connection = check_connection,
};
