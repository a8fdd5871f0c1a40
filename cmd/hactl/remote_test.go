package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/pki"
)

// The agent and the network work, so a hint about either would mislead.
func TestOutdatedUserCertificateHint(t *testing.T) {
	node := httptest.NewUnstartedServer(nil)
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.StartTLS()
	defer node.Close()
	cfg := pki.JoinClient("")
	cfg.VerifyConnection = func(tls.ConnectionState) error { return fmt.Errorf("n1 %w it", pki.ErrUnproven) }
	_, err := newTLSClient(cfg, node.Listener.Addr().String()).Version(t.Context())
	var e *api.Error
	if !errors.As(err, &e) || e.Code != api.CodeUnauthorized || !strings.Contains(e.Hint, "`hactl user add`") {
		t.Errorf("got %#v", err)
	}
}
