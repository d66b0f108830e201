package main

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestChartBackup(t *testing.T) {
	const node = " shop-skein-0-0.shop-skein-nodes.prod.svc:6379 "
	for _, tt := range []struct {
		name, values string
		want         []string // a command of each container, in any order
	}{
		{"continuous", "backup: {continuous: true, s3: 's3://b/p', secret: aws, flags: [--users]}",
			[]string{"backup --follow --retain=7d --users" + node + "s3://b/p --fallback=shop-skein-0-1.", "backup metrics --listen=:9122 --max-age=1m s3://b/p"}},
		{"scheduled", "backup: {schedule: '0 * * * *', claim: backups, maxAge: 2h, retain: 30d}\ntls: {secret: certs}\nmetrics: {monitor: true}",
			[]string{"--retain=30d --tls", "--max-age=2h /backup/shop-skein"}},
		{"rare commits", "backup: {continuous: true, s3: 's3://b/p', idleInterval: 5m}", []string{"--idle-interval=5m", "backup metrics --listen=:9122 s3://b/p"}},
		{"without metrics", "backup: {schedule: '@daily', claim: backups}\nmetrics: {enabled: false}", []string{"backup --retain=7d" + node + "/backup/shop-skein"}},
		{"settings", "backup: {continuous: true, claim: b, keep: 5, snapshotEvery: 1h, users: true, encryptTo: [age1a]}\nmetrics: {enabled: false}",
			[]string{"--keep=5 --snapshot-every=1h --users=true --encrypt-to=age1a"}},
		{"off", "", nil},
	} {
		r, err := render(t, "image: x\n"+tt.values)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		var commands []string
		for _, pod := range r.pods {
			for _, c := range pod.Containers {
				if len(c.Command) > 1 && c.Command[1] == "backup" {
					commands = append(commands, strings.Join(c.Command, " "))
					checkMounts(t, pod, c)
				}
			}
		}
		for _, want := range tt.want {
			if !strings.Contains(strings.Join(commands, "\n"), want) {
				t.Errorf("%s: no command has %q: %q", tt.name, want, commands)
			}
		}
		if len(commands) != len(tt.want) {
			t.Errorf("%s: commands %q, want %d", tt.name, commands, len(tt.want))
		}
	}
	for _, values := range []string{"{continuous: true}", "{continuous: true, claim: a, s3: 's3://b'}", "{continuous: true, schedule: '@daily', claim: a}", "{continuous: true, s3: /tmp}"} {
		if _, err := render(t, "image: x\nbackup: "+values); err == nil {
			t.Errorf("backup: %s is accepted", values)
		}
	}
}

// The backup, its metrics and the restore all get the endpoint and the credentials.
func TestChartBackupEndpoint(t *testing.T) {
	for _, value := range []string{"endpoint: 'http://store'", "flags: ['--s3-endpoint=http://store']", "flags: [--s3-endpoint, 'http://store', --users]"} {
		r, err := render(t, "{image: x, restore: {enabled: true}, backup: {continuous: true, s3: 's3://b', secret: aws, "+value+"}}")
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, pod := range r.pods {
			for _, c := range pod.Containers {
				if len(c.EnvFrom) == 1 && slices.Contains(c.Env, corev1.EnvVar{Name: "AWS_ENDPOINT_URL_S3", Value: "http://store"}) {
					names = append(names, c.Name)
				}
			}
		}
		if !slices.Equal(names, []string{"backup", "metrics", "restore"}) {
			t.Errorf("%s reaches only %q", value, names)
		}
	}
}

func checkMounts(t *testing.T, pod corev1.PodSpec, c corev1.Container) {
	if !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == "/tmp" && !m.ReadOnly }) {
		t.Errorf("the container %s has no /tmp, which a restore needs", c.Name)
	}
	volumes := map[string]bool{}
	for _, v := range pod.Volumes {
		volumes[v.Name] = true
	}
	for _, m := range c.VolumeMounts {
		if !volumes[m.Name] {
			t.Errorf("the container %s mounts %s, which its pod lacks", c.Name, m.Name)
		}
	}
}

// backupUnits checks the units that run backups, on a machine on which the package is new.
func backupUnits(m *machine) {
	m.says("systemctl is-enabled skein-backup.timer skein-backup-follow skein-backup-metrics | grep -c disabled", "3")
	m.says("stat -c '%U %a' /etc/default/skein-backup /var/backups/skein", "root 600\nskein 700")
	m.says("systemctl enable --now skein-backup.timer 2>&1 && systemctl list-timers --no-pager", "skein-backup.service")
	m.says("systemctl start skein-backup && skein backup verify /var/backups/skein", "is intact")
	m.says("systemctl start skein-backup-follow skein-backup-metrics && echo started", "started")
	m.says(`timeout 60 sh -c 'until skein backup metrics /var/backups/skein | grep -x "skein_backup_max_age_seconds 60"; do sleep 0.2; done'`, "60")
	m.says(`bash -c 'exec 3<>/dev/tcp/127.0.0.1/9122; printf "GET /metrics HTTP/1.0\r\n\r\n" >&3; cat <&3'`, "skein_backup_readable 1")
	m.says("systemctl disable --now skein-backup.timer skein-backup-follow skein-backup-metrics 2>&1; systemctl is-active skein-backup-follow || true", "inactive")
}
