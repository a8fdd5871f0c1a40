package diagnostics

import (
	"log/slog"
	"net"
	"os"
	"testing"

	"hacluster/resources"
)

func TestOnlyUnreachableDependencyWithConnectionIsAwaited(t *testing.T) {
	database, err := net.Listen("tcp", "127.0.0.77:1521") // A default port must count although the driver is unknown.
	if err != nil {
		t.Fatal(err)
	}
	defer database.Close()
	address := database.Addr().String()
	find := func(isUnreachable bool) string {
		c := NewCollector(t.TempDir(), nil, nil, func(_, _ string) bool { return isUnreachable }, slog.New(slog.DiscardHandler))
		return c.Inspect(t.Context(), resources.Spec{}, os.Getpid(), []string{"127.0.0.1:389", address}).AwaitedDependency
	}
	if got := find(true); got != "" {
		t.Errorf("a process without a connection waits for %s", got)
	}

	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := find(false); got != "" {
		t.Errorf("the reachable %s excuses a hang", got)
	}
	if got := find(true); got != address {
		t.Errorf("got %q, want %q", got, address)
	}
}
