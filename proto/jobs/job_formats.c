/* job_formats.c: see job_formats.h. */
#include "proto/jobs/job_formats.h"

#include <string.h>

bool job_get_source(const Sluice__JobInfo *job, size_t i, struct job_source *out)
{
    if (job->delivery != NULL) {
        *out = (struct job_source){job->stream, &job->delivery->formats};
        return i == 0;
    }
    for (size_t k = 0; job->query != NULL && k < job->query->n_inputs; k++) {
        Sluice__QueryInput *input = job->query->inputs[k];
        if (input->format != SLUICE__QUERY_FORMAT__QUERY_CSV && i-- == 0) {
            *out = (struct job_source){input->stream, &input->formats};
            return true;
        }
    }
    return false;
}

const char *job_get_source_format(const Sluice__JobInfo *job)
{
    return job->delivery != NULL ? job->delivery->source_format
           : job->query != NULL  ? job->query->source_format
                                 : "";
}

unsigned job_formats_get_feature_level(const Sluice__JobInfo *job)
{
    struct job_source source;
    for (size_t i = 0; job_get_source(job, i, &source); i++) {
        if (!record_formats_are_plain(*source.formats)) {
            return RECORD_FORMATS_LEVEL;
        }
    }
    return 0;
}

static bool lists_registry(const struct job_references *list, const char *name)
{
    for (size_t i = 0; i < list->n; i++) {
        if (list->v[i].kind == SLUICE__CONNECTION__KIND__REGISTRY &&
            strcmp(*list->v[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

bool job_formats_list_references(const Sluice__JobInfo *job, struct job_references *out)
{
    struct job_source source;
    unsigned n = 0;
    for (size_t i = 0; job_get_source(job, i, &source); i++) {
        Sluice__RecordFormats *f = *source.formats;
        if (!record_formats_use_registry(f) || lists_registry(out, f->connection)) {
            continue;
        }
        if (++n > QUERY_REGISTRIES_MAX) {
            return false;
        }
        job_references_add_connection(out, SLUICE__CONNECTION__KIND__REGISTRY, &f->connection);
    }
    return true;
}

static bool parse_source_format(const struct job_option_value *v)
{
    return job_type_string_or_none.parse(v);
}

static bool check_source_format(const struct job_option *o, struct job_field f, char err[ERR_MAX])
{
    (void)o;
    return record_formats_check_text(job_field_get_string(f), err);
}

static bool format_source_format(const struct job_option *o, const ProtobufCMessage *root,
                                 struct strbuf *out)
{
    return job_type_string_or_none.format(o, root, out);
}

const struct job_option_type job_type_source_format = {
    .parse = parse_source_format, .check = check_source_format, .format = format_source_format};
