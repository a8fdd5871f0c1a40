package health

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/httpd/httpdtest"
)

func TestBalancerRequiresUsableMember(t *testing.T) {
	jk := httpdtest.New(t, "tomcat1", "tomcat2")
	p := NewProbe(Spec{Kind: KindBalancer, URL: jk.URL, Timeout: 10 * time.Second}, nil)
	for _, c := range []struct {
		first, second string // states of the two members
		activation    string // of the second member
		want          Outcome
		detail        string
	}{
		{"OK", "OK/IDLE", "ACT", Pass, "2 balancer members are available"},
		{"ERR", "OK", "ACT", Warn, "tomcat1 in balancer lb is in the error state"},
		{"ERR", "ERR/REC", "ACT", Warn, "tomcat1 in balancer lb is in the error state"},
		{"ERR", "ERR", "ACT", Wrong, "balancer lb has no available members"},
		{"OK/BUSY", "OK/BUSY", "ACT", Wrong, "tomcat2 in balancer lb has no free connection"},
		{"ERR", "OK", "STP", Wrong, "balancer lb has no available members"},
	} {
		jk.Do(func() {
			jk.Members[0].State, jk.Members[1].State, jk.Members[1].Activation = c.first, c.second, c.activation
		})
		if r := p.Check(t.Context()); r.Outcome != c.want || !strings.Contains(r.Detail, c.detail) {
			t.Errorf("%+v: %s, %s", c, r.Outcome, r.Detail)
		}
	}
	jk.Do(func() { jk.Members = nil })
	if r := p.Check(t.Context()); r.Outcome != Wrong {
		t.Errorf("without members: %+v", r)
	}
}

// A frozen httpd does not serve its status page, so `hactl timing` can count on this probe to detect it.
func TestBalancerDetectsHang(t *testing.T) {
	if !(Spec{Kind: KindBalancer}).DetectsHang() || (Spec{Kind: KindTCP}).DetectsHang() {
		t.Error("a probe of type balancer needs an answer of httpd, one of type tcp only that of its kernel")
	}
}

func TestBalancerClassifiesMalformedResponses(t *testing.T) {
	for answer, want := range map[string]Outcome{"hello\r\n\r\n": Wrong,
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n":           Wrong,
		"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n<?xml ver":  Wrong,
		"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n": Warn, // Clients need no login.
		"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf":     Timeout} {
		url := fmt.Sprintf("http://127.0.0.1:%d/jk-status", startPeer(t, respondWith(answer)))
		s := Spec{Kind: KindBalancer, URL: url}
		if want == Timeout {
			s.Timeout = shortTimeout
		}
		expect(t, runCheck(t, s), want, "")
	}
}

// If httpd cannot read its AuthUserFile, it still responds to anonymous requests with 401, unless it is
// completely broken.
func TestBalancerWarnsIfOnlyLoginIsBroken(t *testing.T) {
	for anonymous, want := range map[int]Outcome{http.StatusUnauthorized: Warn, http.StatusInternalServerError: Wrong} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _, login := r.BasicAuth(); login {
				w.WriteHeader(http.StatusInternalServerError)
			} else {
				w.WriteHeader(anonymous)
			}
		}))
		r := runCheck(t, Spec{Kind: KindBalancer, URL: strings.Replace(srv.URL, "//", "//had:s3cret@", 1)})
		expect(t, r, want, "500")
		if r.Broken != (want == Warn) { // The administrator must be notified.
			t.Errorf("%s, broken: %v", r.Outcome, r.Broken)
		}
		srv.Close()
	}
}
