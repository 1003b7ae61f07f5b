/* policy.c: judges requests by a policy that policy_parse.c has read. The rules are those of "IAM JSON policy elements reference" in AWS's IAM user guide. */
#include "server/policy/policy.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "server/policy/policy_impl.h"
#include "server/policy/policy_kafka.h"

/* UNSET: a variable has no value. UNKNOWN: a variable's value is ambiguous or unusable.
 * MALFORMED: the request's value is not a number, time or address. */
enum answer { NO, YES, UNSET, UNKNOWN, MALFORMED };

/* Combines the results of a list's values, of which one must match. */
static enum answer add_result(enum answer sum, enum answer one)
{
    return one == YES || one > sum ? one : sum;
}

/* A Deny applies if it cannot be evaluated, and an unset variable in it equals nothing, as in AWS.
 * An Allow never applies because of a variable without a value. */
static bool result_applies(enum answer result, bool negated, bool deny)
{
    switch (result) {
    case UNSET: return deny && negated;
    case UNKNOWN: return deny;
    case MALFORMED: return deny || negated;
    default: return (result == YES) != negated;
    }
}

/* Returns the next entry for a key, from position *at, or NULL. A key can have several entries,
 * because keys are case-insensitive and tags are not. */
static const struct policy_value *context_find(const struct policy_request *r, const char *key,
                                               unsigned *at)
{
    while (*at < r->n_context + r->n_more) {
        unsigned i = (*at)++;
        const struct policy_value *v = i < r->n_context ? &r->context[i] : &r->more[i - r->n_context];
        if (strcasecmp(v->key, key) == 0) {
            return v;
        }
    }
    return NULL;
}

