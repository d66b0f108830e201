package s3store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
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
	"github.com/aws/smithy-go/middleware"

	"github.com/skeindb/skein/internal/base/progress"
	"github.com/skeindb/skein/internal/tools/archive"
)

const (
	// The pauses between the attempts of one request add up to about 30 s.
	attempts   = 15
	firstPause = 50 * time.Millisecond // doubles six times

	stallTime = 30 * time.Second // without a byte in either direction
)

func loadSettings(ctx context.Context) (aws.Config, error) {
	return config.LoadDefaultConfig(ctx, config.WithDefaultRegion("us-east-1"), config.WithLogger(logging.Nop{}),
		config.WithHTTPClient(awshttp.NewBuildableClient()))
}

func newClient(endpoint string, stopping *atomic.Bool) (*s3.Client, error) {
	keys := readFileKeys(context.Background()) // first, so that no renewal is missed
	cfg, err := loadSettings(context.Background())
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
		o.Credentials = &credentials{provider: o.Credentials, fileKeys: keys}
		o.APIOptions = append(o.APIOptions, unsignAcceptEncoding)
		o.Retryer = newRetryer(&reached, stopping)
		if base, ok := o.HTTPClient.(*awshttp.BuildableClient); ok {
			o.HTTPClient = base.WithTransportOptions(func(t *http.Transport) {
				t.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					reached.Store(true)
					return progress.New(conn, stallTime), nil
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

// unsignAcceptEncoding has the SDK set Accept-Encoding after it has signed a request. Google Cloud
// Storage and some proxies rewrite that header, which would invalidate the signature.
func unsignAcceptEncoding(stack *middleware.Stack) error {
	step, err := stack.Finalize.Remove("DisableAcceptEncodingGzip")
	if err != nil {
		return nil // this operation does not set the header
	}
	return stack.Finalize.Add(step, middleware.After)
}

// newRetryer rides out a short outage. A server that has never been reached is probably a typing
// error, so it gets only a few attempts. So do the requests of a program that is stopping, which waits for a silent server only once.
func newRetryer(reached, stopping *atomic.Bool) aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts, o.RateLimiter = attempts, ratelimit.None
		o.Retryables = append(o.Retryables,
			retry.IsErrorRetryableFunc(cutShort),
			retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}},
			retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}})
		o.Backoff = retry.BackoffDelayerFunc(func(attempt int, err error) (time.Duration, error) {
			if attempt > 4 && !reached.Load() {
				return 0, err
			}
			if stopping.Load() && (attempt > 6 || errors.Is(err, os.ErrDeadlineExceeded)) {
				return 0, err
			}
			return firstPause << min(attempt, 6), nil
		})
	})
}

// cutShort lets a request be repeated if its reply has broken off after the header.
func cutShort(err error) aws.Ternary {
	var reply interface{ HTTPStatusCode() int }
	if errors.As(err, new(*smithy.DeserializationError)) && errors.As(err, &reply) && reply.HTTPStatusCode() == http.StatusOK {
		return aws.TrueTernary
	}
	return aws.UnknownTernary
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
	case archive.ErrArchived:
		return r.code == "InvalidObjectState"
	case fs.ErrPermission: // for one object; wrong or expired credentials have other codes
		return slices.Contains([]string{"AccessDenied", "KMS.DisabledException", "KMS.NotFoundException", "KMS.KMSInvalidStateException"}, r.code)
	case fs.ErrExist:
		return r.status == http.StatusPreconditionFailed
	case errors.ErrUnsupported:
		return r.status == http.StatusNotImplemented || r.code == "NotImplemented"
	case syscall.ENOSPC:
		return r.status == http.StatusInsufficientStorage || strings.HasSuffix(r.code, "QuotaExceeded")
	}
	return false
}
