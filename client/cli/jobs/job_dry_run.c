/* job_dry_run.c: the option --dry-run of the commands that update a job. See job_options.h. */
#include "client/cli/jobs/job_options.h"

#include <stdlib.h>

#include "proto/job.h"
#include "proto/utf8.h"

/* Joins the values of an option that has several. */
static void add_value(void *values, const struct job_option *o, const char *value, bool is_default)
{
    (void)is_default;
    const char *earlier = json_string_value(json_object_get(values, o->name));
    json_object_set_new(values, o->name,
                        earlier != NULL ? json_sprintf("%s, %s", earlier, value)
                                        : json_string(value));
}

void cli_job_add_change(json_t *changes, const char *option, const char *from, const char *to)
{
    json_array_append_new(changes,
                          json_pack("{s:s, s:s?, s:s?}", "option", option, "from", from, "to", to));
}

json_t *cli_job_list_changes(const Sluice__JobInfo *stored, const Sluice__JobInfo *next)
{
    json_t *before = json_object(), *after = json_object(), *changes = json_array(), *value;
    const char *name;
    job_visit_options(stored, add_value, before);
    job_visit_options(next, add_value, after);
    json_t *all = json_copy(before);
    json_object_update(all, after);
    json_object_foreach(all, name, value)
    {
        json_t *from = json_object_get(before, name), *to = json_object_get(after, name);
        if (!json_equal(from, to)) {
            cli_job_add_change(changes, name, json_string_value(from), json_string_value(to));
        }
    }
    json_decref(all);
    json_decref(after);
    json_decref(before);
    return changes;
}

static void print_value(const json_t *value)
{
    char *printable = xstrdup(json_is_string(value) ? json_string_value(value) : "(none)");
    utf8_tame(printable, strlen(printable), "");
    fputs(printable, stdout);
    free(printable);
}

int cli_job_print_dry_run(struct cli *c, const Sluice__JobInfo *stored, json_t *changes,
                          json_t *more)
{
    if (c->json) {
        json_t *out = json_pack("{s:s, s:I, s:o}", "would_update", stored->name, "version",
                                (json_int_t)stored->version, "changes", changes);
        json_object_update_new(out, more);
        cli_print_json(out);
        return CLI_DONE;
    }
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const json_t *change = json_array_get(changes, i);
        printf("%-11s ", json_string_value(json_object_get(change, "option")));
        print_value(json_object_get(change, "from"));
        fputs(" -> ", stdout);
        print_value(json_object_get(change, "to"));
        putchar('\n');
    }
    fflush(stdout);
    fprintf(stderr, "dry run: %s %s was not updated\n", job_noun(stored->kind), stored->name);
    json_decref(changes);
    json_decref(more);
    return CLI_DONE;
}
