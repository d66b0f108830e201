package main

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/action"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

const chartDir = repo + "/deploy/chart"

// rendered is what helm template makes of the chart.
type rendered struct {
	sets     []*appsv1.StatefulSet
	jobs     map[string]*batchv1.Job // by hook
	config   string                  // skein.conf
	kinds    map[string]int
	services []*corev1.Service
	manifest string
	notes    string
	pods     []corev1.PodSpec // of Deployments and CronJobs
}

// render is helm template, with values as YAML. Every field has to be one that Kubernetes
// knows. It adds the values that helm template demands, unless they are given.
func render(t *testing.T, values string) (*rendered, error) {
	t.Helper()
	return renderWith(t, values, "{bus: {secret: bus}, password: {none: true}, config: {cluster-safe-writes: 'no'}}")
}

func renderWith(t *testing.T, values, fallback string) (*rendered, error) {
	t.Helper()
	return renderOn(t, "v1.31.0", values, fallback)
}

func renderOn(t *testing.T, kubernetes, values, fallback string) (*rendered, error) {
	t.Helper()
	ch, err := loader.Load(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	vals, err := chartutil.ReadValues([]byte(values))
	if err != nil {
		t.Fatal(err)
	}
	more, err := chartutil.ReadValues([]byte(fallback))
	if err != nil {
		t.Fatal(err)
	}
	vals = chartutil.CoalesceTables(vals, more)
	install := action.NewInstall(new(action.Configuration))
	install.DryRun, install.ClientOnly, install.Replace = true, true, true
	install.ReleaseName, install.Namespace = "shop", "prod"
	if install.KubeVersion, err = chartutil.ParseKubeVersion(kubernetes); err != nil {
		t.Fatal(err)
	}
	rel, err := install.Run(ch, vals)
	if err != nil {
		return nil, err
	}
	r := &rendered{manifest: rel.Manifest, notes: rel.Info.Notes, jobs: map[string]*batchv1.Job{}, kinds: map[string]int{}}
	strict := func(text string, into any) {
		t.Helper()
		if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
	}
	docs := strings.Split(rel.Manifest, "\n---\n")
	for _, h := range rel.Hooks {
		docs = append(docs, h.Manifest)
	}
	for _, doc := range docs {
		var head struct{ Kind string }
		if err := yaml.Unmarshal([]byte(doc), &head); err != nil {
			t.Fatalf("%v in\n%s", err, doc)
		}
		r.kinds[head.Kind]++
		switch head.Kind {
		case "StatefulSet":
			s := new(appsv1.StatefulSet)
			strict(doc, s)
			r.sets = append(r.sets, s)
		case "Deployment":
			d := new(appsv1.Deployment)
			strict(doc, d)
			r.pods = append(r.pods, d.Spec.Template.Spec)
		case "CronJob":
			j := new(batchv1.CronJob)
			strict(doc, j)
			r.pods = append(r.pods, j.Spec.JobTemplate.Spec.Template.Spec)
		case "Job":
			j := new(batchv1.Job)
			strict(doc, j)
			for _, hook := range strings.Split(j.Annotations["helm.sh/hook"], ",") {
				r.jobs[hook] = j
			}
		case "ConfigMap":
			c := new(corev1.ConfigMap)
			strict(doc, c)
			if conf, ok := c.Data["skein.conf"]; ok {
				r.config = conf
			}
		case "Service":
			s := new(corev1.Service)
			strict(doc, s)
			r.services = append(r.services, s)
		case "PodDisruptionBudget":
			strict(doc, new(policyv1.PodDisruptionBudget))
		case "NetworkPolicy":
			strict(doc, new(networkingv1.NetworkPolicy))
		case "Secret":
			strict(doc, new(corev1.Secret))
		case "ServiceAccount":
			strict(doc, new(corev1.ServiceAccount))
		case "Role":
			strict(doc, new(rbacv1.Role))
		case "RoleBinding":
			strict(doc, new(rbacv1.RoleBinding))
		case "ServiceMonitor", "PrometheusRule", "":
		default:
			t.Errorf("a %s: the test does not know its fields", head.Kind)
		}
	}
	return r, nil
}

const allValues = `
image: example/skein:1
shards: 4
replicas: 2
password: {secret: login}
tls: {secret: certs}
metrics: {secret: figures, monitor: true, rules: true, dashboard: true}
storage: {class: fast}
config: {maxmemory-policy: allkeys-lru, hash-max-listpack-entries: 256, io-uring: false, save: "", user: [a on, b on]}
nodeSelector: {disk: ssd}
tolerations: [{key: db, operator: Exists}]
podAnnotations: {a: b}
imagePullSecrets: [{name: pull}]
`

func TestChartLint(t *testing.T) {
	for _, values := range []string{"image: example/skein:1", allValues} {
		vals, err := chartutil.ReadValues([]byte(values))
		if err != nil {
			t.Fatal(err)
		}
		lint := action.NewLint()
		lint.Strict = true
		for _, m := range lint.Run([]string{chartDir}, vals).Messages {
			if !strings.Contains(m.Error(), "icon is recommended") {
				t.Error(m)
			}
		}
	}
}

// What the chart makes of its values.
func TestChartTemplates(t *testing.T) {
	r, err := render(t, allValues)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int{"StatefulSet": 4, "PodDisruptionBudget": 4, "Job": 3, "Deployment": 2, "Secret": 1, "ServiceAccount": 2, "Role": 2, "RoleBinding": 2,
		"ConfigMap": 2, "Service": 2, "NetworkPolicy": 1, "ServiceMonitor": 1, "PrometheusRule": 1}
	if !maps.Equal(r.kinds, want) {
		t.Errorf("kinds %v, want %v", r.kinds, want)
	}
	for _, line := range []string{"port 0", "tls-cluster yes", "maxmemory-policy allkeys-lru", "hash-max-listpack-entries 256", "io-uring no", `save ""`, "user a on", "user b on"} {
		if !slices.Contains(strings.Split(r.config, "\n"), line) {
			t.Errorf("skein.conf lacks %q:\n%s", line, r.config)
		}
	}
	for _, c := range r.sets[0].Spec.Template.Spec.Containers {
		for _, v := range c.Env {
			if v.ValueFrom.SecretKeyRef != nil && v.Name != "METRICS_USER" && strings.Contains(strings.Join(c.Command, " "), "$("+v.Name+")") {
				t.Errorf("%s is on the command line", v.Name)
			}
		}
	}
	if again, err := render(t, allValues); err != nil || !reflect.DeepEqual(again, r) {
		t.Errorf("a second rendering differs; %v", err)
	}
	for _, hook := range []string{"pre-upgrade", "post-install", "post-upgrade", "pre-rollback", "post-rollback"} {
		if r.jobs[hook] == nil {
			t.Errorf("no job %s", hook)
		}
	}
	for values, budgets := range map[string]int{"shards: 1": 1, "shards: 1, replicas: 2": 1, "shards: 2": 1, "shards: 2, replicas: 2": 2} {
		if r, err := render(t, "{image: x, "+values+"}"); err != nil {
			t.Errorf("%s: %v", values, err)
		} else if n := r.kinds["PodDisruptionBudget"]; n != budgets {
			t.Errorf("%s: %d disruption budgets, want %d", values, n, budgets)
		}
	}
	for _, tt := range []struct{ name, values, want string }{
		{"no image", "{}", "image: want the image"},
		{"flags that a later restore would inherit", "{image: x, restore: {flags: [--replace]}}", "restore.flags"},
		{"too few shards", "{image: x, shards: 0}", "shards"},
		{"a secret that cannot be kept", "{image: x, bus: {secret: '', step: require}}", "bus.secret"},
		{"a value that is none", "{image: x, shard: 4}", "shard"},
		{"two lines in a value", `{image: x, config: {save: "1 1\nport 1"}}`, "save"},
		{"how clients show certificates", "{image: x, tls: {clients: maybe}}", "clients"},
	} {
		if _, err := render(t, tt.values); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want an error with %q", tt.name, err, tt.want)
		}
	}
}

