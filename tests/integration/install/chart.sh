#!/bin/bash
# Tests the Helm chart: its output for many values matches the Kubernetes schemas, invalid values
# are rejected, and scaling restarts no node.
. "$(dirname "${BASH_SOURCE[0]}")/../common.bash"
tools=$("$repo/tests/integration/install/helm") ||
    { say "$tools"; trap - EXIT; rm -rf "$work"; exit 77; }
helm=$tools/bin/helm chart=$repo/deploy/kubernetes
release=sluice
render() { "$helm" template "$release" "$chart" "$@" >"$work/rendered.yaml" 2>"$work/err" || { cat "$work/err"; return 1; }; }
# the Kubernetes schemas do not cover these API groups
operators='cert-manager.io|monitoring.coreos.com'

# fits LABEL OPTION...
fits() {
    local what=$1 version
    shift
    must "renders $what" render "$@"
    /usr/bin/python3 - "$work/rendered.yaml" "$operators" >"$work/core.yaml" <<'END'
import re, sys, yaml
manifests = [m for m in yaml.safe_load_all(open(sys.argv[1])) if m]
# Kubernetes derives labels from these names, and adds 11 characters for a StatefulSet
longest = {"Service": 63, "Job": 63, "StatefulSet": 52}
for m in manifests:
    assert len(m["metadata"]["name"]) <= longest.get(m["kind"], 253), m["metadata"]["name"]
print(yaml.safe_dump_all(m for m in manifests if not re.match(sys.argv[2], m["apiVersion"])))
END
    for version in 1.27 1.37; do
        check "$what fits Kubernetes $version" exits 0 "$tools/python/bin/kubernetes-validate" --strict -k $version "$work/core.yaml"
    done
}
refused() { ! render "$@" >/dev/null; }

check "helm lint" exits 0 "$helm" lint --strict "$chart"
fits "the defaults"
fits "one node in plain text" --set replicaCount=1,tls.enabled=false,worker.replicaCount=0,rackAwareness.enabled=false
fits "a worker in plain text" --set tls.enabled=false
fits "a worker with sandboxed functions" --set worker.functions=protected
fits "a worker without zones" --set rackAwareness.enabled=false
cat >"$work/all.yaml" <<'END'
replicaCount: 5
settings: {memory: 4294967296, account: 123456789012, log-format: json, stop-timeout-ms: 60000, rebalance: false}
tls: {certManager: {enabled: true, issuerRef: {name: company, kind: ClusterIssuer}}, hosts: [streams.example, 10.0.0.1]}
persistence: {size: 1Ti, storageClass: fast}
store: {existingClaim: shared}
kafka:
  enabled: true
  advertise: "kafka-{pod}.example:9092"
  nodeServices: {enabled: true, annotations: {hostname: "kafka-{pod}.example"}}
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: role}}
worker: {settings: {memory: 1GiB}, autoscaling: {enabled: true, minReplicas: 2, maxReplicas: 20}}
service: {type: LoadBalancer, annotations: {a: b}}
metrics: {serviceMonitor: {enabled: true, labels: {release: prometheus}}, prometheusRule: {enabled: true}, dashboard: {enabled: true}}
networkPolicy: {enabled: true, from: [{podSelector: {matchLabels: {client: "true"}}}]}
podAnnotations: {a: b}
nodeSelector: {disk: ssd}
tolerations: [{key: streams, operator: Exists}]
affinity: {nodeAffinity: {}}
imagePullSecrets: [{name: registry}]
extraEnv: [{name: A, value: b}]
extraVolumes: [{name: vault, secret: {secretName: vault}}]
extraVolumeMounts: [{name: vault, mountPath: /vault}]
END
fits "everything at once" -f "$work/all.yaml"
check "large numbers stay what they are" eval 'grep -q "value: \"4294967296\"" "$work/rendered.yaml" && ! grep -q "e+" "$work/rendered.yaml"'
check "the alerts are those of deploy/monitoring" grep -q 'alert: SluiceNodeNotReady' "$work/rendered.yaml"
for text in 'claimName: "shared"' 'SLUICE_STORE_DIRECTORY, value: /store' 'role-arn: role'; do
    check "the object store's values give $text" grep -q "$text" "$work/rendered.yaml"
done
for text in 'SLUICE_KAFKA, value' 'name: sluice-kafka-4' 'hostname: kafka-4.example' '{port: kafka}'; do
    check "Kafka's values give $text" grep -qF "$text" "$work/rendered.yaml"
done
check "the grace period is longer than stop-timeout-ms" grep -q 'terminationGracePeriodSeconds: 95' "$work/rendered.yaml"

fits "numbers and booleans in place of strings" --namespace 123 --set image.tag=1,worker.image.tag=0 \
    --set={commonLabels,podLabels,podAnnotations,nodeSelector,service.annotations}.a=true \
    --set={hooks,worker}.serviceAccount.annotations.a=1
