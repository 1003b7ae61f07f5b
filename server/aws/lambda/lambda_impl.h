/* lambda_impl.h: declarations shared by the Lambda operations. The call itself is in
 * server/aws/endpoint/call.h.
 *
 * A function is a job of kind FUNCTION, and an event source mapping is a job of kind MAPPING.
 * Definitions are read from the lane's cluster map, and changed by native requests to the
 * controller. Passthrough members, such as roles, have no effect here; they are stored as JSON with
 * the job and returned in descriptions. */
#ifndef SLUICE_LAMBDA_IMPL_H
#define SLUICE_LAMBDA_IMPL_H

#include "proto/jobs/releases.h"
#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call_jobs.h"

enum { LAMBDA_ARN_SIZE = 512, LAMBDA_ID_SIZE = 37, LAMBDA_HASH_SIZE = 45 };
/* The arena's limit for calls that unpack functions, which include all their versions. */
enum { LAMBDA_MEMORY = 8 * CALL_MEMORY };

/* The response header that names settings which were accepted but have no effect. */
#define LAMBDA_WARNING_HEADER "X-Sluice-Warning"

/* ---- errors (lambda_errors.c) ---- */

/* Fails the call with the AWS exception that corresponds to a native error. */
void lambda_error(struct call *c, const struct sluice_result *r);
/* Copies the warning of a JobReply to c->warning. Returns false if the call has been failed. */
bool lambda_keep_warning(struct call *c, const struct sluice_result *r);
extern const char lambda_old_revision[]; /* AWS's error message for an outdated RevisionId */

/* ---- names (lambda_lookup.c) ---- */

/* Returns a job, allocated in the call's arena, or NULL if it is missing or being deleted. */
const Sluice__JobInfo *lambda_job(struct call *c, Sluice__JobKind kind, const char *name);
/* Fails the call with ResourceNotFoundException, unless it can be rerun with a fresh map. */
void lambda_fail_no_resource(struct call *c);
/* Returns the function named by FunctionName, which must not name a version or alias. Returns NULL
 * if the call has been failed or will be rerun with a fresh map. */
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
/* Returns the mapping with the request's UUID, or NULL if the call has been failed or will be rerun
 * with a fresh map. */
const Sluice__JobInfo *lambda_mapping(struct call *c);
/* Returns the mapping with this UUID, or NULL, without failing the call, if the map has none. */
const Sluice__JobInfo *lambda_mapping_by_id(struct call *c, struct aws_text uuid);
/* Formats a mapping's UUID: its name if that is a UUID, otherwise one derived from its id. */
void lambda_mapping_id(const Sluice__JobInfo *job, char out[LAMBDA_ID_SIZE]);

/* ---- versions, aliases and revisions (lambda_target.c) ---- */

struct lambda_target {
    const char *name;
    const char *qualifier; /* empty for $LATEST */
    const char *shown; /* the qualifier as the request spelled it, for the ARN in the response */
    const Sluice__JobInfo *job;       /* NULL if the function does not exist */
    const Sluice__Function *settings; /* NULL if the function, version or alias does not exist */
    uint64_t number;                  /* of the version; 0: $LATEST */
};
/* `job` may be NULL. The target points to `qualifier`. */
void lambda_target_init(struct lambda_target *t, const Sluice__JobInfo *job, const char *qualifier);
/* Looks up FunctionName and Qualifier. Returns false if the call has been failed or will be
 * rerun. */
bool lambda_target_find(struct call *c, struct lambda_target *t);
/* Like lambda_target_find(), but fails the call if the target does not exist. */
bool lambda_target(struct call *c, struct lambda_target *t);
/* Returns NAME or NAME:QUALIFIER in the call's arena, or NULL if the call has been failed. */
char *lambda_target_name(struct call *c, const struct lambda_target *t);
void lambda_qualified_arn(const struct call *c, const char *name, const char *qualifier,
                          char out[LAMBDA_ARN_SIZE]);
/* Fails the call with ResourceNotFoundException and "MESSAGE: ARN". */
void lambda_fail_not_found(struct call *c, const char *message, const char *name,
                           const char *qualifier);

/* Formats a RevisionId: a UUID from the function's id, a version's number or 0, and a revision. */
void lambda_revision_format(const Sluice__JobInfo *job, uint64_t number, uint64_t revision,
                            char out[LAMBDA_ID_SIZE]);
void lambda_version_revision(const Sluice__JobInfo *job, uint64_t number, char out[LAMBDA_ID_SIZE]);
/* Returns true if the request has this RevisionId or none. */
bool lambda_revision_matches(const struct call *c, const char *current);
/* Checks the request's RevisionId and sets *version to the job version that the change must expect,
 * or 0 if none was given. Fails the call and returns false if the revision is outdated. */
bool lambda_revision(struct call *c, const Sluice__JobInfo *job, uint64_t *version);

/* ---- changes (lambda_changes.c); false and NULL mean that the call has been failed ---- */

