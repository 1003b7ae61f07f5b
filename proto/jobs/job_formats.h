/* job_formats.h: the copies of their sources' formats that deliveries and queries hold. Pure. */
#ifndef SLUICE_JOBS_JOB_FORMATS_H
#define SLUICE_JOBS_JOB_FORMATS_H

#include "proto/jobs/descriptor.h"
#include "proto/record_formats.h"

/* A source whose records the job may have to decode. */
struct job_source {
    const char *stream;              /* "" for direct puts */
    Sluice__RecordFormats **formats; /* points into the settings */
};
/* Gets source i of the job, skipping a query's CSV inputs. Returns false after the last. */
bool job_get_source(const Sluice__JobInfo *job, size_t i, struct job_source *out);
/* Returns the job's option source-format, or "". */
const char *job_get_source_format(const Sluice__JobInfo *job);

/* Returns RECORD_FORMATS_LEVEL if the job decodes records, otherwise 0. */
unsigned job_formats_get_feature_level(const Sluice__JobInfo *job);
/* Adds each registry's connection once. Returns false if they exceed QUERY_REGISTRIES_MAX. */
bool job_formats_list_references(const Sluice__JobInfo *job, struct job_references *out);

extern const struct job_option_type job_type_source_format;
#define JOB_OPTION_SOURCE_FORMAT(noun) \
    { \
        "source-format", "FORMATS", \
            "overrides the formats that the source declares: a list of debezium, keys=ENCODING, " \
            "values=ENCODING, registry=CONNECTION and plain; none removes the override", \
            noun ".source_format", .type = &job_type_source_format, \
                                   .feature_level = RECORD_FORMATS_LEVEL, \
                                   .json_key = "source_format" \
    }

#endif
