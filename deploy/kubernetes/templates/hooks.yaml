{{- /* The "before" hook creates the secrets and drains the nodes that will be removed. The "after" hook
removes those nodes and creates the access key for metrics. */}}
{{- $name := include "sluice.name" . }}
{{- $metrics := and .Values.metrics.serviceMonitor.enabled .Values.tls.enabled }}
{{- $pods := list }}
{{- $claims := list }}
{{- range until 64 }}{{/* a cluster has no more nodes */}}
{{- $pods = append $pods (printf "%s-%d" $name .) }}
{{- $claims = append $claims (printf "data-%s-%d" $name .) }}
{{- end }}
{{- /* The type of the vault, or "default". It is unknown if extraEnv sets it. */}}
{{- $settings := .Values.settings | default dict }}
{{- $unknown := contains "SLUICE_VAULT" (toJson .Values.extraEnv) }}
{{- $vault := $settings.vault | default "default" | splitList ":" | first | trimSuffix "-if-new" | replace "https" "http" | replace "http" "https" }}
{{- range $job, $when := dict "before" "pre-install,pre-upgrade,pre-rollback" "after" (print ($metrics | ternary "post-install," "") "post-upgrade,post-rollback") }}
{{- with $ }}
{{- $pod := include "sluice.podValues" (list . $job) | fromJson }}
{{- $hook := dict "helm.sh/hook" $when "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $first := merge (dict "helm.sh/hook-weight" "-1") $hook | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations: {{- merge (fromJson $first) (($pod.serviceAccount).annotations | default dict) | include "sluice.strings" | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations: {{ $first }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [patch]}
  {{- if eq $job "before" }}
  - {apiGroups: [apps], resources: [statefulsets, statefulsets/scale], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get]}
  {{- else }}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-metrics], verbs: [get, delete]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations: {{ $first }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $job }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-{{ $job }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  annotations: {{ $first }}
data: {{- include "sluice.scripts" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
  {{- /* Helm 3.18 and later print the log, with its warnings or the cause of a failure. */}}
  annotations: {{ merge (dict "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed") $hook | toJson }}
spec:
  backoffLimit: 3
  podFailurePolicy:
    rules: [{action: FailJob, onExitCodes: {operator: In, values: [78]}, onPodConditions: []}] # 1.27 requires both
  template:
    metadata: {{- include "sluice.podMetadata" $pod | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-{{ $job }}
      {{- include "sluice.podSpec" $pod | nindent 6 }}
      containers:
        - name: {{ $job }}
          {{- include "sluice.image" (list . .Values.image) | nindent 10 }}
          command: [sh, /scripts/{{ $job }}.sh]
          {{- include "sluice.container" $pod | nindent 10 }}
          env:
            {{- /* AUTHORITIES is empty unless the chart creates the CA secret. */}}
            - {name: AUTHORITIES, value: {{ and .Values.tls.enabled (not .Values.tls.existingSecret) (not .Values.tls.certManager.enabled) | ternary (printf "%s-authorities" $name) "" | quote }}}
            - {name: REPLICAS, value: {{ .Values.replicaCount | quote }}}
            - {name: VAULT, value: {{ $unknown | empty | ternary $vault "" | quote }}}
            - {name: VAULT_SECRET, value: {{ index $settings "vault-secret" | default "" | quote }}}
            - {name: VAULT_FILE, value: {{ index $settings "vault-file" | default "" | quote }}}
            - {name: METRICS, value: {{ $metrics | quote }}}
            {{- include "sluice.env" . | nindent 12 }}
            {{- include "sluice.extraEnv" (list $pod "NAMESPACE") | nindent 12 }}
          {{- with $pod.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts: {{- include "sluice.mounts" . | nindent 12 }}
            {{- if eq $job "before" }}{{ include "sluice.passphraseMount" . | nindent 12 }}{{ end }}
            {{- with $pod.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes: {{- include "sluice.volumes" (list . (printf "%s-%s" $name $job)) | nindent 8 }}
        {{- if eq $job "before" }}{{ include "sluice.passphraseVolume" . | nindent 8 }}{{ end }}
        {{- with $pod.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
---
{{- end }}
{{- end }}
