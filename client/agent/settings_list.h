/* settings_list.h: the names, types and ranges of the configuration's settings: the Kinesis Agent's
 * and a few of Sluice's own. A unit test compares the list with deploy/manual/clients/agent.md. */
#ifndef SLUICE_AGENT_SETTINGS_LIST_H
#define SLUICE_AGENT_SETTINGS_LIST_H

#include <stddef.h>

enum setting_type {
    SETTING_NUMBER,     /* stored as a long */
    SETTING_WORD,       /* one of two words, stored as a bool that is true for the second */
    SETTING_TEXT,       /* stored as a char *; NULL for an empty string */
    SETTING_OTHER,      /* parsed by dedicated code in settings.c */
    SETTING_IGNORED,    /* accepted and silently ignored */
    SETTING_UNSUPPORTED /* accepted but unsupported: `text` is logged as a warning */
};
struct agent_setting {
    const char *name;
    enum setting_type type;
    size_t offset; /* offset of the value in struct agent_settings or struct flow_settings */
    long min, max, default_value;
    const char *words[2];
    const char *text;
};
/* terminated by an entry whose name is NULL */
extern const struct agent_setting agent_settings_list[], flow_settings_list[];
/* Returns the setting in `list` whose name is closest to the misspelled `name`, or NULL if none is
 * close. */
const char *setting_suggest(const struct agent_setting *list, const char *name);

#endif
