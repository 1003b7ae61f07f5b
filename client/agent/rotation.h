/* rotation.h: recognizes the names of rotated log files. */
#ifndef SLUICE_AGENT_ROTATION_H
#define SLUICE_AGENT_ROTATION_H

#include <stdbool.h>

/* Whether `other` is a rotated name of the file `name`, as returned by rotation_classify(). Both
 * are base names. Certain rotations of app.log are app.log.1, app.log-20260131,
 * app.log.2026-01-31T10:00, app-20260131.log and app.log.old, each also with .gz. app-1.log and
 * app.log-1 are ambiguous, because another program may write them. */
enum rotation_match { ROTATION_NONE, ROTATION_AMBIGUOUS, ROTATION_CERTAIN };
enum rotation_match rotation_classify(const char *name, const char *other);
/* Returns true if both names could belong to the same log, such as app.log.1 and app.log.3.gz. */
bool rotation_same_stem(const char *name, const char *other);

#endif
