/* point_snapshot.h: the controller's state as a restore point has it. Pure.
 *
 * It lacks the keys and the token key, and consists of two snapshots. The private one has the
 * users, jobs, connections and settings. It must not be compressed, because the compressed size
 * would show someone who can store a text whether it resembles a secret. */
#ifndef SLUICE_POINT_SNAPSHOT_H
#define SLUICE_POINT_SNAPSHOT_H

#include "server/state/controller_machine.h"
#include "server/state/key_state.h"

void point_snapshot_encode_private(const struct controller_machine *m, struct out_buffer *out);
void point_snapshot_encode_public(const struct controller_machine *m, struct out_buffer *out);
/* Joins both parts in a new machine without keys. Returns like controller_machine_restore(). */
int point_snapshot_decode(struct controller_machine **out, struct crypt_bytes private_part,
                          struct crypt_bytes public_part);
/* Gives the machine a reference to `keys`. */
void point_snapshot_set_keys(struct controller_machine *m, const struct cluster_keys *keys);

#endif
