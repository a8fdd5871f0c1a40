package tomcatlint

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestLongAttributesAreAbbreviated(t *testing.T) {
	for _, server := range []string{
		`<Server><Service><Connector port="1" address="LONG"/><Engine jvmRoute="LONG"/></Service></Server>`,
		`<!DOCTYPE Server [<!ENTITY a SYSTEM "LONG">]><Server>&a;</Server>`,
	} {
		base, content := t.TempDir(), strings.ReplaceAll(server, "LONG", strings.Repeat("x", 50_000))
		if err := os.CopyFS(base, fstest.MapFS{"conf/server.xml": {Data: []byte(content)}}); err != nil {
			t.Fatal(err)
		}
		if size := len(fmt.Sprint(process{options: []string{"-Dcatalina.base=" + base}}.readConfig(nil))); size > 5000 {
			t.Errorf("%s: the facts take %d bytes", server, size)
		}
	}
}

func TestHugeSessionCookieIsRejected(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "JSESSIONID", Value: strings.Repeat("A", 32) + "." + strings.Repeat("x", 1<<20)})
	}))
	defer server.Close()
	s, err := Session{Page: "/"}.request(t.Context(), &url.URL{Scheme: "http", Host: server.Listener.Addr().String()})
	if err == nil {
		t.Errorf("accepted a cookie of %d bytes", len(s.Cookie))
	}
}
