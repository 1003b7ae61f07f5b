/* See query_edit.h. */
#include "server/console/query_edit.h"

#include <string.h>
#include <strings.h>

#include "proto/jobs/descriptor.h"
#include "proto/message.h"
#include "server/control/jobs/format_changes.h"
#include "server/state/map/map_view.h"

static bool have_same_tables(const Sluice__Query *a, const Sluice__Query *b)
{
    bool same = a->n_tables == b->n_tables;
    for (size_t i = 0; i < a->n_tables && same; i++) {
        Sluice__QueryTable t = *b->tables[i];
        t.data = a->tables[i]->data; /* new rows apply from now on */
        t.refresh_ms = a->tables[i]->refresh_ms;
        same = message_equals(&t.base, &a->tables[i]->base);
    }
    return same;
}

/* Ignores the settings that no plan depends on, which must be changeable while no worker runs. */
static bool have_same_plan(const Sluice__Query *stored, Sluice__Query next)
{
    if (!have_same_tables(stored, &next)) {
        return false;
    }
    next.tables = stored->tables;
    next.table = stored->table;
    next.partitions = stored->partitions;
    next.start = stored->start;
    next.memory_mib = stored->memory_mib;
    next.errors = stored->errors;
    next.dead_letter = stored->dead_letter;
    next.aws = stored->aws;
    next.kept_types = stored->kept_types;
    next.n_kept_types = stored->n_kept_types;
    return message_equals(&next.base, &stored->base);
}

Sluice__Query *query_edit_complete(const struct cluster_map *map, const Sluice__JobChange *m)
{
    Sluice__JobInfo *stored = map_read_query(map, m->account, m->job->name);
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Query merged = *m->job->query, *result = NULL;
    char ignored[ERR_MAX];
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.query = &merged;
    if (stored != NULL && stored->query->partitions > 0 &&
        (m->version == 0 || m->version == stored->version) &&
        job_get_descriptor(stored)->merge_update(stored, &job, ignored)) {
        const char *stream;
        Sluice__JobInfo *formatted = format_changes_apply(map, m->account, &job, &stream);
        const Sluice__Query *next = formatted != NULL ? formatted->query : &merged;
        result = have_same_plan(stored->query, *next) ? NULL : message_clone(&next->base);
        sluice__job_info__free_unpacked(formatted, NULL);
    }
    sluice__job_info__free_unpacked(stored, NULL);
    return result;
}

static const char *get_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool has_same_columns(const Sluice__QueryInput *in, const json_t *planned)
{
    for (size_t i = 0; i < json_array_size(planned); i++) {
        const json_t *column = json_array_get(planned, i);
        for (size_t k = 0; k < in->n_columns; k++) {
            const Sluice__QueryColumn *c = in->columns[k];
            if (strcasecmp(c->name, get_text(column, "name")) == 0 &&
                (strcmp(c->type, get_text(column, "type")) != 0 ||
                 strcmp(c->path, get_text(column, "path")) != 0)) {
                return false;
            }
        }
    }
    return true;
}

bool query_edit_matches_plan(const Sluice__Query *q, const json_t *edit)
{
    const json_t *inputs = json_object_get(edit, "inputs");
    bool same = json_integer_value(json_object_get(edit, "revision")) == q->revision &&
                strcmp(get_text(edit, "step_forms"), q->step_forms) == 0;
    for (size_t i = 0; i < json_array_size(inputs) && same; i++) {
        const json_t *planned = json_array_get(inputs, i);
        for (size_t k = 0; k < q->n_inputs && same; k++) {
            const Sluice__QueryInput *in = q->inputs[k];
            same = strcmp(in->stream, get_text(planned, "stream")) != 0 ||
                   strcmp(in->name, get_text(planned, "name")) != 0 ||
                   has_same_columns(in, json_object_get(planned, "columns"));
        }
    }
    return same;
}
