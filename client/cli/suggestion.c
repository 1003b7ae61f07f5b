/* suggestion.c: see suggestion.h. */
#include "client/cli/suggestion.h"

#include <strings.h>

#include "client/cli/lookup.h"
#include "proto/util/spelling.h"

enum { NAME_WORDS_MAX = 3 };

/* In these lists, each word has spaces around it. */

/* A command whose name ends in one of these changes nothing unless an option requests that. A new
 * command counts as a change until it is listed. */
static const char reading_commands[] =
    " check columns config describe explain formats get health heat items lag leases list logs "
    "metrics points policy show sql status tables tag tail top usage verify ";
/* Other words with which users request information. */
static const char reading_words[] =
    " cat count detail details diff dry-run dump fetch find format head help history info inspect "
    "log look ls peek ping print ps read search see select stat state stats sub subscribe test "
    "view watch ";
/* These options destroy something, or make a reading command write. */
static const char changing_options[] =
    " accept-loss cancel clear delete delete-config discard-excluded force move off overwrite "
    "remove renew replace reset-peak retire set untag yes ";

static bool list_has(const char *list, const char *word)
{
    char spaced[CLI_NAME_MAX];
    snprintf(spaced, sizeof spaced, " %.32s ", word);
    return strcasestr(list, spaced) != NULL;
}

static bool word_requests_reading(const char *word)
{
    return list_has(reading_commands, word) || list_has(reading_words, word);
}

/* A command's name, split into words. */
struct command_name {
    char text[CLI_NAME_MAX];
    const char *words[NAME_WORDS_MAX];
    int n;
};

static void name_split(const struct cli_command *k, struct command_name *name)
{
    char *rest = name->text;
    cli_command_name(k, name->text);
    name->n = 0;
    do {
        name->words[name->n++] = strsep(&rest, " ");
    } while (rest != NULL && name->n < NAME_WORDS_MAX);
}

static bool command_only_reads(const struct command_name *name)
{
    return list_has(reading_commands, name->words[name->n - 1]);
}

/* Returns true if the words that would become the command's name request information. A plural
 * does, as in "cluster backups". Nouns such as "logs" and "policy" request nothing. */
static bool words_request_reading(char **words, int n, const struct command_name *name)
{
    const char *last = name->words[name->n - 1];
    for (int i = 0; i < n && i < (name->n > 2 ? name->n : 2); i++) {
        bool is_noun = false;
        for (int k = 0; k < name->n - 1; k++) {
            is_noun = is_noun || spelling_distance(words[i], name->words[k]) <= 1;
        }
        bool is_plural = strncasecmp(words[i], last, strlen(last)) == 0 &&
                         strcasecmp(words[i] + strlen(last), "s") == 0;
        if (!is_noun && (is_plural || word_requests_reading(words[i]))) {
            return true;
        }
    }
    return false;
}

/* Two errors can reverse a word's meaning, as in "unhold" and "decrypt". */
static bool words_are_mistyped_name(char **words, int n, const struct command_name *name)
{
    for (int i = 0; i < name->n; i++) {
        if (i == n || spelling_distance(words[i], name->words[i]) > 1) {
            return false;
        }
    }
    return true;
}

/* Offers the command for the first two words, or three if its name has three. A name of one word
 * is followed by its first argument. */
static void command_offer(const struct cli_command *k, char **words, int n, struct cli_nearest *out)
{
    struct command_name name;
    name_split(k, &name);
    bool has_argument = name.n == 1 && n > 1, is_long = name.n > 2 && n > 2;
    if ((has_argument && k->words_max == 0) ||
        (!command_only_reads(&name) &&
         (!words_are_mistyped_name(words, n, &name) || words_request_reading(words, n, &name)))) {
        return;
    }
    char typed[SPELLING_MAX], known[SPELLING_MAX], text[CLI_NAME_MAX];
    snprintf(typed, sizeof typed, "%s%s%s%s%s", words[0], n > 1 ? " " : "", n > 1 ? words[1] : "",
             is_long ? " " : "", is_long ? words[2] : "");
    snprintf(known, sizeof known, "%s%s%s", cli_command_name(k, text), has_argument ? " " : "",
             has_argument ? words[1] : "");
    /* A long argument would otherwise make every short name seem close. */
    if (!has_argument || spelling_distance(words[0], k->noun) <= (strlen(words[0]) + 2) / 3) {
        out->wanted = typed;
        cli_nearest_offer(out, known);
        out->wanted = NULL;
    }
}

void cli_suggest_command(char **words, int n, struct cli_nearest *out)
{
    bool is_statement = n > 1 && strcmp(words[0], "query") == 0 && strchr(words[1], ' ') != NULL;
    const struct cli_command *guess = is_statement ? &cli_sql_command : cli_command_guess(words, n);
    if (guess != NULL) {
        struct command_name name;
        name_split(guess, &name);
        if (command_only_reads(&name) || !words_request_reading(words, n, &name)) {
            cli_command_name(guess, out->name);
            return;
        }
    }
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        command_offer(*k, words, n, out);
    }
}

bool cli_may_suggest_option(const char *typed, const char *known)
{
    return !list_has(changing_options, known) ||
           (spelling_distance(typed, known) <= 1 && !word_requests_reading(typed));
}
