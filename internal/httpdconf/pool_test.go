package httpdconf

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/config"
)

func web(url string) health.Spec { return health.Spec{Kind: health.KindHTTP, URL: url} }

func ajp(host string, port int) health.Spec {
	return health.Spec{Kind: health.KindAJP, Host: host, Port: port}
}

// probed is the pool of a Tomcat with these probes, in a group with the floating address 10.0.0.5.
func probed(o Choice, probes ...health.Spec) (Pool, error) {
	g := config.Group{Resources: make([]config.Resource, 1)}
	g.Resources[0].Spec.Address = netip.MustParsePrefix("10.0.0.5/24")
	return pool(g, config.Resource{Probes: probes}, nil, o)
}

// One by HTTP may ask Tomcat by another name, and the one of this machine an exporter: the user has to say.
func TestAProbeOfAnotherMachineChangesNothing(t *testing.T) {
	for _, own := range []health.Spec{web("http://{address}:8080/idm/health"), web("http://localhost:81/idm/health"),
		ajp(health.OwnAddress, 8009), {Kind: health.KindTCP, Port: 8080}} {
		want, _ := probed(Choice{}, own)
		if own.Kind != health.KindTCP && want.AJP+want.HTTP != own.TargetPort() || own.URL != "" && want.Path != "/idm" {
			t.Errorf("of %s follows %+v", own.TargetHost(), want)
		}
		for _, other := range []health.Spec{web("https://sso.example:9443/auth/health"), web("http://db:8080/db/health"),
			web("http://db:9200/db/health"), ajp("db", 8009), ajp("db", 8010), web("https://10.0.0.5/idm/health")} {
			for _, probes := range [][]health.Spec{{own, other}, {other, own}} {
				got, err := probed(Choice{}, probes...)
				got.Others, want.Others = nil, nil
				if (err != nil) != (other.Kind == health.KindHTTP) || !reflect.DeepEqual(got, want) {
					t.Errorf("%s changes what follows from %s: %+v, %v", other.TargetHost(), own.TargetHost(), got, err)
				}
			}
		}
	}
}

func TestAPortThatIsInDoubtHasToBeNamed(t *testing.T) {
	metrics, own := web("http://127.0.0.1:9404/jmx/metrics"), web("http://127.0.0.1:8080/idm/health")
	if _, err := probed(Choice{}, metrics, own); err == nil || !strings.Contains(err.Error(), "--http-port") {
		t.Errorf("two ports: %v", err)
	}
	if p, err := probed(Choice{HTTP: 8080}, own, web("https://127.0.0.1/idm/health")); err != nil || p.HTTPS != 0 {
		t.Errorf("the port of an httpd beside it: %+v, %v", p, err)
	}
	if p, _ := probed(Choice{HTTP: 8080}, own, web("https://127.0.0.1:8443/")); !strings.Contains(p.Taken(), "not 8443") {
		t.Errorf("a port that a probe asks is left out without a word: %s", p.Taken())
	}
	manager := web("http://127.0.0.1:8080/manager/status")
	if _, err := probed(Choice{}, manager, own); err == nil || !strings.Contains(err.Error(), "--path") {
		t.Errorf("two applications: %v", err)
	}
	if p, err := probed(Choice{Path: "/idm"}, manager, own); err != nil || p.Path != "/idm" {
		t.Errorf("the path is named: %+v, %v", p, err)
	}
	for _, own := range []health.Spec{own, web("http://container:8080/idm/health")} {
		if p, err := probed(Choice{HTTP: 8080}, metrics, own); err != nil || p.HTTP != 8080 || p.Path != "/idm" {
			t.Errorf("the port is named: %+v, %v", p, err)
		}
	}
}
