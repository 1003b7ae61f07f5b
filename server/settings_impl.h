/* settings_impl.h: private declarations shared by the settings*.c files. */
#ifndef SLUICE_SETTINGS_IMPL_H
#define SLUICE_SETTINGS_IMPL_H

#include "server/settings.h"

enum setting_type { TYPE_TEXT, TYPE_NUMBER, TYPE_SIZE, TYPE_BOOL };
/* when a setting takes effect; see settings_list.h */
enum setting_applies {
    APPLIES_NODE,
    APPLIES_FIRST,
    APPLIES_CLUSTER,
    APPLIES_STREAMS,
    APPLIES_FILES
};

struct setting {
    const char *name;
    enum setting_type type;
    size_t at;
    const char *text_default;
    uint64_t number_default, min, max;
    enum setting_applies applies;
    const char *text;
};

/* Returns the i-th setting of the list, or NULL if i is out of range. */
const struct setting *setting_at(size_t i);
/* Returns the setting with this name, or NULL. */
const struct setting *setting_find(const char *name);
/* Returns the name of the setting closest to a misspelled name, or NULL if none is close. */
const char *setting_meant(const char *name);
int setting_refuse_unknown(const char *name, char err[256]);
/* Formats a number as it can be written in a file, a size in the largest unit that divides it. */
const char *setting_format_number(const struct setting *t, uint64_t v, char text[32]);

/* Applies a configuration file to `s`. Returns 0, with `err` empty or holding a warning that the
 * file is empty; SLUICE_E_INVALID, with file, line and reason in `err`; or -EIO after a transient
 * read error. */
int settings_load_file(struct settings *s, const char *path, char err[256]);
/* Returns true for the environment variables that Kubernetes and container links define for a
 * service named `sluice` or `sluice-...`, such as SLUICE_SERVICE_HOST, SLUICE_PORT=tcp://... and
 * SLUICE_PORT_4570_TCP_ADDR. No setting may have such a name. */
bool settings_is_service_variable(const char *name, const char *value);
/* Rejects unencrypted listeners that other machines can reach, unless the settings explicitly allow
 * them. Only real nodes run this check, because simulated hosts have names instead of loopback
 * addresses. */
int settings_check_plain(const struct settings *s, char err[256]);
/* The two refusals of settings_check_plain(), for the address in the setting `name`: it has no TLS,
 * or it would carry logins without TLS. Both return SLUICE_E_INVALID. */
int settings_refuse_plain(const char *name, const char *address, char err[256]);
int settings_refuse_login(const char *name, const char *address, char err[256]);

#endif
