{{- if and .Values.tls.enabled .Values.tls.certManager.enabled }}
{{- $name := include "sluice.name" . }}
{{- if not .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
{{- end }}
{{- range $file, $whose := dict "ca" "nodes" "clients-ca" "users" }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $file }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "sluice.labels" $ | nindent 4 }}
spec:
  isCA: true
  commonName: {{ $name }} {{ $whose }}
  secretName: {{ $name }}-{{ $file }}
  duration: 87600h
  # With a new key, a restarted pod and the running ones would reject each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {{- $.Values.tls.certManager.issuerRef | default (dict "name" $name "kind" "Issuer") | toYaml | nindent 4 }}
---
{{- end }}
{{- end }}
