/* config.h: the cluster's settings, in the controller. See README.md. */
#ifndef SLUICE_CONTROL_CONFIG_H
#define SLUICE_CONTROL_CONFIG_H

#include "server/control/controller_impl.h"
#include "server/settings_cluster.h"

/* ---- config_leader.c ---- */
void config_open(struct controller *c);
void config_close(struct controller *c);
/* Discards what earlier leaderships have received. */
void config_begin_leading(struct controller *c);
/* Lets a complete report point to the values in this node's files. */
void config_fill_report(const struct controller *c, Sluice__Report *report);
void config_receive_report(struct controller *c, const Sluice__Report *report);
/* Stores what the reports have changed, if this node leads. */
void config_step(struct controller *c);

struct config_check {
    Sluice__ConfigCheck message;
    Sluice__SettingValue values[CLUSTER_SETTINGS_MAX], *list[CLUSTER_SETTINGS_MAX];
};
/* Compares a node's files with the cluster's settings. Returns a message in `buffer`, valid in this
 * turn, or NULL while the leader lacks reports or has changes to store. */
Sluice__ConfigCheck *config_check_node(struct controller *c, uint32_t node,
                                       struct config_check *buffer);
/* Returns the settings with all that this node knows of the nodes' files; valid in this turn. */
const Sluice__ClusterConfig *config_view(struct controller *c);

/* ---- config_requests.c ---- */
int config_check_change(struct call *call, const Sluice__ConfigChange *m, const char **err);
void config_serve_list(struct call *call);
void config_lead_change(struct call *call);
/* Restores settings from a backup file. `applied` is called unless nothing changes, in which case
 * the function returns false. */
bool config_lead_restore(struct call *call, const Sluice__ClusterConfig *backup,
                         void (*applied)(struct call *call, const struct controller_result *r));
/* Replaces the settings of a backup's image with those that this cluster should have afterwards. */
void config_prepare_image(struct controller *c, struct controller_machine *image);

struct config_status {
    char *names[NODES_MAX][CLUSTER_SETTINGS_MAX];
    char note[NOTE_LEN];
};
/* Adds to the reply's nodes the settings in which they differ, pointing into `buffer`. Returns true
 * if any differ, and then writes buffer->note. */
bool config_fill_status(struct controller *c, Sluice__ClusterStatusReply *reply,
                        struct config_status *buffer);

#endif
