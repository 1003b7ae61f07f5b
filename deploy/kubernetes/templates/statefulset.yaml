{{- $name := include "sluice.name" . }}
{{- $pod := include "sluice.podValues" (list . "node") | fromJson }}
{{- $_ := set $pod "podAnnotations" (set ($pod.podAnnotations | default dict) "checksum/scripts" (include "sluice.scripts" . | sha256sum)) }}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- $advertise := (.Values.kafka).advertise | default "" }}
{{- if and $advertise (gt (int .Values.replicaCount) 1) (not (contains "{pod}" $advertise)) }}
{{- fail "kafka.advertise must contain {pod}, because each node needs its own address" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel # bootstrap needs a quorum; updates are still rolling
  selector:
    matchLabels: {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: node
  template:
    metadata: {{- include "sluice.podMetadata" $pod | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: {{ include "sluice.grace" . }}
      {{- include "sluice.podSpec" $pod | nindent 6 }}
      {{- if not $pod.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range $key := .Values.rackAwareness.enabled | ternary (list .Values.rackAwareness.nodeLabel "kubernetes.io/hostname") (list "kubernetes.io/hostname") | uniq }}
        - maxSkew: 1
          topologyKey: {{ $key }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "sluice.selector" $ | nindent 14 }}
              app.kubernetes.io/component: node
        {{- end }}
      {{- end }}
      initContainers:
        - name: prepare
          {{- include "sluice.image" (list . .Values.image) | nindent 10 }}
          command: [sh, /scripts/prepare.sh]
          {{- include "sluice.container" $pod | nindent 10 }}
          env:
            - {name: KUBERNETES_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ZONE_LABEL, value: {{ .Values.rackAwareness.enabled | ternary .Values.rackAwareness.nodeLabel "" | quote }}}
            {{- include "sluice.hostsEnv" . | nindent 12 }}
            {{- include "sluice.env" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sluice}
            {{- include "sluice.mounts" . | nindent 12 }}
      containers:
        - name: sluice
          {{- include "sluice.image" (list . .Values.image) | nindent 10 }}
          command: [sh, /scripts/node.sh]
          {{- include "sluice.container" $pod | nindent 10 }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- include "sluice.env" . | nindent 12 }}
            - {name: POD_IPS, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
            - {name: SLUICE_DATA, value: /var/lib/sluice/data}
            - {name: SLUICE_LISTEN, value: "0.0.0.0:4570"}
            - {name: SLUICE_KINESIS, value: "0.0.0.0:4567"}
            - {name: SLUICE_ADMIN, value: "0.0.0.0:4571"}
            {{- if (.Values.kafka).enabled }}
            - {name: SLUICE_KAFKA, value: "0.0.0.0:9092"}
            - {name: KAFKA_ADVERTISE, value: {{ $advertise | quote }}}
            {{- end }}
            {{- if not .Values.tls.enabled }}
            - {name: SLUICE_TLS, value: "off"}
            - {name: SLUICE_AUTH, value: "off"}
            {{- end }}
            {{- if and (.Values.store).existingClaim (not (hasKey (.Values.settings | default dict) "store-directory")) }}
            - {name: SLUICE_STORE_DIRECTORY, value: /store}
            {{- end }}
            {{- include "sluice.settings" (list "SLUICE_" .Values.settings) | nindent 12 }}
            {{- include "sluice.extraEnv" (list $pod "POD_NAME" "POD_IPS" "NAMESPACE") | nindent 12 }}
          {{- with $pod.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: native, containerPort: 4570}
            - {name: kinesis, containerPort: 4567}
            - {name: admin, containerPort: 4571}
            {{- if (.Values.kafka).enabled }}
            - {name: kafka, containerPort: 9092}
            {{- end }}
          startupProbe: # up to 20 minutes to read the journals
            httpGet: {path: /health/live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 600
          readinessProbe:
            httpGet: {path: /health/ready, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe: # tolerates a slow node: restarts it only after two minutes of failures
            httpGet: {path: /health/live, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 12
          lifecycle:
            preStop: # lets Services drop the pod before SIGTERM starts the leader transfers
              exec: {command: [sleep, "5"]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sluice}
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: run, mountPath: /run/sluice, readOnly: true}
            {{- include "sluice.passphraseMount" . | nindent 12 }}
            {{- if (.Values.store).existingClaim }}
            - {name: store, mountPath: /store}
            {{- end }}
            {{- with $pod.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- if .Values.tls.enabled }}
        {{- /* Equal requests and limits keep the QoS class Guaranteed, if the node has it. */}}
        {{- $small := dict "cpu" "50m" "memory" "64Mi" }}
        {{- $resources := (.Values.hooks).resources | default (dict "requests" $small "limits" $small) }}
        - name: renew
          {{- include "sluice.image" (list . .Values.image) | nindent 10 }}
          command: [sh, /scripts/renew.sh]
          {{- include "sluice.container" (dict "securityContext" $pod.securityContext "resources" $resources) | nindent 10 }}
          env:
            {{- include "sluice.hostsEnv" . | nindent 12 }}
            {{- include "sluice.env" . | nindent 12 }}
          volumeMounts:
            - {name: scripts, mountPath: /scripts, readOnly: true}
            - {name: authorities, mountPath: /authorities, readOnly: true}
            - {name: renew, mountPath: /run/sluice}
            - {name: run, mountPath: /node}
        {{- end }}
      volumes:
        {{- if .Values.tls.enabled }}
        - {name: renew, emptyDir: {medium: Memory, sizeLimit: 16Mi}}
        {{- end }}
        {{- include "sluice.volumes" (list . (printf "%s-scripts" $name)) | nindent 8 }}
        {{- include "sluice.passphraseVolume" . | nindent 8 }}
        {{- with (.Values.store).existingClaim }}
        - {name: store, persistentVolumeClaim: {claimName: {{ . | quote }}}}
        {{- end }}
        {{- with $pod.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
