package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// changedService returns the default service with a command that needs a restart.
func changedService() config.Resource {
	res := service()
	res.Spec = resources.Spec{Kind: resources.KindProcess, Command: []string{"/bin/true"}}
	return res
}

// addRunner adds an active resource with a fake driver to the group "web", and waits for its first status.
func addRunner(s *Set, res config.Resource, drv resources.Driver) *Runner {
	r := newTestRunner(res, drv, discard(), func() {})
	s.runners[s.reconciler.Restore(s.define(cluster.State{}, "web", res))] = r
	s.replaceRunners(reconcile.Result{})
	synctest.Wait()
	return r
}

// configure queues a configuration in which the group "web" has the given resources.
func configure(s *Set, all ...config.Resource) {
	var c reconcile.Configuration
	for _, res := range all {
		c.Resources = append(c.Resources, s.define(cluster.State{}, "web", res))
	}
	s.reconciler.Configure(c)
}

// withLease returns the input of a pass in which the node holds a lease for the group "web".
func withLease(st cluster.State) reconcile.Input {
	return reconcile.Input{State: st, Leased: map[string]time.Time{"web": time.Now().Add(time.Second)}}
}

// runPass runs one pass of the reconcile loop and starts its actions.
func runPass(s *Set, in reconcile.Input) reconcile.Result {
	for {
		s.Observe(in.State, in.Stale)
		result := s.Reconcile(in)
		if result.Repeat {
			continue
		}
		for _, action := range result.Plan.Actions {
			s.Perform(action)
		}
		return result
	}
}

// findRunner returns the active runner of a resource, or nil.
func findRunner(s *Set, group, resource string) *Runner {
	for _, r := range s.Active() {
		if r.cfg.Group == group && r.cfg.Resource.Name == resource {
			return r
		}
	}
	return nil
}

// newSet returns an empty Set for node n1.
func newSet(t *testing.T) *Set {
	return NewSet(SetConfig{Node: "n1", StateDir: t.TempDir(), Log: discard(), Clock: time.Now, Wake: func() {},
		Leases: leasedIf(func() bool { return false })})
}

// The old and the new version of a changed resource must never run at the same time (S2).
func TestSuccessorWaitsForPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		m.running, m.stop = true, untilCancelled // The graceful stop never finishes.
		s := newSet(t)
		defer s.Close()
		addRunner(s, service(), m)
		configure(s, changedService())
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1",
			Phase: cluster.PhaseOwned, Epoch: 1}}}
		for range 59 {
			snap := runPass(s, withLease(st)).Local.Resources["web"]["svc"]
			advanceTime(time.Second)
			if findRunner(s, "web", "svc") != nil || snap.State != cluster.StateOfflinePending || !snap.Running {
				t.Fatalf("the successor has begun while the former runs: %+v", snap)
			}
			if _, retiring := s.ConfigStatus(); !retiring {
				t.Fatal("the leader is not recorded that it still runs")
			}
			s.exclusiveChanged = true
			if specs, _ := s.Exclusive(); len(specs) != 1 || len(specs[0].Command) != 0 {
				t.Fatalf("the supervisor does not know of what still runs: %+v", specs)
			}
		}
		advanceTime(2 * time.Second) // The stop times out and escalates to a kill.
		runPass(s, withLease(cluster.State{}))
		if findRunner(s, "web", "svc") == nil || len(s.retiring) != 0 {
			t.Fatal("the successor does not begin although nothing of the former is left")
		}
		if specs, news := s.Exclusive(); !news || len(specs) != 1 || !slices.Equal(specs[0].Command, []string{"/bin/true"}) {
			t.Errorf("the supervisor does not learn of the successor: news %v, %+v", news, specs)
		}
		synctest.Wait()
	})
}

