package health

import (
	"context"
	"errors"
	"net/netip"
	"syscall"

	"hacluster/internal/schema"
)

// KindPing sends an echo request to a host.
const KindPing Kind = "ping"

var pingType = Type{Kind: KindPing, Keys: []string{"host"}, Target: "settings",
	Level: LooksAlive, Fall: 3, Rise: 2, Source: FromElsewhere, Ask: newPing,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		if !t.Has("host") {
			t.Fault("host", "name what to ping, such as the gateway", "is missing")
		}
		s.Host = schema.Host(t, "host", "")
	}}

// newPing builds a probe that sends an ICMP echo to a host, usually the gateway. It distinguishes "this node is cut
// off" from "the service is broken". Without the right to send, the outcome is Skip.
func newPing(s Spec, _ Units) Asker {
	return func(ctx context.Context) Answer {
		addrs, err := resolve(ctx, s.Host)
		if err != nil {
			return judge(err)
		}
		return ping(ctx, addrs[0])
	}
}

func ping(ctx context.Context, to netip.Addr) Answer {
	switch err := Ping(ctx, to); {
	case err == nil:
		return say(Pass, "%s answered", to)
	case errors.Is(err, ErrSilent):
		return say(Timeout, "%v", err)
	default:
		return unsent(err)
	}
}

// unsent judges an echo request that did not get through. A ping asks about the network of this node, so here a missing
// route is evidence.
func unsent(err error) Answer {
	if isAny(err, []error{syscall.ENETUNREACH, syscall.ENETDOWN}) {
		return say(Fail, "%v", err)
	}
	return judge(connectFault(err))
}
