package witnessstore

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/secret"
)

// credentials are the content of a credentials file. Their form decides whether the store is Azure or S3.
type credentials struct {
	sasToken  url.Values // nil for S3
	accessKey aws.Credentials
}

var accessKeyPattern = regexp.MustCompile(`^([\w.@+=-]+):([!-~]+)$`)

// parseCredentials accepts a SAS token, a URL with a SAS token, or ACCESS_KEY_ID:SECRET_ACCESS_KEY.
func parseCredentials(line string) (credentials, error) {
	line = strings.TrimSpace(line)
	query := line[strings.Index(line, "?")+1:]
	if token, err := url.ParseQuery(query); err == nil && token.Get("sig") != "" {
		return credentials{sasToken: token}, nil
	}
	match := accessKeyPattern.FindStringSubmatch(line)
	if match == nil || strings.Contains(line, "://") {
		return credentials{}, errors.New("the first line must be a SAS token (sv=...&sig=...) for Azure Blob Storage, " +
			"or ACCESS_KEY_ID:SECRET_ACCESS_KEY for S3")
	}
	return credentials{accessKey: aws.Credentials{AccessKeyID: match[1], SecretAccessKey: match[2]}}, nil
}

// authorize adds the credentials of the location, if it has any, to a request with the given body.
func authorize(request *http.Request, body []byte, location Location) error {
	if location.CredentialsFile == "" {
		return nil
	}
	line, err := fsutil.ReadGuarded(request.Context(), location.CredentialsFile, secret.Read)
	if err != nil {
		return fmt.Errorf("reading the credentials file: %w", err)
	}
	c, err := parseCredentials(line)
	if err != nil {
		return fmt.Errorf("reading the credentials file %s: %w", location.CredentialsFile, err)
	}
	if c.sasToken != nil {
		request.URL.RawQuery = c.sasToken.Encode()
		if request.Method == http.MethodPut {
			request.Header.Set("X-Ms-Blob-Type", "BlockBlob")
		}
		return nil
	}
	sum := sha256.Sum256(body)
	bodyHash := hex.EncodeToString(sum[:])
	request.Header.Set("X-Amz-Content-Sha256", bodyHash)
	// Unlike other AWS services, S3 does not escape the path a second time for the signature.
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	region := cmp.Or(location.Region, regionOfHost(request.URL.Hostname()))
	return signer.SignHTTP(request.Context(), c.accessKey, request, bodyHash, "s3", region, time.Now())
}

var awsHostPattern = regexp.MustCompile(`[.-]([a-z]{2}(?:-[a-z]+)+-\d+)\.amazonaws\.com(?:\.cn)?$`)

// regionOfHost returns the region in the name of an AWS endpoint. Most other S3 servers accept us-east-1.
func regionOfHost(host string) string {
	if match := awsHostPattern.FindStringSubmatch(host); match != nil {
		return match[1]
	}
	return "us-east-1"
}
