package runner

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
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
	r := observe(res, drv, discard(), func() {})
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
	for _, r := range s.All() {
		if r.Group == group && r.Resource.Name == resource {
			return r
		}
	}
	return nil
}

// newSet are the resources of node n1, which has no lease.
func newSet(t *testing.T) *Set {
	return NewSet(SetConfig{Node: "n1", StateDir: t.TempDir(), Log: discard(), Clock: time.Now, Wake: func() {},
		LeaseEnd: func(string) (time.Time, bool) { return time.Time{}, false }})
}

// S2: of a resource whose settings changed two must never run, the old one and the new.
func TestTheSuccessorOfAChangedResourceBeginsWhenTheFormerIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.running, m.stop = true, untilCancelled // it does not stop in order
		s := newSet(t)
		defer s.Close()
		addRunner(s, service(), m)
		configure(s, changedService())
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1",
			Phase: cluster.PhaseOwned, Epoch: 1}}}
		for range 59 {
			lr := runPass(s, withLease(st)).Local.Resources["web"]["svc"]
			settle(time.Second)
			if findRunner(s, "web", "svc") != nil || lr.State != cluster.StateOfflinePending || !lr.Running {
				t.Fatalf("the successor has begun while the former runs: %+v", lr)
			}
			if _, retiring := s.Following(); !retiring {
				t.Fatal("the leader is not told that it still runs")
			}
			s.exclusiveChanged = true
			if specs, _ := s.Exclusive(); len(specs) != 1 || len(specs[0].Command) != 0 {
				t.Fatalf("the supervisor does not know of what still runs: %+v", specs)
			}
		}
		settle(2 * time.Second) // the stop has overrun, and it is killed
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

// It may mount the same directory, or listen on the same port.
func TestANewServiceBeginsWhenARemovedOneIsGone(t *testing.T) {
	for fresh, waits := range map[bool]bool{true: true, false: false} { // one that only has new limits runs already
		synctest.Test(t, func(t *testing.T) {
			m := newMachine()
			m.running, m.stop = true, untilCancelled
			s := newSet(t)
			defer s.Close()
			addRunner(s, service(), m)
			if fresh { // Only a configuration after the first one adds resources.
				configure(s, service())
				runPass(s, withLease(cluster.State{}))
			}
			other := changedService()
			other.Name = "other"
			configure(s, other)
			runPass(s, withLease(cluster.State{}))
			if (findRunner(s, "web", "other") == nil) != waits {
				t.Errorf("new: %t, and it waits: %t", fresh, !waits)
			}
			settle(time.Minute + time.Second)
			runPass(s, withLease(cluster.State{}))
			if findRunner(s, "web", "other") == nil {
				t.Error("it does not begin")
			}
			synctest.Wait()
		})
	}
}

// A file system that is changed or removed cannot be unmounted under the service that uses it.
func TestARetiredResourceStopsAfterWhatNeedsIt(t *testing.T) {
	svc := cluster.Dependency{Name: "svc"}
	for name, c := range map[string]struct {
		needs            cluster.Dependency
		retires, stopped bool
		renamed          bool
		after            time.Duration
	}{
		"its user is stopped":   {needs: svc, stopped: true, after: time.Minute}, // then the stop has overrun
		"also by another name":  {needs: svc, stopped: true, renamed: true, after: time.Minute},
		"its user retires too":  {needs: svc, retires: true, after: time.Minute},
		"nobody stops its user": {needs: svc, after: time.Second},
		"that has another one":  {needs: cluster.Dependency{Any: []cluster.Dependency{svc, {Name: "other"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				below, above := newMachine(), newMachine()
				below.running, above.running, above.stop = true, true, untilCancelled
				s := newSet(t)
				defer s.Close()
				old := addRunner(s, service(), below)
				user := service()
				user.Name, user.DependsOn, user.Spec.Command = "user", &c.needs, []string{"/bin/user"}
				// Marking the dependent as a virtual IP lets the test supply its driver after a rename.
				user.ResourcePolicy.Address = c.renamed
				s.NewAddressDriver = func(string, Address) resources.Driver { return above }
				previous := user
				next := reconcile.Configuration{Renames: map[reconcile.Key]reconcile.Key{
					{Group: "web", Resource: "former"}: {Group: "web", Resource: "user"},
				}}
				if c.renamed {
					previous.Name = "former"
				}
				addRunner(s, previous, above)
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
					settle(time.Second)
					runPass(s, withLease(cluster.State{}))
				}
				if took := time.Since(begun); took < c.after || took > c.after+time.Second {
					t.Errorf("it was stopped after %v, not %v", took, c.after)
				}
			})
		})
	}
}

