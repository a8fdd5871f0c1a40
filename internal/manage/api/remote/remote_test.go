package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
)

// The agent and the network work, so a hint about either would mislead.
func TestOutdatedUserCertificateHint(t *testing.T) {
	node := httptest.NewUnstartedServer(nil)
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.StartTLS()
	defer node.Close()
	for _, cause := range []error{pki.ErrUntrustedNode, pki.ErrOtherCluster} {
		cfg := pki.JoinClientConfig("")
		cfg.VerifyConnection = func(tls.ConnectionState) error { return fmt.Errorf("n1 %w it", cause) }
		_, err := NewClient(cfg, node.Listener.Addr().String()).Version(t.Context())
		var e *api.Error
		if !errors.As(err, &e) || e.Code != api.CodeUnauthorized || !strings.Contains(e.Hint, "`hactl user renew`") {
			t.Errorf("got %#v", err)
		}
	}
}

// rejectedConn is a TLS connection that the server has closed. Its alert is read only after a write has failed.
type rejectedConn struct{ net.Conn }

func (rejectedConn) Write([]byte) (int, error) { return 0, syscall.EPIPE }
func (rejectedConn) Close() error              { return nil }

func (rejectedConn) Read([]byte) (int, error) {
	time.Sleep(time.Millisecond)
	return 0, &net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}
}

func TestRejectedCertificateIsReportedWhenWriteFailsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := api.NewClient("n1", func(context.Context) (net.Conn, error) { return newAlertConn(rejectedConn{}), nil })
		defer client.Close()
		_, err := client.Write(t.Context(), api.TokenRequest{})
		if err == nil || api.AsError(err).Code != api.CodeUnauthorized {
			t.Errorf("got %v, want code %s", err, api.CodeUnauthorized)
		}
	})
}
