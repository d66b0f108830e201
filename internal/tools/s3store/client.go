package s3store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"
)

const (
	// The pauses between the attempts of one request add up to about 30 s.
	attempts   = 15
	firstPause = 50 * time.Millisecond // doubles six times

	stallTime = 30 * time.Second // without a byte in either direction
)

func newClient(endpoint string) (*s3.Client, error) {
	cfg, err := config.LoadDefaultConfig(context.Background(), config.WithDefaultRegion("us-east-1"), config.WithLogger(logging.Nop{}),
		config.WithHTTPClient(awshttp.NewBuildableClient()))
	if err != nil {
		return nil, fmt.Errorf("read the AWS settings: %v", err)
	}
	var reached atomic.Bool
	c := s3.NewFromConfig(cfg, func(o *s3.Options) {
		if endpoint != "" {
			o.BaseEndpoint = &endpoint
		}
		o.UsePathStyle = o.BaseEndpoint != nil
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired // see contentMD5
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired // the manifest has a SHA-256
		o.Credentials = namedCredentials{o.Credentials}
		o.Retryer = newRetryer(&reached)
		if base, ok := o.HTTPClient.(*awshttp.BuildableClient); ok {
			o.HTTPClient = base.WithTransportOptions(func(t *http.Transport) {
				t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					reached.Store(true)
					return stallConn{conn}, nil
				}
			}).Freeze()
		}
	})
	if endpoint := c.Options().BaseEndpoint; endpoint != nil {
		if u, err := url.Parse(*endpoint); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return nil, errors.New("the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
		}
	}
	return c, nil
}

// newRetryer rides out a short outage. A server that has never been reached is probably a typing
// error, so it gets only a few attempts.
func newRetryer(reached *atomic.Bool) aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts, o.RateLimiter = attempts, ratelimit.None
		o.Retryables = append(o.Retryables,
			retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}},
			retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}})
		o.Backoff = retry.BackoffDelayerFunc(func(attempt int, err error) (time.Duration, error) {
			if attempt > 4 && !reached.Load() {
				return 0, err
			}
			return firstPause << min(attempt, 6), nil
		})
	})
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

// namedCredentials says what to do if there are no credentials. The SDK only names the last place where it looked.
type namedCredentials struct{ aws.CredentialsProvider }

type credentialsError struct{ cause error }

func (e credentialsError) Error() string {
	return fmt.Sprintf("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the machine a role (%v)", e.cause)
}

func (n namedCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	c, err := n.CredentialsProvider.Retrieve(ctx)
	if err != nil {
		return c, credentialsError{err}
	}
	return c, nil
}

// refusal is an error reply of an S3 server. It has no request ID, so repeated warnings are recognized.
type refusal struct {
	status                int
	code, message, region string
}

// explain turns an error of the SDK into one that package archive understands.
func explain(err error) error {
	if missing, ok := errors.AsType[credentialsError](err); ok {
		return missing
	}
	res, isResponse := errors.AsType[*awshttp.ResponseError](err)
	api, isAPI := errors.AsType[smithy.APIError](err)
	if !isResponse || !isAPI {
		return err
	}
	return &refusal{res.HTTPStatusCode(), api.ErrorCode(), api.ErrorMessage(), res.Response.Header.Get("X-Amz-Bucket-Region")}
}

func (r *refusal) Error() string {
	text := strings.TrimRight(fmt.Sprintf("the S3 server replied %d %s: %s", r.status, r.code, r.message), ":. ")
	if r.region != "" && r.status < http.StatusUnauthorized {
		text += "; set AWS_REGION=" + r.region
	}
	return text
}

func (r *refusal) Is(target error) bool {
	switch target {
	case fs.ErrNotExist:
		return r.status == http.StatusNotFound && r.code != "NoSuchBucket"
	case fs.ErrExist:
		return r.status == http.StatusPreconditionFailed
	case errors.ErrUnsupported:
		return r.status == http.StatusNotImplemented || r.code == "NotImplemented"
	case syscall.ENOSPC:
		return r.status == http.StatusInsufficientStorage || strings.HasSuffix(r.code, "QuotaExceeded")
	}
	return false
}
