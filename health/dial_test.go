package health

import (
	"context"
	"net"
	"testing"
	"time"
)

// A DNS outage must not get a service killed. This test replaces the global resolver, so it cannot run in
// parallel.
func TestDNSTimeoutIsSkipped(t *testing.T) {
	usual := net.DefaultResolver
	defer func() { net.DefaultResolver = usual }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, t.Context().Err()
	}}
	for _, s := range []Spec{{Kind: KindTCP, Host: "a.example.org", Port: 80},
		{Kind: KindHTTP, URL: "http://b.example.org/"}, {Kind: KindBalancer, URL: "https://c.example.org/"}} {
		s.Timeout = shortTimeout
		expect(t, runCheck(t, s), Skip, "resolving")
	}
}

func TestResultReportsRemoteTarget(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1": false, "0.0.0.0": false, "192.0.2.1": true} {
		p := NewProbe(Spec{Kind: KindTCP, Host: host, Port: 9, Timeout: time.Minute}, nil)
		ask := p.check
		// Cancel inside, because a canceled Check might not wait for the call.
		p.check = func(ctx context.Context) Observation {
			ended, end := context.WithCancel(ctx)
			end() // Nothing must be sent.
			return ask(ended)
		}
		if got := p.Check(t.Context()); got.Remote != want {
			t.Errorf("%s: %+v", host, got)
		}
	}
}

// A network manager removes the node's address when the link goes down. That must not get a healthy service
// killed.
func TestMissingOwnAddressIsSkipped(t *testing.T) {
	for _, s := range []Spec{{Kind: KindTCP, Host: OwnAddress, Port: 9}, {Kind: KindAJP, Host: OwnAddress, Port: 9},
		{Kind: KindHTTP, URL: "http://{address}:9/"}, {Kind: KindBalancer, URL: "http://{address}:9/"}} {
		got := runCheck(t, s.ForNode("192.0.2.1"))
		expect(t, got, Skip, "not active on any interface")
		if !got.Broken {
			t.Errorf("%s: a start waits for it", s.Kind)
		}
		expect(t, runCheck(t, s.ForNode("127.0.0.1")), Fail, "")
	}
}

func TestTCP(t *testing.T) {
	t.Run("a listening port passes", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindTCP, Host: "127.0.0.1", Port: startPeer(t, neverRespond)}), Pass, "connected")
	})
	t.Run("a port where nobody listens fails", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindTCP, Host: "127.0.0.1", Port: closedPort(t)}), Fail, "refused")
	})
	t.Run("of all addresses of a name the most telling counts", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindTCP, Host: "localhost", Port: closedPort(t)}), Fail, "refused")
	})
	t.Run("a name that does not resolve is skipped", func(t *testing.T) {
		expect(t, runCheck(t, Spec{Kind: KindTCP, Host: "no-such-host.invalid", Port: 80, Timeout: time.Second}),
			Skip, "resolving")
	})
}
