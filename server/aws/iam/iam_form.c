/* iam_form.c: parses the parameters of IAM and STS; see iam_front.h. */
#include <stdlib.h>

#include "proto/utf8.h"
#include "server/aws/iam/iam_front.h"
#include "server/aws/query/query_input.h"

enum { DIGITS_MAX = 9, NAME_SHOWN_MAX = 64 };
enum parameter_type { AS_STRING, AS_NUMBER, AS_VERSION, AS_BOOLEAN };

#define FIELD(name) offsetof(Sluice__IamRequest, name)
static const struct iam_parameter {
    const char *name;
    size_t offset;
    enum parameter_type type;
} scalars[] = {
    {"AssumeRolePolicyDocument", FIELD(document), AS_STRING},
    {"Description", FIELD(description), AS_STRING},
    {"DurationSeconds", FIELD(duration_s), AS_NUMBER},
    {"EntityFilter", FIELD(scope), AS_STRING},
    {"ExternalId", FIELD(external_id), AS_STRING},
    {"Marker", FIELD(after), AS_STRING},
    {"MaxItems", FIELD(limit), AS_NUMBER},
    {"MaxSessionDuration", FIELD(duration_s), AS_NUMBER},
    {"OnlyAttached", FIELD(only_attached), AS_BOOLEAN},
    {"OpenIDConnectProviderArn", FIELD(provider), AS_STRING},
    {"Path", FIELD(path), AS_STRING},
    {"PathPrefix", FIELD(path), AS_STRING},
    {"PermissionsBoundary", FIELD(boundary), AS_STRING},
    {"Policy", FIELD(document), AS_STRING},
    {"PolicyArn", FIELD(policy), AS_STRING},
    {"PolicyDocument", FIELD(document), AS_STRING},
    {"PolicyName", FIELD(policy), AS_STRING},
    {"PolicyUsageFilter", FIELD(usage), AS_STRING},
    {"RoleArn", FIELD(role), AS_STRING},
    {"RoleName", FIELD(role), AS_STRING},
    {"RoleSessionName", FIELD(session), AS_STRING},
    {"Scope", FIELD(scope), AS_STRING},
    {"SetAsDefault", FIELD(set_default), AS_BOOLEAN},
    {"Url", FIELD(provider), AS_STRING},
    {"VersionId", FIELD(version), AS_VERSION},
    {"WebIdentityToken", FIELD(external_id), AS_STRING}, /* its operation has no ExternalId */
};

struct iam_form {
    const char *parameters;
    struct arena *arena;
    Sluice__IamRequest *m;
    struct aws_text current; /* the name of the parameter that is being parsed */
    Sluice__Tag tags[TAGS_MAX], *tag_list[TAGS_MAX];
    char *untag[TAGS_MAX], *policy_arns[IAM_SESSION_POLICY_ARNS_MAX];
    char *client_ids[IAM_CLIENT_IDS_MAX], *thumbprints[IAM_THUMBPRINTS_MAX];
};

static bool is_accepted(const char *parameters, struct aws_text path)
{
    while (*parameters != '\0') {
        size_t n = strcspn(parameters, " ");
        if (path.n >= n && memcmp(path.p, parameters, n) == 0 &&
            (path.n == n || path.p[n] == '.')) {
            return true;
        }
        parameters += n + (parameters[n] == ' ');
    }
    return false;
}

static bool parse_positive(const char *value, uint32_t *out)
{
    size_t digits = strspn(value, "0123456789");
    *out = digits <= DIGITS_MAX && value[digits] == '\0' ? (uint32_t)strtoul(value, NULL, 10) : 0;
    return *out != 0;
}

static const char *set_scalar(Sluice__IamRequest *m, const struct iam_parameter *p, char *value)
{
    void *field = (char *)m + p->offset;
    switch (p->type) {
    case AS_NUMBER:
        return parse_positive(value, field) ? NULL : "must be a positive number";
    case AS_VERSION:
        return value[0] == 'v' && parse_positive(value + 1, field) ? NULL : "must have the form v1";
    case AS_BOOLEAN:
        *(protobuf_c_boolean *)field = strcmp(value, "true") == 0;
        return strcmp(value, "true") == 0 || strcmp(value, "false") == 0 ? NULL
                                                                         : "must be true or false";
    default:
        *(char **)field = value;
        m->sets_description |= field == &m->description;
        /* An empty session policy must not result in an unrestricted session. */
        return field == &m->document && value[0] == '\0' ? "must not be empty" : NULL;
    }
}

