/* manual.h: generates the manual's tables from the lists that the program itself uses.
 * deploy/manual/generate inserts them into the pages. */
#ifndef SLUICE_MANUAL_H
#define SLUICE_MANUAL_H

/* Prints the named table in Markdown. Returns the exit status: 0, or 2 for an unknown name. */
int manual_print(const char *table);
/* Prints a paragraph for a terminal, wrapped at 100 columns and indented by `indent` spaces. */
void manual_wrap(const char *text, int indent);
/* Prints one line per exit status, for --help. */
void manual_print_exits(void);

/* These print one table each (the files *_manual.c). */
void settings_manual(void);
void metrics_manual(void);
void metrics_manual_alerts(void);
void requests_manual(void);
void requests_manual_jobs(void);
void pools_manual(void);
void audit_manual(void);

#endif
