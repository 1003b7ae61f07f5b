/* metrics_manual.c: generates the manual's table of metrics from a node's /metrics output, and the
 * alerting rules. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/node/manual.h"
#include "server/node/metrics.h"

/* When a metric needs attention and what to do, with an optional alerting rule. `by (job)`
 * separates clusters that share one Prometheus. */
static const struct metric_advice {
    const char *metric, *when, *problem, *remedy;
    /* the Prometheus alerting rule; all NULL if there is none */
    const char *alert, *expression, *duration, *severity;
} node_advice[] = {
    {"ready", "0 for 5 minutes", "The node does not serve.", "/health/ready gives the reason.",
     "SluiceNodeNotReady", "sluice_ready == 0", "5m", "critical"},
    {"controller_leader", "0 on all nodes for 1 minute",
     "The controller has no leader, so streams cannot be changed.",
     "Start the nodes that are down.", "SluiceControllerWithoutLeader",
     "max by (job) (sluice_controller_leader) == 0", "1m", "critical"},
    {"nodes_alive", "below sluice_nodes for 10 minutes", "A node is down or drains.",
     "Start it, or remove it from the cluster.", "SluiceNodeDown",
     "max by (job) (sluice_nodes) - max by (job) (sluice_nodes_alive) > 0", "10m", "warning"},
    {"shards_without_leader", "above 0 for 1 minute", "Some shards take no records.",
     "Start the nodes that are down.", "SluiceShardsWithoutLeader",
     "max by (job) (sluice_shards_without_leader) > 0", "1m", "critical"},
    {"shards_under_replicated", "above 0 for 30 minutes", "Some shards have too few live replicas.",
     "Start the nodes that are down, or add nodes.", "SluiceShardsUnderReplicated",
     "max by (job) (sluice_shards_under_replicated) > 0", "30m", "warning"},
    {"disk_free_bytes", "below 5 GiB, or full within a day",
     "The disk of the node is nearly full. A node with a full disk refuses records.",
     "Lower the retention, delete streams or enlarge the disk.", "SluiceDiskFillsUp",
     "sluice_disk_free_bytes < 5 * 1024^3 or predict_linear(sluice_disk_free_bytes[6h], 86400) < 0",
     "30m", "critical"},
    {"damage_unrepaired", "above 0 for 30 minutes",
     "Data is damaged, and no live node has a good copy.", "Start the nodes that are down.",
     "SluiceDamageUnrepaired", "sluice_damage_unrepaired > 0", "30m", "critical"},
    {"replicas_closed_by_damage", "above 0",
     "Every live copy of a shard is damaged, so the shard is closed.",
     "Start a node that has a good copy.", NULL, NULL, NULL, NULL},
    {"damage_repaired_total", "rises again and again", "The disk of the node fails.",
     "Replace the disk.", NULL, NULL, NULL, NULL},
    {"put_slowed_total", "rises for 30 minutes", "Producers wait for a slow replica.",
     "Compare disks and network of the nodes, or spread the load over more nodes.",
     "SluicePutsSlowed", "rate(sluice_put_slowed_total[5m]) > 0", "30m", "warning"},
    {"lanes_busy", "above 0 for 30 minutes", "The processors of the node are the limit.",
     "Add nodes. The manual's page on performance tells what else helps a busy lane.",
     "SluiceProcessorsBusy", "sluice_lanes_busy > 0", "30m", "warning"},
    {"put_throttled_total", "rises for 30 minutes", "Producers exceed the write limits of shards.",
     "Add shards, or lift the limits of the stream.", "SluicePutsThrottled",
     "rate(sluice_put_throttled_total[5m]) > 0", "30m", "warning"},
    {"stream_hot_keys", "above 0 for 30 minutes",
     "A single partition key makes most of the load of a shard, which a split cannot help.",
     "Spread its records over several keys. sluice stream explain names the key.", "SluiceHotKey",
     "sluice_stream_hot_keys > 0", "30m", "warning"},
    {"application_leases_free", "above 0 for 10 minutes", "An application has no worker.",
     "Start one, or delete the application.", "SluiceApplicationWithoutWorker",
     "sluice_application_leases_free > 0", "10m", "warning"},
    {"application_lag_seconds", "above an hour",
     "An application does not keep up. Records that are older than the retention are lost to it.",
     "Start more workers, or add shards.", "SluiceApplicationLags",
     "sluice_application_lag_seconds > 3600", "10m", "warning"},
    {"replicas_given_up_total", "rises", "A replica is too slow to keep up.",
     "Replace its disk, or drain the node.", NULL, NULL, NULL, NULL},
    {"shards_time_ahead", "above 0 for 10 minutes", "The clock of a node was wrong.",
     "Check time synchronization on all nodes.", "SluiceClockWrong", "sluice_shards_time_ahead > 0",
     "10m", "warning"},
    {"vault_open", "0 for 5 minutes",
     "The node cannot open the cluster's keys, so it can neither encrypt nor decrypt.",
     "See whether the token or the other KMS answers.", "SluiceVaultClosed",
     "sluice_vault_open == 0", "5m", "critical"},
    {"vault_failures_total", "rises", "The token or the other KMS fails.",
     "Repair it before vault-grace-s is over.", NULL, NULL, NULL, NULL},
    {"audit_usable", "0 for 1 minute",
     "The node refuses changes of the cluster because it cannot write its audit log.",
     "Check the disk of the node.", "SluiceAuditLogFailed", "sluice_audit_usable == 0", "1m",
     "critical"},
    {"tls_certificate_left_seconds", "below 14 days", "The certificate of the node expires soon.",
     "Make a new one: sluice cert node.", "SluiceCertificateExpires",
     "sluice_tls_certificate_left_seconds < 14 * 86400", "1h", "warning"},
    {"secrets_unlocked_bytes", "above 0", "Keys may be written to the swap space.",
     "Raise the limit of locked memory (LimitMEMLOCK).", NULL, NULL, NULL, NULL},
    {"log_dropped_total", "rises", "The log loses lines because nothing reads them fast enough.",
     "Check the program that takes the log.", NULL, NULL, NULL, NULL},
};

