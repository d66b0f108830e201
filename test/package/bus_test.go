package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	helmengine "helm.sh/helm/v3/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

// installed holds the objects of a release for the chart's lookups, in place of an API server.
type installed struct {
	objects []unstructured.Unstructured
	stalled bool // pods are not replaced
}

// ofKind is the part of a client that Helm's lookup uses.
type ofKind struct {
	dynamic.NamespaceableResourceInterface
	objects []unstructured.Unstructured
}

func (in *installed) GetClientFor(_, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	var c ofKind
	for _, o := range in.objects {
		if o.GetKind() == kind {
			c.objects = append(c.objects, o)
		}
	}
	return c, true, nil
}

func (c ofKind) Namespace(string) dynamic.ResourceInterface { return c }

func (c ofKind) List(context.Context, metav1.ListOptions) (*unstructured.UnstructuredList, error) {
	return &unstructured.UnstructuredList{Items: c.objects}, nil
}

func (c ofKind) Get(_ context.Context, name string, _ metav1.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	for _, o := range c.objects {
		if o.GetName() == name {
			return &o, nil
		}
	}
	return nil, apierrors.NewNotFound(schema.GroupResource{}, name)
}

// upgrade renders the chart, keeps its objects, and returns the nodes' flags about bus secrets, with the
// names of the Secrets in place of their values.
func (in *installed) upgrade(t *testing.T, values string) (flags string, err error) {
	t.Helper()
	ch, err := loader.Load(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	vals, err := chartutil.ReadValues([]byte("{image: x, " + values + "}"))
	if err == nil {
		vals, err = chartutil.ToRenderValues(ch, vals, chartutil.ReleaseOptions{Name: "shop", Namespace: "prod"}, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	files, err := helmengine.RenderWithClientProvider(ch, vals, in)
	if err != nil {
		return "", err
	}
	in.objects = nil
	for name, text := range files {
		for doc := range strings.SplitSeq(text, "\n---\n") {
			var o unstructured.Unstructured
			if !strings.HasSuffix(name, ".yaml") {
				continue
			}
			if err := yaml.Unmarshal([]byte(doc), &o.Object); err != nil {
				t.Fatalf("%v in\n%s", err, doc)
			}
			if o.GetKind() == "StatefulSet" {
				flags = secretFlags(t, doc)
				if !in.stalled {
					o.Object["status"] = map[string]any{"updatedReplicas": 2}
				}
			}
			in.objects = append(in.objects, o)
		}
	}
	return flags, nil
}

func secretFlags(t *testing.T, doc string) string {
	var set appsv1.StatefulSet
	if err := yaml.UnmarshalStrict([]byte(doc), &set); err != nil {
		t.Fatal(err)
	}
	c := set.Spec.Template.Spec.Containers[0]
	_, flags, _ := strings.Cut(strings.Join(c.Command, " "), `"$(POD_ZONE)"`)
	flags, _, _ = strings.Cut(flags, "--from-env requirepass")
	for _, v := range c.Env {
		if ref := v.ValueFrom.SecretKeyRef; ref != nil {
			flags = strings.ReplaceAll(flags+" ", " "+v.Name+" ", " "+ref.Name+" ")
		}
	}
	return strings.TrimSpace(strings.ReplaceAll(flags, "from-env ", ""))
}

// find returns a field of the object with a kind and a name, or "".
func (in *installed) find(kind, name string, field ...string) (value string) {
	for _, o := range in.objects {
		if o.GetKind() == kind && o.GetName() == name {
			value, _, _ = unstructured.NestedString(o.Object, field...)
		}
	}
	return value
}

func (in *installed) generatedSecret() string {
	return in.find("Secret", "shop-skein-bus", "data", "secret")
}

// configures reports whether the nodes' skein.conf has a line.
func (in *installed) configures(line string) bool {
	return slices.Contains(strings.Split(in.find("ConfigMap", "shop-skein", "data", "skein.conf"), "\n"), line)
}

// Kubernetes replaces the pods only where the values ask for that.
func TestChartRoll(t *testing.T) {
	var in installed
	for _, step := range [][2]string{{"shards: 1", "OnDelete"}, {"shards: 3", "OnDelete"}, {"roll: kubernetes", "RollingUpdate"}, {"roll: null", "OnDelete"}} {
		if _, err := in.upgrade(t, step[0]); err != nil {
			t.Fatal(err)
		}
		for _, o := range in.objects {
			if got, _, _ := unstructured.NestedString(o.Object, "spec", "updateStrategy", "type"); o.GetKind() == "StatefulSet" && got != step[1] {
				t.Errorf("%s: %s has %q, want %s", step[0], o.GetName(), got, step[1])
			}
		}
	}
}

// A new release has a secret that upgrades keep.
func TestChartKeepsBusSecret(t *testing.T) {
	var in installed
	first := ""
	for range 2 {
		if flags, err := in.upgrade(t, ""); flags != "--cluster-secret shop-skein-bus" {
			t.Fatalf("flags %q, %v", flags, err)
		}
		if first = cmp.Or(first, in.generatedSecret()); len(first) < 64 || in.generatedSecret() != first {
			t.Fatalf("the secret is %q after %q", in.generatedSecret(), first)
		}
	}
}

// A release without a secret gets one, and then another, only in steps whose pods can talk to each other.
func TestChartChangesBusSecret(t *testing.T) {
	var in installed
	if _, err := in.upgrade(t, "bus: {step: none}"); err != nil {
		t.Fatal(err)
	}
	for _, o := range in.objects { // as older charts left it
		o.SetAnnotations(nil)
	}
	const replace = "secret: new, previous: shop-skein-bus, "
	for _, tt := range []struct {
		bus, flags, refusal string
		stalled             bool
	}{
		{bus: "", flags: ""},
		{bus: "step: require", refusal: "could not talk"},
		{bus: "step: prefer", refusal: "could not talk"},
		{bus: "step: accept", flags: "--cluster-secret-also shop-skein-bus", stalled: true},
		{bus: "step: prefer", refusal: "not all pods"},
		{bus: "", flags: "--cluster-secret-also shop-skein-bus"},
		{bus: "step: require", refusal: "could not talk"},
		{bus: "step: prefer", flags: "--cluster-secret shop-skein-bus --cluster-secret-also none"},
		{bus: "step: require", flags: "--cluster-secret shop-skein-bus"},
		{bus: "secret: new", refusal: "could not talk"},
		{bus: "step: none", refusal: "could not talk"},
		{bus: replace + "step: accept", flags: "--cluster-secret shop-skein-bus --cluster-secret-also new"},
		{bus: replace + "step: prefer", flags: "--cluster-secret new --cluster-secret-also shop-skein-bus"},
		{bus: replace + "step: require", flags: "--cluster-secret new"},
	} {
		in.stalled = tt.stalled
		secret := in.generatedSecret()
		flags, err := in.upgrade(t, "bus: {"+tt.bus+"}")
		if flags != tt.flags || (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
			t.Fatalf("%s: flags %q, %v; want %q, %q", tt.bus, flags, err, tt.flags, tt.refusal)
		}
		open := !strings.HasPrefix(flags, "--cluster-secret ") || strings.HasSuffix(flags, " none")
		if err == nil && in.configures("cluster-bus-port-protected-mode no") != open {
			t.Errorf("%s: nodes with a password must start with an open bus, and only then need the setting", tt.bus)
		}
		if in.generatedSecret() != secret {
			t.Fatalf("%s: the generated secret has changed", tt.bus)
		}
	}
}
