package config

import (
	"cmp"
	"errors"
	"net"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/manage/notify"
)

var (
	secretPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`) // a valid NAME in {{.Secret.NAME}}
	headerPattern = regexp.MustCompile(`^[A-Za-z0-9-]+$`)
	secretHeader  = regexp.MustCompile(`(?i)^(proxy-)?authorization$`)
	// secretHosts matches services whose webhook URLs are secrets, because the URL alone allows posting.
	secretHosts = regexp.MustCompile(
		`(?i)(^|\.)(slack\.com|office\.com|logic\.azure\.com|powerplatform\.com|discord\.com)$`)
)

const secretFileHint = "store the value on every node in a file that only its owner can read, set " +
	`secrets = { token = "/etc/had/notify/token" }, and use {{.Secret.token}} here`

// parsedReceiver is a [[notify]] with its positions in the file, for error messages.
type parsedReceiver struct {
	table    *schema.Table
	groups   []schema.Elem
	receiver notify.Receiver
}

func parseReceiver(t *schema.Table) *parsedReceiver {
	p := &parsedReceiver{table: t}
	r := &p.receiver
	r.Name = parseName(t, "receiver")
	r.Type = schema.RequiredEnum(t, "type", "use ", notify.Types)
	r.Events = parseEventKinds(t)
	p.groups = t.List("groups", `["web"]`)
	r.Groups = schema.Values(p.groups)
	r.Secrets = t.StringMap("secrets", validateSecretFile)
	r.Timeout = t.Duration("timeout", notify.DefaultTimeout, time.Second)
	if r.Timeout > notify.MaxTimeout {
		t.Errorf("timeout", "use at most "+timefmt.Setting(notify.MaxTimeout), "%s is too long", timefmt.Setting(r.Timeout))
	}
	r.QuorumAlertDelay = t.Duration("quorum_alert_delay", notify.DefaultQuorumAlertDelay, time.Second)
	if r.Type != "" {
		t.RejectKeysOfOtherTypes(schema.TypesByKey(receiverVariants), string(r.Type), "receiver", nil)
	}
	switch r.Type {
	case notify.Webhook:
		r.HTTP = parseWebhook(t, r.Secrets)
	case notify.Command:
		r.Command = t.RequiredCommand("command")
	case notify.Mail:
		r.Mail = parseMail(t, r.Secrets)
	}
	t.RejectUnknownKeys()
	return p
}

// parseEventKinds reads the kinds of events that a receiver is notified of.
func parseEventKinds(t *schema.Table) (out []notify.Kind) {
	if !t.Has("events") {
		return notify.DefaultKinds
	}
	words := schema.Strings(notify.Kinds)
	list := t.List("events", `["failover", "outage"]`)
	for _, e := range list {
		if slices.Contains(words, e.Value) {
			out = append(out, notify.Kind(e.Value))
			continue
		}
		hint := cmp.Or(text.DidYouMean(e.Value, words), "use "+schema.FormatChoices(notify.Kinds))
		t.ErrorfAt(e.Line, "events", hint, "%s is not a valid kind of event", schema.FormatValue(e.Value))
	}
	if t.IsEmptyArray("events") {
		t.Errorf("events", "list at least one kind of event, or remove the key", "the array is empty")
	}
	return out
}

// validateSecretFile validates one entry of a secrets table. It returns empty strings if the entry is valid.
func validateSecretFile(name, path string) (reason, hint string) {
	if !secretPattern.MatchString(name) {
		return schema.FormatValue(name) + " cannot be used as {{.Secret.NAME}}", "use letters, digits and underscores"
	}
	if !schema.IsAbs(path) {
		return schema.FormatValue(path) + " is not an absolute path",
			"use the full path of a file whose first line is the secret"
	}
	return "", ""
}

// parseWebhook reads the templates of a webhook.
func parseWebhook(t *schema.Table, secrets map[string]string) (r notify.WebhookConfig) {
	r.URL, _ = t.RequiredStr("url", `example: "https://example.org/hook"`)
	checkTemplate(t, "url", r.URL, secrets, false)
	checkWebhookURL(t, r.URL)
	r.Header = t.StringMap("header", func(name, value string) (reason, hint string) {
		return validateWebhookHeader(name, value, secrets)
	})
	isJSON := true
	for name, value := range r.Header {
		if strings.EqualFold(name, "Content-Type") {
			isJSON = strings.Contains(value, "json") // A hidden value is checked again once it is restored.
		}
	}
	r.Body = t.Str("body", "")
	checkTemplate(t, "body", r.Body, secrets, isJSON && r.Body != schema.Hidden)
	return r
}

// checkWebhookURL rejects a literal URL that is invalid or contains a secret. It ignores templates and placeholders.
func checkWebhookURL(t *schema.Table, raw string) {
	if raw == "" || raw == schema.Hidden || strings.Contains(raw, "{{") {
		return
	}
	u, err := url.Parse(raw)
	if err != nil || !hasHTTPScheme(u) || u.Host == "" {
		t.Errorf("url", `example: "https://example.org/hook"`, "the value is not an http or https URL")
		return
	}
	_, hasPassword := u.User.Password()
	if hasPassword || secretHosts.MatchString(u.Hostname()) {
		t.Errorf("url", secretFileHint, "the URL contains a secret, but this file is copied to all nodes in clear text")
	}
}

// validateWebhookHeader returns a reason and a hint if a header is invalid or contains a secret in clear text.
func validateWebhookHeader(name, value string, secrets map[string]string) (reason, hint string) {
	if !headerPattern.MatchString(name) {
		return schema.FormatValue(name) + " is not a valid header name", "use letters, digits and hyphens"
	}
	if err := notify.CheckTemplate(value, secrets, false); err != nil {
		return err.Error(), templateHint
	}
	if value == schema.Hidden {
		return "", "" // The leader validates the value after it has restored it.
	}
	isSensitive := secretHeader.MatchString(name) || secret.IsSensitiveName(name)
	if isSensitive && !strings.Contains(value, ".Secret.") {
		return "the header contains a secret, but this file is copied to all nodes in clear text", secretFileHint
	}
	return "", ""
}

const templateHint = "see docs/reference/cluster-toml.md for the fields and functions that templates can use"

func checkTemplate(t *schema.Table, key, text string, secrets map[string]string, isJSON bool) {
	if err := notify.CheckTemplate(text, secrets, isJSON); err != nil {
		t.Errorf(key, templateHint, "%v", err)
	}
}

// parseMail reads the keys of an email receiver.
func parseMail(t *schema.Table, secrets map[string]string) (l notify.MailConfig) {
	l.Server, _ = t.RequiredStr("server", `example: "mail.example.org:587"`)
	if l.Server != "" && !isHostPort(l.Server) {
		t.Errorf("server", `example: "mail.example.org:587"`, "%s is not a host name with a port", schema.FormatValue(l.Server))
	}
	l.Encryption = schema.Enum(t, "encryption", notify.StartTLS, notify.Encryptions)
	l.From, _ = t.RequiredStr("from", `example: "had@example.org"`)
	if err := validateMailAddress(l.From); l.From != "" && err != nil {
		t.Errorf("from", `example: "had@example.org"`, "%v", err)
	}
	to := t.List("to", `["oncall@example.org"]`)
	for _, e := range to {
		if err := validateMailAddress(e.Value); err != nil {
			t.ErrorfAt(e.Line, "to", `example: ["oncall@example.org"]`, "%v", err)
		}
	}
	l.To = schema.Values(to)
	if !t.Has("to") || t.IsEmptyArray("to") {
		t.Errorf("to", `example: ["oncall@example.org"]`, "at least one recipient is required")
	}
	l.Username = t.Str("username", "")
	_, hasPassword := secrets[notify.PasswordSecret]
	switch {
	case l.Username != "" && !hasPassword:
		t.Errorf("username", `add secrets = { password = "/etc/had/notify/mail" }`, "a user name requires a password")
	case l.Username != "" && l.Encryption == notify.Plain:
		t.Errorf("encryption", `use "starttls" or "tls"`, "the password would be sent in clear text")
	}
	return l
}

// isHostPort reports whether s consists of a host and a numeric port other than 0.
func isHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n != 0
}

// validateMailAddress accepts only a bare email address, without a display name.
func validateMailAddress(s string) error {
	if a, err := mail.ParseAddress(s); err != nil || a.Address != s || strings.ContainsAny(s, " \r\n") {
		return errors.New(schema.FormatValue(s) + " is not a valid email address")
	}
	return nil
}

// checkReceivers rejects duplicate receiver names and references to unknown groups.
func checkReceivers(receivers []*parsedReceiver, groups []*parsedGroup) {
	var known []string
	for _, g := range groups {
		known = append(known, g.group.Name)
	}
	names := map[string]bool{}
	for _, p := range receivers {
		checkUniqueName(p.table, "there are two receivers", p.receiver.Name, names)
		for _, e := range p.groups {
			if !slices.Contains(known, e.Value) {
				hint := cmp.Or(text.DidYouMean(e.Value, known), "the groups are: "+strings.Join(known, ", "))
				p.table.ErrorfAt(e.Line, "groups", hint, "group %q does not exist", e.Value)
			}
		}
	}
}

// receiverNames returns the sorted names of the receivers.
func (c Cluster) receiverNames() (out []string) {
	for _, r := range c.Receivers {
		out = append(out, r.Name)
	}
	slices.Sort(out)
	return out
}
