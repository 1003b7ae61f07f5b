/* policy.c: judges requests by a policy that policy_parse.c has read. The rules are those of "IAM JSON policy elements reference" in AWS's IAM user guide. */
#include "server/policy/policy.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "server/policy/policy_impl.h"

/* UNKNOWN: the text has a variable without a value. It fits neither a positive nor a negated element, so that the statement does not apply. */
enum answer { NO, YES, UNKNOWN };

static const struct policy_value *context_find(const struct policy_request *r, const char *key)
{
    for (unsigned i = 0; i < r->n_context; i++) {
        if (strcasecmp(r->context[i].key, key) == 0) {
            return &r->context[i];
        }
    }
    for (unsigned i = 0; i < r->n_more; i++) {
        if (strcasecmp(r->more[i].key, key) == 0) {
            return &r->more[i];
        }
    }
    return NULL;
}

/* ---- texts --------------------------------------------------------------------------------------------------------------------- */

static enum answer pattern_answer(struct span pattern, const char *value, enum policy_compare compare)
{
    struct span text = {value, strlen(value)};
    if (compare != COMPARE_ARN) {
        pattern_take_partition(&pattern, &text);
    }
    bool any_case = compare == COMPARE_TEXT_ANY_CASE || compare == COMPARE_BOOL;
    return (compare == COMPARE_ARN ? pattern_matches_arn(pattern, text) : pattern_matches(pattern, text, any_case)) ? YES : NO;
}

/* NULL: none, or more than one, or one that could be taken for a pattern. */
static const char *variable_value(const struct policy_variable *v, const struct policy_request *r)
{
    const struct policy_value *found = context_find(r, v->name);
    if (found == NULL || found->n == 0) {
        return v->otherwise;
    }
    const char *value = found->values[0];
    for (const char *p = value; *p != '\0'; p++) {
        if ((uint8_t)*p <= PATTERN_LAST) {
            return NULL;
        }
    }
    return found->n == 1 ? value : NULL;
}

/* Writes the pattern with its variables replaced; out NULL: only counts. 0 and UNKNOWN if one has no value. */
static enum answer expand(const struct policy_text *t, const struct policy_request *r, char *out, size_t *n)
{
    const struct policy_variable *variable = t->variables;
    *n = 0;
    for (size_t i = 0; i < t->pattern.n; i++) {
        const char *piece = &t->pattern.p[i];
        size_t length = 1;
        if (*piece == PATTERN_VARIABLE) {
            piece = variable_value(variable++, r);
            if (piece == NULL) {
                return UNKNOWN;
            }
            length = strlen(piece);
        }
        if (out != NULL) {
            memcpy(out + *n, piece, length);
        }
        *n += length;
    }
    return YES;
}

static enum answer variables_answer(const struct policy_text *t, const char *value, enum policy_compare compare, const struct policy_request *r)
{
    char room[512];
    size_t n;
    if (expand(t, r, NULL, &n) == UNKNOWN) {
        return UNKNOWN;
    }
    char *pattern = n <= sizeof room ? room : xmalloc(n);
    expand(t, r, pattern, &n);
    enum answer answer = pattern_answer((struct span){pattern, n}, value, compare);
    if (pattern != room) {
        free(pattern);
    }
    return answer;
}

static enum answer text_answer(const struct policy_text *t, const char *value, enum policy_compare compare, const struct policy_request *r)
{
    return t->n_variables == 0 ? pattern_answer(t->pattern, value, compare) : variables_answer(t, value, compare, r);
}

/* Action, Resource and their opposites. */
static bool texts_apply(const struct policy_texts *texts, const char *value, enum policy_compare compare, const struct policy_request *r)
{
    enum answer answer = NO;
    for (unsigned i = 0; i < texts->n && answer != YES; i++) {
        enum answer one = text_answer(&texts->v[i], value, compare, r);
        answer = one != NO ? one : answer;
    }
    return answer == (texts->negated ? NO : YES);
}

/* ---- principals ---------------------------------------------------------------------------------------------------------------- */

bool policy_names_roles(const struct policy *p)
{
    for (unsigned i = 0; i < p->n; i++) {
        for (unsigned k = 0; k < p->statements[i].principals.n; k++) {
            if (p->statements[i].principals.v[k].kind > PRINCIPAL_USER) {
                return true;
            }
        }
    }
    return false;
}

static bool role_matches(const struct policy_principal *p, const struct policy_request *r)
{
    if (p->kind == PRINCIPAL_ROLE) {
        const char *name = strstr(r->principal, ":role/");
        return name != NULL && strcmp(p->name, name + 1) == 0;
    }
    size_t n = strlen(r->role);
    return strncmp(p->name, r->role, n) == 0 && p->name[n] == '/' &&
           strcmp(p->name + n + 1, r->session) == 0;
}

