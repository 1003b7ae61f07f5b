/* lambda_impl.h: what the operations of Lambda share, beside the call itself (server/aws/endpoint/call.h).
 *
 * A function is a job of kind FUNCTION, an event source mapping one of kind MAPPING. Their definitions come
 * from the lane's map; changes are native requests to the controller. What AWS's API says and means nothing
 * here, such as roles, is kept as JSON beside the job's settings, and told again. */
#ifndef SLUICE_LAMBDA_IMPL_H
#define SLUICE_LAMBDA_IMPL_H

#include "server/aws/aws_ids.h"
#include "server/aws/endpoint/call_jobs.h"

enum { LAMBDA_ARN_SIZE = 512, LAMBDA_ID_SIZE = 37 };

/* ---- errors (lambda_errors.c) ---- */

/* What came of a native request, in AWS's words. */
void lambda_error(struct call *c, const struct sluice_result *r);
extern const char lambda_old_revision[]; /* AWS's words for a RevisionId that is not the latest */

/* ---- names (lambda_lookup.c) ---- */

/* The function that the input names by FunctionName and perhaps Qualifier. In the call's arena. NULL:
 * answered, or the operation runs once more with a fresh map. */
const Sluice__JobInfo *lambda_function(struct call *c);
/* Takes the member's name apart, and looks whether it can be one of this endpoint. False: answered. */
bool lambda_function_name(struct call *c, struct aws_function *out);
/* Returns true if the caller may read the job's environment or filters. */
bool lambda_may_describe(const struct call *c, const Sluice__JobInfo *job);
/* Authorizes the operation on the job's own ARN, if the input named the job in another way: by a
 * UUID, or by an ARN with another region. Returns false if the call has been refused. */
bool lambda_resolved_allowed(struct call *c, const Sluice__JobInfo *job);
void lambda_function_arn(const struct call *c, struct aws_text name, char out[LAMBDA_ARN_SIZE]);
void lambda_no_function(struct call *c, const struct aws_function *name);
/* The mapping with the input's UUID. NULL: as above. */
const Sluice__JobInfo *lambda_mapping(struct call *c);
/* The same without an answer: NULL: there is none in this map. */
const Sluice__JobInfo *lambda_mapping_by_id(struct call *c, struct aws_text uuid);
/* Its UUID: its name, if that is one, else made of its id. */
void lambda_mapping_id(const Sluice__JobInfo *job, char out[LAMBDA_ID_SIZE]);

/* ---- pages (lambda_lookup.c) ----
 * Lists go through the account's jobs of a kind, in the order of their names. */

struct lambda_page {
    Sluice__JobKind kind;
    unsigned at;
    int64_t left;                /* that this page may still have */
    char next[JOB_NAME_MAX + 1]; /* where the next page begins; "": nowhere */
};
/* From the input's Marker and MaxItems. False: answered. */
bool lambda_page_begin(struct call *c, struct lambda_page *p, Sluice__JobKind kind, int64_t most);
/* The next job; NULL: the page is full, as it is once half of the call's memory is used, or there are no more. */
const Sluice__JobInfo *lambda_page_next(struct call *c, struct lambda_page *p);
/* It is told: counts it. */
void lambda_page_told(struct lambda_page *p);
/* NextMarker, if there is more; ends the answer. */
void lambda_page_end(struct call *c, struct lambda_page *p);

/* The member Tags, an object. */
void lambda_write_tags(struct aws_writer *w, const Sluice__JobInfo *job);
extern const char lambda_no_versions[]; /* why a call that is about versions is refused */

/* Why workers could not unpack this archive, as far as its directory tells; NULL: they can. Static. */
const char *lambda_zip_wrong(const void *archive, size_t size);

/* ---- what is only kept (lambda_kept.c) ---- */

/* JSON of these members of the input, and of the others those that were there before (may be NULL). False:
 * answered. */
bool lambda_keep(struct call *c, const enum aws_member_id *members, size_t n,
                 const struct aws_value *before, ProtobufCBinaryData *out);
/* The same as a tree: an input of the operation that makes such jobs. NULL: nothing was kept. */
const struct aws_value *lambda_kept(struct call *c, enum aws_op maker, ProtobufCBinaryData text);
/* The member with its name, if it is there and is no empty text. */
void lambda_write_member(struct aws_writer *w, const struct aws_value *all, enum aws_member_id id);

/* ---- functions in AWS's words (lambda_configuration.c) ---- */

/* The last change, as answers to changes tell it. */
enum lambda_change { LAMBDA_UNCHANGED, LAMBDA_CREATED, LAMBDA_UPDATED };
/* The members of a FunctionConfiguration, within an object. */
void lambda_write_function(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                           enum lambda_change change);
/* A function's settings from the input of CreateFunction or UpdateFunctionConfiguration; `before`: what there
 * is, or NULL. In the arena. NULL: answered. */
Sluice__Function *lambda_settings(struct call *c, const Sluice__JobInfo *before);
/* The version of the function that the input's RevisionId means; 0: none is given. False: answered. */
bool lambda_revision(struct call *c, const Sluice__JobInfo *job, uint64_t *version);

/* ---- mappings in AWS's words (lambda_mapping_settings.c) ---- */

/* state: what it is changing to, "Creating"; NULL: as it is. */
void lambda_write_mapping(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                          const char *state);
/* Like lambda_write_mapping(), with State and LastProcessingResult according to the status. */
void lambda_write_mapping_status(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                                 const Sluice__JobStatus *status);
/* As lambda_settings(), of mappings. */
Sluice__Mapping *lambda_mapping_settings(struct call *c, const Sluice__JobInfo *before);

/* ---- a function for each operation ---- */
#define X(name) void lambda_##name(struct call *c);
AWS_LAMBDA_OPERATIONS(X)
#undef X

#endif
