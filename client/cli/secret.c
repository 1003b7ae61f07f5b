/* secret.c: reads secrets from a file, the environment or the terminal, never from the command
 * line. */
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "client/cli/cli.h"

enum { SECRET_MAX = 4096 };

static char *prompt_for_secret(const char *prompt)
{
    char *line = xcalloc(1, SECRET_MAX + 2);
    struct termios saved, quiet;
    fprintf(stderr, "%s: ", prompt);
    bool hidden = tcgetattr(STDIN_FILENO, &saved) == 0;
    if (hidden) {
        quiet = saved;
        quiet.c_lflag &= ~(tcflag_t)ECHO;
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet);
    }
    bool read = fgets(line, SECRET_MAX + 2, stdin) != NULL;
    if (hidden) {
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &saved);
    }
    fputc('\n', stderr);
    line[read ? strcspn(line, "\r\n") : 0] = '\0';
    return line;
}

char *cli_secret(struct cli *c, const char *option, const char *prompt)
{
    const char *file = cli_value(c, option), *variable = c->connection_secret;
    if (file != NULL) {
        char *text = cli_read_text(file, SECRET_MAX >> 10);
        if (text != NULL && text[0] == '\0') {
            cli_error("%s is empty", file);
            free(text);
            return NULL;
        }
        return text;
    }
    if (variable != NULL) {
        return xstrdup(variable);
    }
    return prompt != NULL && isatty(STDIN_FILENO) == 1 ? prompt_for_secret(prompt) : xstrdup("");
}
