# The alerts that must know which pods a release has. templates/metrics.yaml fills in NAMESPACE and RELEASE,
# and adds the groups that apply to the rules of alerts.yml.
groups:
  - name: skein-pods
    rules:
      - alert: PodPending
        # The metric comes from kube-state-metrics.
        expr: >-
          max by (namespace, pod) (kube_pod_status_phase{phase="Pending", namespace="NAMESPACE",
          pod=~"RELEASE-([0-9]+|witness|join|roll|backup|restore|bus|fit|shrink|password|strategy)-.+"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The pod {{ $labels.pod }} does not start"
          description: "`kubectl describe pod` says why."
          runbook: docs/oncall/node-down.md
  - name: skein-nodes
    rules:
      - alert: AllPodsMissing
        # A new release, whose pods have never run, pages nobody.
        expr: >-
          absent(up{job="skein", namespace="NAMESPACE", service="RELEASE-nodes"})
          and on () max_over_time(up{job="skein", namespace="NAMESPACE", service="RELEASE-nodes"}[1d]) == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: No node of RELEASE has a running pod
          description: Run `kubectl get pods -n NAMESPACE`.
          runbook: docs/oncall/node-down.md
  - name: skein-backup
    rules:
      - alert: BackupPodMissing
        expr: absent(up{job="skein-backup", namespace="NAMESPACE", service="RELEASE-backup"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The backup of RELEASE cannot be checked, because its pod does not run
          description: Run `kubectl get pods -n NAMESPACE`.
          runbook: docs/oncall/backup-fails.md