/* A JobChange with storage for its parts. It lives in the call's arena, as the call's `user`. */
struct lambda_job_change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Function function;
    Sluice__FunctionAlias alias;
    Sluice__FunctionPermission permission;
};
/* Also returns NULL if `job` is NULL. */
struct lambda_job_change *lambda_change_new(struct call *c, const Sluice__JobInfo *job,
                                            Sluice__JobChange__Change kind);
/* Returns the job after a change. It is read from the map, since the reply may omit its
 * settings. */
const Sluice__JobInfo *lambda_changed_job(struct call *c, const struct sluice_result *r);
void lambda_fail_unreadable_result(struct call *c);
/* Responds to a deletion, which also succeeds if there was nothing to delete. */
void lambda_reply_deleted(struct call *c, const struct sluice_result *r);
/* Copies a string member of the request to *out, which keeps its value if the member is absent. */
bool lambda_copy_member(struct call *c, enum aws_member_id id, char **out);

/* ---- pagination (lambda_lookup.c) ----
 * List operations iterate over the account's jobs of one kind, ordered by name. */

struct lambda_page {
    Sluice__JobKind kind;
    unsigned at;
    int64_t left; /* number of entries that still fit on this page */
    /* name at which the next page starts; "" if there is no next page */
    char next[QUALIFIED_NAME_SIZE];
    char start[QUALIFIED_NAME_SIZE]; /* the previous page's `next` */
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
/* Returns the version or alias of `job` at which the page starts, or "". */
const char *lambda_page_get_start(const struct lambda_page *p, const Sluice__JobInfo *job);
/* Counts an entry for a version or alias. If the page is full, returns false and makes the entry
 * the start of the next page. */
bool lambda_page_admit(struct lambda_page *p, const Sluice__JobInfo *job, const char *qualifier);
/* Like lambda_page_begin() and lambda_page_end(), and also open and close the list `key`. */
bool lambda_list_begin(struct call *c, struct lambda_page *p, Sluice__JobKind kind,
                       const char *key);
void lambda_list_end(struct call *c, struct lambda_page *p);

/* Writes the job's tags as the object member Tags. */
void lambda_write_tags(struct aws_writer *w, const Sluice__JobInfo *job);

/* Checks the archive's central directory. Returns NULL if workers should be able to unpack it,
 * otherwise a static error message. *unpacked is the size of its files, or 0 if that is unknown. */
const char *lambda_zip_check(const void *archive, size_t size, uint64_t *unpacked);

/* ---- passthrough members (lambda_passthrough.c) ---- */

/* Serializes the listed members as JSON into *out, taking each from the request or, if it is absent
 * there, from `before` (may be NULL). Returns false if the call has been failed. */
bool lambda_passthrough_store(struct call *c, const enum aws_member_id *members, size_t n,
                              const struct aws_value *before, ProtobufCBinaryData *out);
/* Decodes stored passthrough members as an input of `maker`, the operation that creates such jobs.
 * Returns NULL if none were stored. */
const struct aws_value *lambda_passthrough_load(struct call *c, enum aws_op maker,
                                                ProtobufCBinaryData text);
/* Fails the call and returns true if this member of `v` names a KMS key. */
bool lambda_refuse_key(struct call *c, const struct aws_value *v, enum aws_member_id id);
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
/* Like lambda_write_function(), for a version. */
void lambda_write_target(struct call *c, struct aws_writer *w, const struct lambda_target *t,
                         enum lambda_change change);
/* Writes CodeSha256 and CodeSize. `code` may be NULL, also in lambda_hash_format(). */
void lambda_write_code(struct aws_writer *w, const Sluice__FunctionCode *code);
void lambda_hash_format(const Sluice__FunctionCode *code, char out[LAMBDA_HASH_SIZE]);
void lambda_write_time(struct aws_writer *w, const char *key, uint64_t ms);
/* Returns the architecture that descriptions of the function report. */
struct aws_text lambda_get_architecture(struct call *c, const Sluice__Function *f);

/* ---- publishing (lambda_versions.c) ---- */

/* Refuses the member PublishTo. Returns false if the call has been failed. */
bool lambda_check_publish_target(struct call *c);
/* Responds with the version that a JobChange published, or with its error. */
void lambda_reply_published(struct call *c, const struct sluice_result *r,
                            enum lambda_change change);

/* ---- layers (lambda_layer_names.c); false and NULL mean that the call has been failed ---- */

/* Writes the ARN of a layer's version, or of the layer if `number` is 0. */
void lambda_layer_arn(const struct call *c, const char *name, uint64_t number,
                      char out[LAMBDA_ARN_SIZE]);
/* Returns the name of a layer. `text` must have a version if and only if `number` is not NULL. */
char *lambda_layer_name(struct call *c, struct aws_text text, uint64_t *number);
/* Replaces f->layers if the request has the member Layers. */
bool lambda_read_layers(struct call *c, Sluice__Function *f);
void lambda_write_layers(const struct call *c, struct aws_writer *w, const Sluice__Function *f);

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
