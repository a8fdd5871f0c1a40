package confgen

import (
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/config"
)

func httpProbe(url string) health.Spec { return health.Spec{Kind: health.KindHTTP, URL: url} }

func ajpProbe(host string, port int) health.Spec {
	return health.Spec{Kind: health.KindAJP, Host: host, Port: port}
}

// poolFromProbes returns the pool for a Tomcat with these probes, in a group with the virtual IP 10.0.0.5.
func poolFromProbes(o Options, probes ...health.Spec) (Pool, error) {
	g := config.Group{Resources: make([]config.Resource, 1)}
	g.Resources[0].Spec.Address = netip.MustParsePrefix("10.0.0.5/24")
	return newPool(g, config.Resource{Probes: probes}, nil, o)
}

// A remote HTTP probe is ambiguous and causes an error: it may reach Tomcat under another name, while the
// local probe targets an exporter.
func TestRemoteProbesDoNotAffectPool(t *testing.T) {
	for _, own := range []health.Spec{httpProbe("http://{address}:8080/idm/health"), httpProbe("http://localhost:81/idm/health"),
		ajpProbe(health.OwnAddress, 8009), {Kind: health.KindTCP, Port: 8080}} {
		want, _ := poolFromProbes(Options{}, own)
		if own.Kind != health.KindTCP && want.AJP+want.HTTP != own.TargetPort() || own.URL != "" && !slices.Equal(want.Paths, []string{"/idm"}) {
			t.Errorf("probe of %s: unexpected pool %+v", own.TargetHost(), want)
		}
		for _, other := range []health.Spec{httpProbe("https://sso.example:9443/auth/health"), httpProbe("http://db:8080/db/health"),
			httpProbe("http://db:9200/db/health"), ajpProbe("db", 8009), ajpProbe("db", 8010), httpProbe("https://10.0.0.5/idm/health")} {
			for _, probes := range [][]health.Spec{{own, other}, {other, own}} {
				got, err := poolFromProbes(Options{}, probes...)
				got.IgnoredPorts, want.IgnoredPorts = nil, nil
				if (err != nil) != (other.Kind == health.KindHTTP) || !reflect.DeepEqual(got, want) {
					t.Errorf("adding a probe of %s to one of %s: unexpected pool %+v or error %v", other.TargetHost(), own.TargetHost(), got, err)
				}
			}
		}
	}
}

func TestAmbiguousPortOrPathNeedsOption(t *testing.T) {
	metrics, own := httpProbe("http://127.0.0.1:9404/jmx/metrics"), httpProbe("http://127.0.0.1:8080/idm/health")
	if _, err := poolFromProbes(Options{}, metrics, own); err == nil || !strings.Contains(err.Error(), "--http-port") {
		t.Errorf("two ports: %v", err)
	}
	if p, err := poolFromProbes(Options{HTTP: 8080}, own, httpProbe("https://127.0.0.1/idm/health")); err != nil || p.HTTPS != 0 {
		t.Errorf("got %+v, %v, want httpd's HTTPS port to be ignored", p, err)
	}
	if p, _ := poolFromProbes(Options{HTTP: 8080}, own, httpProbe("https://127.0.0.1:8443/")); !strings.Contains(p.Summary(), "ignoring port 8443") {
		t.Errorf("summary does not mention the ignored port: %s", p.Summary())
	}
	manager := httpProbe("http://127.0.0.1:8080/manager/status")
	if _, err := poolFromProbes(Options{}, manager, own); err == nil || !strings.Contains(err.Error(), "--path") {
		t.Errorf("two applications: %v", err)
	}
	if p, err := poolFromProbes(Options{Paths: []string{"/idm"}}, manager, own); err != nil || !slices.Equal(p.Paths, []string{"/idm"}) {
		t.Errorf("the path is named: %+v, %v", p, err)
	}
	for _, own := range []health.Spec{own, httpProbe("http://container:8080/idm/health")} {
		if p, err := poolFromProbes(Options{HTTP: 8080}, metrics, own); err != nil || p.HTTP != 8080 || !slices.Equal(p.Paths, []string{"/idm"}) {
			t.Errorf("the port is named: %+v, %v", p, err)
		}
	}
}

func freePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port
}

// localPools returns pools on free loopback ports. If secure is set, httpd reaches Tomcat by HTTPS instead of
// AJP.
func localPools(t *testing.T, secure bool) []Pool {
	t.Helper()
	probe := fmt.Sprintf(`{ type = "ajp", host = "{address}", port = %d }`, freePort(t))
	if secure {
		probe = fmt.Sprintf(`{ name = "tls", type = "http", url = "https://{address}:%d/idm/health" }`, freePort(t))
	}
	c, err := config.ParseCluster("cluster.toml", []byte(fmt.Sprintf(`name = "idm"
nodes = ["tomcat1"]
[[group]]
name = "idm"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
run_on = "every-node"
probe = [%s, { type = "http", url = "http://127.0.0.1:%d/idm/health" }]
`, probe, freePort(t))), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	all, err := FindPools(c, nil, Options{Hosts: map[string]string{"tomcat1": "127.0.0.1"}, Replicate: !secure})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestNoSecretIsRendered(t *testing.T) {
	all := localPools(t, false)
	for _, text := range []string{ModJK(all), ModProxy(all), ServerXML(all[0], all[0].Nodes[0])} {
		for line := range strings.Lines(text) {
			if key, value, ok := strings.Cut(line, "secret="); ok && !strings.Contains(key, "#") &&
				!strings.HasPrefix(strings.Trim(value, `"`), "${") && !strings.HasPrefix(value, "SECRET") {
				t.Errorf("a secret in %q", line)
			}
		}
	}
}
