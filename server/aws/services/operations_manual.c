/* operations_manual.c: prints the manual's list of AWS operations from the dispatch tables. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/services/services.h"
#include "server/policy/operation_names.h"

static void print_heading(const char *title)
{
    printf("\n### %s\n\n| Operation | Served |\n|---|---|\n", title);
}

static void print_operation(struct aws_text name, bool served)
{
    printf("| `%.*s` | %s |\n", (int)name.n, name.p, served ? "**yes**" : "no");
}

static void print_modeled_service(const struct modeled_service *s)
{
    print_heading(s->title);
    for (unsigned i = 0; i < s->aws->n; i++) {
        unsigned op = s->aws->first + i;
        const char *name = s->aws->operations[i].name;
        /* This handler only describes the alternative. */
        bool refuses = op == AWS_ANALYTICS_AddApplicationInputProcessingConfiguration;
        print_operation((struct aws_text){name, strlen(name)},
                        s->handlers[op].run != NULL && !refuses);
    }
}

static void print_endpoint_service(const struct endpoint_service *s)
{
    const struct service_operation_names *all = service_operation_names;
    while (all->service != NULL && strcmp(all->scope, s->aws.name) != 0) {
        all++;
    }
    size_t n_served = 0;
    print_heading(s->title);
    for (const char *p = all->names; p != NULL && *p != '\0';) {
        struct aws_text name = {p, strcspn(p, " ")};
        bool served = service_find_operation(s, name) != NULL;
        print_operation(name, served);
        n_served += served;
        p += name.n + 1;
    }
    sluice_assert(n_served == s->n_operations); /* a row is misspelled, or make_names must run */
}

void services_manual(void)
{
    for (const struct modeled_service *s = modeled_services; s->aws != NULL; s++) {
        print_modeled_service(s);
    }
    for (const struct endpoint_service *const *s = endpoint_services; *s != NULL; s++) {
        print_endpoint_service(*s);
    }
}
