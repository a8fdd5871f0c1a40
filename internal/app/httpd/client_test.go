package httpd

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const testNonce = "cd6148e1-ffb0-3183-769d-f59ff21f8101"

// fakeBalancerManager imitates the balancer-manager of httpd 2.4.version. It requires a login, a same-site
// Referer and the nonce. Older versions show the nonce only in HTML, and those before 2.4.49 require it even
// to return XML.
type fakeBalancerManager struct {
	page          string
	version       int
	changed       string
	ignoreChanges bool
}

func (m *fakeBalancerManager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, password, _ := r.BasicAuth()
	if user != "had" || password != "secret" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	known := r.FormValue("b") == "app" && r.FormValue("nonce") == testNonce
	if !strings.HasPrefix(r.Header.Get("Referer"), "https://"+r.Host+"/") || r.FormValue("xml") == "" ||
		m.version < 49 && !known {
		fmt.Fprintf(w, `<html><h1>Load Balancer Manager for x</h1><a href="/m?b=app&amp;nonce=%s">balancer://app</a>`,
			testNonce)
		return
	}
	page := m.page
	if m.version < 68 {
		page = regexp.MustCompile(`<httpd:nonce>.*</httpd:nonce>`).ReplaceAllString(page, "")
	}
	if r.Method == http.MethodPost && known && !m.ignoreChanges {
		m.changed = r.PostFormValue("b") + " " + r.PostFormValue("w") + " N" + r.PostFormValue("w_status_N") + " S" +
			r.PostFormValue("w_status_S")
		flag := ""
		if r.PostFormValue("w_status_N") == "1" {
			flag = "Drn "
		} else if r.PostFormValue("w_status_S") == "1" {
			flag = "Stop "
		}
		page = strings.Replace(page, "Init Ok", "Init "+flag+"Ok", 1)
	}
	fmt.Fprint(w, page)
}

func TestSetActivationWithModProxy(t *testing.T) {
	for _, version := range []int{37, 58, 72} {
		t.Run(fmt.Sprintf("2.4.%d", version), func(t *testing.T) { testSetActivation(t, version) })
	}
}

func testSetActivation(t *testing.T, version int) {
	m := &fakeBalancerManager{page: string(fixture(t, "balancer-manager.xml")), version: version}
	s := httptest.NewTLSServer(m)
	defer s.Close()
	dir := t.TempDir()
	a := Access{Username: "had", PasswordFile: filepath.Join(dir, "password"), CAFile: filepath.Join(dir, "ca.pem")}
	if _, err := a.FetchMembers(context.Background(), s.URL); err == nil || !strings.Contains(err.Error(), "ca_file") {
		t.Errorf("without a CA file: %v", err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	for file, text := range map[string]string{a.CAFile: string(ca), a.PasswordFile: "wrong\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := a.FetchMembers(context.Background(), s.URL); err == nil || !strings.Contains(err.Error(), "password") {
		t.Errorf("with a wrong password: %v", err)
	}
	if err := os.WriteFile(a.PasswordFile, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	members, err := a.FetchMembers(context.Background(), s.URL)
	if err != nil || len(members) != 4 {
		t.Fatal(members, err)
	}
	for to, want := range map[Activation]string{Disabled: "N1 S0", Stopped: "N0 S1", Active: "N0 S0"} {
		if err := a.SetActivation(context.Background(), s.URL, members[0], to); err != nil {
			t.Error(err)
		}
		if want = "app http://198.18.0.11:8080 " + want; m.changed != want {
			t.Errorf("%s: %q, want %q", to, m.changed, want)
		}
	}
	m.ignoreChanges = true
	if err := a.SetActivation(context.Background(), s.URL, members[0], Stopped); err == nil {
		t.Error("SetActivation succeeded although the server ignored the change")
	}
}
