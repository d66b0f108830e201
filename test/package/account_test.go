package main

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Where pods find the API server. The name is in its certificate.
const apiHost, apiIP, apiPort = "kubernetes.default.svc", "10.78.255.1", "443"

// forwardAPI makes the test's API server reachable from the pods' network.
func (k *kubelet) forwardAPI(t *testing.T) {
	run(t, "ip", "-n", k.lan, "addr", "add", apiIP+"/16", "dev", "lan")
	k.names[apiHost] = apiIP
	ns, err := os.Open("/run/netns/" + k.lan)
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	var l net.Listener
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // for good, so the thread is not used again
		if err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err == nil {
			l, err = net.Listen("tcp", apiIP+":"+apiPort)
		}
	}()
	if <-done; err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", k.api.addr); err == nil {
					defer out.Close()
					go io.Copy(in, out)
					io.Copy(out, in)
				}
			}()
		}
	}()
}

// account returns the engine's arguments that give a pod its service account.
func (k *kubelet) account(p *corev1.Pod) ([]string, error) {
	if !*p.Spec.AutomountServiceAccountToken {
		return nil, nil
	}
	token, err := k.api.CoreV1().ServiceAccounts(namespace).CreateToken(k.ctx, p.Spec.ServiceAccountName, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	if err != nil {
		return nil, errors.New(err.Error())
	}
	dir := filepath.Join(k.dir, string(p.UID), "account")
	ca, err := os.ReadFile(k.api.caFile)
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for name, text := range map[string]string{"token": token.Status.Token, "namespace": namespace, "ca.crt": string(ca)} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return []string{"--volume", dir + ":/var/run/secrets/kubernetes.io/serviceaccount:ro",
		"--env", "KUBERNETES_SERVICE_HOST=" + apiHost, "--env", "KUBERNETES_SERVICE_PORT=" + apiPort}, err
}