/* What an Allow for the caller would mean; SILENT: the statement is not about him. */
static enum policy_effect principals_apply(const struct policy_principals *principals, const struct policy_request *r)
{
    static const char type[] = ":user/";
    const char *name = strstr(r->principal, type);
    name = name != NULL && r->role == NULL ? name + strlen(type) : "";
    bool user = false, account = false, others = false;
    for (unsigned i = 0; i < principals->n; i++) {
        const struct policy_principal *p = &principals->v[i];
        bool same_account = strcmp(p->account, r->account) == 0;
        switch (p->kind) {
        case PRINCIPAL_ANYBODY: user = true; break;
        case PRINCIPAL_ACCOUNT: account = account || same_account; break;
        case PRINCIPAL_SERVICE:
            user = user || (r->service != NULL && strcmp(p->name, r->service) == 0);
            break;
        case PRINCIPAL_ROLE:
        case PRINCIPAL_SESSION:
            user = user || (same_account && r->role != NULL && role_matches(p, r));
            others = others || same_account;
            break;
        case PRINCIPAL_USER:
            user = user || (same_account && strcmp(p->name, name) == 0);
            others = others || same_account;
            break;
        }
    }
    if (principals->negated) {
        /* AWS wants the account to be named beside its users who are excepted: then it is not excepted itself. */
        return user || (account && !others) ? POLICY_SILENT : POLICY_ALLOWS;
    }
    return user ? POLICY_ALLOWS : account ? POLICY_TRUSTS_ACCOUNT : POLICY_SILENT;
}

/* ---- conditions ---------------------------------------------------------------------------------------------------------------- */

static bool related(bool less, bool greater, enum policy_relation relation)
{
    switch (relation) {
    case RELATION_EQUAL: return !less && !greater;
    case RELATION_LESS: return less;
    case RELATION_LESS_EQUAL: return !greater;
    case RELATION_GREATER: return greater;
    case RELATION_GREATER_EQUAL: return !less;
    }
    return false;
}

static enum answer operand_answer(const struct policy_operator *op, const struct policy_operand *wanted, const char *value, const struct policy_request *r)
{
    double number;
    int64_t ms;
    struct address_range address;
    bool fits = false;
    switch (op->compare) {
    case COMPARE_TEXT:
    case COMPARE_TEXT_ANY_CASE:
    case COMPARE_LIKE:
    case COMPARE_BOOL:
    case COMPARE_ARN: return text_answer(&wanted->text, value, op->compare, r);
    case COMPARE_NUMBER: fits = policy_number(value, &number) && related(number < wanted->number, number > wanted->number, op->relation); break;
    case COMPARE_TIME: fits = policy_time(value, &ms) && related(ms < wanted->ms, ms > wanted->ms, op->relation); break;
    case COMPARE_BINARY: fits = strlen(value) == wanted->text.pattern.n && memcmp(value, wanted->text.pattern.p, wanted->text.pattern.n) == 0; break;
    case COMPARE_ADDRESS: fits = policy_address(value, &address) && address_within(&wanted->range, &address); break;
    case COMPARE_NULL: break;
    }
    return fits ? YES : NO;
}

/* One value of the request against all of the policy's. */
static bool value_fits(const struct policy_condition *c, const char *value, const struct policy_request *r)
{
    enum answer answer = NO;
    for (unsigned i = 0; i < c->n && answer != YES; i++) {
        enum answer one = operand_answer(c->op, &c->v[i], value, r);
        answer = one != NO ? one : answer;
    }
    return answer == (c->op->negated ? NO : YES);
}

static bool null_holds(const struct policy_condition *c, const struct policy_value *found)
{
    bool null = true;
    for (unsigned i = 0; found != NULL && i < found->n; i++) {
        null = null && found->values[i][0] == '\0';
    }
    for (unsigned i = 0; i < c->n; i++) {
        if (c->v[i].null == null) {
            return true;
        }
    }
    return false;
}

static bool condition_holds(const struct policy_condition *c, const struct policy_request *r)
{
    const struct policy_value *found = context_find(r, c->key);
    if (c->op->compare == COMPARE_NULL) {
        return null_holds(c, found);
    }
    /* Must all values of the request fit, or is one enough? An empty text is no value to a set. */
    bool all = c->set == SET_ALL || (c->set == SET_NONE && c->op->negated), any_value = false;
    for (unsigned i = 0; found != NULL && i < found->n; i++) {
        if (c->set == SET_NONE || found->values[i][0] != '\0') {
            any_value = true;
            if (value_fits(c, found->values[i], r) != all) {
                return !all;
            }
        }
    }
    return all || (!any_value && c->if_exists);
}

/* ---- statements ---------------------------------------------------------------------------------------------------------------- */

static enum policy_effect statement_judge(const struct policy_statement *s, const struct policy_request *r, bool *lasting)
{
    enum policy_effect effect = s->principals.n > 0 ? principals_apply(&s->principals, r) : POLICY_ALLOWS;
    if (effect == POLICY_SILENT || !texts_apply(&s->actions, r->action, COMPARE_TEXT_ANY_CASE, r)) {
        return POLICY_SILENT;
    }
    *lasting = *lasting && !s->resources_vary;
    if (!texts_apply(&s->resources, r->resource, COMPARE_LIKE, r)) {
        return POLICY_SILENT;
    }
    *lasting = *lasting && !s->conditions_vary;
    for (unsigned i = 0; i < s->n_conditions; i++) {
        if (!condition_holds(&s->conditions[i], r)) {
            return POLICY_SILENT;
        }
    }
    return s->allow ? effect : POLICY_DENIES;
}

enum policy_effect policy_judge(const struct policy *p, const struct policy_request *r, bool *lasting)
{
    enum policy_effect strongest = POLICY_SILENT;
    bool lasts = true;
    for (unsigned i = 0; i < p->n && strongest != POLICY_DENIES; i++) {
        enum policy_effect effect = statement_judge(&p->statements[i], r, &lasts);
        strongest = effect > strongest ? effect : strongest;
    }
    if (lasting != NULL && !lasts) {
        *lasting = false;
    }
    return strongest;
}
