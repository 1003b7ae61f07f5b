/* site_settings.h: the settings that a restored cluster must share with the original, because
 * policies depend on them.
 *
 * A backup has the cluster's settings anyway. From level 17 on, each round also records those that
 * belong to the nodes, with the values of the controller's leader. */
#ifndef SLUICE_SITE_SETTINGS_H
#define SLUICE_SITE_SETTINGS_H

#include "server/control/controller_impl.h"
#include "server/private_endpoints.h"

enum { SITE_NODE_SETTINGS = 3 };

struct site_settings {
    Sluice__SettingValue values[SITE_NODE_SETTINGS], *list[SITE_NODE_SETTINGS];
    char endpoint_names[PRIVATE_ENDPOINTS_MAX * (CALLER_ENDPOINT_MAX + 1) + 1];
};

/* Sets the nodes' settings in `status`, which then points into `buffer`. */
void site_settings_record(const struct controller *c, struct site_settings *buffer,
                          Sluice__StoreBackup *status);
/* Describes the settings that would differ from the backup's after its restore, or writes "".
 * Settings that the backup lacks are not compared. */
void site_settings_compare(struct controller *c, const struct controller_machine *backup,
                           char differences[ERR_MAX]);

#endif
