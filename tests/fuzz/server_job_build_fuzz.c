/* Fuzzes the console's call `job_build`. Any request yields either settings or an error message,
 * and settings that were built must pass through an update without options unchanged.
 *
 * The first line is a request in JSON. Since few mutations of JSON are valid, each further line
 * adds an option: its first byte selects the name, and the rest is a value. A line of one byte
 * adds an empty list, and a value of one space stands for the empty string. */
#include "fuzz.h"

#include "proto/jobs/descriptor.h"
#include "proto/jobs/destination.h"
#include "server/console/job_build.h"

#define NOW_MS UINT64_C(1800000000000)

enum { NAMES_MAX = 512 };

struct option_names {
    const char *v[NAMES_MAX];
    size_t n;
};

static void add_names(struct option_names *names, const struct job_option *options)
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        sluice_assert(names->n < NAMES_MAX);
        names->v[names->n++] = o->name;
    }
}

/* Lists the options of a kind of job, including those of all destinations for a delivery. For any
 * other kind, lists those of a connection. */
static void list_names(struct option_names *names, const char *kind)
{
    for (int i = 1; i <= JOB_KIND_COUNT; i++) {
        if (strcmp(job_descriptor_find(i)->noun, kind) == 0) {
            add_names(names, job_descriptor_find(i)->options);
        }
    }
    for (size_t i = 0; strcmp(kind, "delivery") == 0 && destination_get(i) != NULL; i++) {
        add_names(names, destination_get(i)->options);
    }
    if (names->n == 0) {
        add_names(names, connection_options);
    }
}

static void add_options(json_t *request, char *lines)
{
    const char *kind = json_string_value(json_object_get(request, "kind"));
    json_t *options = json_object_get(request, "options");
    if (kind == NULL || !json_is_object(options)) {
        return;
    }
    struct option_names names = {.n = 0};
    list_names(&names, kind);
    for (const char *line; (line = strsep(&lines, "\n")) != NULL && line[0] != '\0';) {
        const char *name = names.v[(uint8_t)line[0] % names.n], *value = line + 1;
        if (json_object_get(options, name) == NULL || value[0] == '\0') {
            json_object_set_new(options, name, json_array());
        }
        if (value[0] != '\0') { /* jansson ignores a value that is not UTF-8 */
            json_array_append_new(json_object_get(options, name),
                                  json_string(strcmp(value, " ") == 0 ? "" : value));
        }
    }
}

static void check_empty_update(json_t *kind, json_t *settings)
{
    char err[ERR_MAX];
    json_t *request = json_pack("{s:O, s:b, s:O}", "kind", kind, "update", 1, "base", settings);
    json_t *response = job_build_settings(request, NOW_MS, err);
    sluice_assert(response != NULL);
    json_t *updated = json_object_iter_value(json_object_iter(response));
    if (json_object_get(response, "connection") != NULL) {
        /* `tls` holds only what this request's options specify */
        json_object_del(settings, "tls");
        json_object_del(updated, "tls");
    }
    sluice_assert(json_equal(settings, updated));
    json_decref(response);
    json_decref(request);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fuzz_text(data, size), *lines = text;
    json_t *request = json_loads(strsep(&lines, "\n"), 0, NULL);
    add_options(request, lines);
    free(text);
    char err[ERR_MAX] = "";
    json_t *response = job_build_settings(request, NOW_MS, err);
    if (response == NULL) {
        sluice_assert(err[0] != '\0');
    } else {
        check_empty_update(json_object_get(request, "kind"),
                           json_object_iter_value(json_object_iter(response)));
    }
    json_decref(response);
    json_decref(request);
    return 0;
}
