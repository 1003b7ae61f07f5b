/* point_snapshot.c: see point_snapshot.h. */
#include "server/state/restore/point_snapshot.h"

#include "proto/error.h"
#include "server/state/controller_machine_impl.h"

void point_snapshot_encode_private(const struct controller_machine *m, struct out_buffer *out)
{
    struct controller_machine *view = controller_machine_new();
    view->index = m->index;
    view->level = m->level;
    view->access = m->access;
    view->jobs = m->jobs;
    view->config = m->config;
    controller_machine_snapshot(view, out);
    free(view);
}

void point_snapshot_encode_public(const struct controller_machine *m, struct out_buffer *out)
{
    struct controller_machine *view = xmalloc(sizeof *view);
    *view = *m;
    view->access = view->jobs = NULL;
    view->config = NULL;
    view->keys = NULL;
    view->has_token_key = false; /* a restored cluster keeps its own */
    explicit_bzero(view->token_key, sizeof view->token_key);
    controller_machine_backup(view, out);
    free(view);
}

int point_snapshot_decode(struct controller_machine **out, struct crypt_bytes private_part,
                          struct crypt_bytes public_part)
{
    struct controller_machine *m = NULL, *rest = NULL;
    int code = controller_machine_restore(&m, public_part.p, public_part.n);
    if (code == SLUICE_E_OK) {
        code = controller_machine_restore(&rest, private_part.p, private_part.n);
    }
    if (code == SLUICE_E_OK &&
        (!m->initialized || m->index != rest->index || m->level != rest->level || m->keys != NULL ||
         m->access != NULL || m->jobs != NULL || m->config != NULL)) {
        code = SLUICE_E_INVALID;
    }
    if (code == SLUICE_E_OK) {
        m->access = rest->access;
        m->jobs = rest->jobs;
        m->config = rest->config;
        rest->access = rest->jobs = NULL;
        rest->config = NULL;
        *out = m;
    } else {
        controller_machine_free(m);
    }
    controller_machine_free(rest);
    return code;
}

void point_snapshot_set_keys(struct controller_machine *m, const struct cluster_keys *keys)
{
    cluster_keys_unref(m->keys);
    m->keys = cluster_keys_ref(keys);
}
