package announce

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"hacluster/internal/base/testutil"
	"hacluster/internal/config"
	"hacluster/internal/core/reconcile"
)

var testRun = reconcile.AnnounceRun{ID: 1, Target: reconcile.AnnounceTarget{Epoch: 7, Addresses: "10.9.0.5 fd00::5"}}

// startScript returns a Runner that has started testRun of a shell script. The script gets a directory as $0.
func startScript(t *testing.T, script string) (r *Runner, dir string) {
	dir = t.TempDir()
	r = Open(Config{Cluster: "idm", Node: "n1", NodeAddress: "10.0.0.11", File: filepath.Join(dir, "saved"),
		Log: slog.New(slog.DiscardHandler), Tasks: &sync.WaitGroup{}, Wake: func() {}})
	g := config.Group{AnnounceCommand: []string{"sh", "-c", script, dir}}
	g.Name = "web"
	r.Configure(config.Cluster{Groups: []config.Group{g}})
	for range 2 { // Every pass repeats the plan.
		r.Sync(t.Context(), map[string]reconcile.AnnounceRun{"web": testRun})
	}
	return r, dir
}

func TestSuccessIsKnownToTheNextAgent(t *testing.T) {
	r, dir := startScript(t, `echo "$HAD_CLUSTER,$HAD_GROUP,$HAD_EPOCH,$HAD_NODE,$HAD_NODE_ADDRESS,$HAD_ADDRESS,$HAD_ADDRESSES" >>$0/log`)
	r.cfg.Tasks.Wait()
	if got, _ := os.ReadFile(filepath.Join(dir, "log")); string(got) != "idm,web,7,n1,10.0.0.11,10.9.0.5,10.9.0.5 fd00::5\n" {
		t.Errorf("the command wrote %q", got)
	}
	if got := r.Results()["web"]; got.Finished != testRun.ID || !got.Failure.IsZero() {
		t.Errorf("got %+v", got)
	}
	if got := Open(r.cfg).Results()["web"]; got.Succeeded != testRun.Target || got.Finished != 0 {
		t.Errorf("the next agent got %+v", got)
	}
}

func TestFailureIncludesTheOutput(t *testing.T) {
	r, _ := startScript(t, "echo access denied >&2; exit 3")
	r.cfg.Tasks.Wait()
	got := r.Results()["web"]
	if got.Finished != testRun.ID || got.Succeeded == testRun.Target || !strings.Contains(got.Failure.String(), "access denied") {
		t.Errorf("got %+v", got)
	}
}

func TestRunIsKilledWhenItIsNoLongerPlanned(t *testing.T) {
	r, dir := startScript(t, "touch $0/started; sleep 30; touch $0/finished")
	exists := func(name string) bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	testutil.Eventually(t, "the command has started", func() bool { return exists("started") })
	r.Sync(t.Context(), nil)
	r.cfg.Tasks.Wait()
	if exists("finished") || len(r.Results()) > 0 {
		t.Errorf("the command was not killed, or has the result %+v", r.Results())
	}
}
