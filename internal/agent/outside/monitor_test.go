package outside

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/vip/conns"
)

const testConfig = `
name = "idm"
[[group]]
name = "web"
standby = "hot"
%s
resource = [
  {name = "tomcat", type = "systemd", unit = "a", run_on = "every-node", probe = [
    {name = "page", type = "http", url = "http://127.0.0.1:8080/health"},
    {name = "login", type = "http", url = "http://admin:secret@{address}:8081/"},
    {name = "mail", type = "http", url = "http://127.0.0.1:8080/mail", alert_only = true},
    {name = "remote", type = "http", url = "http://10.9.9.9/"},
    {name = "database", type = "tcp", port = 3306}]},
  {name = "exporter", type = "systemd", unit = "b", restart_action = "none", probe = [{type = "ajp", port = 9100}]},
  {name = "vip", type = "address", address = "10.0.0.5/24"},
]`

// witness runs the Monitor of a witness against a simulated network.
type witness struct {
	Monitor

	mu      sync.Mutex
	epoch   uint64
	blocked bool // whether the virtual IP times out
	sent    map[string]bool
	changes int
}

func startWitness(t *testing.T, groupKeys string, blocked bool) *witness {
	c, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, testConfig, groupKeys), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	w := &witness{blocked: blocked, sent: map[string]bool{}}
	w.Node = "w"
	w.HasLease = func() bool { return true }
	w.IsUnready = func(string, string) bool { return false }
	w.OnChange = func() { w.locked(func() { w.changes++ }) }
	w.State = func() cluster.State {
		w.mu.Lock()
		defer w.mu.Unlock()
		return cluster.State{Policy: c.Policy(),
			Groups: map[string]cluster.GroupState{"web": {Owner: "a", Phase: cluster.PhaseOwned, Epoch: w.epoch}},
			Nodes: map[string]cluster.NodeState{"w": {Role: cluster.RoleWitness},
				"b": {Role: cluster.RoleMember, Addresses: []string{"10.1.0.2:7400", "10.0.0.2:7400"}}}}
	}
	w.Configure(c)
	send := func(_ context.Context, p health.Spec) health.Result {
		w.mu.Lock()
		defer w.mu.Unlock()
		if p.URL != "" {
			w.sent[p.URL] = true
		} else {
			w.sent[fmt.Sprintf("%s:%s:%d", p.Kind, p.Host, p.Port)] = true
		}
		if w.blocked && p.TargetHost() == "10.0.0.5" {
			return health.Result{Outcome: health.Timeout}
		}
		return health.Result{Outcome: health.Pass}
	}
	go w.run(t.Context(), func() sendFunc { return send })
	return w
}

func (w *witness) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// Credentials, other hosts, optional resources and the separate cluster network must never be among the requests.
func TestRequests(t *testing.T) {
	for groupKeys, want := range map[string]string{
		"":                                   "http://10.0.0.2:8080/health http://10.0.0.5:8080/health tcp:10.0.0.2:8081 tcp:10.0.0.5:8081",
		`verify_url = "https://app.example"`: "http://10.0.0.2:8080/health https://app.example tcp:10.0.0.2:8081",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startWitness(t, groupKeys, false)
			time.Sleep(time.Hour)
			w.locked(func() {
				if got := strings.Join(slices.Sorted(maps.Keys(w.sent)), " "); got != want {
					t.Errorf("sent %s, want %s", got, want)
				}
				if w.changes > 2 {
					t.Errorf("the report of an idle node changed %d times", w.changes)
				}
			})
		})
	}
}

func TestResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWitness(t, "", true)
		expect := func(blocked bool, d time.Duration, want cluster.OutsideResult) {
			t.Helper()
			w.locked(func() { w.blocked = blocked })
			time.Sleep(d)
			synctest.Wait()
			if got := w.Observations()["web"][0]; got.Result != want || got.Endpoint != "http://10.0.0.5:8080/health" {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
		expect(true, time.Minute, cluster.OutsideNeverPassed)
		expect(false, 10*time.Second, cluster.OutsidePassed)
		expect(true, 14*time.Second, cluster.OutsideFailing)
		expect(true, 10*time.Second, cluster.OutsideFailed)
		if after := w.Observations()["web"][0].FailedAfter; after != 15 {
			t.Errorf("the failure is reported as %d seconds old", after)
		}
		if standby := w.Observations()["web"][1]; !standby.Connects {
			t.Errorf("the path to the standby was not checked: %+v", standby)
		}
		w.locked(func() { w.epoch++ })
		expect(true, 5*time.Second, cluster.OutsideFailing)
		expect(true, 15*time.Second, cluster.OutsideFailed)
		expect(false, 3*time.Second, cluster.OutsidePassed)
	})
}

func TestFailureShowsWhetherTheServiceResponded(t *testing.T) {
	var c trackedCheck
	for _, first := range []health.Outcome{health.Wrong, health.Fail} {
		for _, outcome := range []health.Outcome{health.Pass, first, health.Timeout, health.Timeout} {
			c.record(health.Result{Outcome: outcome}, time.Time{}, 0)
		}
		var o cluster.Observation
		c.addTo(&o)
		if o.Result != cluster.OutsideFailed || o.WrongResponse != (first == health.Wrong) {
			t.Errorf("failures that begin with %q: %+v", first, o)
		}
	}
}

