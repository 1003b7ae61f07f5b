/* existing.h: the option --if-not-exists of the commands that create something. */
#ifndef SLUICE_CLI_EXISTING_H
#define SLUICE_CLI_EXISTING_H

#include "client/cli/cli.h"

#define CLI_IF_NOT_EXISTS_OPTION \
    { \
        "if-not-exists", NULL, "if it already exists, succeed and leave its settings unchanged" \
    }

/* The result of cli_request() if --if-not-exists applies. A command stops as after a failure, and
 * main() then calls cli_report_existing(). */
enum { CLI_EXISTS = -1 };

/* Returns true if --if-not-exists is given, and this error means that the object exists. */
bool cli_accepts_existing(const struct cli *c, int code, enum sluice_reason reason);
/* Prints that the command's object already exists. Returns CLI_DONE. */
int cli_report_existing(const struct cli *c);

#endif
