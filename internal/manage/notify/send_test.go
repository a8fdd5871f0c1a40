package notify

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// writeSecret writes value to a private file and returns its path.
func writeSecret(t *testing.T, value string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(value+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// fakeWebhook responds with a configurable status and records the last request.
type fakeWebhook struct {
	*httptest.Server
	code   int
	body   string
	header http.Header
	path   string
}

func newFakeWebhook(t *testing.T) *fakeWebhook {
	h := &fakeWebhook{code: http.StatusOK}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		h.body, h.header, h.path = string(b), r.Header, r.URL.Path
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(h.code)
		io.WriteString(w, "thanks,\n you "+r.URL.Path)
	}))
	t.Cleanup(h.Close)
	return h
}

func TestSendWebhook(t *testing.T) {
	h := newFakeWebhook(t)
	r := Receiver{Type: Webhook, Timeout: time.Minute, Secrets: map[string]string{"key": writeSecret(t, "s3cret")},
		HTTP: WebhookConfig{URL: h.URL + "/hook/{{.Secret.key}}",
			Header: map[string]string{"Authorization": "Bearer {{.Secret.key}}"}}}
	response, err := r.send(t.Context(), sampleMessage())
	if err != nil || response != "200 OK: thanks, you /hook/$key" {
		t.Errorf("unexpected response %q or error %v", response, err)
	}
	var got Message
	if err := json.Unmarshal([]byte(h.body), &got); err != nil || !reflect.DeepEqual(got, sampleMessage()) {
		t.Errorf("%v\n%s", err, h.body)
	}
	if h.path != "/hook/s3cret" || h.header.Get("Authorization") != "Bearer s3cret" ||
		h.header.Get("Content-Type") != "application/json" {
		t.Errorf("%s %v", h.path, h.header)
	}
	r.HTTP.Body = `{"text": {{json .Text}}, "to": "{{if .Resolved}}end{{else}}{{.Group}}{{end}}"}`
	if _, err := r.send(t.Context(), sampleMessage()); err != nil || h.body != `{"text": "two\n\"lines\"\n", "to": "web"}` {
		t.Errorf("%v, %s", err, h.body)
	}
	for code, gone := range map[int]bool{302: false, 400: true, 403: false, 404: false, 413: true, 429: false,
		503: false} {
		h.code = code
		_, err := r.send(t.Context(), sampleMessage())
		if err == nil || errors.As(err, &rejectedError{}) != gone || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%d: %v, given up: %t", code, err, !gone)
		}
	}
	h.Close()
	// Errors from net/http contain the full URL.
	if _, err := r.send(t.Context(), sampleMessage()); err == nil || strings.Contains(err.Error(), "s3cret") ||
		strings.Contains(err.Error(), "/hook") {
		t.Errorf("without a server: %v", err)
	}
	r.Secrets["key"] = "/does/not/exist"
	if _, err := r.send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "reading secret \"key\"") {
		t.Errorf("without a secret: %v", err)
	}
}

// TestMain lets the test binary act as the commands of TestRunCommand, so that they work on every platform.
func TestMain(m *testing.M) {
	if len(os.Args) < 3 || os.Args[1] != "play" {
		os.Exit(m.Run())
	}
	switch os.Args[2] {
	case "reads":
		line, err := bufio.NewReader(os.Stdin).ReadString('\n')
		fmt.Println(os.Getenv("HAD_GROUP"), os.Getenv("HAD_EPOCH"), os.Getenv("HAD_RESOLVED"), line, err)
	case "fails":
		fmt.Println("no network for https://u:hunter2@h")
		os.Exit(3)
	case "hangs": // A child process hangs while it holds the output pipe.
		cmd := exec.Command(os.Args[0], "play", "waits")
		cmd.Stdout = os.Stdout
		fmt.Println("begun", cmd.Run())
	case "waits":
		time.Sleep(time.Hour)
	}
}

