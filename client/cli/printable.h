/* printable.h: prints other users' text so that it cannot control the terminal. */
#ifndef SLUICE_CLI_PRINTABLE_H
#define SLUICE_CLI_PRINTABLE_H

/* Prints a line on standard output, with '?' for each control character. It adds the line's end. */
void cli_print_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Like cli_print_line(), on standard error. It keeps line breaks and tabs. */
void cli_print_diagnostic(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Prints a JSON document and a line's end. It escapes the control characters that JSON allows in
 * strings, which leaves the document's value unchanged. */
void cli_print_document(const char *json);

#endif
