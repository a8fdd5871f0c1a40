package sessions

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
	"hacluster/resources/tomcat"
)

var testSpec = resources.Spec{Group: "web", Name: "tomcat", Kind: resources.KindTomcat, MoveSessions: true}

// member is a Mover with the work directory of its Tomcat.
type member struct {
	*Mover
	file        string
	unreachable bool
	exportErr   error
	accessErr   error
}

func (m *member) CheckAccess() error { return m.accessErr }

func (m *member) Export(w io.Writer) error {
	_, err := io.WriteString(w, m.file)
	return errors.Join(err, m.exportErr)
}

func (m *member) Import(r io.Reader) error {
	content, err := io.ReadAll(r)
	m.file += string(content)
	return err
}

func (m *member) Remove() error {
	m.file = ""
	return nil
}

// site has the members a, b and c. Their Tomcats have old files, except for that on a, which has served the first epoch.
type site struct {
	*testing.T
	dir      string
	group    cluster.GroupState
	members  map[string]*member
	failures int
}

func newSite(t *testing.T) *site {
	s := &site{T: t, dir: t.TempDir(), members: map[string]*member{"a": {}, "b": {file: "old"}, "c": {file: "old"}}}
	s.restartAgents()
	s.move("a")
	s.serveAndSave("one")
	return s
}

func (s *site) state() cluster.State {
	member := cluster.NodeState{Role: cluster.RoleMember}
	return cluster.State{Groups: map[string]cluster.GroupState{"web": s.group},
		Nodes: map[string]cluster.NodeState{"a": member, "b": member, "c": member}}
}

func (s *site) restartAgents() {
	for name, m := range s.members {
		m.Mover = NewMover(Config{Node: name, Dir: filepath.Join(s.dir, name), Log: slog.New(slog.DiscardHandler), State: s.state,
			Record: func(cluster.Step) { s.failures++ },
			Find: func(context.Context, resources.Spec) (tomcat.Sessions, error) {
				return tomcat.Sessions{Storage: installation.StorageSaved, Files: m}, nil
			},
			Call: func(ctx context.Context, node string, r Request) (Chunk, error) {
				if s.members[node].unreachable {
					return Chunk{}, transport.ErrConnectionLost
				}
				chunk, err := s.members[node].Serve(ctx, name, r)
				if err != nil {
					err = transport.RemoteError{Message: err.Error()}
				}
				return chunk, err
			}})
		g := config.Group{GroupPolicy: cluster.GroupPolicy{Name: "web"}, Resources: []config.Resource{
			{ResourcePolicy: cluster.ResourcePolicy{Name: "tomcat", RunOn: cluster.RunOnOwner}, Spec: testSpec}}}
		m.Configure(config.Cluster{Groups: []config.Group{g}}, func(string, config.Resource) resources.Spec { return testSpec })
	}
}

func (s *site) owner() *member { return s.members[s.group.Owner] }

func (s *site) move(to string) {
	s.group = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: to, LastOwner: s.group.Owner, Epoch: s.group.Epoch + 1}
}

// start checks which sessions the owner's Tomcat loads. Until it works, it would save none of them.
func (s *site) start(want string) {
	s.Helper()
	s.owner().BeforeStart(s.Context(), testSpec, s.group.Epoch)
	if got := s.owner().file; got != want {
		s.Fatalf("in epoch %d, %s loads %.30q, want %.30q", s.group.Epoch, s.group.Owner, got, want)
	}
	s.owner().file = "saved by a failed start"
}

// observe runs a pass on a member whose Tomcat has had a health for some time.
func (s *site) observe(m *member, health cluster.Health, age time.Duration) cluster.GroupReport {
	report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {Resources: map[string]cluster.ResourceReport{
		"tomcat": {State: cluster.StateOnline, Health: health, HasWorked: health.Works(), Since: time.Now().Add(-age)}}}}}
	ctx, cancel := context.WithCancel(s.Context())
	m.Observe(s.state(), &report)
	go m.Run(ctx)
	synctest.Wait()
	cancel()
	synctest.Wait()
	return report.Groups["web"]
}

func (s *site) serveAndSave(sessions string) {
	s.observe(s.owner(), cluster.HealthHealthy, 0)
	s.owner().file = sessions
}

func TestReportShowsMissingSelftestUntilItPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, err := range []error{servicefs.ErrNeedsSelftest, nil} {
			s.owner().accessErr = err
			wait := slowInspectInterval
			if err == nil { // A repair shows sooner.
				wait = inspectInterval
			}
			time.Sleep(wait)
			s.observe(s.owner(), cluster.HealthHealthy, time.Hour)

			got, want := s.observe(s.owner(), cluster.HealthHealthy, time.Hour), err != nil
			if isLost := got.Sessions == cluster.SessionsLost; isLost != want || got.SessionsNeedSelftest != want {
				t.Errorf("with error %v: got %+v", err, got)
			}
		}
	})
}

