/* source_changes.c: see source_changes.h. */
#include "client/worker/delivery/source_changes.h"

#include <strings.h>

#include "client/formats/type_widening.h"
#include "client/worker/delivery/sink.h"

struct destination_column {
    const char *quoted, *type;
};

static bool find_column(const json_t *columns, const char *field, struct destination_column *out)
{
    for (size_t i = 0; field != NULL && i < json_array_size(columns); i++) {
        const char *name;
        if (json_unpack(json_array_get(columns, i), "[sss]", &name, &out->quoted, &out->type) ==
                0 &&
            strcasecmp(name, field) == 0) {
            return true;
        }
    }
    return false;
}

/* A type that never was the source's is the user's choice. */
static bool has_previous_type(const char *type, const struct schema_change *c)
{
    return (sql_type_holds(type, c->from) || sql_type_holds(c->from, type)) &&
           !sql_type_keeps_values(type, c->to);
}

/* `has_both` means that the table also has the column's successor, which prevents a rename. */
static void advise_mirror(const Sluice__DeliveryTable *table, const char *column, bool has_both,
                          const struct schema_change *c, char text[ERR_MAX])
{
    if (table->n_columns > 0 || table->key_column[0] != '\0' || table->upsert_key[0] != '\0') {
        err_append(text, "make the same change to table %s%s", table->name,
                   table->n_columns > 0 ? " and to --columns" : "");
        return;
    }
    err_append(text, "run 'ALTER TABLE %s DROP COLUMN %s' in the destination", table->name, column);
    if (!c->is_removal || (c->adds_columns && !has_both)) {
        err_append(text, " and take a new snapshot, or make the source's change there too");
    } else if (c->adds_columns && !c->is_repaired) {
        err_append(text, " and take a new snapshot");
    }
}

/* The table has followed the change, but rows that were written again have their old values. */
static enum source_verdict assess_followed(const struct schema_change *c, char text[ERR_MAX])
{
    err_append(text, SOURCE_SNAPSHOT_ADVICE);
    return c->is_replayed && !c->is_repaired ? SOURCE_WARNS : SOURCE_CONTINUES;
}

static enum source_verdict assess_mirror(const struct delivery_destination *to,
                                         const struct schema_change *c, char text[ERR_MAX])
{
    struct destination_column column = {0}, successor;
    bool has_both = find_column(to->columns, c->successor, &successor);
    bool is_dropped = c->to == NULL && c->successor == NULL;
    if (to->columns != NULL && !find_column(to->columns, c->column, &column)) {
        return has_both ? assess_followed(c, text) : SOURCE_CONTINUES;
    }
    if (to->columns == NULL || c->is_reverted) {
        err_append(text, SOURCE_SNAPSHOT_ADVICE);
        return c->is_repaired || is_dropped ? SOURCE_CONTINUES : SOURCE_WARNS;
    }
    if (!c->is_removal && !has_previous_type(column.type, c)) {
        return assess_followed(c, text);
    }
    bool is_history =
        c->arrival_ms <= to->job->created_ms && (is_dropped || (c->is_removal && c->is_repaired));
    /* Old rows bring their columns back. Stopping for that would leave the table incomplete. */
    bool has_returned = c->is_replayed && (is_dropped || has_both);
    bool stops = c->is_certain && !is_history && !has_returned;
    err_append(text, ". To %s, ", stops ? "continue" : "follow that");
    advise_mirror(to->job->delivery->table, column.quoted, has_both, c, text);
    return stops ? SOURCE_STOPS : SOURCE_WARNS;
}

enum source_verdict delivery_assess_change(const struct delivery_destination *to,
                                           const struct schema_change *c, char text[ERR_MAX])
{
    const Sluice__Delivery *d = to->job->delivery;
    struct destination_column column;
    if (delivery_transforms(d) ||
        (to->columns != NULL && c->successor != NULL && strcasecmp(c->column, c->successor) == 0)) {
        return SOURCE_CONTINUES;
    }
    if (delivery_reads_changes(d) && delivery_mirrors(d) &&
        (to->deletes_by_key || (to->columns != NULL && d->table->upsert_key[0] != '\0'))) {
        return assess_mirror(to, c, text);
    }
    /* Other rows stand alone, and are only incomplete if a renamed field has no column. */
    if (c->successor == NULL || c->is_reverted || find_column(to->columns, c->successor, &column) ||
        !find_column(to->columns, c->column, &column)) {
        return SOURCE_CONTINUES;
    }
    err_append(text, ". To %s, rename or add that column in table %s%s",
               c->is_certain ? "continue" : "follow that", d->table->name,
               d->table->n_columns > 0 ? " and in --columns" : "");
    return c->is_certain ? SOURCE_STOPS : SOURCE_WARNS;
}

bool delivery_check_mode(const struct job *j, const Sluice__JobInfo *job, char err[ERR_MAX])
{
    if (!job_source_is_compacted(j) || job_get_cluster_level(j) < FEATURE_LEVEL_JOB_DEFAULTS ||
        !delivery_appends_unasked(job->delivery)) {
        return true;
    }
    err_set(err, "the rows of '%s' are updated and deleted, but this delivery only appends",
            job->stream);
    if (delivery_can_mirror(job->delivery)) {
        err_append(err,
                   ". If that is intended, update it with --mode append. Otherwise, empty the "
                   "destination and make it a mirror" SINK_ADVICE "%s'",
                   job_format_resync(job->kind, job->name, !job_source_never_expires(j)).text);
    } else {
        err_append(err, SINK_ADVICE "%s'",
                   job_format_command("delivery", "update", job->name, " --mode append").text);
    }
    return false;
}
