package runner

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

func TestFingerprintChangesWithFilesAndSettings(t *testing.T) {
	files := resources.StartCheck{Files: []string{filepath.Join(t.TempDir(), "server.xml")}}
	res := config.Resource{Probes: []health.Spec{{URL: "http://localhost/a"}}}
	before := fingerprint(res, files)
	if fingerprint(res, files) != before {
		t.Error("changed without a reason")
	}
	if fingerprint(config.Resource{Probes: []health.Spec{{URL: "http://localhost/b"}}}, files) == before {
		t.Error("unchanged after a change of the probe")
	}
	if fingerprint(res, resources.StartCheck{Files: files.Files, Problem: catalog.Message{Code: catalog.CheckTLSFileUnreadable}}) == before {
		t.Error("unchanged after the repair of a permission")
	}
	if err := os.WriteFile(files.Files[0], nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if fingerprint(res, files) == before {
		t.Error("unchanged after a change of the file")
	}
}

// checkedDriver finishes a check when the test sends its result.
type checkedDriver struct {
	*fakeDriver
	results chan catalog.Code
}

func (d checkedDriver) CheckRunning(ctx context.Context) (problem catalog.Message) {
	select {
	case problem.Code = <-d.results:
	case <-ctx.Done():
	}
	return problem
}

func TestHotStandbyIsCheckedAfterEachRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		res, driver := service(), checkedDriver{newFakeDriver(), make(chan catalog.Code)}
		res.RunOn, res.Exclusive = cluster.RunOnEveryNode, false
		driver.set(true, false)
		r := New(Config{Group: "web", Resource: res, Driver: driver, PossibleOwner: true, Log: discard(), Clock: time.Now,
			Wake: func() {}, Leases: leasedIf(func() bool { return false })})
		defer r.Close()
		expect := func(request uint64, problem catalog.Code) {
			t.Helper()
			synctest.Wait()
			got := wantState(t, r, cluster.StateOnline)
			if !got.HasStartChecks || got.StartCheckRequest != request || got.FailedCheck.Code != problem {
				t.Fatalf("got %+v, want request %d and %q", got, request, problem)
			}
		}

		driver.results <- ""
		sendView(r, reconcile.ClusterView{Confirmation: 1})
		expect(0, "")
		driver.results <- catalog.CheckWARHidden
		expect(1, catalog.CheckWARHidden)

		// A check that hangs does not disqualify a service that works.
		sendView(r, reconcile.ClusterView{Confirmation: 2})
		advanceTime(statusTimeout)
		expect(2, "")
	})
}

func TestFailedCheckIsIgnoredOnlyOnAMovingDisk(t *testing.T) {
	for _, isOnDisk := range []bool{false, true} {
		r := &Runner{cfg: Config{Resource: service(), Clock: time.Now}}
		r.cfg.Resource.DependsOn, r.cfg.Resource.MayBeOnMovingDisk = &cluster.Dependency{Name: "other"}, isOnDisk
		r.startCheck.problem = catalog.New(catalog.CheckJavaMissing)
		if got := r.completeSnapshot(reconcile.Resource{}).FailedCheck; got.IsZero() != isOnDisk {
			t.Errorf("on a moving disk: %t, failed check: %q", isOnDisk, got)
		}
	}
}