func TestWorkingConfigurationIsReadRarelyUnlessTomcatStarts(t *testing.T) {
	for name, c := range map[string]struct {
		idle, uptime time.Duration
		want         cluster.Sessions
	}{
		"idle":      {time.Minute, time.Hour, cluster.SessionsMoved},
		"long idle": {2 * time.Minute, time.Hour, cluster.SessionsLost},
		"started":   {time.Second, 0, cluster.SessionsLost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				s.owner().accessErr = errors.New("permission denied")
				time.Sleep(c.idle)
				s.observe(s.owner(), cluster.HealthHealthy, c.uptime)

				if got := s.observe(s.owner(), cluster.HealthHealthy, time.Hour).Sessions; got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestStartLoadsSessionsOfLastInstanceThatServed(t *testing.T) {
	for name, c := range map[string]struct {
		failures int
		run      func(*site)
	}{
		"there and back": {0, func(s *site) {
			large := strings.Repeat("xy", chunkBytes)
			s.move("b")
			s.start("one")
			s.serveAndSave(large)
			s.move("a")
			s.start(large)
		}},
		"first start": {0, func(s *site) {
			s.group = cluster.GroupState{}
			s.move("b")
			s.start("old")
		}},
		"takeover": {0, func(s *site) {
			s.move("b")
			s.start("one")
			s.move("a")
			s.group.TakenFrom, s.members["b"].unreachable, s.owner().file = map[string]uint64{"b": 2}, true, "old"
			began := time.Now()
			s.start("")
			if time.Since(began) > 0 {
				s.Error("the failover has waited")
			}
		}},
		"crash of Tomcat": {0, func(s *site) {
			s.start("one")
			s.serveAndSave("")
			s.start("")
			s.move("b")
			s.start("")
		}},
		"failed starts and agent restarts": {0, func(s *site) {
			s.start("one")
			for _, node := range []string{"a", "b", "c", "a"} {
				s.move(node)
				s.restartAgents()
				s.start("one")
				s.observe(s.owner(), cluster.HealthDead, time.Hour)
				s.restartAgents()
				s.start("one")
			}
		}},
		"rollback of a partial failure": {0, func(s *site) {
			s.move("b")
			s.start("one")
			s.group.Recovery.Trial.From = "a"
			s.observe(s.owner(), cluster.HealthImpaired, time.Second)
			s.group.Recovery.Trial.From, s.group.Phase = "", cluster.PhaseReleasing
			s.observe(s.owner(), cluster.HealthImpaired, time.Second)
			s.move("a")
			s.start("one")
		}},
		"rollback before the start": {0, func(s *site) {
			s.move("b")
			s.move("a")
			s.start("one")
		}},
		"users are served although a probe fails": {0, func(s *site) {
			s.start("one")
			s.observe(s.owner(), cluster.HealthFailing, servingAfter)
			s.owner().file = "two"
			s.start("two")
		}},
		"failed transfer and rollback": {1, func(s *site) {
			s.owner().unreachable = true
			s.move("b")
			s.start("")
			if r := s.observe(s.owner(), cluster.HealthStarting, 0); r.SessionsLost == "" || r.Sessions != cluster.SessionsMoved {
				s.Errorf("report: %+v", r)
			}
			s.move("a")
			s.start("one")
		}},
		"a third member has served in between": {1, func(s *site) {
			s.move("b")
			s.start("one")
			s.serveAndSave("two")
			s.move("c")
			s.move("a")
			s.start("")
		}},
		"the owner forgets that it has served": {1, func(s *site) {
			s.move("b")
			s.group.Recovery.HasRun = true
			s.observe(s.members["a"], "", 0)
			s.move("a")
			s.start("")
		}},
		"too large to copy": {1, func(s *site) {
			s.owner().exportErr = errors.New("too large")
			s.start("one")
			s.move("b")
			s.start("")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				c.run(s)
				if s.failures != c.failures {
					t.Errorf("%d failures were recorded, want %d", s.failures, c.failures)
				}
			})
		})
	}
}

func TestOnlyTheNextOwnerMayFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.move("b")
		for node, want := range map[string]string{"b": "one", "c": ""} {
			chunk, err := s.members["a"].Serve(t.Context(), node, Request{Group: "web", Resource: "tomcat", Epoch: 1})
			if string(chunk.Data) != want {
				t.Errorf("%s got %q, %v", node, chunk.Data, err)
			}
		}
	})
}

func TestShutdownWaitsForTheFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.move("b")
		waitsFor := func(want time.Duration) {
			began := time.Now()
			s.members["a"].AwaitDelivery(t.Context())
			if got := time.Since(began); got != want {
				t.Errorf("waited %s, want %s", got, want)
			}
		}
		waitsFor(fetchTimeout)
		s.start("one")
		waitsFor(0)
	})
}

func TestStopMayBeCutShortOnlyWhileCopyIsCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		expectSaving := func(when string, want bool) {
			if got := len(s.owner().ListSavingAtStop()["web"]) > 0; got != want {
				t.Errorf("%s: got %t, want %t", when, got, want)
			}
		}

		s.move("b")
		s.start("one")
		s.observe(s.owner(), cluster.HealthFailing, time.Second)
		expectSaving("after the start", false)

		s.observe(s.owner(), cluster.HealthFailing, servingAfter)
		expectSaving("after it may have served users", true)

		s.owner().file, s.owner().exportErr = "two", errors.New("the disk is full")
		s.start("two")
		expectSaving("without a copy", true)
	})
}