/* Returns the place of a list's string, or NULL if the path names none. */
static char **find_list_member(struct iam_form *f, struct aws_text path)
{
    Sluice__IamRequest *m = f->m;
    unsigned i;
    if (query_step(&path, "Tags") && (i = query_entry(&path, TAGS_MAX)) != 0) {
        m->n_tags = max_u64(m->n_tags, i);
        if (aws_text_is(path, "Key")) {
            return &f->tags[i - 1].key;
        }
        return aws_text_is(path, "Value") ? &f->tags[i - 1].value : NULL;
    }
    path = f->current;
    if (query_step(&path, "TagKeys") && (i = query_entry(&path, TAGS_MAX)) != 0 && path.n == 0) {
        m->n_untag = max_u64(m->n_untag, i);
        return &f->untag[i - 1];
    }
    path = f->current;
    if (query_step(&path, "PolicyArns") &&
        (i = query_entry(&path, IAM_SESSION_POLICY_ARNS_MAX)) != 0 && aws_text_is(path, "arn")) {
        m->n_policy_arns = max_u64(m->n_policy_arns, i);
        return &f->policy_arns[i - 1];
    }
    path = f->current;
    i = 1;
    if (aws_text_is(path, "ClientID") ||
        (query_step(&path, "ClientIDList") && (i = query_entry(&path, IAM_CLIENT_IDS_MAX)) != 0 &&
         path.n == 0)) {
        m->n_client_ids = max_u64(m->n_client_ids, i);
        return &f->client_ids[i - 1];
    }
    path = f->current;
    if (query_step(&path, "ThumbprintList") && (i = query_entry(&path, IAM_THUMBPRINTS_MAX)) != 0 &&
        path.n == 0) {
        m->n_thumbprints = max_u64(m->n_thumbprints, i);
        return &f->thumbprints[i - 1];
    }
    return NULL;
}

static const char *parse_parameter(void *arg, struct aws_text path, const struct query_value *v)
{
    struct iam_form *f = arg;
    f->current = path;
    bool empty_list =
        v->text.n == 0 && memchr(path.p, '.', path.n) == NULL &&
        is_accepted("Tags TagKeys PolicyArns TransitiveTagKeys ClientIDList ThumbprintList", path);
    if (empty_list || is_accepted("Action Version", path)) {
        return NULL;
    }
    if (!is_accepted(f->parameters, path)) {
        return "is not supported";
    }
    char *value = arena_alloc(f->arena, v->text.n + 1);
    if (value == NULL || memchr(v->text.p, '\0', v->text.n) != NULL ||
        !utf8_valid(v->text.p, v->text.n)) {
        return "is too long, or is not valid text";
    }
    memcpy(value, v->text.p, v->text.n);
    for (size_t i = 0; i < ARRAY_LEN(scalars); i++) {
        if (aws_text_is(path, scalars[i].name)) {
            return set_scalar(f->m, &scalars[i], value);
        }
    }
    char **member = find_list_member(f, path);
    if (member == NULL) {
        return "is unknown, or its list is too long";
    }
    *member = value;
    return NULL;
}

static const char *parse_parameter_or_stop(void *arg, struct aws_text path,
                                           const struct query_value *v)
{
    const char *problem = parse_parameter(arg, path, v);
    if (problem == NULL) {
        ((struct iam_form *)arg)->current.p = NULL;
    }
    return problem;
}

bool iam_form_parse(char *body, size_t n, const char *parameters, struct arena *arena,
                    Sluice__IamRequest *m, char err[ERR_MAX])
{
    struct iam_form *f = arena_alloc(arena, sizeof *f);
    if (f == NULL) {
        return err_fail(err, "The request needs too much memory.");
    }
    *f = (struct iam_form){.parameters = parameters, .arena = arena, .m = m};
    sluice__iam_request__init(m);
    m->tags = f->tag_list;
    m->untag = f->untag;
    m->policy_arns = f->policy_arns;
    m->client_ids = f->client_ids;
    m->thumbprints = f->thumbprints;
    /* A skipped index leaves an empty string, which the controller refuses. */
    for (size_t i = 0; i < TAGS_MAX; i++) {
        sluice__tag__init(&f->tags[i]);
        f->tag_list[i] = &f->tags[i];
        f->untag[i] = f->policy_arns[i % IAM_SESSION_POLICY_ARNS_MAX] = f->tags[i].key;
    }
    for (size_t i = 0; i < IAM_CLIENT_IDS_MAX; i++) {
        f->client_ids[i] = f->thumbprints[i % IAM_THUMBPRINTS_MAX] = f->tags[0].key;
    }
    const char *problem = query_input_form(body, n, parse_parameter_or_stop, f);
    if (problem == NULL || f->current.p == NULL) {
        return problem == NULL || err_fail(err, "%s", problem);
    }
    size_t shown = min_u64(f->current.n, NAME_SHOWN_MAX);
    return err_fail(err, "The parameter %.*s %s.", utf8_valid(f->current.p, shown) ? (int)shown : 0,
                    f->current.p, problem);
}