// S2: the end of the lease kills also what a former configuration left, whatever its orderly stop is at.
func TestTheEndOfTheLeaseKillsWhatAFormerConfigurationLeft(t *testing.T) {
	for name, c := range map[string]struct {
		set    func(r *config.Resource)
		leased time.Duration // from now
		legacy time.Duration
		want   string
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
				m := newMachine()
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
				runPass(s, withLease(cluster.State{})) // begins the orderly stop
				synctest.Wait()
				now := time.Now()
				runPass(s, reconcile.Input{Leased: map[string]time.Time{"web": now.Add(c.leased)},
					InheritedLease: now.Add(c.legacy)})
				synctest.Wait()
				wantLog(t, m, c.want)
			})
		})
	}
}

// A witness has neither the service nor what a script needs: not even its status command is run there.
func TestAWitnessRunsNoScript(t *testing.T) {
	for _, witness := range []bool{false, true} {
		ran := filepath.Join(t.TempDir(), "ran")
		command := []string{os.Args[0], "-test.run=^$", "-test.memprofile=" + ran} // writes a file, on each system
		res := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: "svc"},
			Spec: resources.Spec{Kind: resources.KindScript, Start: command, Stop: command, Status: command}}
		s := newSet(t)
		def := s.define(cluster.State{}, "web", res)
		settingsOf(def).onWitness = witness
		r := s.openRunner(&reconcile.Instance{Definition: def})
		err := errors.Join(r.Driver.Start(t.Context(), 1), r.Driver.Stop(t.Context(), 1), r.Driver.Kill(t.Context()))
		r.Close()
		if _, missing := os.Stat(ran); (missing != nil) != witness || errors.Is(err, errWitness) != witness {
			t.Errorf("on a witness %v: its commands were run: %v; %v", witness, missing == nil, err)
		}
	}
}

// A start that failed may have happened all the same. Where the OS then gives no answer nobody may believe that
// nothing runs.
func TestAFailedStartWithoutAnAnswerMayRun(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		m.start = func(context.Context) error {
			m.answer(func(context.Context) (resources.Status, error) { return resources.Status{}, errors.New("bus is gone") })
			return errors.New("timed out")
		}
		do(r, reconcile.ActStart)
		if lr := r.Snapshot(); !lr.Running || lr.State == cluster.StateOffline {
			t.Errorf("taken for stopped: %+v", lr)
		}
		m.answer(nil)
		settle(statusEvery)
		if lr := r.Snapshot(); lr.Running {
			t.Errorf("the OS says that nothing runs, and it is not believed: %+v", lr)
		}
	})
}

// "Add a node" ends with a change of possible_owners, which leaves the resources as they are.
func TestANodeBecomesAPossibleOwner(t *testing.T) {
	s := newSet(t)
	defer s.Close()
	res := service()
	res.Name, res.Spec = "svc", resources.Spec{Kind: resources.KindProcess, Command: []string{"/bin/true"}}
	s.Parse = func(st cluster.State) (config.Cluster, error) {
		return config.Cluster{Groups: []config.Group{{GroupPolicy: st.Policy.Groups[0], Resources: []config.Resource{res}}}},
			nil
	}
	for i, owners := range [][]string{{"n2"}, {"n1", "n2"}, {"n2"}} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}}
		st.ConfigVersion, st.Policy.Groups = uint64(i+1), []cluster.GroupPolicy{{Name: "web", PossibleOwners: owners}}
		s.LoadConfig(st)
		runPass(s, reconcile.Input{State: st})
		if r := findRunner(s, "web", "svc"); r == nil || r.PossibleOwner != slices.Contains(owners, "n1") || len(s.retiring) > 0 {
			t.Errorf("with %v: %+v, %d are stopped", owners, r, len(s.retiring))
		}
	}
}
