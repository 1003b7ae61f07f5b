/* See level_notices.h. */
#include "server/control/health/level_notices.h"

#include <stdarg.h>
#include <stdlib.h>

#include "proto/util/strbuf.h"
#include "server/control/health/health_impl.h"

enum { MESSAGE_SIZE = 640 }; /* so that all notices fit into the reply */

struct level_check {
    const char *kind; /* CheckFinding.kind */
    void (*run)(struct controller *c, struct level_notices *notices);
    const char *remedy;
    bool is_lasting; /* the objects keep working at the level, but not as they are written */
};

static const struct level_check checks[] = {
    {"key_policy_not_enforced", level_check_key_policies,
     "Before 'sluice cluster release', make sure that the policy allows kms:Decrypt for readers, "
     "kms:GenerateDataKey for writers, and the key's administration. If it names only the "
     "account's root, the callers' own policies must allow these too.",
     false},
    {"job_role_unbound", level_check_job_roles,
     "Update the job with '--role NAME' and an existing role, or with '--role none'. For a "
     "mapping, do that for its function, and then update the mapping.",
     false},
    {"connection_needs_tls", level_check_connections,
     "Run 'sluice connection update NAME' with '--ca FILE', or with '--secret-file FILE' and an "
     "'--address' that ends in '?sslmode=verify-full', and then 'sluice connection test NAME'. For "
     "a server without TLS, use '?sslmode=disable'.",
     false},
    {"delivery_only_appends", level_check_delivery_modes,
     "After 'sluice cluster release', run 'sluice delivery update NAME --mode append' to keep "
     "every version of a row. If the destination can be a mirror instead, the delivery's status "
     "then shows that command.",
     false},
    {"policy_without_effect", level_check_policies,
     "Correct the policy, and set it again. Until then, the named part restricts nothing.", true},
    {"job_member_without_effect", level_check_job_members,
     "For a server or catalog, check where the records go with 'sluice delivery describe NAME'. "
     "Then correct or remove the member with the AWS API, or create the job again without it.",
     true},
    {NULL, NULL, NULL, false},
};

static void add_finding(struct level_notices *notices, const char *kind, const char *message,
                        const char *remedy)
{
    Sluice__CheckFinding *f = &notices->findings[notices->n++];
    sluice__check_finding__init(f);
    f->kind = (char *)kind;
    f->severity = HEALTH_SEVERITY(NOTICE);
    f->message = xstrdup(message);
    f->remedy = (char *)remedy;
}

void level_notices_add(struct level_notices *notices, const char *format, ...)
{
    if (notices->n == LEVEL_NOTICES_MAX - 1) {
        notices->n_omitted++;
        return;
    }
    char message[MESSAGE_SIZE];
    struct strbuf text = strbuf_fixed(message, sizeof message);
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&text, format, args);
    va_end(args);
    add_finding(notices, notices->check->kind, message, notices->check->remedy);
}

struct level_notices *level_notices_gather(struct controller *c)
{
    struct level_notices *notices = xcalloc(1, sizeof *notices);
    if (c->map == NULL) {
        return notices;
    }
    for (notices->check = checks; notices->check->run != NULL; notices->check++) {
        if (notices->check->is_lasting || c->map->level < FEATURE_LEVEL_SAFE_DEFAULTS) {
            notices->check->run(c, notices);
        }
    }
    if (notices->n_omitted > 0) {
        char message[ERR_MAX];
        err_set(message, "%zu more stored objects need a repair.", notices->n_omitted);
        add_finding(notices, "level_notices_omitted", message,
                    "Repair those that are listed, and run this check again.");
    }
    return notices;
}

void level_notices_free(struct level_notices *notices)
{
    for (size_t i = 0; i < notices->n; i++) {
        free(notices->findings[i].message);
    }
    free(notices);
}
