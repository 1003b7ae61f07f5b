/* firewall.c: keeps functions from the cloud's metadata services, which give out the machine's
 * credentials. Functions share the machine's network, so the rules select them by their user IDs.
 *
 * The rules are replaced atomically before each process starts, because a reload of the machine's
 * firewall may have deleted them, and its name servers may have changed. */
#include <arpa/inet.h>
#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/util/strbuf.h"
#include "storage/os/local_user.h"

#define NFT "/usr/sbin/nft"
#define TABLE "inet sluice_functions"
/* The link-local ranges, and the services of Alibaba, Azure, AWS and Google outside them. */
#define BLOCKED_IPV4 "169.254.0.0/16, 100.100.100.200, 168.63.129.16"
#define BLOCKED_IPV6 "fe80::/10, fd00:ec2::/64, fd20:ce::254"

enum { NAME_SERVERS_MAX = 3 }; /* libc ignores further ones */

/* A name server may share its address with the metadata service, so only its port is allowed. */
static void allow_name_servers(struct strbuf *rules)
{
    FILE *file = fopen("/etc/resolv.conf", "re");
    if (file == NULL) {
        return;
    }
    char line[256], host[INET6_ADDRSTRLEN];
    for (int n = 0; n < NAME_SERVERS_MAX && fgets(line, sizeof line, file) != NULL;) {
        struct in6_addr address;
        if (sscanf(line, "nameserver %45[0-9a-fA-F:.]", host) != 1) {
            continue;
        }
        int family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET;
        if (inet_pton(family, host, &address) == 1) {
            strbuf_printf(rules, "%s daddr %s meta l4proto { tcp, udp } th dport 53 accept\n",
                          family == AF_INET6 ? "ip6" : "ip", host);
            n++;
        }
    }
    fclose(file);
}

bool firewall_apply(char err[LAUNCH_ERR_MAX])
{
    char text[2048];
    struct strbuf rules = strbuf_fixed(text, sizeof text);
    strbuf_puts(&rules, "add table " TABLE "\nflush table " TABLE "\ntable " TABLE " {\n"
                        "chain functions {\n");
    allow_name_servers(&rules);
    /* This priority precedes the address translation with which agents intercept those services. */
    strbuf_printf(&rules,
                  "ip daddr { " BLOCKED_IPV4 " } reject\nip6 daddr { " BLOCKED_IPV6 " } reject\n}\n"
                  "chain output {\ntype filter hook output priority mangle\n"
                  "meta skuid %d-%d jump functions\n}\n}\n",
                  SANDBOX_USER_FIRST, SANDBOX_USER_FIRST + SANDBOX_USERS - 1);
    char program[] = NFT, *const argv[] = {program, text, NULL}, *const no_variables[] = {NULL};
    pid_t pid;
    int status = 0, code = posix_spawn(&pid, NFT, NULL, NULL, argv, no_variables);
    if (code == 0 && waitpid(pid, &status, 0) == pid && status == 0) {
        return true;
    }
    snprintf(err, LAUNCH_ERR_MAX, "cannot keep the function from the cloud's metadata service: %s",
             code == ENOENT ? NFT " is missing. Install it with 'apt install nftables'"
                            : NFT " failed. The launcher needs the capability CAP_NET_ADMIN and a "
                                  "kernel with nftables; see its log");
    return false;
}
