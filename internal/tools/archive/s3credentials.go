package archive

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

type credentials struct {
	AccessKeyID     string `xml:"AccessKeyId"`
	SecretAccessKey string
	SessionToken    string
	Expiration      time.Time
}

// credentialSource finds credentials where the AWS tools do: in the environment, through a web
// identity token, or in the shared credentials file. It never asks an instance metadata service.
type credentialSource struct {
	region    string
	transport http.RoundTripper

	mu      sync.Mutex
	assumed credentials
}

func (s *credentialSource) get(ctx context.Context) (credentials, error) {
	if id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"); id != "" && secret != "" {
		return credentials{AccessKeyID: id, SecretAccessKey: secret, SessionToken: os.Getenv("AWS_SESSION_TOKEN")}, nil
	}
	if file, role := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_ROLE_ARN"); file != "" && role != "" {
		s.mu.Lock()
		defer s.mu.Unlock()
		if time.Until(s.assumed.Expiration) < 10*time.Minute {
			if err := s.assume(ctx, file, role); err != nil {
				return credentials{}, fmt.Errorf("assume the role %s: %w", role, err)
			}
		}
		return s.assumed, nil
	}
	if p := profile("credentials"); p["aws_access_key_id"] != "" { // read each time, so that renewed keys take effect
		return credentials{AccessKeyID: p["aws_access_key_id"], SecretAccessKey: p["aws_secret_access_key"], SessionToken: p["aws_session_token"]}, nil
	}
	return credentials{}, errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE")
}

// assume exchanges a web identity token, such as that of a Kubernetes service account, for credentials.
func (s *credentialSource) assume(ctx context.Context, tokenFile, role string) error {
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		return err
	}
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), "https://sts."+s.region+".amazonaws.com")
	res, err := (&http.Client{Transport: retrier{ctx, s.transport}}).PostForm(endpoint, url.Values{
		"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleArn": {role},
		"RoleSessionName": {cmp.Or(os.Getenv("AWS_ROLE_SESSION_NAME"), "skein-backup")}, "WebIdentityToken": {strings.TrimSpace(string(token))}})
	if err != nil {
		return err
	}
	defer res.Body.Close()
	var reply struct {
		Credentials credentials `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
	}
	if err := xml.NewDecoder(res.Body).Decode(&reply); err != nil {
		return err
	}
	s.assumed = reply.Credentials
	return nil
}

// profile returns the settings of $AWS_PROFILE in the shared file "credentials" or "config".
func profile(file string) map[string]string {
	home, _ := os.UserHomeDir()
	variable := map[string]string{"credentials": "AWS_SHARED_CREDENTIALS_FILE", "config": "AWS_CONFIG_FILE"}[file]
	text, _ := os.ReadFile(cmp.Or(os.Getenv(variable), filepath.Join(cmp.Or(home, "/"), ".aws", file))) // both are optional
	settings, section := map[string]string{}, ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			section = strings.TrimPrefix(strings.Trim(line, "[]"), "profile ")
		} else if name, value, ok := strings.Cut(line, "="); ok && section == cmp.Or(os.Getenv("AWS_PROFILE"), "default") {
			settings[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
	return settings
}
