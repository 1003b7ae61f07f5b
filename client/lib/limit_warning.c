/* See limit_warning.h. */
#include "client/lib/limit_warning.h"

#include <stdio.h>

#include "client/lib/client_impl.h"

enum { REPEAT_MS = 60000 };

void limit_warning_report(struct sluice_client *c, const char *address, const char *message)
{
    const uint64_t now_ms = env_now_ms(c->env);
    if (now_ms < c->limit_warning.next_ms) {
        return;
    }
    c->limit_warning.next_ms = now_ms + REPEAT_MS;
    c->limit_warning.pending = true;
    snprintf(c->limit_warning.text, sizeof c->limit_warning.text, "%s: %s", address, message);
    if (c->options.trouble != NULL) {
        c->options.trouble(c->options.user, address, message);
    }
}

const char *limit_warning_take(struct sluice_client *c)
{
    const bool pending = c->limit_warning.pending;
    c->limit_warning.pending = false;
    return pending ? c->limit_warning.text : NULL;
}