// Exactly two data nodes get a witness, which the jobs know, also with the values of an older release.
func TestChartWitness(t *testing.T) {
	for values, want := range map[string]bool{
		"shards: 1": true, "shards: 1, witness: null": true, "shards: 2, replicas: 0": true,
		"shards: 1, replicas: 0": false, "shards: 1, replicas: 2": false, "shards: 2": false, "shards: 3": false,
	} {
		r, err := render(t, "{image: x, bus: {step: none}, "+values+"}")
		if err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		runs := slices.ContainsFunc(r.sets, func(s *appsv1.StatefulSet) bool {
			return slices.Contains(s.Spec.Template.Spec.Containers[0].Command, "--cluster-witness yes")
		})
		for _, s := range r.sets { // Kubernetes would refuse an upgrade that changes this size
			if size := s.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage(); s.Name == "shop-skein-witness" && size.String() != "1Gi" {
				t.Errorf("%s: the witness has a volume of %v", values, size)
			}
		}
		for _, pod := range []corev1.PodSpec{r.pods[0], r.jobs["pre-upgrade"].Spec.Template.Spec, r.jobs["post-upgrade"].Spec.Template.Spec} {
			listed := slices.Contains(pod.Containers[0].Command, "--witness=shop-skein-witness-0.shop-skein-nodes.prod.svc:6379")
			if runs != want || listed != want {
				t.Errorf("%s: a witness runs: %v, is listed: %v; want %v", values, runs, listed, want)
			}
		}
	}
}

