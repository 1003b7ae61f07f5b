/* local_key.c: see local_key.h. */
#include "client/common/local_key.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "client/common/text_file.h"
#include "proto/base.h"
#include "proto/util/str.h"

#define LOCAL_ENDPOINT "127.0.0.1:4570"

static bool is_local_node(const char *endpoints)
{
    static const char *const names[] = {"", LOCAL_ENDPOINT, "127.0.0.1", "localhost:4570",
                                        "localhost"};
    return endpoints == NULL || str_in_list(endpoints, names, ARRAY_LEN(names));
}

int local_key_apply(struct local_key *key, const char *name, struct sluice_client_options *o)
{
    if (o->access_key != NULL || o->secret_key != NULL || o->cert != NULL || o->ca != NULL ||
        !is_local_node(o->endpoints)) {
        return -ENOENT;
    }
    char path[PATH_MAX], ignored[ERR_MAX];
    snprintf(path, sizeof path, "/etc/sluice/secrets/%s", name);
    char *text = text_file_read(path, 1, ignored);
    if (text == NULL) {
        return access(path, F_OK) == 0 ? -EACCES : -ENOENT;
    }
    bool is_valid = sscanf(text, "%128s %128s", key->id, key->secret) == 2;
    str_free_secret(text);
    if (!is_valid) {
        return -ENOENT;
    }
    o->access_key = key->id;
    o->secret_key = key->secret;
    /* "localhost" also means ::1, where any user could listen and relay the login to the node. */
    o->endpoints = LOCAL_ENDPOINT;
    return 0;
}
