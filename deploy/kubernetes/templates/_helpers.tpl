{{- define "sluice.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) }}
{{- $name = .Values.fullnameOverride | default $name | trunc 50 | trimSuffix "-" }}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) }}
{{- fail (printf "%s cannot name a Service, which must begin with a letter and have no dots: set fullnameOverride" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "sluice.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default "sluice" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "sluice.labels" -}}
{{- $own := dict "app.kubernetes.io/version" .Chart.AppVersion "app.kubernetes.io/managed-by" .Release.Service "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") }}
{{- $common := omit (.Values.commonLabels | default dict) "app.kubernetes.io/component" }}
{{- merge (include "sluice.selector" . | fromYaml) $own $common | include "sluice.strings" }}
{{- end }}

{{- define "sluice.headless" -}}
{{ include "sluice.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Number of nodes that bootstrap the cluster. Later nodes join it. */}}
{{- define "sluice.founders" -}}
{{ min 3 .Values.replicaCount }}
{{- end }}

{{/* Termination grace period in seconds. It exceeds the node's timeout for leader transfers. */}}
{{- define "sluice.grace" -}}
{{ add 35 (div (int64 (index (.Values.settings | default dict) "stop-timeout-ms" | default 10000)) 1000) }}
{{- end }}

{{/* Quotes a value. YAML numbers are floats, and an account id must not become 1e+12. */}}
{{- define "sluice.text" -}}
{{ kindIs "float64" . | ternary (toJson .) . | toString | quote }}
{{- end }}

{{/* Renders labels or annotations. They must be strings, but --set yields numbers and booleans. */}}
{{- define "sluice.strings" -}}
{{- $lines := list }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $lines = append $lines (printf "%s: %s" (toYaml $key) (kindIs "string" $value | ternary (toYaml $value) (include "sluice.text" $value))) }}
{{- end }}
{{- end }}
{{- join "\n" $lines }}
{{- end }}

{{/* Renders settings as environment variables: (list PREFIX SETTINGS). */}}
{{- define "sluice.settings" -}}
{{- $prefix := index . 0 }}
{{- range $name, $value := index . 1 }}
{{- /* YAML reads an unquoted on or off as a boolean, but these settings take only the words. */}}
{{- if and (kindIs "bool" $value) (has $name (list "console" "functions" "limits" "queries")) }}
{{- $value = $value | ternary "on" "off" }}
{{- end }}
- name: {{ $prefix }}{{ $name | upper | replace "-" "_" }}
  value: {{ include "sluice.text" $value }}
{{- end }}
{{- end }}

{{/* Environment variables for the sluice command and files/lib.sh. */}}
{{- define "sluice.env" -}}
- {name: NAME, value: {{ include "sluice.name" . | quote }}}
- {name: RELEASE, value: {{ .Release.Name | quote }}}
- {name: NAMESPACE, value: {{ .Release.Namespace | quote }}}
- {name: FOUNDERS, value: {{ include "sluice.founders" . | quote }}}
- {name: HEADLESS, value: {{ include "sluice.headless" . | quote }}}
- {name: ACCOUNT, value: {{ include "sluice.text" ((.Values.settings).account | default "000000000000") }}}
- {name: TLS, value: {{ .Values.tls.enabled | quote }}}
- {name: SLUICE_ENDPOINTS, value: "{{ include "sluice.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:4570"}
{{- if .Values.tls.enabled }}
- {name: SLUICE_CA, value: /run/sluice/ca.pem}
- {name: SLUICE_CERT, value: /run/sluice/user-admin.pem}
- {name: SLUICE_KEY, value: /run/sluice/user-admin.key}
{{- end }}
{{- end }}

{{/* Environment variables with the names in a node's certificate. */}}
{{- define "sluice.hostsEnv" -}}
{{- $name := include "sluice.name" . -}}
- {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
{{- if (.Values.kafka).enabled }}
- {name: KAFKA_ADVERTISE, value: {{ .Values.kafka.advertise | default "" | quote }}}
{{- end }}
- {name: HOSTS, value: "{{ $name }},{{ $name }}.{{ .Release.Namespace }},{{ $name }}.{{ .Release.Namespace }}.svc,{{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }},localhost,127.0.0.1,::1{{ range .Values.tls.hosts }},{{ . }}{{ end }}"}
{{- end }}

{{/* Image and pull policy of a container: (list ROOT IMAGE). */}}
{{- define "sluice.image" -}}
{{- $root := index . 0 }}
{{- $image := index . 1 }}
{{- $tag := kindIs "invalid" $image.tag | ternary "" $image.tag | include "sluice.text" | trimAll "\"" -}}
image: "{{ $image.repository }}:{{ $tag | default $root.Chart.AppVersion }}"
imagePullPolicy: {{ $image.pullPolicy | default $root.Values.image.pullPolicy }}
{{- end }}

{{/* Fields of a Service that the `service` values specify: (list ROOT TYPE). */}}
{{- define "sluice.service" -}}
{{- $values := (index . 0).Values.service }}
{{- $type := index . 1 -}}
type: {{ $type }}
{{- range $key, $value := pick $values "ipFamilyPolicy" "ipFamilies" "loadBalancerClass" "loadBalancerSourceRanges" }}
{{- if and $value (or (hasPrefix "ip" $key) (eq $type "LoadBalancer")) }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Volumes of every pod that runs scripts: (list ROOT CONFIGMAP). */}}
{{- define "sluice.volumes" -}}
{{- $root := index . 0 }}
{{- $name := include "sluice.name" $root }}
- name: scripts
  configMap: {name: {{ index . 1 }}}
- name: run
  emptyDir: {medium: Memory, sizeLimit: 16Mi}
- name: account
  projected:
    defaultMode: 0440
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
{{- if $root.Values.tls.enabled }}
- name: authorities
  projected:
    defaultMode: 0440
    sources:
{{- if $root.Values.tls.certManager.enabled }}
{{- range $file := list "ca" "clients-ca" }}
      - secret: {name: {{ $name }}-{{ $file }}, optional: true, items: [{key: tls.crt, path: {{ $file }}.pem}, {key: tls.key, path: {{ $file }}.key}]}
{{- end }}
{{- else }}
      - secret: {name: {{ $root.Values.tls.existingSecret | default (printf "%s-authorities" $name) }}, optional: true}
{{- end }}
{{- end }}
{{- end }}

{{/* The passphrase of new vaults. Only nodes and the Job that creates it may mount this volume. */}}
{{- define "sluice.passphraseVolume" -}}
- name: chart-passphrase
  secret: {secretName: {{ include "sluice.name" . }}-vault, optional: true, defaultMode: 0440, items: [{key: passphrase, path: passphrase}]}
{{- end }}

{{- define "sluice.passphraseMount" -}}
- {name: chart-passphrase, mountPath: /chart-passphrase, readOnly: true}
{{- end }}

{{- define "sluice.mounts" -}}
- {name: scripts, mountPath: /scripts, readOnly: true}
- {name: run, mountPath: /run/sluice}
- {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- if .Values.tls.enabled }}
- {name: authorities, mountPath: /authorities, readOnly: true}
{{- end }}
{{- end }}

{{- define "sluice.scripts" -}}
{{- range $path, $content := .Files.Glob "files/*.sh" }}
{{ base $path }}: |
{{ toString $content | indent 2 }}
{{- end }}
{{- end }}

{{/* Secret and key of the nodes' CA certificate, for clients that verify the nodes. */}}
{{- define "sluice.authority" -}}
{{- $name := include "sluice.name" . }}
{{- if .Values.tls.certManager.enabled }}{name: {{ $name }}-ca, key: tls.crt}
{{- else }}{name: {{ .Values.tls.existingSecret | default (printf "%s-authorities" $name) }}, key: ca.pem}
{{- end }}
{{- end }}
