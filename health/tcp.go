package health

import (
	"context"
	"net"
	"strconv"

	"hacluster/internal/base/schema"
)

// KindTCP checks whether a port accepts connections.
const KindTCP Kind = "tcp"

var tcpType = Type{
	Kind:   KindTCP,
	Source: FromKernel,
	Keys: []schema.Key{
		hostKey,
		{Name: "port", Type: schema.Integer(1, 65535), Required: true, Example: `8080`,
			Doc: "TCP port to connect to."},
	},
	SettingsHint: "port",
	Level:        LooksAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parseTCP,
	NewCheck:     func(s Spec, _ UnitStateFunc) CheckFunc { return newTCPCheck(s, reportConnected) },
}

func parseTCP(t *schema.Table, s *Spec, _ string) {
	s.Host = parseHost(t, "127.0.0.1")
	if !t.Has("port") {
		t.Errorf("port", "set the port that the service listens on", "is missing")
	}
	s.Port = t.Int("port", 0, 1, 65535)
}

func reportConnected(_ context.Context, conn net.Conn) Observation {
	return observef(Pass, "connected to %s", conn.RemoteAddr())
}

// newTCPCheck returns a check that connects to s.Host and s.Port and calls converse with the connection.
// Reads and writes fail when the check times out.
func newTCPCheck(s Spec, converse func(context.Context, net.Conn) Observation) CheckFunc {
	return func(ctx context.Context) Observation {
		conn, err := s.dial(ctx, s.Host, strconv.Itoa(s.Port))
		if err != nil {
			return classifyError(err)
		}
		defer conn.Close()
		release := bindDeadline(ctx, conn) // The deadline is absolute, so a slow sender cannot extend it.
		defer release()
		return converse(ctx, conn)
	}
}
