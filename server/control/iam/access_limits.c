/* access_limits.c: the limits that a change of users, roles or policies must respect. */
#include "proto/util/err.h"
#include "server/access/access.h"
#include "server/control/iam/iam_impl.h"

const char access_no_room[] =
    "the cluster is limited to 20000 users, policies and private endpoints, and 6 MiB in total; "
    "accounts other than its own can use three quarters of that. Delete some first";

bool access_entry_locks_out(struct controller *c, const struct access_entry *e)
{
    int code;
    struct access_state *next =
        settings_auth(c->settings)
            ? access_state_apply(c->map->access, e, c->map->version + 1, &code)
            : NULL;
    if (next == NULL) {
        return false;
    }
    bool certificates = c->settings->tls_clients_ca[0] != '\0';
    const struct access_cluster cluster = {c->settings->account, c->settings->region,
                                           c->settings->strict_keys};
    struct access *now = access_make(c->map->access, NULL, &cluster, c->o.access(c->o.arg)),
                  *then = access_make(next, NULL, &cluster, now);
    bool out = !access_administered(then, certificates) && access_administered(now, certificates);
    access_unref(now);
    access_unref(then);
    access_state_unref(next);
    return out;
}

bool access_entry_exceeds_share(const struct controller *c, const struct access_entry *e)
{
    const struct access_state *s = c->map->access;
    const char *own = c->settings->account;
    const struct access_object *before = access_state_find(s, e->type, e->account, e->name);
    if (strcmp(e->account, own) == 0 || (before != NULL && e->n <= before->n)) {
        return false;
    }
    uint64_t bytes = e->n, n = 1;
    for (unsigned i = 0; s != NULL && i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        if (strcmp(o->account, own) != 0 && o != before && o->type != ACCESS_FREED_NAMES) {
            bytes += o->n;
            n++;
        }
    }
    return bytes > reserve_limit(ACCESS_BYTES_MAX / 4 * 3, e->reserve) ||
           (before == NULL && n > reserve_limit(ACCESS_OBJECTS_MAX / 4 * 3, e->reserve));
}

const char access_no_administrator[] =
    "this would leave the cluster without an administrator: first give another user a policy that "
    "allows everything";

int access_check_entry(struct controller *c, const struct access_entry *e, char err[ERR_MAX])
{
    enum { ADMINISTRATOR_BYTES = 4 << 10 }; /* of each object, kept for a Deny */
    const struct access_object *o = access_state_find(c->map->access, e->type, e->account, e->name);
    uint32_t max = access_body_max(e->type, e->name);
    max -= e->reserve < RESERVE_ADMINISTRATOR ? ADMINISTRATOR_BYTES : 0;
    if (e->n > max && (o == NULL || e->n > o->n)) {
        return err_code(SLUICE_E_LIMIT, err, "%s would exceed %u KiB: make it smaller", e->name,
                        max >> 10);
    }
    if (access_entry_exceeds_share(c, e)) {
        return err_code(SLUICE_E_LIMIT, err, "%s", access_no_room);
    }
    return e->type == ACCESS_POLICY && access_entry_locks_out(c, e)
               ? err_code(SLUICE_E_IN_USE, err, "%s", access_no_administrator)
               : SLUICE_E_OK;
}
