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

	"hacluster/internal/notify"
	"hacluster/internal/schema"
	"hacluster/internal/secret"
	"hacluster/internal/text"
	"hacluster/internal/timefmt"
)

const maxNotifyTimeout = time.Minute

// receiverTypesByKey are the keys that only some types have, each with these types.
func receiverTypesByKey() typesByKey {
	f := typesByKey{}
	f.add(string(notify.Webhook), []string{"url", "header", "body"})
	f.add(string(notify.Command), []string{"command"})
	f.add(string(notify.Mail), []string{"server", "encryption", "from", "to", "username"})
	return f
}

var (
	secretPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`) // {{.Secret.NAME}}
	headerPattern = regexp.MustCompile(`^[A-Za-z0-9-]+$`)
	secretHeader  = regexp.MustCompile(`(?i)^(proxy-)?authorization$`)
	// services whose addresses are secrets: whoever has one can write there
	secretHosts = regexp.MustCompile(
		`(?i)(^|\.)(slack\.com|office\.com|logic\.azure\.com|powerplatform\.com|discord\.com)$`)
)

const secretFileHint = "write the value into a file on every node, for its owner only, and name it by " +
	`secrets = { token = "/etc/had/notify/token" }; here it is {{.Secret.token}}`

// parsedReceiver is a [[notify]] with its position in the file.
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
	if r.Timeout > maxNotifyTimeout {
		t.Errorf("timeout", "use at most "+timefmt.Setting(maxNotifyTimeout), "%s is too long", timefmt.Setting(r.Timeout))
	}
	r.Leaderless = t.Duration("leaderless_after", notify.DefaultLeaderless, time.Second)
	if r.Type != "" {
		t.RejectKeysOfOtherTypes(receiverTypesByKey(), string(r.Type), "receiver", func(string) string { return "" })
	}
	switch r.Type {
	case notify.Webhook:
		r.HTTP = parseWebhook(t, r.Secrets)
	case notify.Command:
		r.Command = schema.RequiredCommand(t, "command")
	case notify.Mail:
		r.Mail = parseMail(t, r.Secrets)
	}
	t.RejectUnknownKeys()
	return p
}

// parseEventKinds reads which news a receiver is told.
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
		t.ErrorfAt(e.Line, "events", hint, "%s is no kind of event", schema.FormatValue(e.Value))
	}
	if t.IsEmptyArray("events") {
		t.Errorf("events", "name some, or remove the key", "the receiver would be told nothing")
	}
	return out
}

func validateSecretFile(name, path string) (reason, hint string) {
	if !secretPattern.MatchString(name) {
		return schema.FormatValue(name) + " cannot be used as {{.Secret.NAME}}", "use letters, digits and _"
	}
	if !schema.IsAbs(path) {
		return schema.FormatValue(path) + " is not an absolute path", "write the whole path of a file whose first line is the secret"
	}
	return "", ""
}

// parseWebhook reads the templates of a webhook.
func parseWebhook(t *schema.Table, secrets map[string]string) (r notify.Request) {
	r.URL, _ = t.RequiredStr("url", `write it like "https://example.org/hook"`)
	checkTemplate(t, "url", r.URL, secrets, false)
	if u, err := url.Parse(r.URL); r.URL != "" && r.URL != schema.Hidden && !strings.Contains(r.URL, "{{") {
		password := false
		if err == nil {
			_, password = u.User.Password()
		}
		switch {
		case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
			t.Errorf("url", `write it like "https://example.org/hook"`, "it is not the address of a web server")
		case password || secretHosts.MatchString(u.Hostname()):
			t.Errorf("url", secretFileHint, "the address is a secret, and this file is shown and copied in clear text")
		}
	}
	r.Header = t.StringMap("header", func(name, value string) (reason, hint string) {
		err := notify.CheckTemplate(value, secrets, false)
		switch {
		case !headerPattern.MatchString(name):
			return schema.FormatValue(name) + " is not the name of a header", "use letters, digits and hyphens"
		case err != nil:
			return err.Error(), templateHint
		case value == schema.Hidden: // see Known.Hidden
		case (secretHeader.MatchString(name) || secret.IsSensitiveName(name)) && !strings.Contains(value, ".Secret."):
			return "this file is shown and copied to all nodes in clear text", secretFileHint
		}
		return "", ""
	})
	isJSON := true
	for name, value := range r.Header { // order-free: one at most
		if strings.EqualFold(name, "Content-Type") {
			isJSON = strings.Contains(value, "json") // a hidden one is checked when it is revealed
		}
	}
	r.Body = t.Str("body", "")
	checkTemplate(t, "body", r.Body, secrets, isJSON)
	return r
}

const templateHint = "see docs/configuration.md for what a template can use"

func checkTemplate(t *schema.Table, key, text string, secrets map[string]string, isJSON bool) {
	if err := notify.CheckTemplate(text, secrets, isJSON); err != nil {
		t.Errorf(key, templateHint, "%v", err)
	}
}

// parseMail reads where mail goes.
func parseMail(t *schema.Table, secrets map[string]string) (l notify.Letter) {
	l.Server, _ = t.RequiredStr("server", `write it like "mail.example.org:587"`)
	host, port, err := net.SplitHostPort(l.Server)
	if n, bad := strconv.ParseUint(port, 10, 16); l.Server != "" && (err != nil || bad != nil || n == 0 || host == "") {
		t.Errorf("server", `write it like "mail.example.org:587"`, "%s has no host with a port", schema.FormatValue(l.Server))
	}
	l.Encryption = schema.Enum(t, "encryption", notify.StartTLS, notify.Encryptions)
	l.From, _ = t.RequiredStr("from", `write it like "had@example.org"`)
	if err := validateMailAddress(l.From); l.From != "" && err != nil {
		t.Errorf("from", `write it like "had@example.org"`, "%v", err)
	}
	to := t.List("to", `["oncall@example.org"]`)
	for _, e := range to {
		if err := validateMailAddress(e.Value); err != nil {
			t.ErrorfAt(e.Line, "to", `write it like ["oncall@example.org"]`, "%v", err)
		}
	}
	if l.To = schema.Values(to); !t.Has("to") || t.IsEmptyArray("to") {
		t.Errorf("to", `write it like ["oncall@example.org"]`, "nobody would get the mail")
	}
	l.Username = t.Str("username", "")
	_, has := secrets[notify.PasswordSecret]
	switch {
	case l.Username != "" && !has:
		t.Errorf("username", `add secrets = { password = "/etc/had/notify/mail" }`, "there is no password for it")
	case l.Username != "" && l.Encryption == notify.Plain:
		t.Errorf("encryption", `use "starttls" or "tls"`, "the password would be sent in clear text")
	}
	return l
}

func validateMailAddress(s string) error {
	if a, err := mail.ParseAddress(s); err != nil || a.Address != s || strings.ContainsAny(s, " \r\n") {
		return errors.New(schema.FormatValue(s) + " is not a mail address")
	}
	return nil
}

// checkReceivers reports receivers with the same name, and groups that do not exist.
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

// receiverNames are the names, which the replicated state needs.
func (c Cluster) receiverNames() (out []string) {
	for _, r := range c.Receivers {
		out = append(out, r.Name)
	}
	slices.Sort(out)
	return out
}

func flattenReceiver(r notify.Receiver) diffObject {
	return diffObject{scope: "notify " + r.Name, summary: " (" + string(r.Type) + ")", properties: []schema.Property{
		{Name: "type", Value: string(r.Type)},
		{Name: "events", Value: schema.FormatList(schema.Strings(r.Events))},
		{Name: "groups", Value: schema.FormatList(r.Groups)},
		{Name: "timeout", Value: timefmt.Setting(r.Timeout)},
		{Name: "leaderless_after", Value: timefmt.Setting(r.Leaderless)},
		{Name: "secrets", Value: schema.FormatMap(r.Secrets)},
		{Name: "url", Value: schema.FormatURLOrigin(r.HTTP.URL)},
		{Name: "header", Value: schema.FormatSecretMap(r.HTTP.Header)},
		{Name: "body", Value: schema.EscapeControls(r.HTTP.Body)},
		{Name: "command", Value: schema.FormatCommand(r.Command)},
		{Name: "server", Value: r.Mail.Server},
		{Name: "encryption", Value: string(r.Mail.Encryption)},
		{Name: "from", Value: r.Mail.From},
		{Name: "to", Value: schema.FormatList(r.Mail.To)},
		{Name: "username", Value: r.Mail.Username},
	}}
}
