package health

import (
	"context"
	"net"
	"strconv"

	"hacluster/internal/schema"
)

// KindTCP checks whether the port accepts a connection.
const KindTCP Kind = "tcp"

var tcpType = Type{Kind: KindTCP, Keys: []string{"host", "port", "timeout_min"}, SettingsHint: "port",
	Level: LooksAlive, Fall: 3, Rise: 2, Source: FromKernel,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		s.Host = parseHost(t, "127.0.0.1")
		if !t.Has("port") {
			t.Errorf("port", "write the port the service listens on", "is missing")
		}
		s.Port = t.Int("port", 0, 1, 65535)
	},
	NewCheck: func(s Spec, _ UnitStateFunc) CheckFunc {
		return newTCPCheck(s, func(_ context.Context, conn net.Conn) Observation {
			return observef(Pass, "connected to %s", conn.RemoteAddr())
		})
	}}

// newTCPCheck builds an Asker that connects to the service and lets ask speak with it. Reads and writes end with the check.
func newTCPCheck(s Spec, converse func(context.Context, net.Conn) Observation) CheckFunc {
	return func(ctx context.Context) Observation {
		conn, err := s.dial(ctx, s.Host, strconv.Itoa(s.Port))
		if err != nil {
			return classifyError(err)
		}
		defer conn.Close()
		defer bindDeadline(ctx, conn)() // one absolute deadline: slow bytes do not extend it
		return converse(ctx, conn)
	}
}