/* Alerting rules for sluice-worker, whose metrics are not in the node's table. */
static const struct metric_advice worker_advice[] = {
    {NULL, NULL, "A worker does not reach the cluster, so it does no jobs.",
     "Its log gives the reason.", "SluiceWorkerCutOff", "sluice_worker_connected == 0", "5m",
     "warning"},
    {NULL, NULL, "Records cannot be delivered now. They wait in their stream.",
     "The job's state gives the reason: sluice delivery describe, sluice query describe.",
     "SluiceJobStuck", "sum by (job, kind, name) (sluice_job_stuck) > 0", "15m", "warning"},
    {NULL, NULL, "A stream deleted records before a job had read them.",
     "Start more workers, or raise the retention of the stream.", "SluiceJobMissedRecords",
     "sum by (job, kind, name) (increase(sluice_job_records_expired_total[10m])) > 0", "0m",
     "critical"},
};

static const struct metric_advice *advice_of(const char *name, size_t n)
{
    for (size_t i = 0; i < ARRAY_LEN(node_advice); i++) {
        if (strlen(node_advice[i].metric) == n && memcmp(node_advice[i].metric, name, n) == 0) {
            return &node_advice[i];
        }
    }
    return NULL;
}

/* Returns the metrics of a fictitious node that has and leads everything, so that every metric and
 * label appears. */
static char *all_metrics_text(void)
{
    struct node_metrics *m = xcalloc(1, sizeof *m);
    m->has_kinesis = m->has_certificate = m->controller_leader = true;
    for (unsigned i = 0; i < METRICS_ERRORS; i++) {
        m->lanes.errors[i] = 1;
    }
    for (unsigned i = 0; i < KINESIS_OPERATIONS_MAX; i++) {
        m->kinesis.requests[i] = m->kinesis.errors[i] = 1;
    }
    struct stream_stats stream = {
        .name = "s", .account = "000000000000", .on_demand = true, .capacity = 1};
    struct application_stats application = {
        .name = "query:a", .account = "000000000000", .job_kind = SLUICE__JOB_KIND__QUERY};
    m->applications = &application;
    m->n_applications = m->applications_max = 1;
    char labels[] = "namespace=\"a\",metric=\"m\",dimensions=\"\",unit=\"\",account=\"a\"";
    struct metric_sum series = {.labels = labels};
    m->cloudwatch = &series;
    m->n_cloudwatch = 1;
    m->by_stream = &stream;
    m->n_by_stream = 1;
    size_t len;
    char *text = metrics_text(m, &len);
    free(m);
    return text;
}

/* Prints the label names of a sample, such as `kind` for name{kind="put"} 1. A histogram's "le" is
 * omitted. */
static void print_labels(const char *sample)
{
    const char *p = sample + strcspn(sample, "{ ");
    while (*p == '{' || *p == ',') {
        int n = (int)strcspn(p + 1, "=");
        if (n != 2 || memcmp(p + 1, "le", 2) != 0) {
            printf("%s`%.*s`", *p == ',' ? ", " : "", n, p + 1);
        }
        p += strcspn(p + 1, ",}") + 1;
    }
}

void metrics_manual(void)
{
    char *text = all_metrics_text();
    unsigned found = 0;
    puts("| metric | type | unit | labels | meaning | when to act |\n|---|---|---|---|---|---|");
    for (const char *line = strstr(text, "# HELP "); line != NULL;
         line = strstr(line + 1, "# HELP ")) {
        const char *name = line + strlen("# HELP "), *help = name + strcspn(name, " ") + 1;
        int n = (int)(help - name) - 1, n_help = (int)strcspn(help, "\n");
        const char *type = help + n_help + 1 + strlen("# TYPE ") + n + 1,
                   *sample = type + strcspn(type, "\n") + 1;
        const char *bytes = strstr(name, "_bytes"), *seconds = strstr(name, "_seconds");
        printf("| `%.*s` | %.*s | %s | ", n, name, (int)strcspn(type, "\n"), type,
               bytes != NULL && bytes < help       ? "bytes"
               : seconds != NULL && seconds < help ? "seconds"
                                                   : "");
        print_labels(sample);
        printf(" | %.*s | ", n_help, help);
        bool ours = strncmp(name, "sluice_", 7) == 0;
        const struct metric_advice *a = ours ? advice_of(name + 7, (size_t)n - 7) : NULL;
        if (a != NULL) {
            printf("**%s**: %s %s ", a->when, a->problem, a->remedy);
            found++;
        }
        puts("|");
    }
    free(text);
    /* every advice must refer to an existing metric */
    sluice_assert(found == ARRAY_LEN(node_advice));
}

static void print_rules(const struct metric_advice *v, size_t n)
{
    for (const struct metric_advice *a = v; a < v + n; a++) {
        if (a->alert != NULL) {
            printf("      - alert: %s\n        expr: %s\n        for: %s\n        labels: "
                   "{severity: %s}\n        annotations:\n"
                   "          summary: \"%s\"\n          description: \"%s\"\n",
                   a->alert, a->expression, a->duration, a->severity, a->problem, a->remedy);
        }
    }
}

void metrics_manual_alerts(void)
{
    puts("```yaml\ngroups:\n  - name: sluice\n    rules:");
    print_rules(node_advice, ARRAY_LEN(node_advice));
    print_rules(worker_advice, ARRAY_LEN(worker_advice));
    puts("```");
}
