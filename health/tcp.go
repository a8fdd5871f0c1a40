package health

import (
	"context"
	"net"
	"strconv"

	"hacluster/internal/schema"
)

// KindTCP checks whether the port accepts a connection.
const KindTCP Kind = "tcp"

var tcpType = Type{Kind: KindTCP, Keys: []string{"host", "port", "timeout_min"}, Target: "port",
	Level: LooksAlive, Fall: 3, Rise: 2, Source: FromKernel,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		s.Host = host(t, "127.0.0.1")
		if !t.Has("port") {
			t.Fault("port", "write the port the service listens on", "is missing")
		}
		s.Port = t.Int("port", 0, 1, 65535)
	},
	Ask: func(s Spec, _ Units) Asker {
		return talk(s, func(_ context.Context, conn net.Conn) Answer {
			return say(Pass, "connected to %s", conn.RemoteAddr())
		})
	}}

// talk builds an Asker that connects to the service and lets ask speak with it. Reads and writes end with the check.
func talk(s Spec, ask func(context.Context, net.Conn) Answer) Asker {
	return func(ctx context.Context) Answer {
		conn, err := s.dial(ctx, s.Host, strconv.Itoa(s.Port))
		if err != nil {
			return judge(err)
		}
		defer conn.Close()
		defer bind(ctx, conn)() // one absolute deadline: slow bytes do not extend it
		return ask(ctx, conn)
	}
}
