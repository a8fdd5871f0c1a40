package config

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
)

const (
	metricsPort = 7402
	consolePort = 7403
)

func listenExample(port int) string { return fmt.Sprintf(`listen = "127.0.0.1:%d"`, port) }

// parseListen reads the key listen, which is one IP:port or an array of them. Error messages suggest port.
// The ports in used are rejected, because the agent already listens on them.
func parseListen(t *schema.Table, port int, used ...int) (all []string) {
	const key = "listen"
	example := listenExample(port)
	list := []schema.Elem{{Line: t.Line(key)}}
	switch t.Value(key).(type) {
	case nil:
		return nil
	case string:
		list[0].Value = t.Str(key, "")
	default:
		list = t.List(key, example)
	}
	for _, e := range list {
		at, err := netip.ParseAddrPort(e.Value)
		switch {
		case err != nil || at.Port() == 0:
			t.ErrorfAt(e.Line, key, fmt.Sprintf(`example: %s. To listen on all addresses, use "0.0.0.0:%d"`, example, port),
				"%q is not an IP address with a port", e.Value)
		case slices.Contains(used, int(at.Port())):
			t.ErrorfAt(e.Line, key, fmt.Sprintf("use another port, such as %d", port),
				"the agent already uses port %d", at.Port())
		case slices.Contains(all, at.String()):
			t.ErrorfAt(e.Line, key, "remove the duplicate", "%s is listed twice", at)
		default:
			all = append(all, at.String())
		}
	}
	return all
}

// parseConsole reads the [console] table. n supplies the role and the ports that are already in use.
func parseConsole(t *schema.Table, n Node) Console {
	used := []int{n.Port, n.GossipPort}
	for _, at := range n.Metrics {
		used = append(used, int(netip.MustParseAddrPort(at).Port()))
	}
	c := Console{
		Listen: parseListen(t, consolePort, used...),
		Cert:   parseFilePath(t, "cert", ""),
		Key:    parseFilePath(t, "key", ""),
	}
	if n.Role == cluster.RoleWitness && len(c.Listen) > 0 {
		t.Errorf("listen", "remove the [console] table, and enable the console on the members",
			"a witness cannot serve the console")
	}
	if (c.Cert == "") != (c.Key == "") {
		t.Errorf("cert", "set both keys, or remove both to use a certificate that the cluster creates",
			"cert and key must be set together")
	}
	return c
}

// encodeListeners writes the [metrics] and [console] tables, or commented examples if they are disabled.
func (n Node) encodeListeners(to io.Writer) {
	table := func(name, what string, listen []string, port int) {
		fmt.Fprintf(to, "\n# %s. Disabled by default.\n", what)
		if len(listen) == 0 {
			fmt.Fprintf(to, "# [%s]\n# %s\n", name, listenExample(port))
			return
		}
		var all []string
		for _, at := range listen {
			all = append(all, schema.Quote(at))
		}
		fmt.Fprintf(to, "[%s]\nlisten = [%s]\n", name, strings.Join(all, ", "))
	}
	table("metrics", "HTTP port for Prometheus and load balancer checks, without authentication", n.Metrics, metricsPort)
	table("console", "HTTPS port of the web console", n.Console.Listen, consolePort)
	if n.Console.Cert != "" {
		fmt.Fprintf(to, "cert = %s\nkey = %s\n", schema.Quote(n.Console.Cert), schema.Quote(n.Console.Key))
	}
}
