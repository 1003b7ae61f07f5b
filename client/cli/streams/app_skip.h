/* app_skip.h: sluice app skip-lost. */
#ifndef SLUICE_CLI_APP_SKIP_H
#define SLUICE_CLI_APP_SKIP_H

#include "client/cli/cli.h"

extern const struct cli_command cli_app_skip_lost;

#endif
