package tomcatlint

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Viewers see the findings, but may not read the service's files.
func TestFindingsDoNotQuoteSecrets(t *testing.T) {
	outside := filepath.Join(t.TempDir(), "engine.xml")
	if err := os.WriteFile(outside, []byte(`<Engine jvmRoute="GEHEIM"/>`), 0o600); err != nil {
		t.Fatal(err)
	}
	entity := func(file string) string { return `<!DOCTYPE s [<!ENTITY e SYSTEM "` + file + `"><!ENTITY via "&e;">]>` }
	for name, text := range map[string]string{
		"syntax error in a password":   service(`<Connector secret="a&GEHEIM"/>`),
		"file in an attribute":         entity("key") + service(`<Engine jvmRoute="&e;"/>`),
		"file through another entity":  entity("key") + service(`<Engine name='">' jvmRoute=">&via;"/>`),
		"password in a URL":            entity("https://user:GEHEIM@example.com/a") + service("&e;"),
		"outside a privileged service": entity(filepath.ToSlash(outside)) + service("&e;"),
	} {
		got := install(t, map[string]string{"conf/server.xml": text, "conf/key": "GEHEIM"}).readConfig(nil)
		if strings.Contains(fmt.Sprint(got), "GEHEIM") || got.ReadError == "" {
			t.Errorf("%s: got %+v, want an error without the secret", name, got)
		}
	}
}

func TestSessionErrorDoesNotQuoteRedirect(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			panic(http.ErrAbortHandler)
		}
		http.Redirect(w, r, "/login?ticket=GEHEIM", http.StatusFound)
	}))
	defer server.Close()
	_, err := Session{Page: "/"}.request(t.Context(), &url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
	if err == nil || strings.Contains(err.Error(), "GEHEIM") {
		t.Errorf("got %v, want an error without the ticket", err)
	}
}
