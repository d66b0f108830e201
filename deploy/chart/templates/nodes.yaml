{{- $bus := include "skein.bus" . | fromJson }}
{{- $checksum := include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
{{- $rolls := include "skein.rolls" . }}
{{- $sets := until (int .Values.shards) | toStrings }}
{{- if include "skein.hasWitness" . }}{{ $sets = append $sets "witness" }}{{ end }}
{{- range $set := $sets }}
{{- $witness := eq $set "witness" }}
{{- /* The witness counts as a pod of the first shard, so it is spread and drained together with those. */}}
{{- $i := ternary "0" $set $witness }}
{{- /* The reused values of an older release have no witness, and its volume size cannot be changed later. */}}
{{- $own := ternary (merge (dict) ($.Values.witness | default dict) (dict "storage" "1Gi")) dict $witness }}
{{- with $ }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "skein.name" . }}-{{ $set }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
    skein/shard: {{ $i | quote }}
spec:
  serviceName: {{ include "skein.name" . }}-nodes
  replicas: {{ ternary 1 (add1 .Values.replicas) $witness }}
  # All at once, since a node that comes back may need to hear from the others.
  podManagementPolicy: Parallel
  {{- if $rolls }}
  updateStrategy: {type: OnDelete, rollingUpdate: null} # see roll.yaml
  {{- else }}
  # These are the defaults. Server-side apply can remove them later only if they are named here.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector:
    matchLabels:
      {{- include "skein.selector" . | nindent 6 }}
      skein/shard: {{ $i | quote }}
      {{- if $witness }}
      skein/role: witness
      {{- end }}
  template:
    metadata:
      labels:
        {{- include "skein.selector" . | nindent 8 }}
        skein/shard: {{ $i | quote }}
        {{- if $witness }}
        skein/role: witness
        {{- end }}
      annotations:
        checksum/config: {{ $checksum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext:
        {{- include "skein.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: {{ .Values.spread.zone }}
          whenUnsatisfiable: {{ .Values.spread.whenUnsatisfiable }}
          maxSkew: 1
          labelSelector:
            matchLabels:
              {{- include "skein.selector" . | nindent 14 }}
              skein/shard: {{ $i | quote }}
        - topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          maxSkew: 1
          labelSelector:
            matchLabels:
              {{- include "skein.selector" . | nindent 14 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "skein.selector" . | nindent 20 }}
                    skein/shard: {{ $i | quote }}
      containers:
        - name: skein
          image: {{ include "skein.image" . }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command:
            - /usr/bin/skein
            - server
            - /etc/skein/skein.conf
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "skein.domain" . }}
            {{- if not (hasKey (.Values.config | default dict) "availability-zone") }}
            - --availability-zone "$(POD_ZONE)"
            {{- end }}
            {{- if $witness }}
            - --cluster-witness yes
            {{- end }}
            {{- if ne $bus.sends "none" }}
            - --from-env cluster-secret CLUSTER_SECRET
            {{- end }}
            {{- if eq $bus.also "none" }}
            - --cluster-secret-also none
            {{- else if $bus.also }}
            - --from-env cluster-secret-also CLUSTER_SECRET_ALSO
            {{- end }}
            {{- if include "skein.passwordSecret" . }}
            - --from-env requirepass REDISCLI_AUTH
            - --from-env masterauth REDISCLI_AUTH
            {{- end }}
            {{- if and .Values.metrics.enabled .Values.metrics.secret }}
            - --metrics-user
            - $(METRICS_USER)
            - --from-env metrics-password METRICS_PASSWORD
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Kubernetes 1.35 and later copy this label from the pod's host. Without it the zone is empty.
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- if and (.Values.proxy).enabled (not $witness) }}
            # For the readiness probe.
            - {name: SKEIN_READY_PROXY, value: "6380"}
            {{- end }}
            {{- include "skein.passwordEnv" . | nindent 12 }}
            {{- range $name, $secret := dict "CLUSTER_SECRET" $bus.sends "CLUSTER_SECRET_ALSO" $bus.also }}
            {{- if not (has $secret (list "" "none")) }}
            - name: {{ $name }}
              valueFrom: {secretKeyRef: {name: {{ $secret }}, key: secret}}
            {{- end }}
            {{- end }}
            {{- if and .Values.metrics.enabled .Values.metrics.secret }}
            - name: METRICS_USER
              valueFrom: {secretKeyRef: {name: {{ .Values.metrics.secret }}, key: username}}
            - name: METRICS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ .Values.metrics.secret }}, key: password}}
            {{- end }}
          ports:
            # The clients' Service leads only to ports with the name redis.
            - {name: {{ ternary "witness" "redis" $witness }}, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            {{- if and (.Values.proxy).enabled (not $witness) }}
            - {name: proxy, containerPort: 6380}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: 9121}
            {{- end }}
          # A node that is loading its data is alive but not ready. Ready means a member of the
          # cluster and, for a replica, in sync. A primary that is full stays ready, so that an
          # upgrade can give it more memory. The loss of one shard leaves the others ready.
          livenessProbe:
            exec:
              command:
                - /usr/bin/skein
                - ping
                {{- include "skein.reach" . | nindent 16 }}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            # A long command fails this probe too. The server gives it 5 minutes before a replica takes over.
            failureThreshold: 33
          readinessProbe:
            exec:
              command:
                - /usr/bin/skein
                - ping
                - --ready
                - --allow-read-only
                - --allow-lost-shard
                {{- include "skein.login" . | nindent 16 }}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          securityContext:
            {{- include "skein.security" . | nindent 12 }}
          resources:
            {{- toYaml ($own.resources | default .Values.resources) | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if .Values.maxdiskVolume }}
            - {name: values, mountPath: /values}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/skein, readOnly: true}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}} # for skein restore and skein inspect
        {{- with .Values.maxdiskVolume }}
        - name: values
          {{- toYaml . | nindent 10 }}
        {{- end }}
        - name: config
          configMap: {name: {{ include "skein.name" . }}}
        {{- if .Values.tls.secret }}
        - name: tls
          secret: {secretName: {{ .Values.tls.secret }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ $own.storage | default .Values.storage.size }}}}
{{- /* Two shards on four pods have three voters, so only one of all pods may be down. */}}
{{- $shared := and (eq (int .Values.shards) 2) (eq (int .Values.replicas) 1) }}
{{- if and (not $witness) (or (not $shared) (eq $i "0")) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "skein.name" . }}-{{ $i }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "skein.selector" . | nindent 6 }}
      {{- if not $shared }}
      skein/shard: {{ $i | quote }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
