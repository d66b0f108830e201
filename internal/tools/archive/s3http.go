package archive

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"time"
)

const (
	attempts    = 5
	firstPause  = 100 * time.Millisecond // doubles after each attempt
	stallTime   = 30 * time.Second       // without a byte in either direction
	cleanupTime = 10 * time.Second
)

func newTransport() (http.RoundTripper, error) {
	var roots *x509.CertPool // nil: those of the system
	if file := os.Getenv("AWS_CA_BUNDLE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s has no certificate", file)
		}
	}
	return &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		Proxy:               http.ProxyFromEnvironment,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 8,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{conn}, nil
		},
	}, nil
}

// stallConn fails when nothing is sent or received for stallTime. A limit on the whole request
// would have to depend on the size of the object.
type stallConn struct{ net.Conn }

func (c stallConn) Read(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(stallTime))
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	c.SetDeadline(time.Now().Add(stallTime))
	return c.Conn.Write(p)
}

// retrier repeats requests that fail in the network or meet a busy server. It turns every reply
// other than success into an error, so redirects are not followed.
type retrier struct {
	ctx  context.Context
	next http.RoundTripper
}

func (t retrier) RoundTrip(req *http.Request) (*http.Response, error) {
	for n := 1; ; n++ {
		try := req.Clone(t.ctx)
		if req.GetBody != nil {
			try.Body, _ = req.GetBody() // the bodies are in memory
		}
		res, err := t.next.RoundTrip(try)
		if err == nil {
			if res.StatusCode/100 == 2 {
				return res, nil
			}
			refusal := readRefusal(res)
			if err = refusal; res.StatusCode < 500 && res.StatusCode != http.StatusTooManyRequests && refusal.Code != "RequestTimeout" {
				return nil, err
			}
		}
		if n == attempts {
			return nil, err
		}
		select {
		case <-t.ctx.Done():
			return nil, t.ctx.Err()
		case <-time.After(firstPause << (n - 1)):
		}
	}
}

// refusal is an error reply of an S3 server.
type refusal struct {
	status        int
	region        string
	Code, Message string
}

func readRefusal(res *http.Response) *refusal {
	defer res.Body.Close()
	r := &refusal{status: res.StatusCode, region: res.Header.Get("X-Amz-Bucket-Region")}
	var nested struct{ Error *refusal } // as STS writes it
	body, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10))
	nested.Error = r
	xml.Unmarshal(body, r) // the status is all there is if the body is not XML
	xml.Unmarshal(body, &nested)
	return r
}

func (r *refusal) Error() string {
	text := fmt.Sprintf("%d %s", r.status, http.StatusText(r.status))
	if r.Code != "" {
		text += ": " + r.Code + ": " + r.Message
	}
	if r.region != "" && r.status < http.StatusUnauthorized {
		text += "; set AWS_REGION=" + r.region
	}
	return text
}

func (r *refusal) Is(target error) bool {
	return target == fs.ErrNotExist && r.status == http.StatusNotFound && r.Code != "NoSuchBucket"
}
