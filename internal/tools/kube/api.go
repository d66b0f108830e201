package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"
)

// accountDir is where Kubernetes mounts the credentials of a pod's service account.
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount/"

// API groups, as the beginning of a path.
const (
	core = "/api/v1"
	apps = "/apis/apps/v1"
)

// errConflict says that an object already exists, or has changed since it was read.
var errConflict = errors.New("conflict")

var errForbidden = errors.New("403 Forbidden")

var errNotNow = errors.New("a disruption budget or a rate limit does not allow that now")

// api is the Kubernetes API, within the namespace of this pod.
type api struct {
	server, namespace string
	tokenFile         string
	client            http.Client
}

func connect() (*api, error) {
	host := os.Getenv("KUBERNETES_SERVICE_HOST")
	if host == "" {
		return nil, errors.New("this command runs only in a pod: KUBERNETES_SERVICE_HOST is not set")
	}
	namespace, err := os.ReadFile(accountDir + "namespace")
	ca, caErr := os.ReadFile(accountDir + "ca.crt")
	if err := errors.Join(err, caErr); err != nil {
		return nil, fmt.Errorf("the pod has no service account: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, errors.New(accountDir + "ca.crt has no certificate")
	}
	return &api{
		server: "https://" + net.JoinHostPort(host, os.Getenv("KUBERNETES_SERVICE_PORT")), namespace: string(namespace), tokenFile: accountDir + "token",
		client: http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
	}, nil
}

// call sends in as JSON and decodes the reply into out. Either may be nil.
func (a *api) call(ctx context.Context, method, group, resource string, in, out any) error {
	token, err := os.ReadFile(a.tokenFile) // Kubernetes renews it
	if err != nil {
		return err
	}
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, a.server+group+"/namespaces/"+a.namespace+"/"+resource, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+string(token))
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	reply, err := a.client.Do(req)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	switch {
	case reply.StatusCode == http.StatusConflict:
		return fmt.Errorf("%s %s: %w", method, resource, errConflict)
	case reply.StatusCode == http.StatusTooManyRequests:
		return fmt.Errorf("%s %s: %w", method, resource, errNotNow)
	case reply.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message, Reason string }
		json.NewDecoder(reply.Body).Decode(&status) // the message is optional
		if reply.StatusCode == http.StatusForbidden && status.Reason == "Forbidden" {
			return fmt.Errorf("%s %s: %w: %s", method, resource, errForbidden, status.Message)
		}
		return fmt.Errorf("%s %s: %s: %s", method, resource, reply.Status, status.Message)
	case out == nil:
		return nil
	}
	return json.NewDecoder(reply.Body).Decode(out)
}
