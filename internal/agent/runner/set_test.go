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

// changed is a node on which the exclusive service of the group web was changed by a new configuration while it ran:
// the old Runner is retiring, its successor waits.
func changed(t *testing.T, m *machine) (*Set, key) {
	k := key{"web", "svc"}
	next := service()
	next.Spec = resources.Spec{Kind: resources.KindProcess, Command: []string{"/bin/true"}}
	s := newSet(t)
	s.retiring, s.waiting = []*Runner{observe(service(), m, discard(), func() {})}, map[key]opening{k: {res: next}}
	synctest.Wait()
	return s, k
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
		s, k := changed(t, m)
		defer s.Close()
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1",
			Phase: cluster.PhaseOwned, Epoch: 1}}}
		for range 59 {
			s.retire()
			settle(time.Second)
			local, _ := s.Local(st)
			if lr := local["web"]["svc"]; s.live[k] != nil || lr.State != cluster.StateOfflinePending || !lr.Running {
				t.Fatalf("the successor has begun while the former runs: %+v", lr)
			}
			if _, retiring := s.Following(); !retiring {
				t.Fatal("the leader is not told that it still runs")
			}
			s.turned = true
			if specs, _ := s.Exclusive(); len(specs) != 1 || len(specs[0].Command) != 0 {
				t.Fatalf("the supervisor does not know of what still runs: %+v", specs)
			}
		}
		settle(2 * time.Second) // the stop has overrun, and it is killed
		s.retire()
		if s.live[k] == nil || len(s.retiring) != 0 {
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
			s, k := changed(t, m)
			defer s.Close()
			o, other := s.waiting[k], key{"web", "other"}
			o.fresh, o.res.Name = fresh, other.resource
			s.waiting = map[key]opening{other: o}
			if s.retire(); (s.live[other] == nil) != waits {
				t.Errorf("new: %t, and it waits: %t", fresh, !waits)
			}
			settle(time.Minute + time.Second)
			if s.retire(); s.live[other] == nil {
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
		"nobody stops its user": {needs: svc, after: calmAfter},
		"that has another one":  {needs: cluster.Dependency{Any: []cluster.Dependency{svc, {Name: "other"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				below, above := newMachine(), newMachine()
				below.running, above.running, above.stop = true, true, untilCancelled
				s, _ := changed(t, below)
				defer s.Close()
				user := service()
				user.Name, user.DependsOn = "user", &c.needs
				r := observe(user, above, discard(), func() {})
				synctest.Wait()
				old := s.retiring[0]
				was := &Runner{Config: Config{Group: "web", Resource: user}}
				if c.renamed {
					was.Resource.Name = "former"
				}
				s.stops.note(old, []*Runner{was}, map[key]key{{"web", "former"}: {"web", "user"}})
				if c.retires {
					s.retiring = append(s.retiring, r)
				} else {
					s.live[key{"web", "user"}] = r
				}
				begun := time.Now()
				s.retire()
				if c.stopped {
					r.Perform(reconcile.Action{Kind: reconcile.ActStop})
				}
				for synctest.Wait(); old.Snapshot().Running && time.Since(begun) < time.Hour; synctest.Wait() {
					settle(time.Second)
					s.retire()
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
				s, _ := changed(t, m)
				defer s.Close()
				c.set(&s.retiring[0].Resource)
				m.mu.Lock()
				m.calls = nil
				m.mu.Unlock()
				s.retire() // begins the orderly stop
				synctest.Wait()
				now := time.Now()
				s.KillUnleased(map[string]time.Time{"web": now.Add(c.leased)}, now.Add(c.legacy))
				synctest.Wait()
				wantLog(t, m, c.want)
			})
		})
	}
}

// A witness has neither the service nor what a script needs: not even its status command is run there.
func TestAWitnessRunsNoScript(t *testing.T) {
	for _, witness := range []bool{false, true} {
		ran, k := filepath.Join(t.TempDir(), "ran"), key{"web", "svc"}
		command := []string{os.Args[0], "-test.run=^$", "-test.memprofile=" + ran} // writes a file, on each system
		res := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: k.resource},
			Spec: resources.Spec{Kind: resources.KindScript, Start: command, Stop: command, Status: command}}
		s := newSet(t)
		s.open(k, opening{res: res, witness: witness})
		err := errors.Join(s.live[k].Driver.Start(t.Context(), 1), s.live[k].Driver.Stop(t.Context(), 1),
			s.live[k].Driver.Kill(t.Context()))
		s.live[k].Close()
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
	s, k := newSet(t), key{"web", "svc"}
	defer s.Close()
	res := service()
	res.Name, res.Spec = k.resource, resources.Spec{Kind: resources.KindProcess, Command: []string{"/bin/true"}}
	s.Parse = func(st cluster.State) (config.Cluster, error) {
		return config.Cluster{Groups: []config.Group{{GroupPolicy: st.Policy.Groups[0], Resources: []config.Resource{res}}}},
			nil
	}
	for i, owners := range [][]string{{"n2"}, {"n1", "n2"}, {"n2"}} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}}
		st.ConfigVersion, st.Policy.Groups = uint64(i+1), []cluster.GroupPolicy{{Name: "web", PossibleOwners: owners}}
		s.Follow(st, false)
		if r := s.live[k]; r == nil || r.PossibleOwner != slices.Contains(owners, "n1") || len(s.retiring) > 0 {
			t.Errorf("with %v: %+v, %d are stopped", owners, r, len(s.retiring))
		}
	}
}
