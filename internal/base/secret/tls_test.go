package secret

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestCABundleIsReloaded(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	file := filepath.Join(t.TempDir(), "bundle.pem")
	write := func(text []byte, at time.Time) {
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, at, at); err != nil {
			t.Fatal(err)
		}
	}
	write(nil, time.Unix(1000, 0))
	b := findCABundle("", file)
	if _, err := server.Certificate().Verify(x509.VerifyOptions{Roots: b.pool()}); err == nil {
		t.Fatal("it is trusted before")
	}
	write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), time.Unix(2000, 0))
	if _, err := server.Certificate().Verify(x509.VerifyOptions{Roots: b.pool()}); err != nil {
		t.Error(err)
	}
}