func TestRunCommand(t *testing.T) {
	r := Receiver{Type: Command, Timeout: time.Minute,
		Command: []string{os.Args[0], "play", "reads"}}
	response, err := r.send(t.Context(), sampleMessage())
	if err != nil || !strings.HasPrefix(response, `exit code 0: web 2 false {"cluster":"idm","event":14,`) {
		t.Errorf("unexpected response %q or error %v", response, err)
	}
	huge := sampleMessage()
	huge.Title, huge.Text = "a\x00b", strings.Repeat("ä", 1<<20)
	if _, err := r.send(t.Context(), huge); err != nil {
		t.Errorf("sending an oversized message: %v", err)
	}
	r.Command[2] = "fails"
	if _, err := r.send(t.Context(), sampleMessage()); err == nil ||
		err.Error() != "exit status 3: no network for https://u:(hidden)@h" {
		t.Errorf("unexpected error %v", err)
	}
	r.Command[2], r.Timeout = "hangs", 100*time.Millisecond
	if _, err := r.send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("unexpected error %v", err)
	}
	r.Command[0] = "/does/not/exist"
	if err := r.checkPrerequisites(); err == nil {
		t.Error("checkPrerequisites accepted a missing program")
	}
}

func TestTemplates(t *testing.T) {
	secrets := map[string]string{"key": "/etc/key"}
	for text, want := range map[string]string{
		"":                              "",
		`{"a": {{json .Title}}}`:        "",
		`{"a": "{{.Title}}"}`:           "is not valid JSON",
		`{"a": {{json .Titel}}}`:        "Titel",
		`{"a": {{json .Secret.key}}}`:   "",
		`{"a": {{json .Secret.other}}}`: "other",
		`{{`:                            "unclosed action",
		`{{range 9999999999}}{{end}}`:   "range",
		`{{if .Resolved}}{{else}}{{range 9999999999}}{{end}}{{end}}`:   "range",
		`{{define "a"}}{{template "a"}}{{end}}{{template "a"}}`:        "template",
		`{{with $x := 1}}{{template "b"}}{{end}}{{define "b"}}{{end}}`: "template",
		`{{printf "%999999d%999999d" 1 2}}`:                            "is longer than",
	} {
		err := CheckTemplate(text, secrets, true)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// No template may hang or crash the nodes that validate it.
func FuzzTemplate(f *testing.F) {
	for _, text := range []string{`{"text": {{json .Text}}}`, "{{if .Resolved}}resolve{{else}}trigger{{end}}",
		"{{.Secret.key}}", "{{range 9}}{{end}}", `{{with .Group}}{{.}}{{end}}`, `{{.Time.Format "15:04"}}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		out, err := renderTemplate(text, sampleMessage(), map[string]string{"key": "value"})
		if err == nil && len(out) > maxTemplateOutput {
			t.Errorf("%d bytes", len(out))
		}
	})
}

func TestSendStopsOnCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := Receiver{Type: Command, Timeout: time.Minute, Command: []string{"/bin/sh", "-c", "sleep 1000"}}
	if _, err := r.send(ctx, sampleMessage()); err == nil {
		t.Error("send succeeded with a canceled context")
	}
}

// Any viewer can read a receiver's response.
func TestWebhookTokenIsRedactedFromResponse(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "Cannot POST "+r.RequestURI+" with "+r.Header.Get("X-Key"), http.StatusNotFound)
	}))
	defer s.Close()
	r := Receiver{Type: Webhook, Timeout: time.Minute}
	r.HTTP = WebhookConfig{URL: s.URL + "/hooks/s3cret%2Bof-path?k=s3cret-of-query",
		Header: map[string]string{"X-Key": "Key s3cret-of-header"}}
	_, err := r.send(t.Context(), sampleMessage())
	if err == nil || strings.Contains(err.Error(), "s3cret") || !strings.Contains(err.Error(), "Cannot POST /hooks/") {
		t.Error(err)
	}
}

func TestErrorsNameTheLikelyCause(t *testing.T) {
	const withoutTLS = "250 office"
	for want, c := range map[string]struct {
		replies  map[string]string
		username string
	}{
		`encryption = "none"`: {map[string]string{"EHLO": withoutTLS}, ""},
		`encryption = "tls"`:  {map[string]string{"EHLO": withoutTLS}, "had"},
		"MX host": {map[string]string{"AUTH": "535 5.7.139 Authentication unsuccessful, basic authentication is disabled." +
			strings.Repeat(" Trace", 50)}, "had"},
	} {
		server := newFakeSMTPServer(t, StartTLS)
		server.mu.Lock()
		server.replies = c.replies
		server.mu.Unlock()
		r := Receiver{Type: Mail, Timeout: time.Minute, Mail: MailConfig{Server: server.Addr().String(), Encryption: StartTLS, Username: c.username}}
		if _, err := r.send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	// A company's firewall drops the connections that bypass its proxy.
	synctest.Test(t, func(t *testing.T) {
		t.Setenv("HTTPS_PROXY", "")
		newCluster(t)
		newTransport = func() http.RoundTripper {
			return roundTripFunc(func(r *http.Request) (*http.Response, error) {
				<-r.Context().Done()
				return nil, context.Cause(r.Context())
			})
		}
		r := Receiver{Type: Webhook, Timeout: DefaultTimeout, HTTP: WebhookConfig{URL: "https://hooks.example.org/a"}}
		if _, err := r.send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "HTTPS_PROXY") {
			t.Errorf("got %v", err)
		}
	})
}

func TestTextOfTheServiceIsNoMarkup(t *testing.T) {
	const page = "<!channel> <https://a.example|text> [text](https://a.example) @everyone"
	var body []byte
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { body, _ = io.ReadAll(r.Body) }))
	defer server.Close()
	m := sampleMessage()
	m.Summary, m.Cause, m.Remedy, m.Clients, m.Changed = page, page, page, page, page
	m.OtherIncidents = []OtherIncident{{Summary: page}}
	m = m.withText()
	for _, template := range []string{"", `{"text": {{json .Text}}}`, `{{.Title}}{{.Cause}}{{.Remedy}}{{.Clients}}`} {
		r := Receiver{Type: Webhook, Timeout: time.Minute, HTTP: WebhookConfig{URL: server.URL, Body: template}}
		if _, err := r.send(t.Context(), m); err != nil || !strings.Contains(string(body), "a.example") {
			t.Fatalf("sent %s: %v", body, err)
		}
		for _, markup := range []string{"<", `\u003c`, ">", `\u003e`, "](", "@everyone"} {
			if strings.Contains(string(body), markup) {
				t.Errorf("the template %q passes %s", template, markup)
			}
		}
	}
	if m.OtherIncidents[0].Summary != page {
		t.Error("the message of the other receivers was changed")
	}
}

func TestOnlyARedeliveryHasTheSameIdentity(t *testing.T) {
	r, before, afterRestore := Receiver{Name: "ops"}, sampleMessage(), sampleMessage()
	afterRestore.Time = before.Time.Add(time.Hour)
	relayed := before
	relayed.By = "other"
	if r.messageID(before) == r.messageID(afterRestore) || r.messageID(before) != r.messageID(relayed) {
		t.Errorf("the IDs are %s, %s and %s", r.messageID(before), r.messageID(afterRestore), r.messageID(relayed))
	}

	// A paging service ignores an alert whose key belongs to an open incident, and these messages have no resolution.
	if key := testMessage("idm", situation{}, before.Time).DedupKey; key == testMessage("idm", situation{}, afterRestore.Time).DedupKey {
		t.Errorf("two tests have the key %s", key)
	}
	omission := func(end uint64) string {
		return omissionMessage("idm", queue{end: end}, 1, situation{}, before.Time).DedupKey
	}
	if omission(1) == omission(2) {
		t.Errorf("two omissions have the key %s", omission(1))
	}
}

func TestFailureNamesASpaceAfterTheSecret(t *testing.T) {
	h := newFakeWebhook(t)
	h.code = http.StatusUnauthorized
	for value, isNamed := range map[string]bool{"s3cret": false, "s3cret ": true} {
		r := Receiver{Type: Webhook, Timeout: time.Minute, Secrets: map[string]string{"key": writeSecret(t, value)}, HTTP: WebhookConfig{URL: h.URL}}
		if _, err := r.send(t.Context(), sampleMessage()); err == nil || strings.Contains(err.Error(), "a space") != isNamed {
			t.Errorf("%q: got %v", value, err)
		}
	}
}
