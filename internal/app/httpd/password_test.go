package httpd

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRejectedPasswordWithASpaceIsNamed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()
	access := Access{Username: "had", PasswordFile: filepath.Join(t.TempDir(), "password")}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
	if err := errors.Join(err, os.WriteFile(access.PasswordFile, []byte("s3cret \r\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := parseResponse(access.send(req)); !errors.Is(err, ErrAccessDenied) || !strings.Contains(err.Error(), "a space") {
		t.Errorf("got %v", err)
	}
}
