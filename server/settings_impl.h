/* settings_impl.h: what the settings*.c files share. Nothing else includes it. */
#ifndef SLUICE_SETTINGS_IMPL_H
#define SLUICE_SETTINGS_IMPL_H

#include "server/settings.h"

enum setting_type { TYPE_TEXT, TYPE_NUMBER, TYPE_SIZE, TYPE_BOOL };
enum setting_applies { APPLIES_NODE, APPLIES_FIRST, APPLIES_STREAMS, APPLIES_BOTH }; /* settings_list.h */

struct setting {
    const char *name;
    enum setting_type type;
    size_t at;
    const char *text_default;
    uint64_t number_default, min, max;
    enum setting_applies applies;
    const char *text;
};

/* The i-th of the list; NULL: there are not as many. */
const struct setting *setting_at(size_t i);
/* NULL: there is none. */
const struct setting *setting_find(const char *name);
/* The setting that a wrong name probably means; NULL: none is near. */
const char *setting_meant(const char *name);
int setting_refuse_unknown(const char *name, char err[256]);

/* settings_file.c: the lines of a configuration file. SLUICE_E_INVALID with the reason, which names file and line; -EIO: it cannot be read now; or 0, and err is "" or says that the file is empty. */
int settings_load_file(struct settings *s, const char *path, char err[256]);
/* True for what Kubernetes and container links set beside a service called `sluice`, or `sluice-...`: SLUICE_SERVICE_HOST, SLUICE_PORT=tcp://..., SLUICE_PORT_4570_TCP_ADDR. No setting may have such a name. */
bool settings_of_service(const char *name, const char *value);
/* What only a real node must keep to (the hosts of the simulator have names): no plain text that other machines can reach, unless the settings say so. */
int settings_check_plain(const struct settings *s, char err[256]);

#endif
