# Where clients begin: any ready pod, which is a member of the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.name" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "skein.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
---
# Gives each pod its name, from its first moment on: the others have to find it while it
# loads.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.name" . }}-nodes
  labels:
    {{- include "skein.labels" . | nindent 4 }}
    app.kubernetes.io/component: node
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "skein.selector" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: bus, port: 16379, targetPort: bus}
    {{- if .Values.metrics.enabled }}
    - {name: metrics, port: 9121, targetPort: metrics}
    {{- end }}
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "skein.name" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "skein.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: redis
        {{- if .Values.metrics.enabled }}
        - port: metrics
        {{- end }}
    - ports:
        - port: bus
      from:
        - podSelector:
            matchLabels:
              {{- include "skein.selector" . | nindent 14 }}
{{- end }}
