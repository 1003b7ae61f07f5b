/* iam_front.h: translates IAM's and STS's query protocol to IamRequest and back. The controller
 * validates and authorizes the requests. */
#ifndef SLUICE_AWS_IAM_FRONT_H
#define SLUICE_AWS_IAM_FRONT_H

#include "proto/iam.h"
#include "server/aws/endpoint/service.h"
#include "server/aws/query/query_response.h"

/* The `data` of a row that iam_front_call() serves. */
struct iam_translation {
    const char *parameters; /* those that it accepts, separated by spaces */
    /* Writes the members of the result. NULL if there are none. */
    void (*write)(struct query_response *out, const Sluice__IamReply *reply);
};
#define IAM_TRANSLATED(parameters, write) \
    iam_front_call, .data = &(const struct iam_translation) \
    { \
        parameters, write \
    }

void iam_front_call(struct call *c, char *body, size_t n);
void sts_assume_role_with_web_identity(struct call *c, char *body, size_t n);
/* Writes the reply's credentials, and wipes their secret. */
void sts_write_session(struct query_response *out, const Sluice__IamReply *reply);

/* Parses a form, which it overwrites, into `m`, with strings in `arena`. Returns false and fills
 * `err` if the form is malformed or has a parameter that is not among `parameters`. Pure. */
bool iam_form_parse(char *body, size_t n, const char *parameters, struct arena *arena,
                    Sluice__IamRequest *m, char err[ERR_MAX]);

#endif
