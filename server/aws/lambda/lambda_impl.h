/* lambda_impl.h: declarations shared by the Lambda operations. The call itself is in
 * server/aws/endpoint/call.h.
 *
 * A function is a job of kind FUNCTION, and an event source mapping is a job of kind MAPPING.
 * Definitions are read from the lane's cluster map, and changed by native requests to the
 * controller. Passthrough members, such as roles, have no effect here; they are stored as JSON with
 * the job and returned in descriptions. */
#ifndef SLUICE_LAMBDA_IMPL_H
#define SLUICE_LAMBDA_IMPL_H

#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call_jobs.h"

enum { LAMBDA_ARN_SIZE = 512, LAMBDA_ID_SIZE = 37 };

/* ---- errors (lambda_errors.c) ---- */

/* Fails the call with the AWS exception that corresponds to a native error. */
void lambda_error(struct call *c, const struct sluice_result *r);
extern const char lambda_old_revision[]; /* AWS's error message for an outdated RevisionId */

/* ---- names (lambda_lookup.c) ---- */

/* Returns the function named by FunctionName and the optional Qualifier, allocated in the call's
 * arena. Returns NULL if the call has been failed or will be rerun with a fresh map. */
const Sluice__JobInfo *lambda_function(struct call *c);
/* Parses FunctionName and checks that it can refer to a function of this endpoint. Returns false if
 * the call has been failed. */
bool lambda_function_name(struct call *c, struct aws_function *out);
/* Returns true if the caller may read the job's environment or filters. */
bool lambda_may_describe(const struct call *c, const Sluice__JobInfo *job);
/* Authorizes the operation on the job's own ARN, if the input named the job in another way: by a
 * UUID, or by an ARN with another region. Returns false if the call has been refused. */
bool lambda_resolved_allowed(struct call *c, const Sluice__JobInfo *job);
void lambda_function_arn(const struct call *c, struct aws_text name, char out[LAMBDA_ARN_SIZE]);
void lambda_fail_no_function(struct call *c, const struct aws_function *name);
/* Returns the mapping with the request's UUID, or NULL if the call has been failed or will be rerun
 * with a fresh map. */
const Sluice__JobInfo *lambda_mapping(struct call *c);
/* Returns the mapping with this UUID, or NULL, without failing the call, if the map has none. */
const Sluice__JobInfo *lambda_mapping_by_id(struct call *c, struct aws_text uuid);
/* Formats a mapping's UUID: its name if that is a UUID, otherwise one derived from its id. */
void lambda_mapping_id(const Sluice__JobInfo *job, char out[LAMBDA_ID_SIZE]);

/* ---- pagination (lambda_lookup.c) ----
 * List operations iterate over the account's jobs of one kind, ordered by name. */

struct lambda_page {
    Sluice__JobKind kind;
    unsigned at;
    int64_t left; /* number of entries that still fit on this page */
    /* name at which the next page starts; "" if there is no next page */
    char next[JOB_NAME_MAX + 1];
};
/* Starts a page from the request's Marker and MaxItems, with at most `most` entries. Returns false
 * if the call has been failed. */
bool lambda_page_begin(struct call *c, struct lambda_page *p, Sluice__JobKind kind, int64_t most);
/* Returns the next job, or NULL if there is none or the page is full. A page is also full once half
 * of the call's memory is used. */
const Sluice__JobInfo *lambda_page_next(struct call *c, struct lambda_page *p);
/* Counts one entry that was written to the page. */
void lambda_page_count_entry(struct lambda_page *p);
/* Writes NextMarker if there are more jobs, and sends the response. */
void lambda_page_end(struct call *c, struct lambda_page *p);

/* Writes the job's tags as the object member Tags. */
void lambda_write_tags(struct aws_writer *w, const Sluice__JobInfo *job);
/* error message for requests that involve function versions */
extern const char lambda_no_versions[];

/* Checks the archive's central directory. Returns NULL if workers should be able to unpack it,
 * otherwise a static error message. */
const char *lambda_zip_check(const void *archive, size_t size);

/* ---- passthrough members (lambda_passthrough.c) ---- */

/* Serializes the listed members as JSON into *out, taking each from the request or, if it is absent
 * there, from `before` (may be NULL). Returns false if the call has been failed. */
bool lambda_passthrough_store(struct call *c, const enum aws_member_id *members, size_t n,
                              const struct aws_value *before, ProtobufCBinaryData *out);
/* Decodes stored passthrough members as an input of `maker`, the operation that creates such jobs.
 * Returns NULL if none were stored. */
const struct aws_value *lambda_passthrough_load(struct call *c, enum aws_op maker,
                                                ProtobufCBinaryData text);
/* Writes the member `id` of `all` with its name, unless it is absent or an empty string. */
void lambda_write_member(struct aws_writer *w, const struct aws_value *all, enum aws_member_id id);

/* ---- functions in AWS's format (lambda_configuration.c) ---- */

/* The change that a response reports, which determines its State and LastUpdateStatus. */
enum lambda_change { LAMBDA_UNCHANGED, LAMBDA_CREATED, LAMBDA_UPDATED };
/* Writes the members of a FunctionConfiguration into an object that is already open. */
void lambda_write_function(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                           enum lambda_change change);
/* Builds a function's settings, in the call's arena, from a CreateFunction or
 * UpdateFunctionConfiguration request. `before` is the current job or NULL. Returns NULL if the
 * call has been failed. */
Sluice__Function *lambda_settings(struct call *c, const Sluice__JobInfo *before);
/* Checks the request's RevisionId and sets *version to the job version that the change must expect,
 * or 0 if none was given. Fails the call and returns false if the revision is outdated. */
bool lambda_revision(struct call *c, const Sluice__JobInfo *job, uint64_t *version);

/* ---- mappings in AWS's format (lambda_mapping_settings.c) ---- */

/* Writes the members of a mapping's configuration. `state` is a transitional state such as
 * "Creating", or NULL for the current one. */
void lambda_write_mapping(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                          const char *state);
/* Like lambda_write_mapping(), with State and LastProcessingResult according to the status. */
void lambda_write_mapping_status(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                                 const Sluice__JobStatus *status);
/* Like lambda_settings(), for an event source mapping. */
Sluice__Mapping *lambda_mapping_settings(struct call *c, const Sluice__JobInfo *before);

/* ---- one function per operation ---- */
#define X(name) void lambda_##name(struct call *c);
AWS_LAMBDA_OPERATIONS(X)
#undef X

#endif