// Each node, also the witness, takes its zone from its pod's label, unless the values name one.
func TestChartZones(t *testing.T) {
	for values, want := range map[string]bool{"shards: 1": true, "shards: 3": true, "config: {availability-zone: north}": false} {
		r, err := render(t, "{image: x, bus: {step: none}, "+values+"}")
		if err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		for _, s := range r.sets {
			c := s.Spec.Template.Spec.Containers[0]
			fromLabel := slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool {
				return v.Name == "POD_ZONE" && v.ValueFrom.FieldRef.FieldPath == "metadata.labels['topology.kubernetes.io/zone']"
			})
			if got := fromLabel && slices.Contains(c.Command, `--availability-zone "$(POD_ZONE)"`); got != want {
				t.Errorf("%s: %s takes its zone from the label: %v", values, s.Name, got)
			}
		}
	}
}

func TestChartWarnsOfMissingZones(t *testing.T) {
	for _, tt := range []struct {
		kubernetes, values string
		warns              bool
	}{
		{"v1.34.2-gke.100", "{}", true},
		{"v1.35.0-eks-1a2b3c", "{}", false},
		{"v1.34.2", "{replicas: 0}", false},
		{"v1.34.2", "{config: {availability-zone: a}}", false},
	} {
		r, err := renderOn(t, tt.kubernetes, tt.values, "{image: x, bus: {secret: bus}, password: {none: true}, config: {cluster-safe-writes: 'no'}}")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(r.notes, "topology.kubernetes.io/zone") != tt.warns {
			t.Errorf("%s with %s: want a warning about zones: %v, got\n%s", tt.kubernetes, tt.values, tt.warns, r.notes)
		}
	}
}

// The proxy's Service leads to the port that the data nodes open, with TLS if the release has it.
func TestChartProxy(t *testing.T) {
	for tls, directive := range map[string]string{"{}": "proxy-port 6380", "{secret: certs}": "tls-proxy-port 6380"} {
		r, err := render(t, "{image: x, shards: 1, proxy: {enabled: true}, tls: "+tls+"}")
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(r.services, func(s *corev1.Service) bool { return s.Name == "shop-skein-proxy" })
		if i < 0 || !strings.Contains(r.config, "\n"+directive+"\n") {
			t.Fatalf("want a Service and %q in\n%s", directive, r.manifest)
		}
		port := corev1.ContainerPort{Name: r.services[i].Spec.Ports[0].TargetPort.StrVal, ContainerPort: 6380}
		for _, s := range r.sets {
			if has := slices.Contains(s.Spec.Template.Spec.Containers[0].Ports, port); has == (s.Name == "shop-skein-witness") {
				t.Errorf("the Service leads to %s: %v", s.Name, has)
			}
		}
	}
}

func TestChartGivesMaxDiskItsVolume(t *testing.T) {
	r, err := render(t, "{image: skein, config: {maxdisk: 20gb}, maxdiskVolume: {emptyDir: {sizeLimit: 21Gi}}}")
	if err != nil {
		t.Fatal(err)
	}
	pod := r.sets[0].Spec.Template.Spec
	mounted := slices.ContainsFunc(pod.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool {
		return reflect.DeepEqual(m, corev1.VolumeMount{Name: "values", MountPath: "/values"})
	})
	made := slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == "values" && v.EmptyDir != nil })
	if !mounted || !made || !strings.Contains(r.config, "maxdisk-dir /values\n") {
		t.Errorf("mounted %v, made %v, with:\n%s", mounted, made, r.config)
	}
}

// Helm follows the chart's links, so a release has the files that the tests of alerts and panels check.
func TestChartHasTheRepositorysDashboardAndAlerts(t *testing.T) {
	ch, err := loader.Load(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	loaded := map[string]string{}
	for _, f := range ch.Files {
		loaded[f.Name] = string(f.Data)
	}
	for _, name := range []string{"grafana.json", "alerts.yml"} {
		want, err := os.ReadFile(repo + "/deploy/" + name)
		if err != nil || loaded["files/"+name] != string(want) {
			t.Errorf("the chart's %s is not deploy/%s (%v)", name, name, err)
		}
	}
}
