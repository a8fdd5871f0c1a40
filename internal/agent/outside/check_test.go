package outside

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/resources"
)

func TestWrongResponseShowsThatAnAddressIsInUse(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	g := config.Group{Resources: []config.Resource{{Probes: []health.Spec{{Kind: health.KindHTTP, URL: server.URL}}}}}
	address := netip.MustParseAddrPort(server.Listener.Addr().String()).Addr()
	if !IsResponding(t.Context(), g, address) {
		t.Error("the response was ignored")
	}
	server.Close()
	if IsResponding(t.Context(), g, address) {
		t.Error("a closed port counts as a response")
	}
}

func TestStandbyIsCheckedInAnyNetworkWithoutARP(t *testing.T) {
	for _, noARP := range []bool{false, true} {
		vip := resources.Spec{Address: netip.MustParsePrefix("198.19.0.5/24"), NoARP: noARP}
		probes := selectProbes(config.Group{Resources: []config.Resource{{}, {Spec: vip}}})
		if _, found := addressInNetwork(t.Context(), []string{"198.18.0.12:7400"}, probes.network); found != noARP {
			t.Errorf("with NoARP = %v, the standby is checked: %v", noARP, found)
		}
	}
}

func TestVerifyURLAtVirtualIPSendsHostNameAndKeepsCookies(t *testing.T) {
	requests := make(chan string, 2)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.TLS.ServerName + " " + r.Header.Get("Cookie")
		w.Header().Set("Set-Cookie", "session=1")
	}))
	defer server.Close()
	local := health.Spec{Kind: health.KindHTTP, URL: "http://127.0.0.1:8080/", Header: map[string]string{"Host": "app.example"}}
	probes := selectProbes(config.Group{VerifyURL: server.URL + "/app/?lang=en", Resources: []config.Resource{
		{Probes: []health.Spec{local}}, {Spec: resources.Spec{Address: netip.MustParsePrefix("127.0.0.1/8")}}}})

	send := newSender()
	for _, want := range []string{"app.example ", "app.example session=1"} {
		result, endpoint := check{probe: probes.service[0]}.run(t.Context(), send)
		if !result.Outcome.Passed() || endpoint != server.URL+"/app/" {
			t.Fatalf("%s: %+v", endpoint, result)
		}
		if got := <-requests; got != want {
			t.Errorf("the server received %q, want %q", got, want)
		}
	}
}

func TestOnlyTheProxyIsCheckedFromOutside(t *testing.T) {
	c, err := config.ParseCluster("cluster.toml", []byte(`name = "c"
[[group]]
name = "web"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "tomcat"
unit = "tomcat10"
run_on = "every-node"
probe = [{ name = "page", type = "http", url = "http://127.0.0.1:8080/" }]
[[group.resource]]
name = "apache"
type = "systemd"
unit = "apache2"
run_on = "every-node"
depends_on = "tomcat"
probe = [{ name = "page", type = "http", url = "http://127.0.0.1:80/" }]
[[group.resource]]
name = "vip"
type = "address"
address = "192.0.2.5/24"`), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	probes := selectProbes(c.Groups[0])
	for _, sent := range [][]health.Spec{probes.service, probes.hot} {
		if len(sent) != 1 || sent[0].TargetPort() != 80 {
			t.Errorf("got %+v", sent)
		}
	}
}