// The added service may mount the same directory or listen on the same port.
func TestAddedServiceWaitsForRemovedService(t *testing.T) {
	// A service that was not just added may already be running.
	for _, added := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			m := newFakeDriver()
			m.running, m.stop = true, untilCancelled
			s := newSet(t)
			defer s.Close()
			addRunner(s, service(), m)
			if added { // Only a configuration after the first one adds resources.
				configure(s, service())
				runPass(s, withLease(cluster.State{}))
			}
			other := changedService()
			other.Name = "other"
			configure(s, other)
			runPass(s, withLease(cluster.State{}))
			if waits := findRunner(s, "web", "other") == nil; waits != added {
				t.Errorf("new: %t, and it waits: %t", added, waits)
			}
			advanceTime(time.Minute + time.Second)
			runPass(s, withLease(cluster.State{}))
			if findRunner(s, "web", "other") == nil {
				t.Error("it does not begin")
			}
			synctest.Wait()
		})
	}
}

// A file system that is changed or removed cannot be unmounted under the service that uses it.
func TestRetiringResourceStopsAfterDependents(t *testing.T) {
	svc := cluster.Dependency{Name: "svc"}
	for name, c := range map[string]struct {
		needs            cluster.Dependency
		retires, stopped bool
		renamed          bool
		after            time.Duration
	}{
		"its user is stopped":   {needs: svc, stopped: true, after: time.Minute}, // The dependent's stop times out.
		"also by another name":  {needs: svc, stopped: true, renamed: true, after: time.Minute},
		"its user retires too":  {needs: svc, retires: true, after: time.Minute},
		"nobody stops its user": {needs: svc, after: time.Second},
		"that has another one":  {needs: cluster.Dependency{Any: []cluster.Dependency{svc, {Name: "other"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dependency, dependent := newFakeDriver(), newFakeDriver()
				dependency.running, dependent.running, dependent.stop = true, true, untilCancelled
				s := newSet(t)
				defer s.Close()
				old := addRunner(s, service(), dependency)
				user := service()
				user.Name, user.DependsOn, user.Spec.Command = "user", &c.needs, []string{"/bin/user"}
				// Marking the dependent as a virtual IP lets the test supply its driver after a rename.
				user.ResourcePolicy.Address = c.renamed
				s.cfg.VIPs = fixedVIPFactory{dependent}
				previous := user
				next := reconcile.Configuration{Renames: map[reconcile.Key]reconcile.Key{
					{Group: "web", Resource: "former"}: {Group: "web", Resource: "user"},
				}}
				if c.renamed {
					previous.Name = "former"
				}
				addRunner(s, previous, dependent)
				if !c.retires {
					next.Resources = append(next.Resources, s.define(cluster.State{}, "web", user))
				}
				s.reconciler.Configure(next)
				begun := time.Now()
				runPass(s, withLease(cluster.State{}))
				synctest.Wait()
				if c.stopped {
					findRunner(s, "web", "user").Perform(reconcile.Action{Kind: reconcile.ActStop})
				}
				for synctest.Wait(); old.Snapshot().Running && time.Since(begun) < time.Hour; synctest.Wait() {
					advanceTime(time.Second)
					runPass(s, withLease(cluster.State{}))
				}
				if took := time.Since(begun); took < c.after || took > c.after+time.Second {
					t.Errorf("it was stopped after %v, not %v", took, c.after)
				}
			})
		})
	}
}

