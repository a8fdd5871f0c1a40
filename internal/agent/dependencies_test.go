package agent

import (
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"hacluster/internal/core/reconcile"
)

func TestDependencyCheckerConnects(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dependency := reconcile.ExternalDependency{Group: "web", Endpoint: listener.Addr().String()}
	var wakes uint64
	c := dependencyChecker{log: slog.New(slog.DiscardHandler), tasks: &sync.WaitGroup{}, wake: func() { wakes++ }}
	c.budget.File = filepath.Join(t.TempDir(), connectionBudgetFile)

	for _, want := range []reconcile.DependencyResult{{ID: 1, Connected: true}, {ID: 2}} {
		c.start(t.Context(), []reconcile.DependencyAttempt{{ExternalDependency: dependency, ID: want.ID}})
		c.tasks.Wait()
		if got := c.results()[dependency]; got != want || wakes != want.ID {
			t.Errorf("got %+v after %d wakeups, want %+v", got, wakes, want)
		}
		listener.Close()
	}
}
