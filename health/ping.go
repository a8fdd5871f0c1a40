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

var pingType = Type{Kind: KindPing, Keys: []string{"host"}, SettingsHint: "settings",
	Level: LooksAlive, Fall: 3, Rise: 2, Source: FromOtherHost, NewCheck: newPingCheck,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		if !t.Has("host") {
			t.Errorf("host", "name what to ping, such as the gateway", "is missing")
		}
		s.Host = schema.Host(t, "host", "")
	}}

// newPingCheck builds a probe that sends an ICMP echo to a host, usually the gateway. It distinguishes "this node is cut
// off" from "the service is broken". Without the right to send, the outcome is Skip.
func newPingCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation {
		addrs, err := resolve(ctx, s.Host)
		if err != nil {
			return classifyError(err)
		}
		return ping(ctx, addrs[0])
	}
}

func ping(ctx context.Context, to netip.Addr) Observation {
	switch err := Ping(ctx, to); {
	case err == nil:
		return observef(Pass, "%s answered", to)
	case errors.Is(err, errNoEchoReply):
		return observef(Timeout, "%v", err)
	default:
		return classifyPingError(err)
	}
}

// classifyPingError judges an echo request that did not get through. A ping asks about the network of this node, so here a missing
// route is evidence.
func classifyPingError(err error) Observation {
	if isAny(err, []error{syscall.ENETUNREACH, syscall.ENETDOWN}) {
		return observef(Fail, "%v", err)
	}
	return classifyError(classifyConnectError(err))
}
