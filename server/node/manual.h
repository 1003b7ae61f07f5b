/* manual.h: tables of the manual, from the lists that the program itself uses. deploy/manual/generate puts them into the pages. */
#ifndef SLUICE_MANUAL_H
#define SLUICE_MANUAL_H

/* Prints the table of that name in Markdown: settings, metrics, alerts, errors, exits, requests. The exit status: 0, or 2 if there is none. */
int manual_print(const char *table);
/* A paragraph for people in a terminal: lines of at most 100 columns, each after `indent` blanks. */
void manual_wrap(const char *text, int indent);
/* Exit statuses in a line each, for --help. */
void manual_print_exits(void);

/* settings_manual.c, metrics_manual.c and requests_manual.c */
void settings_manual(void);
void metrics_manual(void);
void metrics_manual_alerts(void);
void requests_manual(void);
void requests_manual_jobs(void);

#endif
