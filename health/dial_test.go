package health

import (
	"context"
	"net"
	"testing"
	"time"
)

// A service must not be killed for it. This test replaces the resolver of the process, so it does not run in parallel.
func TestASilentNameServerProvesNothing(t *testing.T) {
	usual := net.DefaultResolver
	defer func() { net.DefaultResolver = usual }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, t.Context().Err()
	}}
	for _, s := range []Spec{{Kind: KindTCP, Host: "a.example.org", Port: 80},
		{Kind: KindHTTP, URL: "http://b.example.org/"}, {Kind: KindBalancer, URL: "https://c.example.org/"}} {
		s.Timeout = brief
		expect(t, check(t, s), Skip, "resolving")
	}
}

func TestACheckSaysWhetherItAskedAnotherMachine(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1": false, "0.0.0.0": false, "192.0.2.1": true} {
		p := NewProbe(Spec{Kind: KindTCP, Host: host, Port: 9, Timeout: time.Minute}, nil)
		ask := p.check
		p.check = func(ctx context.Context) Observation { // an interrupted Check would not wait for this on a busy machine
			ended, end := context.WithCancel(ctx)
			end() // so that nothing is sent
			return ask(ended)
		}
		if got := p.Check(t.Context()); got.Remote != want {
			t.Errorf("%s: %+v", host, got)
		}
	}
}

// A network manager removes an address when its cable is out. The service is well, and was killed on every node.
func TestAnOwnAddressThatIsGoneProvesNothing(t *testing.T) {
	for _, s := range []Spec{{Kind: KindTCP, Host: OwnAddress, Port: 9}, {Kind: KindAJP, Host: OwnAddress, Port: 9},
		{Kind: KindHTTP, URL: "http://{address}:9/"}, {Kind: KindBalancer, URL: "http://{address}:9/"}} {
		s.Timeout = brief
		got := check(t, s.ForNode("192.0.2.1"))
		if expect(t, got, Skip, "no interface of this node has"); !got.Broken {
			t.Errorf("%s: a start waits for it", s.Kind)
		}
		expect(t, check(t, s.ForNode("127.0.0.1")), Fail, "")
	}
}
