package witnessstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"hacluster/internal/base/secret"
)

// object keeps the value in an Azure blob or an S3 object. The version is the entity tag, and the
// compare-and-swap is a conditional PUT (RFC 9110, section 13.1).
type object struct {
	location Location
	url      *url.URL // of the object, without credentials
}

func openObject(location Location, key string) (backend, error) {
	// These errors do not quote the URL, because it may contain a secret by mistake.
	base, err := url.Parse(location.URL)
	switch {
	case err != nil, base.Hostname() == "", base.Scheme != "https" && base.Scheme != "http":
		return nil, errors.New("the URL of a witness store must have the form https://HOST/CONTAINER or https://HOST/BUCKET")
	case base.User != nil, base.RawQuery != "", base.Fragment != "":
		return nil, errors.New("the URL of a witness store must not contain credentials or a query, because it is " +
			"displayed. Put the SAS token or the access key into the credentials file")
	}
	if base.Path == "" {
		base.Path = "/"
	}
	return &object{location: location, url: base.JoinPath(key)}, nil
}

func (o *object) Read(ctx context.Context) ([]byte, Version, error) {
	r, err := o.send(ctx, http.MethodGet, http.Header{"Cache-Control": {"no-cache"}}, nil)
	switch {
	case err != nil:
		return nil, "", err
	case r.status == http.StatusNotFound:
		return nil, "", fmt.Errorf("%w: %w", ErrNotFound, r.statusError())
	case r.status != http.StatusOK:
		return nil, "", r.statusError()
	case r.version == "":
		return nil, "", errNoETag
	}
	return r.body, r.version, nil
}

func (o *object) Swap(ctx context.Context, old Version, value []byte) (Version, error) {
	if len(value) > MaxValueSize {
		return "", errTooLarge
	}
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	if old == "" {
		header.Set("If-None-Match", "*")
	} else {
		header.Set("If-Match", string(old))
	}
	r, err := o.send(ctx, http.MethodPut, header, bytes.Clone(value))
	switch {
	case err != nil:
		return "", err
	case r.status == http.StatusPreconditionFailed, r.status == http.StatusConflict:
		// Azure responds with 409 if the blob exists, and S3 if another conditional write is in progress.
		return "", fmt.Errorf("%w: %w", ErrConflict, r.statusError())
	case r.status == http.StatusNotFound:
		return "", fmt.Errorf("%w: %w", ErrNotFound, r.statusError())
	case r.status != http.StatusOK && r.status != http.StatusCreated:
		return "", r.statusError()
	case r.version == "":
		return "", errNoETag
	}
	return r.version, nil
}

func (o *object) delete(ctx context.Context) error {
	r, err := o.send(ctx, http.MethodDelete, http.Header{}, nil)
	if err != nil {
		return err
	}
	if r.status >= http.StatusMultipleChoices && r.status != http.StatusNotFound {
		return r.statusError()
	}
	return nil
}

var errNoETag = errors.New("the response has no ETag header, so the server is neither Azure Blob Storage nor compatible with S3")

// response is the part of an HTTP response that the store uses.
type response struct {
	status  int
	version Version
	body    []byte
}

// errorCodePattern finds the error code in the XML of Azure and S3. The rest of the XML is never shown, because
// it can repeat the signature and the access key.
var errorCodePattern = regexp.MustCompile(`<Code>([A-Za-z]{1,64})</Code>`)

func (r response) statusError() error {
	if match := errorCodePattern.FindSubmatch(r.body); match != nil {
		return fmt.Errorf("the server responded with HTTP status %d (%s)", r.status, match[1])
	}
	return fmt.Errorf("the server responded with HTTP status %d", r.status)
}

// send makes one request on a new connection. Package net/http repeats requests only on reused connections,
// and an idle connection may have died in the very failure for which the store is needed. Redirects are not
// followed. The credentials and CAs are read each time, so that they can be replaced without a restart.
func (o *object) send(ctx context.Context, method string, header http.Header, body []byte) (response, error) {
	request, err := http.NewRequestWithContext(ctx, method, o.url.String(), bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	request.Header = header
	if err := authorize(request, body, o.location); err != nil {
		return response{}, err
	}
	tlsConfig, err := secret.ClientTLSConfig(ctx, o.location.CAFile, o.url.Hostname())
	if err != nil {
		return response{}, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: tlsConfig,
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: MaxValueSize}
	defer transport.CloseIdleConnections() // This also cancels a connection attempt that is still in progress.

	// Unlike http.Client, RoundTrip does not add the URL, and with it the SAS token, to its errors.
	received, err := transport.RoundTrip(request)
	if err != nil {
		return response{}, fmt.Errorf("sending a request to %s: %w", o.url.Host, hideToken(err, request))
	}
	defer received.Body.Close()
	content, err := readValue(received.Body)
	if err != nil {
		return response{}, fmt.Errorf("reading the response of %s: %w", o.url.Host, hideToken(err, request))
	}
	return response{status: received.StatusCode, version: Version(received.Header.Get("ETag")), body: content}, nil
}

// hideToken replaces an error that quotes the SAS token, which happens if a server echoes the request.
func hideToken(err error, request *http.Request) error {
	if request.URL.RawQuery != "" && strings.Contains(err.Error(), "sig=") {
		return errors.New("the response is not valid HTTP")
	}
	return err
}
