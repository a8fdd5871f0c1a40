package health

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
)

// These keys are read by parseURLAndTLS.
var (
	caFileKey = schema.Key{Name: "ca_file", Type: schema.AbsolutePath, DefaultDoc: "the CAs that the system trusts",
		Example: `"/etc/had/app-ca.pem"`,
		Doc:     "Absolute path of the only CA certificate or server certificate to trust for an https URL."}
	serverNameKey = schema.Key{Name: "server_name", Type: schema.String, DefaultDoc: "the `Host` header, or else the host of the URL",
		Example: `"app.example"`,
		Doc:     "Host name that the certificate of an https URL must match."}
	verifyCertificateKey = schema.Key{Name: "verify_certificate", Type: schema.Boolean, Default: true, Example: `false`,
		Doc: "Whether the server certificate must be trusted and match the host name. Its expiry is reported in either case."}
	certFileKey = schema.Key{Name: "cert_file", Type: schema.AbsolutePath, Example: `"/etc/had/probe.crt"`,
		Doc: "Absolute path of a client certificate in PEM format, for a server that requires one."}
	keyFileKey = schema.Key{Name: "key_file", Type: schema.AbsolutePath, DefaultDoc: "`cert_file`", Example: `"/etc/had/probe.key"`,
		Doc: "Absolute path of the unencrypted private key of the client certificate, in PEM format."}
)

// parseHTTP reads the keys of a probe of type http.
func parseHTTP(t *schema.Table, s *Spec, _ string) {
	s.FollowRedirects = t.Bool("follow_redirects", false)
	parseURLAndTLS(t, s, "http://127.0.0.1:8080/health")
	s.Status = parseStatus(t)
	s.Body = t.Str("body", "")
	if reason := validatePattern(s.Body); reason != "" {
		t.Errorf("body", patternHint, "%s", reason)
	}
	s.Header = t.StringMap("header", validateHeader)
	s.WantHeader = t.StringMap("expect_header", func(name, value string) (string, string) {
		if reason, hint := validateHeader(name, ""); reason != "" {
			return reason, hint
		}
		return validatePattern(value), patternHint
	})
	s.MaxLatency = parseMaxLatency(t, s.Timeout)
}

// parseURLAndTLS reads the key url and the TLS keys. Error messages suggest the example URL.
func parseURLAndTLS(t *schema.Table, s *Spec, example string) {
	secure := false
	hint := "use a URL such as \"" + example + "\""
	if raw, ok := t.RequiredStr("url", hint); ok {
		s.URL = raw
		secure = checkURL(t, *s, hint)
	}
	s.CAFile = t.AbsolutePath("ca_file")
	s.ServerName = t.Str("server_name", "")
	s.SkipVerify = !t.Bool("verify_certificate", true)
	s.CertFile, s.KeyFile = t.AbsolutePath("cert_file"), t.AbsolutePath("key_file")
	if t.Has("key_file") && !t.Has("cert_file") {
		t.Errorf("key_file", "set cert_file, or remove the key", "is only valid together with cert_file")
	}
	for _, key := range []string{"ca_file", "server_name", "verify_certificate", "cert_file"} {
		if t.Has(key) && s.URL != "" && !secure && !s.FollowRedirects {
			t.Errorf(key, "use an https URL, or remove the key", "is only valid with an https URL, but the URL is %s",
				redactURL(s.URL))
		}
	}
}

// checkURL records the errors of s.URL in t and reports whether the scheme is https.
func checkURL(t *schema.Table, s Spec, hint string) (secure bool) {
	raw := s.URL
	u, err := url.Parse(s.ForNode("127.0.0.1").URL)
	switch {
	case err != nil && urlLoginPattern.MatchString(raw):
		t.Errorf("url", "percent-encode special characters in the password, for example `/` as %2F and `%` as %25",
			"%s is not a valid URL", redactURL(raw))
		return false
	case err != nil:
		t.Errorf("url", hint, "%s is not a valid URL", redactURL(raw))
		return false
	case u.Scheme != "http" && u.Scheme != "https":
		t.Errorf("url", hint, "%s does not start with http:// or https://", redactURL(raw))
	case u.Hostname() == "":
		t.Errorf("url", hint, "%s has no host name", redactURL(raw))
	case strings.ContainsFunc(u.Hostname(), func(r rune) bool { return r > unicode.MaxASCII }):
		t.Errorf("url", "use the Punycode form of the name (xn--...)", "the host name in %s contains non-ASCII "+
			"characters", redactURL(raw))
	case u.Port() != "":
		if port, err := strconv.Atoi(u.Port()); err != nil || port < 1 || port > 65535 {
			t.Errorf("url", "use a port from 1 to 65535", "port %s is out of range", u.Port())
		}
	}
	return u.Scheme == "https"
}

// redactURL formats a URL for a message, without its password. url.Redacted cannot be used, because the URL
// may be invalid.
func redactURL(raw string) string {
	return schema.FormatValue(secret.Redact(urlLoginPattern.ReplaceAllString(raw, "${1}(hidden)@")))
}

var urlLoginPattern = regexp.MustCompile(`^((?:\w+://)?[^:/@]*:).*@`)

// parseStatus reads the accepted HTTP status codes. It returns nil if the key is missing.
func parseStatus(t *schema.Table) []int {
	const hint = "use an array such as [200, 302]"
	v := t.Value("status")
	if v == nil {
		return nil
	}
	array, ok := v.([]any)
	if !ok {
		t.Errorf("status", hint, "%s is not an array of numbers", schema.FormatValue(v))
		return nil
	}
	if len(array) == 0 {
		t.Errorf("status", "remove the key to accept status codes 200 to 399", "the array is empty")
	}
	var all []int
	for i, v := range array {
		line := t.ElementLine("status", i)
		n, ok := v.(int64)
		switch {
		case !ok:
			t.ErrorfAt(line, "status", hint, "%s is not a whole number", schema.FormatValue(v))
		case n < 100 || n > 599:
			t.ErrorfAt(line, "status", "use a status code from 100 to 599", "%d is not an HTTP status code", n)
		default:
			all = append(all, int(n))
		}
	}
	return all
}

const patternHint = "the syntax is described at https://pkg.go.dev/regexp/syntax"

// validatePattern returns why pattern is not a regular expression, or "" if it is one.
func validatePattern(pattern string) string {
	if _, err := regexp.Compile(pattern); err != nil {
		return err.Error()
	}
	return ""
}

// headerPattern matches a field name as defined in RFC 9110, section 5.1.
var headerPattern = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")

// validateHeader returns a reason and a hint if the header cannot be sent, and empty strings otherwise.
func validateHeader(name, value string) (reason, hint string) {
	if !headerPattern.MatchString(name) {
		return "not a valid header name", "use letters, digits and hyphens"
	}
	for _, r := range value {
		isControl := r < 0x20 || r == 0x7f
		if isControl && r != '\t' {
			return "the value contains a control character", "remove the control character"
		}
	}
	if strings.EqualFold(name, "Host") && strings.ContainsAny(value, " \t/") { // net/http would send an empty Host.
		return "not a valid host name", "use a host name, optionally followed by :port"
	}
	return "", ""
}
