package witnessstore_test

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"hacluster/internal/peer/witnessstore"
	"hacluster/internal/peer/witnessstore/storetest"
)

func writeCredentials(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte(content+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func isUnknownOutcome(err error) bool {
	return err != nil && !errors.Is(err, witnessstore.ErrConflict) && !errors.Is(err, witnessstore.ErrNotFound)
}

func TestLostResponseIsAnUnknownOutcome(t *testing.T) {
	memory, location := serveMemory(t)
	store := mustOpen(t, location, "key")
	version := mustSwap(t, store, "", "one")
	memory.SetFault(storetest.AllClients, storetest.Fault{LoseResponses: true})
	if _, err := store.Swap(t.Context(), version, []byte("two")); !isUnknownOutcome(err) {
		t.Errorf("a write that took effect was reported as %v", err)
	}
	if value, _, err := store.Read(t.Context()); string(value) != "two" {
		t.Errorf("read %q, %v", value, err)
	}
}

func TestBadResponsesFailWithoutRevealingSecrets(t *testing.T) {
	for name, respond := range map[string]http.HandlerFunc{
		"denied": func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, fmt.Sprint("<Code>Denied</Code>", r.URL, r.Header), http.StatusForbidden)
		},
		"redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, r.URL.String(), http.StatusTemporaryRedirect)
		},
		"no ETag": func(http.ResponseWriter, *http.Request) {},
		"too large": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("ETag", `"1"`)
			w.Write(make([]byte, witnessstore.MaxValueSize+1))
		},
		"closed": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"echo": func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintf(conn, "%s %s HTTP/1.1\r\n\r\n", r.Method, r.RequestURI)
			conn.Close()
		},
	} {
		for _, credentials := range []string{"sv=1&sig=SECRET", "SECRETID:SECRET"} {
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				respond(w, r)
			}))
			location := witnessstore.Location{URL: server.URL + "/b", CredentialsFile: writeCredentials(t, credentials)}
			_, err := mustOpen(t, location, "key").Swap(t.Context(), `"1"`, []byte("value"))
			server.Close()
			if !isUnknownOutcome(err) || strings.Contains(err.Error(), "SECRET") || requests.Load() != 1 {
				t.Errorf("%s with %s: %d requests, error %v", name, credentials, requests.Load(), err)
			}
		}
	}
}

func TestHTTPSNeedsATrustedCertificate(t *testing.T) {
	server := httptest.NewTLSServer(&storetest.Memory{})
	defer server.Close()
	location := witnessstore.Location{URL: server.URL}
	if _, _, err := mustOpen(t, location, "key").Read(t.Context()); !isUnknownOutcome(err) {
		t.Errorf("reading from an untrusted server: %v", err)
	}
	location.CAFile = writeCredentials(t,
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	mustSwap(t, mustOpen(t, location, "key"), "", "one")
}

func TestOpenRejectsBadLocations(t *testing.T) {
	for _, location := range []witnessstore.Location{
		{}, {Path: "relative"}, {Path: t.TempDir(), URL: "https://host/b"}, {URL: "smb://host/share"}, {URL: "https:///b"},
		{URL: "https://host/b?sig=SECRET"}, {URL: "https://id:SECRET@host/b"}, {URL: "https://host/%zz?sig=SECRET"},
	} {
		if _, err := witnessstore.Open(location, "key"); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%+v: %v", location, err)
		}
	}
	if _, err := witnessstore.Open(witnessstore.Location{Path: t.TempDir()}, "../key"); err == nil {
		t.Error("a key outside of the directory was accepted")
	}
}