check "the tag 0 is kept" grep -q 'image: "sluice-worker:0"' "$work/rendered.yaml"
fits "dual-stack load balancers" -f "$work/all.yaml" \
    --set 'service.ipFamilyPolicy=PreferDualStack,service.loadBalancerSourceRanges={10.0.0.0/8}'
check "all Services are dual-stack" [ "$(grep -c PreferDualStack "$work/rendered.yaml")" = 7 ]
check "pod values reach the right pods" \
    /usr/bin/python3 "$repo/tests/integration/install/chart_pods.py" \
    "$helm" "$chart" "$work/pods.json"
fits "all pod values" -f "$work/pods.json"

cat >"$work/common.yaml" <<'END'
enabled: true
nameOverride: logs
settings:
rackAwareness: {nodeLabel: kubernetes.io/hostname}
extraEnv: [{name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}]
worker:
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule}]
END
fits "values that other charts accept" -f "$work/common.yaml" --namespace streams
count() { grep -Ec "$1" "$work/rendered.yaml"; }
check "no variable is repeated" [ "$(count 'name"?: ?"?POD_IPS')" = 1 ]
check "nor is a topology key" [ "$(count 'topologyKey: kubernetes.io/hostname')" = 1 ]
check "a constraint selects its pods" [ "$(count 'labelSelector.*"worker".*"logs".*"rack"')" = 1 ]
check "objects name their namespace" \
    [ "$(count '^  namespace: "streams"')" = $(($(count '^kind: ') - $(count '^kind: Cluster'))) ]
fits "no rack awareness" --set rackAwareness.enabled=false
check "workers leave their deleted account" [ "$(count 'serviceAccountName: default')" = 1 ]
check "a name that no Service can have is refused" refused --set fullnameOverride=a.b

must "renders the defaults" render
check "there is no autoscaler by default" [ "$(count HorizontalPodAutoscaler)" = 0 ]
check "and the workers have a replica count" [ "$(count '^  replicas:')" = 2 ]
scaling=worker.autoscaling
release=123
fits "an autoscaler" --set fullnameOverride=a,worker.replicaCount=0,$scaling.enabled=true
check "it and its Deployment exist" [ "$(count '^kind: (Deployment|HorizontalPod)')" = 2 ]
check "only the nodes have a replica count" [ "$(count '^  replicas:')" = 1 ]
release=sluice
must "renders it without values.yaml's defaults" render --set $scaling.enabled=true \
    --set=$scaling.{minReplicas,maxReplicas,scaleDownSeconds}=null
check "the template has the same defaults" \
    cmp -s "$work/rendered.yaml" <("$helm" template sluice "$chart" --set $scaling.enabled=true)
fits "a release that lacks the autoscaler's values" --set $scaling=null
for value in minReplicas=0 minReplicas=9 scaleDownSeconds=1801 maxReplica=3; do
    check "an autoscaler with $value is refused" refused --set $scaling.enabled=true,$scaling.$value
done

release=$(printf 'a%.0s' {1..51})-b
fits "a release with the longest name" -f "$work/all.yaml"
release=sluice

echo '{settings: {limits: off, console: on}, worker: {settings: {queries: off}}}' >"$work/words.yaml"
must "renders unquoted words" render -f "$work/words.yaml"
for variable in SLUICE_LIMITS=off SLUICE_CONSOLE=on SLUICE_WORKER_QUERIES=off; do
    check "and sets $variable" grep -Pzq "name: ${variable%=*}\n +value: \"${variable#*=}\"" \
        "$work/rendered.yaml"
done

check "an unknown value is refused" refused --set replicas=3
check "a misspelt setting of nodes, too" refused --set settings.log-fromat=json
check "one of workers" refused --set worker.settings.statments=3
check "functions that are simply on" refused --set worker.functions=true
check "a setting that is the chart's own" refused --set settings.node-id=3
check "a misspelt value of the Jobs" refused --set hooks.nodeSelectr.a=b
check "one Kafka address for three nodes" refused --set kafka.enabled=true,kafka.advertise=a:9092
check "and half a node" refused --set replicaCount=2.5

# nodes OPTION...: prints the StatefulSet without its replica count.
nodes() { "$helm" template sluice "$chart" -s templates/statefulset.yaml "$@" 2>/dev/null | grep -v '^  replicas:'; }
check "a change of scale restarts no node" cmp -s <(nodes --set replicaCount=3) <(nodes --set replicaCount=9)
check "the chart has the version of the program" grep -q "^appVersion: \"$("$sluiced" --version | cut -d ' ' -f 2)\"" "$chart/Chart.yaml"
for script in "$chart"/files/*.sh; do
    check "sh reads ${script##*/}" sh -n "$script"
done
