# Forms the cluster, and adds pods that are new or have an empty volume. A hook cannot do that:
# a pod is ready only as a member, and helm --wait runs hooks only when the pods are ready.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "skein.name" . }}-join
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Chart.Name }}
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: join
  template:
    metadata:
      labels:
        {{- include "skein.labels" . | nindent 8 }}
        app.kubernetes.io/component: join
      annotations:
        # A new process also adds the nodes that an aborted upgrade has removed.
        skein/revision: {{ .Release.Revision | quote }}
    spec:
      {{- include "skein.toolPod" . | nindent 6 }}
      containers:
        {{- include "skein.tool" (dict "top" . "name" "join" "args" (list "fit" "--only-join")) | nindent 8 }}
