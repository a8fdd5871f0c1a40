package health

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"hacluster/internal/base/schema"
)

// KindPing sends ICMP echo requests to a host.
const KindPing Kind = "ping"

var pingType = Type{
	Kind:   KindPing,
	Source: FromOtherHost,
	Keys: []schema.Key{
		{Name: "host", Type: schema.NonEmptyString, Required: true, Example: `"10.0.0.1"`,
			Doc: "IP address or host name to ping, such as the gateway."},
	},
	SettingsHint: "settings",
	Level:        LooksAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parsePing,
	NewCheck:     newPingCheck,
}

// echoInterval is how often an echo request is repeated within one check, so that one lost packet is not a failure.
const echoInterval = 200 * time.Millisecond

// errNoEchoReply means that echo requests were sent, but no reply arrived.
var errNoEchoReply = errors.New("did not reply to")

func noEchoReplyError(to netip.Addr, requests int) error {
	return fmt.Errorf("%s %w %d echo requests", to, errNoEchoReply, requests)
}

func parsePing(t *schema.Table, s *Spec, _ string) {
	if !t.Has("host") {
		t.Errorf("host", "set the host to ping, such as the default gateway", "is missing")
	}
	s.Host = t.Host("host", "")
}

// newPingCheck returns a check that pings s.Host, usually the gateway. It distinguishes a node that is cut
// off from a service that is broken. If the agent is not permitted to send ICMP, the outcome is Skip.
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
	err := sendEchoRequests(ctx, to)
	switch {
	case err == nil:
		return observef(Pass, "received an echo reply from %s", to)
	case errors.Is(err, errNoEchoReply):
		return observef(Timeout, "%v", err)
	default:
		return classifyPingError(err)
	}
}

// classifyPingError classifies an error from sending an echo request. Unlike other probes, a ping checks the
// network of this node, so a missing route is a failure.
func classifyPingError(err error) Observation {
	if isAny(err, []error{syscall.ENETUNREACH, syscall.ENETDOWN}) {
		return observef(Fail, "%v", err)
	}
	return classifyError(classifyConnectError(err))
}
