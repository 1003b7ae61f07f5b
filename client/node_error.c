/* Error messages that explain why a node is unusable and what to check. The order of the causes
 * decides which of several failed nodes is reported first. */
#include <errno.h>
#include <stdio.h>

#include "client/client_impl.h"
#include "storage/env_tls_conn.h"

/* Default message for each cause. NULL if the code that detects the error supplies the message. */
static const char *const default_messages[TROUBLES] = {
    [TROUBLE_REFUSED] = NULL,
    [TROUBLE_TLS] = NULL,
    [TROUBLE_WANTS_TLS] = "the node closed the connection at once: it may want TLS (ca, SLUICE_CA)",
    [TROUBLE_NO_NODE] = "what answers there is no node: is this the port of its setting listen?",
    [TROUBLE_NO_HELLO] = ("something takes the connection, but does not answer as a node: is this "
                          "the port of its setting listen?"),
    [TROUBLE_MALFORMED] = "the node sent something that is not this protocol",
    [TROUBLE_SILENT] = "the node has fallen silent",
    [TROUBLE_UNANSWERING] = "the node answers nothing",
    [TROUBLE_CLOSED] = "the node closed the connection",
    [TROUBLE_LOST] = "the connection was lost",
    [TROUBLE_NO_LISTENER] = "Connection refused: no node listens there",
    [TROUBLE_NETWORK] = NULL,
    [TROUBLE_NO_NAME] = "its name is still being looked up; maybe a name server does not answer",
    [TROUBLE_LATE] = "no connection in time",
};

struct trouble trouble_make(enum trouble_cause cause, const char *message)
{
    struct trouble t = {.cause = cause};
    snprintf(t.text, sizeof t.text, "%s",
             message != NULL                   ? message
             : default_messages[cause] != NULL ? default_messages[cause]
                                               : "");
    return t;
}

struct trouble trouble_no_connection(int status)
{
    return status == -ECONNREFUSED ? trouble_make(TROUBLE_NO_LISTENER, NULL)
                                   : trouble_make(TROUBLE_NETWORK, env_net_error(status));
}

struct trouble trouble_not_in_time(const struct env_conn *conn, enum node_state state)
{
    return trouble_make(env_conn_found_ns(conn) == 0 ? TROUBLE_NO_NAME
                        : state == NODE_HELLO        ? TROUBLE_NO_HELLO
                                                     : TROUBLE_LATE,
                        NULL);
}

struct trouble trouble_broken(const struct env_conn *conn, enum node_state state,
                              struct trouble otherwise)
{
    static const char refuses[] = "the other side refuses: ";
    const char *tls = tls_conn_error(conn);
    if (tls[0] == '\0') {
        /* A node without TLS would have sent a reason before closing, so this one probably requires
         * TLS. */
        return state == NODE_HELLO && !tls_conn_secure(conn) ? trouble_make(TROUBLE_WANTS_TLS, NULL)
                                                             : otherwise;
    }
    struct trouble t = {.cause = TROUBLE_TLS};
    bool refused = strncmp(tls, refuses, sizeof refuses - 1) == 0;
    if (refused && (strstr(tls, "certificate") != NULL || strstr(tls, "unknown CA") != NULL)) {
        t.cause = TROUBLE_REFUSED;
        snprintf(t.text, sizeof t.text,
                 "TLS: the node refuses this client's certificate (cert, SLUICE_CERT): %s",
                 tls + sizeof refuses - 1);
    } else {
        snprintf(t.text, sizeof t.text, "TLS: %s%s", tls,
                 strstr(tls, "does not speak TLS") != NULL ? " (unset SLUICE_CA for plain text)"
                                                           : "");
    }
    return t;
}
