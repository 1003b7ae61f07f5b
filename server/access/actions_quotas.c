/* See actions_quotas.h. */
#include "server/access/actions_quotas.h"

#include "proto/quota_message.h"
#include "proto/util/strbuf.h"

void quota_change(struct actions *a)
{
    static const struct action_choice change = {{{"sluice:ChangeQuotas", ACTION_ON_CLUSTER}}};
    const Sluice__QuotaChange *m = (const Sluice__QuotaChange *)a->message;
    const enum quota_scope scope = (enum quota_scope)m->scope;
    struct strbuf text = strbuf_fixed(a->detail, sizeof a->detail);
    strbuf_puts(&text, m->validate_only ? "validate " : "");
    if (scope >= QUOTA_USER_DEFAULT) {
        strbuf_puts(&text, scope == QUOTA_USER_DEFAULT ? "user default:" : "account default:");
    } else {
        strbuf_printf(&text, "account %.12s%s%.72s:", m->account,
                      scope == QUOTA_OF_USER ? " user " : "", m->user);
    }
    const struct quota_values set = quota_values_from_message(m->set);
    for (enum quota_kind k = 0; k < QUOTA_KINDS; k++) {
        if (set.of[k] == QUOTA_UNLIMITED) {
            strbuf_printf(&text, " %s=unlimited", quota_kind_name(k));
        } else if (set.of[k] != 0) {
            strbuf_printf(&text, " %s=%llu", quota_kind_name(k), (unsigned long long)set.of[k]);
        }
    }
    for (size_t i = 0; i < m->n_unset && i < QUOTA_KINDS; i++) {
        strbuf_printf(&text, " %.16s=unset", m->unset[i]);
    }
    a->all[a->n++] = &change;
}

void quota_list(struct actions *a)
{
    static const struct action_choice all = {{{"sluice:DescribeActivity", ACTION_ON_CLUSTER}}};
    if (((const Sluice__QuotaList *)a->message)->all) {
        a->all[a->n++] = &all;
    }
}