func TestObservationNamesTheError(t *testing.T) {
	plain, secure := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(http.NotFoundHandler())
	defer plain.Close()
	defer secure.Close()
	for url, want := range map[string]cluster.Observation{
		plain.URL:           {HTTPStatus: http.StatusNotFound},
		secure.URL:          {Error: cluster.CheckCertificateRejected},
		"http://a..invalid": {Error: cluster.CheckNameNotResolved}, // The resolver rejects this name without a query.
	} {
		var c trackedCheck
		c.record(newSender()(t.Context(), health.Spec{Kind: health.KindHTTP, URL: url, Timeout: time.Minute}), time.Time{}, 0)
		var got cluster.Observation
		c.addTo(&got)
		if got.Error != want.Error || got.HTTPStatus != want.HTTPStatus {
			t.Errorf("%s: %+v after %+v", url, got, c.latest)
		}
	}
}

func TestDNSErrorFailsACheckThatHasPassed(t *testing.T) {
	c := trackedCheck{hasPassed: true}
	for i := range minFailures {
		c.record(health.Result{Outcome: health.Skip, Err: &net.DNSError{}}, time.Unix(int64(60*i), 0), minFailureDuration)
	}
	var o cluster.Observation
	if c.addTo(&o); o.Result != cluster.OutsideFailed || o.Error != cluster.CheckNameNotResolved {
		t.Errorf("got %+v", o)
	}
}

// Node a owns the group, and then is the only node that can check the next owner.
func TestPreviousOwnerRechecks(t *testing.T) {
	const page, login = 8080, 8081
	for name, c := range map[string]struct {
		before            cluster.OutsideResult // what node b has found
		closedPort        int
		atOnce, afterward cluster.OutsideResult
	}{
		"the port is closed":           {cluster.OutsidePassed, page, cluster.OutsidePending, cluster.OutsideFailed},
		"another port is closed":       {cluster.OutsidePassed, login, cluster.OutsidePassed, cluster.OutsidePassed},
		"another port that had passed": {cluster.OutsidePassed, login, cluster.OutsidePending, cluster.OutsideFailed},
		"the port was closed already":  {cluster.OutsideNeverPassed, page, cluster.OutsidePassed, cluster.OutsidePassed},
	} {
		synctest.Test(t, func(t *testing.T) {
			parsed, err := config.ParseCluster("cluster.toml", fmt.Appendf(nil, testConfig, ""), config.Environment{})
			if err != nil {
				t.Fatal(err)
			}
			var group atomic.Pointer[cluster.GroupState]
			m := &Monitor{Node: "a", HasLease: func() bool { return true }, IsUnready: func(string, string) bool { return true },
				OnChange:    func() {},
				LastHeld:    func(netip.Addr) time.Time { return time.Time{} },
				Connections: func([]netip.Addr) ([]conns.Conn, error) { return nil, nil },
				WatchClosed: func() (conns.ClosedWatch, error) { return nil, errors.ErrUnsupported },
				ReportOf: func(string) cluster.Report {
					return cluster.Report{Outside: map[string][]cluster.Observation{"web": {
						{Result: c.before, Epoch: 1, Endpoint: "http://10.0.0.5:8080/health", PassesAll: strings.HasSuffix(name, "had passed")}}}}
				},
				State: func() cluster.State {
					return cluster.State{Policy: parsed.Policy(), Groups: map[string]cluster.GroupState{"web": *group.Load()},
						Nodes: map[string]cluster.NodeState{"a": {Role: cluster.RoleMember}, "b": {Role: cluster.RoleMember}}}
				}}
			m.Configure(parsed)
			group.Store(&cluster.GroupState{Owner: "a", Epoch: 1, Phase: cluster.PhaseOwned})
			send := func(ctx context.Context, p health.Spec) health.Result {
				if p.TargetPort() != c.closedPort {
					return health.Result{Outcome: health.Pass}
				}
				clock.Sleep(ctx, p.Timeout)
				return health.Result{Outcome: health.Timeout}
			}
			go m.run(t.Context(), func() sendFunc { return send })
			time.Sleep(time.Minute)

			group.Store(&cluster.GroupState{Owner: "b", Epoch: 2, Phase: cluster.PhaseOwned,
				Recovery: cluster.Recovery{Trial: cluster.Trial{From: "a"}}})
			for i, want := range []cluster.OutsideResult{c.atOnce, c.afterward} {
				time.Sleep(1500*time.Millisecond + time.Duration(i)*time.Minute)
				if got := m.Observations()["web"][0]; got.Result != want || got.IsRecheck != (want != cluster.OutsidePassed) {
					t.Errorf("%s: got %+v, want %s", name, got, want)
				}
			}
		})
	}
}

func TestTryPorts(t *testing.T) {
	for name, c := range map[string]struct {
		clusterPort, servicePort error
		isOpen, isFiltered       bool
	}{
		"running":  {isOpen: true},
		"stopped":  {servicePort: syscall.ECONNREFUSED},
		"dropped":  {servicePort: context.DeadlineExceeded, isFiltered: true},
		"rejected": {servicePort: syscall.EHOSTUNREACH, isFiltered: true},
		"down":     {clusterPort: syscall.EHOSTUNREACH, servicePort: syscall.EHOSTUNREACH},
	} {
		got := startWitness(t, "", false).tryPorts(t.Context(), func(string) bool { return false }, func(_ context.Context, address netip.AddrPort) error {
			if address.Port() == 7400 {
				return c.clusterPort
			}
			return c.servicePort
		})
		if len(got) != 2 || got[0] != (PortTrial{Group: "web", Node: "b", Port: 8080, IsOpen: c.isOpen, IsFiltered: c.isFiltered}) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestFailedCheckReportsItsHTTPStatus(t *testing.T) {
	c := trackedCheck{hasPassed: true}
	for range minFailures {
		c.record(health.Result{Outcome: health.Wrong, HTTPStatus: http.StatusForbidden}, time.Time{}, 0)
	}
	var got cluster.Observation
	if c.addTo(&got); got.Result != cluster.OutsideFailed || got.HTTPStatus != http.StatusForbidden {
		t.Errorf("got %+v", got)
	}
}
