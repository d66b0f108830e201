package s3store

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
)

// credentials follows a credentials file that is renewed. The SDK renews the credentials of roles,
// but reads its files only once.
type credentials struct {
	mu       sync.Mutex
	provider aws.CredentialsProvider
	fileKeys aws.Credentials // what the files held when provider was made
}

func (c *credentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := c.current(ctx).Retrieve(ctx)
	if err != nil {
		return keys, credentialsError{err}
	}
	return keys, nil
}

// InvalidateCredentials lets the SDK renew the credentials of a role that a server has rejected as expired.
// The SDK looks for a method of this name.
func (c *credentials) InvalidateCredentials(rejected aws.Credentials) {
	c.mu.Lock()
	cache, ok := c.provider.(*aws.CredentialsCache)
	c.mu.Unlock()
	if ok {
		cache.InvalidateCredentials(rejected)
	}
}

// current keeps the old provider while the files have no keys, as when they are being rewritten.
func (c *credentials) current(ctx context.Context) aws.CredentialsProvider {
	c.mu.Lock()
	defer c.mu.Unlock()
	if keys := readFileKeys(ctx); keys.HasKeys() && keys != c.fileKeys {
		if cfg, err := loadSettings(ctx); err == nil && readFileKeys(ctx) == keys {
			c.provider, c.fileKeys = cfg.Credentials, keys
		}
	}
	return c.provider
}

// readFileKeys returns the keys of the selected profile or of its source_profile, if there are any.
func readFileKeys(ctx context.Context) aws.Credentials {
	env, err := config.NewEnvConfig()
	if err != nil {
		return aws.Credentials{}
	}
	profile, err := config.LoadSharedConfigProfile(ctx, cmp.Or(env.SharedConfigProfile, config.DefaultSharedConfigProfile),
		func(o *config.LoadSharedConfigOptions) {
			o.ConfigFiles = []string{cmp.Or(env.SharedConfigFile, config.DefaultSharedConfigFilename())}
			o.CredentialsFiles = []string{cmp.Or(env.SharedCredentialsFile, config.DefaultSharedCredentialsFilename())}
		})
	if err != nil {
		return aws.Credentials{}
	}
	for profile.Source != nil {
		profile = *profile.Source
	}
	return profile.Credentials
}

// credentialsError says what to do if there are no credentials. The SDK only names the last place where it looked.
type credentialsError struct{ cause error }

func (e credentialsError) Error() string {
	return fmt.Sprintf("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the machine a role (%v)", e.cause)
}
