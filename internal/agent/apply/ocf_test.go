package apply

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/lease"
	"hacluster/internal/peer/transport"
)

// A machine without power does not refuse connections. Each call to it would take 5 s, and hactl waits only
// 10 s in total.
func TestUnreachableNodeIsNotCalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		links := &transport.Client{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		defer links.Close()
		l := &Leader{Self: &Member{Node: "a", Log: slog.New(slog.DiscardHandler)}, Client: links,
			Controller: controller.New(controller.Config{}), Timing: func() lease.Timing { return lease.Timing{} }}
		began := time.Now()
		responses := callNodes(t.Context(), l, map[string]int{"a": 1, "b": 2}, transport.Method[int, int]{Name: "double"},
			func(_ context.Context, n int) int { return 2 * n }, agentCheckTimeout)
		if took := time.Since(began); len(responses) != 1 || responses["a"] != 2 || took > time.Second {
			t.Errorf("%v after %s", responses, took)
		}
	})
}
