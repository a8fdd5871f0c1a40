package diagnostics

import (
	"context"
	"errors"
	"net"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
)

func TestReportFromUnknownNodeIsRefused(t *testing.T) {
	m := Service{Node: "a", State: func() cluster.State { return cluster.State{} },
		Client: &transport.Client{Dial: func(_ context.Context, node string) (net.Conn, error) {
			t.Errorf("%s was called", node)
			return nil, errors.ErrUnsupported
		}}}
	defer m.Client.Close()
	if _, err := m.Evidence(t.Context(), "invented", "file"); err == nil {
		t.Error("it has answered")
	}
}
