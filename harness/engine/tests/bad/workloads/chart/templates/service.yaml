{{- if .Values.enabled }}
kind: Service
{{- end }}