static bool key_is_unknown(const struct policy_request *r, const char *key)
{
    for (unsigned i = 0; i < r->n_unknown; i++) {
        const struct span pattern = {r->unknown[i], strlen(r->unknown[i])};
        if (pattern_matches(pattern, (struct span){key, strlen(key)}, true)) {
            return true;
        }
    }
    size_t n = r->claims_partial ? strlen(r->provider) : 0;
    return n > 0 && strncasecmp(key, r->provider, n) == 0 && key[n] == ':' &&
           context_find(r, key, &(unsigned){0}) == NULL;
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

/* Returns YES and the variable's value, UNSET, or UNKNOWN. */
static enum answer variable_value(const struct policy_variable *v, const struct policy_request *r,
                                  const char **value)
{
    if (key_is_unknown(r, v->name)) {
        return UNKNOWN;
    }
    unsigned at = 0;
    const struct policy_value *found = context_find(r, v->name, &at);
    if (found == NULL || found->n == 0) {
        *value = v->otherwise;
        return *value != NULL ? YES : UNSET;
    }
    *value = found->values[0];
    for (const char *p = *value; *p != '\0'; p++) {
        if ((uint8_t)*p <= PATTERN_LAST) {
            return UNKNOWN;
        }
    }
    for (; found != NULL; found = context_find(r, v->name, &at)) {
        if (found->n != 1 || strcmp(found->values[0], *value) != 0) {
            return UNKNOWN;
        }
    }
    return YES;
}

/* Writes the pattern with its variables replaced, or only counts if `out` is NULL. Returns YES,
 * or the result of a variable without a value. */
static enum answer expand(const struct policy_text *t, const struct policy_request *r, char *out, size_t *n)
{
    const struct policy_variable *variable = t->variables;
    *n = 0;
    for (size_t i = 0; i < t->pattern.n; i++) {
        const char *piece = &t->pattern.p[i];
        size_t length = 1;
        if (*piece == PATTERN_VARIABLE) {
            enum answer result = variable_value(variable++, r, &piece);
            if (result != YES) {
                return result;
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
    enum answer expanded = expand(t, r, NULL, &n);
    if (expanded != YES) {
        return expanded;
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
static bool texts_apply(const struct policy_texts *texts, const char *value,
                        enum policy_compare compare, const struct policy_request *r, bool deny)
{
    enum answer answer = NO;
    for (unsigned i = 0; i < texts->n && answer != YES; i++) {
        enum answer one = text_answer(&texts->v[i], value, compare, r);
        answer = add_result(answer, one);
    }
    return result_applies(answer, texts->negated, deny);
}

/* ---- principals ---------------------------------------------------------------------------------------------------------------- */

static bool has_principal_above(const struct policy *p, unsigned kind)
{
    for (unsigned i = 0; i < p->n; i++) {
        for (unsigned k = 0; k < p->statements[i].principals.n; k++) {
            if (p->statements[i].principals.v[k].kind > kind) {
                return true;
            }
        }
    }
    return false;
}

bool policy_names_roles(const struct policy *p) { return has_principal_above(p, PRINCIPAL_USER); }

bool policy_names_retired(const struct policy *p)
{
    return has_principal_above(p, PRINCIPAL_SERVICE);
}

bool policy_names_providers(const struct policy *p)
{
    return has_principal_above(p, PRINCIPAL_RETIRED);
}

uint64_t policy_count_operands(const struct policy *p)
{
    uint64_t n = 0;
    for (const struct policy_statement *s = p->statements; s < p->statements + p->n; s++) {
        for (unsigned i = 0; i < s->n_conditions; i++) {
            n += s->conditions[i].n;
        }
    }
    return n;
}

static bool role_matches(const struct policy_principal *p, const struct policy_request *r,
                         bool any_path)
{
    if (p->kind == PRINCIPAL_ROLE && any_path) {
        const char *slash = strrchr(p->name, '/');
        return slash != NULL && strcmp(slash + 1, r->role) == 0;
    }
    if (p->kind == PRINCIPAL_ROLE) {
        const char *name = strstr(r->principal, ":role/");
        return name != NULL && strcmp(p->name, name + 1) == 0;
    }
    size_t n = strlen(r->role);
    return strncmp(p->name, r->role, n) == 0 && p->name[n] == '/' &&
           strcmp(p->name + n + 1, r->session) == 0;
}

/* What an Allow for the caller would mean; SILENT: the statement is not about him. */
static enum policy_effect principals_apply(const struct policy_principals *principals,
                                           const struct policy_request *r, bool deny)
{
    static const char type[] = ":user/";
    const char *name = strstr(r->principal, type);
    name = name != NULL && r->role == NULL ? name + strlen(type) : "";
    bool user = false, account = false, others = false;
    for (unsigned i = 0; i < principals->n; i++) {
        const struct policy_principal *p = &principals->v[i];
        bool same_account = strcmp(p->account, r->account) == 0;
        switch (p->kind) {
        /* Only its provider admits a web identity, or exempts it from a Deny. */
        case PRINCIPAL_ANYBODY: user = user || r->provider == NULL || deny; break;
        case PRINCIPAL_ACCOUNT: account = account || (same_account && r->provider == NULL); break;
        case PRINCIPAL_FEDERATED:
            user = user ||
                   (same_account && r->provider != NULL && strcmp(p->name, r->provider) == 0);
            break;
        case PRINCIPAL_RETIRED: others = others || same_account; break;
        case PRINCIPAL_SERVICE:
            user = user || (r->service != NULL && strcmp(p->name, r->service) == 0);
            break;
        case PRINCIPAL_ROLE:
        case PRINCIPAL_SESSION:
            user = user || (same_account && r->role != NULL &&
                            role_matches(p, r, deny && !principals->negated));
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
    case COMPARE_NUMBER:
        if (!policy_number(value, &number)) {
            return MALFORMED;
        }
        fits = related(number < wanted->number, number > wanted->number, op->relation);
        break;
    case COMPARE_TIME:
        if (!policy_time(value, &ms)) {
            return MALFORMED;
        }
        fits = related(ms < wanted->ms, ms > wanted->ms, op->relation);
        break;
    case COMPARE_BINARY: fits = strlen(value) == wanted->text.pattern.n && memcmp(value, wanted->text.pattern.p, wanted->text.pattern.n) == 0; break;
    case COMPARE_ADDRESS:
        if (!policy_address(value, &address)) {
            return MALFORMED;
        }
        fits = address_within(&wanted->range, &address);
        break;
    case COMPARE_NULL: break;
    }
    return fits ? YES : NO;
}

/* One value of the request against all of the policy's. */
static bool value_fits(const struct policy_condition *c, const char *value,
                       const struct policy_request *r, bool deny)
{
    enum answer answer = NO;
    for (unsigned i = 0; i < c->n && answer != YES; i++) {
        enum answer one = operand_answer(c->op, &c->v[i], value, r);
        answer = add_result(answer, one);
    }
    return result_applies(answer, c->op->negated, deny);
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

static bool entry_holds(const struct policy_condition *c, const struct policy_value *found,
                        const struct policy_request *r, bool deny)
{
    if (c->op->compare == COMPARE_NULL) {
        return null_holds(c, found);
    }
    /* Must all values of the request fit, or is one enough? An empty text is no value to a set. */
    bool all = c->set == SET_ALL || (c->set == SET_NONE && c->op->negated), any_value = false;
    for (unsigned i = 0; found != NULL && i < found->n; i++) {
        if (c->set == SET_NONE || found->values[i][0] != '\0') {
            any_value = true;
            if (value_fits(c, found->values[i], r, deny) != all) {
                return !all;
            }
        }
    }
    return all || (!any_value && c->if_exists);
}

/* A Deny needs one of the key's entries, so that another spelling cannot hide a tag. An Allow needs
 * the first entry and its repetitions, because the last of these is stored. */
static bool condition_holds(const struct policy_condition *c, const struct policy_request *r,
                            bool deny)
{
    if (key_is_unknown(r, c->key)) {
        return deny;
    }
    unsigned at = 0;
    const struct policy_value *first = context_find(r, c->key, &at), *next;
    bool holds = entry_holds(c, first, r, deny);
    while (first != NULL && holds != deny && (next = context_find(r, c->key, &at)) != NULL) {
        if (deny || strcmp(next->key, first->key) == 0) {
            holds = entry_holds(c, next, r, deny);
        }
    }
    return holds;
}

/* ---- statements ---------------------------------------------------------------------------------------------------------------- */

static bool covers_action(const struct policy_statement *s, const struct policy_request *r,
                          const char *action, const char *resource, bool *lasting)
{
    if (!texts_apply(&s->actions, action, COMPARE_TEXT_ANY_CASE, r, !s->allow)) {
        return false;
    }
    *lasting = *lasting && !s->resources_vary;
    return texts_apply(&s->resources, resource, COMPARE_LIKE, r, !s->allow);
}

/* Returns true if the statement covers the request under its own names, or under Amazon MSK's. */
static bool covers_request(const struct policy_statement *s, const struct policy_request *r,
                           bool *lasting)
{
    const struct kafka_target *t = r->kafka;
    bool covers =
        (t == NULL || !t->msk_only) && covers_action(s, r, r->action, r->resource, lasting);
    if (covers || t == NULL || !s->for_msk || (s->allow && !t->msk_may_allow)) {
        return covers;
    }
    char arn[MSK_ARN_SIZE];
    kafka_target_format_arn(t, arn);
    unsigned operations = s->allow ? t->allowed_by : t->denied_by;
    for (unsigned i = 0; i < ACL_OPERATIONS && !covers; i++) {
        const char *action = (operations & 1u << i) != 0 ? kafka_target_get_action(t, i) : NULL;
        covers = action != NULL && covers_action(s, r, action, arn, lasting);
    }
    return covers;
}

static enum policy_effect statement_judge(const struct policy_statement *s, const struct policy_request *r, bool *lasting)
{
    bool deny = !s->allow;
    enum policy_effect effect =
        s->principals.n > 0 ? principals_apply(&s->principals, r, deny) : POLICY_ALLOWS;
    if (effect == POLICY_SILENT || !covers_request(s, r, lasting) ||
        (s->allow && s->resources.negated &&
         context_find(r, POLICY_KEY_NO_EXCLUSIONS, &(unsigned){0}) != NULL)) {
        return POLICY_SILENT;
    }
    *lasting = *lasting && !s->conditions_vary;
    for (unsigned i = 0; i < s->n_conditions; i++) {
        const char *key = s->conditions[i].key;
        if (deny && r->tags_unknown &&
            strncasecmp(key, POLICY_KEY_OF_TAGS, strlen(POLICY_KEY_OF_TAGS)) == 0) {
            continue;
        }
        bool deferred = deny && r->tags_pending && policy_key_is_tag(s->conditions[i].key);
        if (deferred || !condition_holds(&s->conditions[i], r, deny)) {
            return POLICY_SILENT;
        }
    }
    if (s->allow && r->provider != NULL && policy_find_missing_claim(s, r->provider, false) != NULL) {
        return POLICY_SILENT; /* earlier versions stored such statements */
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

bool policy_has_deny(const struct policy *p)
{
    for (unsigned i = 0; i < p->n; i++) {
        if (!p->statements[i].allow) {
            return true;
        }
    }
    return false;
}

size_t policy_memory(const struct policy *p)
{
    return p != NULL ? sizeof *p + p->arena.total : 0;
}

void policy_free(struct policy *p)
{
    if (p != NULL) {
        arena_deinit(&p->arena);
        free(p);
    }
}
