/* operation_names.h: all operations that AWS's models define for the services that Sluice has. */
#ifndef SLUICE_POLICY_OPERATION_NAMES_H
#define SLUICE_POLICY_OPERATION_NAMES_H

struct service_operation_names {
    const char *service; /* as in actions; a service with several models has several entries */
    const char *scope;   /* as in signatures */
    const char *names;   /* each is followed by a space */
};
extern const struct service_operation_names service_operation_names[]; /* ends with NULLs */

#endif
