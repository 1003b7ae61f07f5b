/* The policies and map by which a lane authorizes requests. */
#include <stdlib.h>

#include "proto/error.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "server/audit/audit_content.h"
#include "server/lane/lane.h"

struct rights lane_rights(const struct lane *l)
{
    const struct settings *s = &l->settings;
    return (struct rights){.access = l->access,
                           .map = l->map,
                           .region = s->region,
                           .account = s->account,
                           .now_ms = env_wall_ms(l->env)};
}

int lane_authorize_message(struct lane *l, const struct caller *caller, uint8_t kind,
                           const ProtobufCMessage *m, char err[ERR_MAX])
{
    if (caller_may_all(caller)) {
        return 0;
    }
    const struct rights rights = lane_rights(l);
    struct rights_asked asked = {0};
    size_t n;
    uint8_t *packed = message_pack(m, &n);
    int code = rights_message(&rights, caller, kind, packed, n, &asked, err);
    free(packed);
    if (code == SLUICE_E_DENIED) {
        char *content = audit_content_of(kind, m);
        lane_audit(l, &(struct audit_event){.action = asked.action,
                                            .resource = asked.resource,
                                            .caller = caller,
                                            .outcome = AUDIT_DENIED,
                                            .reason = err,
                                            .content = content});
        free(content);
    }
    return code;
}