// The expiry of the lease interrupts the graceful stop of a retiring service (S2).
func TestLeaseExpiryKillsRetiringResource(t *testing.T) {
	for name, c := range map[string]struct {
		set       func(r *config.Resource)
		leased    time.Duration // remaining time of the lease
		inherited time.Duration
		want      string
	}{
		"with a lease it stops in order":                    {func(*config.Resource) {}, time.Second, 0, "0s stop 0"},
		"without one it is killed":                          {func(*config.Resource) {}, 0, 0, "0s stop 0, 0s kill, 0s kill"},
		"not while the lease of the previous process lasts": {func(*config.Resource) {}, 0, time.Second, "0s stop 0"},
		"what may run twice stops in order": {func(r *config.Resource) { r.Exclusive = false }, 0, 0,
			"0s stop 0"},
		"what runs on every node too": {func(r *config.Resource) { r.RunOn = cluster.RunOnEveryNode },
			0, 0, "0s stop 0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFakeDriver()
				m.running, m.stop = true, untilCancelled
				s := newSet(t)
				defer s.Close()
				res := service()
				c.set(&res)
				addRunner(s, res, m)
				configure(s, changedService())
				m.mu.Lock()
				m.calls = nil
				m.mu.Unlock()
				runPass(s, withLease(cluster.State{})) // This begins the graceful stop.
				synctest.Wait()
				now := time.Now()
				runPass(s, reconcile.Input{Leased: map[string]time.Time{"web": now.Add(c.leased)},
					InheritedLease: now.Add(c.inherited)})
				synctest.Wait()
				wantCalls(t, m, c.want)
			})
		})
	}
}

// A witness has neither the service nor the files that its scripts need.
func TestWitnessRunsNoScripts(t *testing.T) {
	for _, witness := range []bool{false, true} {
		ran := filepath.Join(t.TempDir(), "ran")
		command := []string{os.Args[0], "-test.run=^$", "-test.memprofile=" + ran} // This writes a file on any system.
		res := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: "svc"},
			Spec: resources.Spec{Kind: resources.KindScript, Start: command, Stop: command, Status: command}}
		s := newSet(t)
		def := s.define(cluster.State{}, "web", res)
		settingsOf(def).onWitness = witness
		r := s.openRunner(&reconcile.Instance{Definition: def})
		err := r.Driver().Start(t.Context(), 1)
		if witness { // On a member, the start alone shows that the command works.
			err = errors.Join(err, r.Driver().Stop(t.Context(), 1), r.Driver().Kill(t.Context()))
		}
		r.Close()
		if _, missing := os.Stat(ran); (missing != nil) != witness || errors.Is(err, errWitness) != witness {
			t.Errorf("on a witness %v: its commands were run: %v; %v", witness, missing == nil, err)
		}
	}
}

// A failed start may have left the service running, and only a status can rule that out.
func TestFailedStartWithoutStatusCountsAsRunning(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		m.start = func(context.Context) error {
			m.setStatusHook(func(context.Context) (resources.Status, error) { return resources.Status{}, errors.New("bus is gone") })
			return errors.New("timed out")
		}
		perform(r, reconcile.ActStart)
		if snap := r.Snapshot(); !snap.Running || snap.State == cluster.StateOffline {
			t.Errorf("taken for stopped: %+v", snap)
		}
		m.setStatusHook(nil)
		advanceTime(statusInterval)
		if snap := r.Snapshot(); snap.Running {
			t.Errorf("the OS says that nothing runs, and it is not believed: %+v", snap)
		}
	})
}

// Adding a node ends with a change of possible_owners, which must not restart any resource.
func TestChangeOfPossibleOwnersStopsNothing(t *testing.T) {
	s := newSet(t)
	defer s.Close()
	executable, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	configText := fmt.Sprintf(`name = "idm"
[[group]]
name = "web"
[[group.resource]]
name = "svc"
type = "process"
command = [%q]
`, executable)
	for i, owners := range [][]string{{"n2"}, {"n1", "n2"}, {"n2"}} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}}
		st.ConfigVersion, st.Policy.Groups = uint64(i+1), []cluster.GroupPolicy{{Name: "web", PossibleOwners: owners}}
		st.ConfigText = configText
		s.LoadConfig(st)
		runPass(s, reconcile.Input{State: st})
		if r := findRunner(s, "web", "svc"); r == nil || r.cfg.PossibleOwner != slices.Contains(owners, "n1") || len(s.retiring) > 0 {
			t.Errorf("with %v: %+v, %d are stopped", owners, r, len(s.retiring))
		}
	}
}
