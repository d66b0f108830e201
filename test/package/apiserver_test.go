package main

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const namespace = "prod"

// controlPlane is a real etcd, API server and controller manager on loopback. It has no scheduler
// and no kubelet: kubelet_test.go stands in for them.
type controlPlane struct {
	*kubernetes.Clientset
	kubeconfig   string
	addr, caFile string // of the API server
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	need(t, "etcd", "kube-apiserver", "kube-controller-manager")
	dir, token := t.TempDir(), rand.Text()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	clients, peers, api := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	daemon(t, dir, "etcd", "--data-dir", dir+"/etcd-data", "--unsafe-no-fsync", "--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
	cert, key := certificate(t)
	daemon(t, dir, "kube-apiserver", "--etcd-servers", clients, "--bind-address", "127.0.0.1", "--secure-port", api, "--cert-dir", dir,
		"--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "10.79.0.0/24",
		"--token-auth-file", write("tokens", token+",admin,admin,system:masters\n"), "--authorization-mode", "RBAC",
		"--service-account-issuer", "https://kubernetes.default.svc", "--service-account-key-file", write("sa.crt", cert),
		"--service-account-signing-key-file", write("sa.key", key), "--disable-admission-plugins", "ServiceAccount,StorageObjectInUseProtection")
	c := &controlPlane{addr: "127.0.0.1:" + api, caFile: dir + "/apiserver.crt", kubeconfig: write("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", insecure-skip-tls-verify: true}}],
users: [{name: test, user: {token: %q}}], contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]}`, api, token, namespace))}
	config, err := clientcmd.BuildConfigFromFlags("", c.kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.QPS, config.Burst, config.WarningHandler = 200, 200, rest.NoWarnings{}
	c.Clientset = kubernetes.NewForConfigOrDie(config)
	// The label makes the API server refuse pods that the strictest Pod Security Standard forbids.
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace, Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}}}
	eventually(t, "the API server", func() error {
		// The controller manager exits if it has to wait ten seconds for this.
		if err := c.Discovery().RESTClient().Get().AbsPath("/healthz").Do(t.Context()).Error(); err != nil {
			return err
		}
		_, err := c.CoreV1().Namespaces().Create(t.Context(), ns, metav1.CreateOptions{})
		return err
	})
	daemon(t, dir, "kube-controller-manager", "--kubeconfig", c.kubeconfig, "--leader-elect=false", "--secure-port", "0",
		"--controllers", "statefulset,deployment,replicaset,job,garbagecollector,endpoint,disruption")
	return c
}

// daemon runs a program until the test ends.
func daemon(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	path := filepath.Join(dir, name+".log")
	log, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if text, _ := os.ReadFile(path); t.Failed() {
			t.Logf("%s:\n%s", name, text[max(len(text)-600, 0):])
		}
	})
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// patience is how long any step in Kubernetes may take.
const patience = 4 * time.Minute

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(300 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}
