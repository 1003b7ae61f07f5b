/* health_text.h: the messages and remedies of health findings. */
#ifndef SLUICE_CONTROL_HEALTH_TEXT_H
#define SLUICE_CONTROL_HEALTH_TEXT_H

#include "server/control/health/health_rules.h"

/* Returns one or two sentences about a finding. The caller frees them. */
char *health_text_message(const struct health_input *in, enum health_kind kind,
                          const struct health_finding *f);
/* Returns what the operator should do about it. The caller frees that. */
char *health_text_remedy(const struct health_input *in, enum health_kind kind,
                         const struct health_finding *f);

#endif
