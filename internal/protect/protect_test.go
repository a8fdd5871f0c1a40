package protect

import (
	"context"
	"flag"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/tomcatlint"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files instead of comparing")

func listeners(all ...string) (out []netip.AddrPort) {
	for _, text := range all {
		out = append(out, netip.MustParseAddrPort(text))
	}
	return out
}

func tomcat(connectors []tomcatlint.Connector, apps ...string) *tomcatlint.Tomcat {
	t := &tomcatlint.Tomcat{Base: "/var/lib/tomcat10", Connectors: connectors}
	for _, path := range apps {
		t.Apps = append(t.Apps, tomcatlint.App{Path: path})
	}
	return t
}

// The golden files contain the proposed configuration, followed by the warnings as comments.
func TestProposals(t *testing.T) {
	plain := []tomcatlint.Connector{{Port: 8080}}
	for name, c := range map[string]struct {
		service Service
		pages   map[string]int // All other pages do not respond.
		standby cluster.Standby
	}{
		"applications": {
			Service{Unit: "tomcat10.service", Listeners: listeners("127.0.0.1:8005", "127.0.0.1:8009", "[::]:8080"),
				Tomcat: tomcat([]tomcatlint.Connector{{Port: 8080}, {Port: 8009, AJP: true}},
					"/idm", "/idm", "/IDM", "/api", "/broken", "/my shop"),
				WARs: "/var/lib/tomcat10/webapps/*.war"},
			map[string]int{"http://127.0.0.1:8080/idm/health": 302, "http://127.0.0.1:8080/idm/": 302,
				"http://127.0.0.1:8080/IDM/": 200, "http://127.0.0.1:8080/api/actuator/health": 200,
				"http://127.0.0.1:8080/broken/": 500, "http://127.0.0.1:8080/my%20shop/": 401},
			cluster.StandbyCold},
		"no-application": {
			Service{Unit: "tomcat10.service", Listeners: listeners("[::]:8080"), Tomcat: tomcat(plain)},
			map[string]int{"http://127.0.0.1:8080/": 404}, cluster.StandbyHot},
		"only-https": {
			Service{Unit: "tomcat10.service", Listeners: listeners("127.0.0.1:8005", "[::]:8443"),
				Tomcat: tomcat([]tomcatlint.Connector{{Port: 8080}, {Port: 8443, TLS: true}}, "/idm")},
			nil, cluster.StandbyCold},
		"node-address": {
			Service{Unit: "tomcat10.service", Listeners: listeners("10.0.0.11:8080"), Tomcat: tomcat(plain, "/")},
			map[string]int{"http://10.0.0.11:8080/": 200}, cluster.StandbyCold},
		"web-server": {
			Service{Unit: "apache2.service", Listeners: listeners("0.0.0.0:443", "[::]:443", "0.0.0.0:8000")},
			map[string]int{"http://127.0.0.1:443/": 400, "http://127.0.0.1:8000/": 200}, cluster.StandbyHot},
		"no-port": {Service{Unit: "Batch_Jobs@1.service"}, nil, cluster.StandbyCold},
	} {
		t.Run(name, func(t *testing.T) {
			checks := ChooseProbes(t.Context(), c.service, netip.MustParseAddr("10.0.0.11"),
				func(_ context.Context, url string) int { return c.pages[url] })
			got := NewConfig("idm") + Group{Name: DefaultGroupName(c.service.Unit), Service: c.service, Probes: checks.Probes,
				VIP: netip.MustParsePrefix("10.0.0.5/24"), Standby: c.standby, Owners: []string{"tomcat2", "tomcat1"}}.TOML()
			if _, err := config.ParseCluster(name, []byte(got), config.Environment{}); err != nil {
				t.Errorf("the proposal is invalid: %v", err)
			}
			for _, warning := range checks.Warnings {
				got += "\n# Warning: " + warning + "\n"
			}
			file := filepath.Join("testdata", name+".toml")
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestFetchDoesNotFollowRedirects(t *testing.T) {
	server := httptest.NewServer(http.RedirectHandler("/login", http.StatusFound))
	if got := Fetch(t.Context(), server.URL); got != http.StatusFound {
		t.Errorf("got status %d, want 302", got)
	}
	server.Close()
	if got := Fetch(t.Context(), server.URL); got != 0 {
		t.Errorf("got status %d from a closed port", got)
	}
}
